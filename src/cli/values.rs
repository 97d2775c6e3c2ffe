//! The wait for a node's retained values, which `get-retained` and the HTTP API share.

use std::time::Duration;

use gossip_protocol::{NodeId, Topic, UnknownValues};

use super::Error;
use super::args::timeout;
use super::render::{escape, time};

/// What keeps a node from listing the current values.
#[derive(Default)]
pub(super) struct Lacking {
    pub(super) is_cut_off: bool,
    pub(super) unknown: UnknownValues,
}

impl Lacking {
    /// A node that has not caught up only because it refuses some values can list the others.
    pub(super) fn new(is_caught_up: bool, unknown: UnknownValues) -> Self {
        Self { is_cut_off: !is_caught_up && !unknown.has_all_others, unknown }
    }

    /// Calls `ask` until nothing is lacking, it fails, or `timeout` has passed. Returns its last
    /// answer.
    pub(super) fn wait<E>(
        timeout: Duration,
        mut ask: impl FnMut() -> Result<Self, E>,
    ) -> Result<Self, E> {
        let poll = || match ask() {
            Ok(lacking) if lacking.is_cut_off || !lacking.unknown.topics.is_empty() => Err(lacking),
            answer => Ok(answer),
        };
        timeout::poll(timeout, poll).unwrap_or_else(Ok)
    }

    /// Fails unless the node has all the current values.
    pub(super) fn check(&self, node: NodeId, timeout: Duration) -> Result<(), Error> {
        if let Some(topic) = self.unknown.topics.first() {
            let Unknown { what, why, next } = Unknown::explain(&self.unknown, topic);
            return Err(Error::failed(format!("node {node} lacks {what}"), why, next));
        }
        if self.is_cut_off {
            return Err(Error::failed(
                format!("the values of node {node} may be out of date"),
                format!("it was cut off or catching up for {}", time::exact(timeout)),
                "check its neighbours with `gossip status`, or use a longer timeout",
            ));
        }
        Ok(())
    }
}

/// What a node lacks, why, and what to do about it.
pub(super) struct Unknown {
    pub(super) what: String,
    pub(super) why: &'static str,
    pub(super) next: &'static str,
}

impl Unknown {
    pub(super) fn explain(unknown: &UnknownValues, topic: &Topic) -> Self {
        let what = format!("the current value of '{}'", escape::text(topic.as_str()));
        if topic.is_empty() {
            Self {
                what: "the values of more topics than it can name".into(),
                why: "their number exceeds its limit",
                next: "ask for one --topic, or restart the node with a higher id-ranges-max and an \
                       empty data directory",
            }
        } else if unknown.arriving.contains(topic) {
            Self { what, why: "the value is still arriving", next: "wait longer for it" }
        } else {
            Self {
                what,
                why: "the value exceeds its limits, or no neighbour has supplied it",
                next: "set a smaller value, or restart the node with the sender's text-bytes-max and \
                       retained-bytes-max; if it has those, check its links with `gossip status`",
            }
        }
    }
}
