//! Waits for a node that has gone away while stdin is being sent.

use std::time::Duration;

use gossip_node::runtime::clock;
use gossip_protocol::NodeId;

use super::Options;
use super::limit::Limit;
use crate::cli::args::node_choice::NodeChoice;
use crate::cli::follow::{self, RECONNECT_MAX, RECONNECT_MIN};
use crate::cli::interrupt::Interrupt;
use crate::cli::render::time;
use crate::cli::{Error, Global};
use crate::network::{Client, Record};

/// How long to wait without `--timeout`.
pub(super) const TIMEOUT: Duration = Duration::from_secs(300);

pub(super) struct Restart<'a> {
    pub(super) global: &'a Global,
    pub(super) choice: &'a NodeChoice,
    pub(super) options: &'a Options,
    pub(super) interrupt: &'a Interrupt,
    /// The first line that has not been offered to a node.
    pub(super) next_line: u64,
}

type Found = (Record, NodeId, Client, Limit);

impl Restart<'_> {
    /// Returns `None` after a signal. `before` is the network's last record.
    pub(super) fn wait(&self, before: &Record, node: NodeId) -> Result<Option<Found>, Error> {
        let timeout = self.options.timeout.unwrap_or(TIMEOUT);
        let deadline = clock::monotonic() + timeout;
        let mut delay = RECONNECT_MIN;
        let failed = |why: String, how: &str| {
            let next = format!("{how}, and resend from line {}", self.next_line);
            Err(Error::failed(format!("lost node {node}"), why, next))
        };

        while self.interrupt.signals.recv_timeout(delay).is_err() && !self.interrupt.seen() {
            match follow::find_again(self.global, self.choice) {
                Ok(None) if before.kind.is_some() => {
                    return failed("its network was stopped".into(), "start a network");
                }
                Ok(Some((record, node))) => {
                    if let Some(found) = self.connect(record, node) {
                        return Ok(Some(found));
                    }
                }
                _ => {}
            }

            if deadline <= clock::monotonic() {
                let how = match before.kind {
                    Some(_) => format!("run `gossip start-node {node}`"),
                    None => "start its run-node command or service again".into(),
                };
                return failed(format!("it did not return within {}", time::exact(timeout)), &how);
            }
            delay = (delay * 2).min(RECONNECT_MAX);
        }
        Ok(None)
    }

    fn connect(&self, record: Record, node: NodeId) -> Option<Found> {
        let mut client = self.options.connect_for_stream(&record, node).ok()?;
        let limit = Limit::of(&mut client, node).ok()?;
        Some((record, node, client, limit))
    }
}
