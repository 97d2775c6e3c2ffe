//! How a launched network joins a cluster: `join.json`, beside the record.
//!
//! Node numbers must be unique in the cluster, so such a network counts from a random base. Its Nth
//! node has the number base + N, the name HOST-N, and the ports that node N would otherwise have.

use std::fs::File;
use std::io::Write;

use gossip_node::discovery::Seed;
use gossip_protocol::NodeId;
use serde::{Deserialize, Serialize};

use super::trusted_files::{open_to_write, read_file};
use super::{NetworkDir, Versioned, place};
use crate::network::{Error, Record, StartSpec, random_bytes};

/// The file's name, and the version of its format.
pub(super) const FILE: &str = "join.json";
const VERSION: u32 = 1;

/// A base is a multiple of `BASE_STEP` in this range, so the last digits of a node's number match
/// its name. The range lies above the numbers that `run-node` draws, and leaves room for a node on
/// every port. Two networks of up to 100 nodes collide with a probability of 1 in 20 million.
const BASE_MIN: u32 = 2_200_000_000;
const BASE_MAX: u32 = 4_200_000_000;
const BASE_STEP: u32 = 100;

/// The cluster settings of all nodes of a network, including those started later.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Join {
    version: u32,
    pub(in crate::network) seeds: Vec<Seed>,
    /// The start of each node's name.
    host: String,
    base: u32,
}

impl Join {
    /// Draws the base from the system's RNG: two hosts may well be given the same `--seed`.
    pub(crate) fn draw(seeds: Vec<Seed>) -> Result<Self, Error> {
        let base = base_from(u64::from_le_bytes(random_bytes()?));
        Ok(Self {
            version: VERSION,
            seeds,
            host: place::host().replace(char::is_control, ""),
            base,
        })
    }

    /// N for the network's Nth node.
    pub(in crate::network) fn ordinal(&self, node: NodeId) -> NodeId {
        NodeId(node.0.saturating_sub(self.base))
    }

    pub(crate) fn name(&self, node: NodeId) -> String {
        format!("{}-{}", self.host, self.ordinal(node))
    }

    /// Adds the base to every node number of a network.
    pub(in crate::network) fn renumber(&self, spec: &StartSpec) -> StartSpec {
        let mut spec = spec.clone();
        spec.graph.node_weights_mut().for_each(|node| *node += self.base);
        for ((a, b), _) in &mut spec.particulars.links {
            *a += self.base;
            *b += self.base;
        }
        spec
    }
}

fn base_from(random: u64) -> u32 {
    let steps = u64::from((BASE_MAX - BASE_MIN) / BASE_STEP);
    BASE_MIN + BASE_STEP * (random % steps) as u32
}

impl Record {
    /// What was added to the node numbers: 0 unless the network joined a cluster. The first node
    /// stays in the record, on its port, even after it is removed.
    pub(crate) fn number_base(&self) -> u32 {
        let port = self.ports_origin.checked_add(1).filter(|_| self.kind.is_some());
        let first = self.nodes.iter().find(|node| Some(node.addr.port()) == port);
        let base = first.map_or(0, |first| first.node.0.saturating_sub(1));
        if base >= BASE_MIN && base.is_multiple_of(BASE_STEP) { base } else { 0 }
    }
}

impl NetworkDir {
    /// Call it with the lock held, before the record is written.
    pub(in crate::network) fn write_join(&self, join: &Join) -> Result<(), Error> {
        let text = serde_json::to_vec(join).expect("the settings are plain data");
        let path = self.path.join(FILE);
        let mut file = open_to_write(File::options().write(true).truncate(true), &path)?;
        file.write_all(&text).map_err(Error::state("write", &path))
    }

    /// The settings, if the network joined a cluster. The record decides that, because release
    /// 577b404 leaves the file behind when it stops a network.
    pub(in crate::network) fn read_join(&self, record: &Record) -> Result<Option<Join>, Error> {
        if record.number_base() == 0 {
            return Ok(None);
        }

        let path = self.path.join(FILE);
        let broken = |reason: &str| Error::StateBroken(path.clone(), reason.to_owned());
        let corrupt = |error| broken(&format!("truncated or corrupt: {error}"));
        let (text, _) = read_file(&path)?.ok_or_else(|| broken("missing"))?;

        let Versioned { version } = serde_json::from_slice(&text).map_err(corrupt)?;
        if version != VERSION {
            return Err(Error::StateVersion(path, version));
        }

        let join: Join = serde_json::from_slice(&text).map_err(corrupt)?;
        if join.base == record.number_base() {
            Ok(Some(join))
        } else {
            Err(broken("from another network"))
        }
    }
}

#[cfg(test)]
mod tests {
    use gossip_node::runtime::DRAWN_NUMBERS;

    use super::*;

    #[test]
    fn bases_avoid_random_numbers_and_overflow() {
        let steps = u64::from((BASE_MAX - BASE_MIN) / BASE_STEP);
        for random in [0, 1, steps - 1, steps, u64::MAX] {
            let base = base_from(random);
            assert!(base >= DRAWN_NUMBERS.end && base.is_multiple_of(BASE_STEP));
            assert!(base.checked_add(u16::MAX.into()).is_some());
        }
    }
}
