//! `gossip list-members`.

use std::collections::BTreeMap;
use std::time::Duration;

use gossip_protocol::SecurityStatus;
use gossip_sim::analysis::trace::NodeState;

use crate::api::{self, MemberState};
use crate::cli::cluster_view::{SurveyOptions, require_complete};
use crate::cli::member_table::{self, INCOMPLETE_WHY, Table, tags_text};
use crate::cli::render::columns::lines;
use crate::cli::render::{Style, cluster, count, escape, word};
use crate::cli::{Error, Global, output};
use crate::network::StateDir;
use crate::network::cluster::Cluster;

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip list-members
  gossip list-members --tag role=db --timeout 10s
  gossip list-members --json | jq -r '.members[].name'

A node on this host asks every member for its state, over the links of the network. The states are
alive, no_answer, dead (as declared by its neighbours) and unsupported (its answer exceeds 768 KiB).
Members that left cleanly are not listed. Tags come from the member table. With --tag, the command
waits up to 40 s for the node to catch up, and exits with 1 if the table is still incomplete.

`keys` shows the start of the fingerprint of each key that a member has, beginning with the key in
use. Take the next step of a key rotation only when the list is complete and all members show the
same keys.

If a member does not answer or has lost all its neighbours, there may be further members behind it.
The list is then printed as far as it is known, and the command exits with 1.";

/// Twice the time that a new cluster takes to catch up.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(40);
/// The digits of a fingerprint that the table shows.
const FINGERPRINT_DIGITS: usize = 8;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// List only the members that have this tag; can be repeated, and all must match
    #[arg(long = "tag", value_name = "KEY=VALUE", value_parser = member_table::tag)]
    tags: Vec<(String, String)>,
    #[command(flatten)]
    survey: SurveyOptions,
}

/// Prints the members, and fails if the list is partial.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let record = StateDir::from_env()?.load(&global.network)?;
    let list = || {
        let cluster = Cluster::list(&record, args.survey.timeout);
        (Table::of_any(&record, &cluster, "cannot filter by tag"), cluster)
    };
    let (table, cluster) = match list() {
        (Ok(table), _) if !table.is_complete && !args.tags.is_empty() => {
            table.await_catch_up(&record, CATCH_UP_TIMEOUT);
            list()
        }
        listed => listed,
    };

    let mut view = cluster::view_json(&cluster);
    for member in view.members.iter_mut().filter(|member| member.local) {
        let label = record.particulars.labels.of(member.node.0);
        member.name = member.name.take().or(label.map(Into::into));
    }
    let mut security = cluster.security(&record);
    view.members.iter_mut().for_each(|member| member.security = security.remove(&member.node));

    let table = match table {
        Err(error) if !args.tags.is_empty() => return Err(error),
        table => table.ok(),
    };
    let table_complete = table.as_ref().map(|table| table.is_complete);
    let known = table.into_iter().flat_map(|table| table.members);
    let mut tags: BTreeMap<_, _> = known.map(|member| (member.node, member.tags)).collect();
    view.members.iter_mut().for_each(|member| member.tags = tags.remove(&member.node));
    view.members.retain(|member| {
        let value = |key| member.tags.as_ref()?.get(key);
        args.tags.iter().all(|(key, wanted)| value(key) == Some(wanted))
    });

    let mut text = text(&view, output::style());
    if table_complete == Some(false) {
        text.push_str("the member table is incomplete, so tags may be missing\n");
    }
    output::answer(global, &api::MemberList { network: record.name, view, table_complete }, &text)?;

    require_complete(&cluster, "the member list is partial")?;
    if table_complete == Some(false) && !args.tags.is_empty() {
        let what = "further members may have these tags, because the member table is incomplete";
        return Err(Error::failed(what, INCOMPLETE_WHY, "try again, or upgrade those nodes"));
    }
    Ok(())
}

fn text(view: &api::ClusterView, style: Style) -> String {
    let shown = |value: Option<String>| value.unwrap_or("-".into());
    let has_tags = view.members.iter().any(|it| it.tags.as_ref().is_some_and(|it| !it.is_empty()));
    let row = |member: &api::Member| {
        let colour = match member.state {
            MemberState::Alive => NodeState::Up,
            MemberState::Unsupported | MemberState::NoAnswer => NodeState::Silent,
            MemberState::Dead => NodeState::Down,
        };
        let mut row = vec![
            style.node(member.node),
            shown(member.name.as_deref().map(escape::text)),
            shown(member.addr.map(|addr| addr.to_string())),
            style.state(colour, &word(&member.state)),
            shown(member.peer_count.map(|peers| peers.to_string())),
            shown(member.version.as_deref().map(escape::excerpt)),
            if member.local { "local" } else { "remote" }.into(),
            shown(member.security.as_ref().map(|security| word(&security.encryption))),
            shown(member.security.as_ref().map(keys_text)),
        ];
        let tags = member.tags.as_ref().filter(|tags| !tags.is_empty());
        row.extend(has_tags.then(|| shown(tags.map(tags_text))));
        row
    };

    let mut headings = vec![
        ">node",
        "name",
        "address",
        "state",
        ">peers",
        "version",
        "host",
        "encryption",
        "keys",
    ];
    headings.extend(has_tags.then_some("tags"));

    let alive = view.members.iter().filter(|member| member.state == MemberState::Alive).count();
    format!(
        "{}\n{}, {alive} alive; the list is {}\n{}",
        lines(&headings, view.members.iter().map(row).collect()),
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
