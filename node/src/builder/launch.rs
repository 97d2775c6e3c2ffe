//! Starts a node for which a launcher has planned everything.
//!
//! A *launcher* starts many nodes on its own host, as `gossip start-network` does. It draws their
//! numbers, links and nonces together, so that neighbours need no handshake.

use std::time::Duration;

use gossip_protocol::{Config, FaultRule};
use serde::{Deserialize, Serialize};

use super::Builder;

/// What a launcher has planned for one node. Not a stable API.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Launch {
    /// The whole configuration, with the node's number, key and start.
    pub config: Config,
    /// The initial fault rules for outgoing datagrams.
    pub faults: Vec<FaultRule>,
    /// The node exits unless it gets the control request `Confirm` within this time,
    /// so that a launcher that crashes leaves no orphans.
    pub confirm_within: Duration,
}

/// The part of a [`Launch`] for which the builder has no other option.
#[derive(Clone, Debug)]
pub(super) struct Launched {
    pub(super) faults: Vec<FaultRule>,
    pub(super) confirm_within: Duration,
}

impl Builder {
    /// Takes over a launcher's plan. The builder's first key must be that of the configuration.
    /// Without seeds, the node is in no cluster, and so keeps no member table by default. Not a
    /// stable API.
    #[doc(hidden)]
    pub fn launched(self, Launch { config, faults, confirm_within }: Launch) -> Self {
        debug_assert!(*self.keys.first() == config.key);
        Self {
            number: Some(config.node),
            rng_seed: Some(config.seed),
            config,
            launched: Some(Launched { faults, confirm_within }),
            ..self
        }
    }
}
