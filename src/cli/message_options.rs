//! The message selector and the coverage check of `trace-message` and `wait-message`.

use gossip_sim::analysis::trace::{Coverage, Has};

use super::render::cluster::members_text;
use super::render::percent;
use super::render::trace::{covered, lacking_line};
use super::{Error, cluster_view};
use crate::network::cluster::Member;
use crate::network::trace::{Gathered, Selector};

pub(crate) fn selector(text: &str) -> Result<Selector, String> {
    if text == "last" {
        return Ok(Selector::Last);
    }
    text.parse().map(Selector::Id).map_err(|error| format!("{error}; `last` is the newest message"))
}

/// Fails if coverage is below `expected`, and names the nodes that lack the message. Also fails if
/// the cluster may have nodes that this view does not list.
pub(crate) fn check_coverage(gathered: &Gathered, expected: f64) -> Result<(), Error> {
    let Gathered { trace, cluster, .. } = gathered;
    let id = trace.id;
    let coverage = trace.figures.coverage;
    let what = format!("the coverage of message {id} is unknown ({})", covered(coverage));
    if !cluster.lists_all_members() {
        cluster_view::require_complete(cluster, &what)?;
    }
    if !coverage.all_known {
        let why = "some nodes have neighbours that are not recorded on this host";
        return Err(Error::failed(what, why, "`gossip list-members` lists them"));
    }

    // Nodes in an unknown state count as lacking the message.
    let counted = counted_coverage(gathered);
    let nodes = coverage.nodes + coverage.unknown;
    if counted.have as f64 / nodes as f64 >= expected {
        return Ok(());
    }

    let lacking = (coverage.have < nodes).then(|| format!("; {}", lacking_line(trace)));
    let dead = members_text(dead_holders(gathered));
    let dead = dead.map(|it| format!("; dead, so counted as not reached: {it}"));
    let reasons: String = lacking.into_iter().chain(dead).collect();
    Err(Error::failed(
        format!("message {id} has not reached {} of the nodes", percent(expected)),
        format!("{} have it{reasons}", covered(counted)),
        format!(
            "`gossip trace-message {id}` shows how it spread; `gossip list-faults` shows faults \
             that may delay it"
        ),
    ))
}

/// The coverage that is checked. Dead members count as lacking the message, even if the path of a
/// copy shows that they had it.
pub(crate) fn counted_coverage(gathered: &Gathered) -> Coverage {
    let coverage = gathered.trace.figures.coverage;
    let have = coverage.have - dead_holders(gathered).count() as u64;
    let value = coverage.value.map(|_| have as f64 / coverage.nodes as f64);
    Coverage { have, value, ..coverage }
}

fn dead_holders(gathered: &Gathered) -> impl Iterator<Item = &Member> {
    let Gathered { trace, cluster, .. } = gathered;
    let had_it =
        move |member: &&Member| trace.node(member.node).is_some_and(|it| it.has == Has::Yes);
    cluster.unanswered().filter(had_it)
}

#[cfg(test)]
mod tests {
    use gossip_protocol::MessageId;

    use super::*;

    #[test]
    fn parses_an_id_or_last() {
        assert_eq!(selector("last"), Ok(Selector::Last));
        assert_eq!(selector("8.1@2"), Ok(Selector::Id(MessageId::new(8, 2, 1))));
        assert!(selector("8").unwrap_err().contains("8.1"));
        assert!(selector("newest").unwrap_err().contains("`last`"));
    }
}
