//! `gossip list-members`.

use gossip_protocol::SecurityStatus;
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

`keys` has the start of each key's fingerprint, beginning with the key in use. Take the next step of
a key rotation only when the list is complete and all members show the same.

If a member does not answer or has lost all its neighbours, there may be further members behind it.
The list is then printed as far as it is known, and the command exits with 1.";

/// The digits of a fingerprint that the table shows.
const FINGERPRINT_DIGITS: usize = 8;

/// Prints the members, and fails if the list is partial.
pub(crate) fn run(global: &Global, options: &SurveyOptions) -> Result<(), Error> {
    let record = StateDir::from_env()?.load(&global.network)?;
    let cluster = Cluster::list(&record, options.timeout);
    let mut view = cluster::view_json(&cluster);
    for member in view.members.iter_mut().filter(|member| member.local) {
        let label = record.particulars.labels.of(member.node.0);
        member.name = member.name.take().or(label.map(Into::into));
    }
    let mut security = cluster.security(&record);
    view.members.iter_mut().for_each(|member| member.security = security.remove(&member.node));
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
            shown(member.security.as_ref().map(|security| word(&security.encryption))),
            shown(member.security.as_ref().map(keys_text)),
        ]
    };
    let headings =
        [">node", "name", "address", "state", ">peers", "version", "host", "encryption", "keys"];
    let alive = view.members.iter().filter(|member| member.state == MemberState::Alive).count();
    format!(
        "{}\n{}, {alive} alive; the list is {}\n{}",
        table(headings, view.members.iter().map(row).collect()),
        count(view.members.len() as u64, "member"),
        if view.complete { "complete" } else { "partial" },
        security_notes(view),
    )
}

fn keys_text(security: &SecurityStatus) -> String {
    let starts =
        security.fingerprints.iter().map(|it| it.chars().take(FINGERPRINT_DIGITS).collect());
    escape::text(&starts.collect::<Vec<String>>().join(","))
}

/// Notes on what blocks the next step of a key rotation.
fn security_notes(view: &api::ClusterView) -> String {
    let all = || view.members.iter().filter_map(|it| Some((it.node, it.security.as_ref()?)));
    let differ = |same: fn(&SecurityStatus, &SecurityStatus) -> bool| {
        all().zip(all().skip(1)).any(|((_, a), (_, b))| !same(a, b))
    };
    let mut notes = String::new();
    if differ(|a, b| a.fingerprints == b.fingerprints) {
        notes.push_str("the members have different keys\n");
    }
    if differ(|a, b| a.encryption == b.encryption) {
        notes.push_str("the members differ in encryption\n");
    }
    for (node, error) in all().filter_map(|(node, it)| Some((node, it.key_error.as_ref()?))) {
        notes.push_str(&format!("node {node} keeps its earlier keys: {}\n", escape::text(error)));
    }
    notes
}
