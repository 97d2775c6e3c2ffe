//! Aggregation on a running network.

use std::collections::BTreeMap;
use std::time::Duration;

use gossip_node::control::{Request, Response};
use gossip_protocol::{AggregationId, AggregationInfo, AggregationTask, NodeId, PartnerChoice};
use gossip_sim::simulator::experiment::RTTS_PER_ROUND;
use gossip_sim::topology::Kind;

use super::nodes::{Nodes, Setup};
use crate::api;
use crate::cli::Error;
use crate::cli::interrupt::Interrupt;
use crate::cli::node_value;
use crate::network::query::{self, QueryError};
use crate::network::{Fault, KeptConnections, Record, StateDir};

/// The nodes of a running network.
pub(super) struct Processes<'a> {
    record: Record,
    values: Vec<(NodeId, f64)>,
    longest_rtt: Duration,
    interrupt: &'a Interrupt,
    _connections: KeptConnections,
}

impl<'a> Processes<'a> {
    /// Finds the nodes that are up and reads their values, after setting them with `value_from`.
    pub(super) fn new(
        network: &str,
        value_from: Option<impl Fn(NodeId) -> Result<f64, Error>>,
        interrupt: &'a Interrupt,
    ) -> Result<Self, Error> {
        let record = StateDir::from_env()?.load(network)?;
        if let Some(value_from) = value_from {
            // Get all values first, so that a failure changes no node.
            let running = record.nodes.iter().filter(|node| record.is_running(node));
            let values = running.map(|node| Ok((node.node, value_from(node.node)?)));
            for (node, value) in values.collect::<Result<Vec<_>, Error>>()? {
                node_value::set(&record, node, value)?;
            }
        }

        let answers = query::all(&record, query::status);
        let peers = answers.iter().flat_map(|node| &node.answer).flat_map(|status| &status.peers);
        let measured = peers.filter_map(|peer| peer.ack_time_us).map(Duration::from_micros);
        let longest_rtt = measured.fold(2 * added_delay(&record), Duration::max);

        let values =
            answers.into_iter().filter_map(|node| Some((node.record.node, node.answer?.value)));
        let values: Vec<_> = values.collect();
        if values.is_empty() {
            return Err(QueryError::no_response(&record).into());
        }

        Ok(Self { record, values, longest_rtt, interrupt, _connections: KeptConnections::new() })
    }
}

/// The most that a topology file and injected faults add to a hop. Nodes may not have measured it.
fn added_delay(record: &Record) -> Duration {
    let links =
        record.particulars.links.iter().map(|(_, it)| it.latency.unwrap_or_default() + it.jitter);
    let faults = record.faults.iter().map(|fault| match fault {
        Fault::Effect(rule) => rule.effect.delay + rule.effect.jitter,
        Fault::Partition(_) => Duration::ZERO,
    });
    links.max().unwrap_or_default() + faults.sum::<Duration>()
}

impl Nodes for Processes<'_> {
    fn values(&self) -> &[(NodeId, f64)] {
        &self.values
    }

    fn start(&mut self, task: AggregationTask) -> Result<AggregationId, Error> {
        let (starter, _) = self.values[0];
        let started = query::one(&self.record, starter, |client| {
            match client.ask(&Request::Aggregate(task))? {
                Response::Aggregating(id) => Ok(Some(id)),
                _ => Ok(None),
            }
        });
        started?.ok_or_else(|| {
            Error::failed(
                format!("node {starter} cannot start another aggregation"),
                "it has reached its aggregations-max limit",
                "try again in a minute: aggregations expire shortly after their last round",
            )
        })
    }

    fn advance(&mut self, time: Duration) -> Result<(), Error> {
        // Either a signal or the timeout ends the wait.
        let _ = self.interrupt.signals.recv_timeout(time);
        Ok(())
    }

    fn poll(&mut self, id: AggregationId, end: bool) -> BTreeMap<NodeId, Option<AggregationInfo>> {
        let answers = query::all(&self.record, move |client| {
            match client.ask(&Request::Aggregation { id, end })? {
                Response::Aggregation(progress) => Ok(Some(progress)),
                _ => Ok(None),
            }
        });
        answers.into_iter().filter_map(|node| Some((node.record.node, node.answer?))).collect()
    }

    fn setup(&self) -> Setup {
        let Record { name, kind, settings, rewired, faults, .. } = &self.record;
        let everybody = settings.spreading.partners == PartnerChoice::Everybody;
        Setup {
            text: format!("network {name}"),
            json: api::World::Processes { network: name.clone() },
            is_uniform: (everybody || *kind == Some(Kind::Full) && rewired.is_none())
                && faults.is_empty(),
            round_needed: RTTS_PER_ROUND * self.longest_rtt,
            // Nodes that were started manually or with --join may have peers on other hosts.
            is_complete: kind.is_some() && self.record.number_base() == 0,
        }
    }
}
