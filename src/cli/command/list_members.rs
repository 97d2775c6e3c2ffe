//! `gossip list-members`.

use gossip_sim::analysis::trace::NodeState;

use crate::api::{self, MemberState};
use crate::cli::cluster_view::{SurveyOptions, require_complete};
use crate::cli::render::columns::table;
use crate::cli::render::{Style, cluster, count, escape, word};
use crate::cli::{Error, Global, output};
use crate::network::StateDir;
use crate::network::cluster::Cluster;

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip list-members
  gossip list-members --timeout 10s
  gossip list-members --json | jq -r '.members[].name'

A local node asks every member, over the links of the network. A member is alive, gives no_answer,
was declared dead by its neighbours, or runs an unsupported earlier release. Members that left
cleanly are not listed.

If a member does not answer or has lost all its neighbours, there may be further members behind it.
The list is then printed as far as it is known, and the command exits with 1.";

/// Prints the members, and fails if the list is partial.
pub(crate) fn run(global: &Global, options: &SurveyOptions) -> Result<(), Error> {
    let record = StateDir::from_env()?.load(&global.network)?;
    let cluster = Cluster::list(&record, options.timeout);
    let mut view = cluster::view_json(&cluster);
    for member in view.members.iter_mut().filter(|member| member.local) {
        let label = record.particulars.labels.of(member.node.0);
        member.name = member.name.take().or(label.map(Into::into));
    }
    let text = text(&view, output::style());
    output::answer(global, &api::MemberList { network: record.name, view }, &text)?;
    require_complete(&cluster, "the member list is partial")
}

fn text(view: &api::ClusterView, style: Style) -> String {
    let shown = |value: Option<String>| value.unwrap_or("-".into());
    let row = |member: &api::Member| {
        let colour = match member.state {
            MemberState::Alive => NodeState::Up,
            MemberState::Unsupported | MemberState::NoAnswer => NodeState::Silent,
            MemberState::Dead => NodeState::Down,
        };
        [
            style.node(member.node),
            shown(member.name.as_deref().map(escape::text)),
            shown(member.addr.map(|addr| addr.to_string())),
            style.state(colour, &word(&member.state)),
            shown(member.peer_count.map(|peers| peers.to_string())),
            shown(member.version.as_deref().map(escape::excerpt)),
            if member.local { "local" } else { "remote" }.into(),
        ]
    };
    let headings = [">node", "name", "address", "state", ">peers", "version", "host"];
    let alive = view.members.iter().filter(|member| member.state == MemberState::Alive).count();
    format!(
        "{}\n{}, {alive} alive; the list is {}\n",
        table(headings, view.members.iter().map(row).collect()),
        count(view.members.len() as u64, "member"),
        if view.complete { "complete" } else { "partial" },
    )
}
