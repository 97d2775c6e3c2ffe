//! The keys and the encryption of one node.

use serde::{Deserialize, Serialize};

use super::statistic::with_statistics;
use crate::config::Encryption;

with_statistics! {
    /// See [`Node::security_status`](crate::Node::security_status). It contains no secret.
    #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
    #[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
    #[non_exhaustive]
    pub struct SecurityStatus {
        /// Whether the node encrypts.
        pub encryption: Encryption,
        /// The fingerprints of the keys that it accepts. It uses the first.
        pub fingerprints: Vec<String>,
        /// Why its key file could not be reloaded. The keys from before stay in force.
        pub key_error: Option<String>,
        /// Neighbours to which this node sends clear text.
        pub clear_neighbours: u64 as Gauge,
        /// Key exchanges completed, including those for rekeying.
        pub key_exchanges: u64 as Counter,
        /// Datagrams of members dropped because they were not encrypted.
        pub dropped_clear: u64 as Counter,
    }
}
