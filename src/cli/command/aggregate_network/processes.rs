//! The values of a network's nodes, and their aggregations.

use std::collections::BTreeMap;
use std::time::Duration;

use gossip_node::control::{Request, Response};
use gossip_protocol::{AggregationId, AggregationInfo, AggregationTask, NodeId, PartnerChoice};
use gossip_sim::topology::Kind;

use super::{Nodes, Setting};
use crate::api;
use crate::cli::interrupt::Interrupt;
use crate::cli::{Error, survey};
use crate::network::{Record, StateDir};

/// The nodes of a network that runs.
pub(crate) struct Processes<'a> {
    record: Record,
    values: Vec<(NodeId, f64)>,
    interrupt: &'a Interrupt,
}

impl<'a> Processes<'a> {
    /// The nodes that are up, with the values that they have, or with those given.
    pub(crate) fn new(
        network: &str,
        value_from: Option<impl Fn(NodeId) -> Result<f64, Error>>,
        interrupt: &'a Interrupt,
    ) -> Result<Self, Error> {
        let record = StateDir::from_env()?.load(network)?;
        if let Some(value_from) = value_from {
            // All of them first: no node is changed where one has no value.
            let running = record.nodes.iter().filter(|node| record.is_running(node));
            let values = running.map(|node| Ok((node.node, value_from(node.node)?)));
            for (node, value) in values.collect::<Result<Vec<_>, Error>>()? {
                set(&record, node, value)?;
            }
        }
        let told = survey::all(&record, |client| match client.ask(&Request::Status)? {
            Response::Status(status) => Ok(Some(status.value)),
            _ => Ok(None),
        });
        let values = told.iter().filter_map(|asked| Some((asked.record.node, asked.answer?)));
        let values: Vec<_> = values.collect();
        if values.is_empty() {
            return Err(survey::no_answer(&record));
        }
        Ok(Self { record, values, interrupt })
    }
}

/// Sets the value of one node.
pub(crate) fn set(record: &Record, node: NodeId, value: f64) -> Result<(), Error> {
    survey::one(record, node, |client| match client.ask(&Request::SetValue(value))? {
        Response::Done => Ok(Some(())),
        _ => Ok(None),
    })
}

impl Nodes for Processes<'_> {
    fn values(&self) -> &[(NodeId, f64)] {
        &self.values
    }

    fn start(&mut self, task: AggregationTask) -> Result<AggregationId, Error> {
        let (starter, _) = self.values[0];
        let started = survey::one(&self.record, starter, |client| {
            match client.ask(&Request::Aggregate(task))? {
                Response::Aggregating(id) => Ok(Some(id)),
                _ => Ok(None),
            }
        });
        started?.ok_or_else(|| {
            Error::failed(
                format!("node {starter} starts no further aggregation"),
                "it takes part in as many as its limit aggregations-max allows",
                "try again in a minute: they are forgotten some time after their last round",
            )
        })
    }

    fn pass(&mut self, time: Duration) -> Result<(), Error> {
        // A message, or none in time.
        let _ = self.interrupt.signals.recv_timeout(time);
        Ok(())
    }

    fn ask(&mut self, id: AggregationId, end: bool) -> BTreeMap<NodeId, Option<AggregationInfo>> {
        let told = survey::all(&self.record, move |client| {
            match client.ask(&Request::Aggregation { id, end })? {
                Response::Aggregation(progress) => Ok(Some(progress)),
                _ => Ok(None),
            }
        });
        told.into_iter().filter_map(|asked| Some((asked.record.node, asked.answer?))).collect()
    }

    fn setting(&self) -> Setting {
        let Record { name, kind, settings, rewired, faults, .. } = &self.record;
        let everybody = settings.spreading.partners == PartnerChoice::Everybody;
        Setting {
            text: format!("network {name}"),
            json: api::World::Processes { network: name.clone() },
            among_all: (everybody || *kind == Some(Kind::Full) && rewired.is_none())
                && faults.is_empty(),
            // Nodes that were started by hand may have others elsewhere.
            is_whole: kind.is_some(),
        }
    }
}
