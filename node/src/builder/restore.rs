//! Starts a node from its data directory.

use std::path::Path;

use super::bound::Bound;
use super::{Builder, SpawnError};
use crate::runtime::{self, ClusterConfig, Options};
use crate::storage::{
    Batch, Claim, DataDir, HISTORY_BYTES_DEFAULT, Identity, SavedTags, StorageError, fingerprints,
};

impl Builder {
    /// Opens the data directory at `path`, binds the node with the identity stored there, and
    /// restores its messages.
    pub(super) fn bind_durable(
        &self,
        path: &Path,
        mut options: Options,
        mut cluster: ClusterConfig,
    ) -> Result<Bound, SpawnError> {
        let corrupt = |detail: String| StorageError::Corrupt { path: path.to_owned(), detail };
        let claim = Claim {
            node: self.number,
            fingerprints: fingerprints(&self.keys, self.label.as_deref()),
            adopted: self.adopted_fingerprint.clone(),
        };
        let (mut directory, contents) = DataDir::open_for(path, &claim)?;

        let config = &mut options.config;
        let mut peers = Vec::new();
        let mut stamp_clock = Vec::new();
        let mut tags = SavedTags::default();
        let mut members = Vec::new();
        let mut history_bytes_max = self.history_bytes_max;
        // A directory that has been used before holds the identity from the node's previous run.
        if let Some(bytes) = &contents.identity {
            let stored = Identity::decode(bytes);
            let stored = stored.ok_or_else(|| corrupt("the node's identity is invalid".into()))?;
            if self.incarnation.is_some_and(|given| given <= stored.incarnation) {
                return Err(SpawnError::Incarnation(stored.incarnation));
            }

            config.start.incarnation =
                self.incarnation_after(stored.incarnation, &config.start.nonce);
            stamp_clock = stored.clock;
            tags = stored.tags;
            members = stored.members;
            history_bytes_max = history_bytes_max.or(stored.history_bytes_max);

            // Keep the stored number. A collision then means that the directory was copied, so the
            // node fails instead of drawing a new number.
            config.node = stored.node;
            cluster.redraw_number = false;
            peers = stored.peers;
            // A node with random links uses its former peers as its initial sample of the cluster,
            // through which it reconnects.
            if cluster.options.links.is_some() {
                config.sample = peers.iter().copied().take(config.limits.sample_max).collect();
            }
            config.validate()?;
        }
        let identity = Identity {
            node: config.node,
            incarnation: config.start.incarnation,
            peers,
            clock: stamp_clock,
            tags,
            fingerprints: claim.fingerprints,
            members,
            history_bytes_max,
        };

        let mut bound = self.bind_ports(&options, &cluster)?;
        let runtime = &mut bound.runtime;
        if runtime.node.member_table().is_ok() {
            let tags = identity.tags.applied_to(&self.tags);
            runtime.node.replace_tags(tags).map_err(SpawnError::Tags)?;
        }
        runtime.poll_former_peers();
        runtime.node.restore_members(&identity.members);

        let history_bytes_max = history_bytes_max.unwrap_or(HISTORY_BYTES_DEFAULT);
        directory.limit_history(history_bytes_max);
        if history_bytes_max > 0 {
            runtime.node.keep_history();
        }

        // Load the messages, the retained values and the clock that stamps messages. `open_storage`
        // needs the indexes of the messages and values, to know what is on disk already.
        let message_indexes = contents.first..contents.first + contents.messages.len() as u64;
        let now = runtime.clock.now();
        let evicted = contents.evicted.as_deref();
        let restored = runtime.node.restore(now, evicted, contents.first, contents.messages);
        let value_indexes = contents.retained.keys().copied().collect();
        let restored = restored.and_then(|()| runtime.node.restore_retained(contents.retained));
        restored.map_err(|error| corrupt(error.to_string()))?;
        runtime.node.restore_clock(now, &identity.clock);

        // The incarnation must be on disk before any message uses it.
        let mut batch = Batch::default();
        batch.checkpoint.identity = Some(identity.encode());
        (batch.upkeep.now, batch.upkeep.age_max) = (now.wall, runtime.node.options().retention_age);
        directory.commit(&batch)?;
        directory.log_history_size();

        let opened = runtime.open_storage(
            directory,
            identity,
            message_indexes,
            value_indexes,
            self.tags.clone(),
        );
        opened.map_err(|error| runtime::Error::Io("start the storage thread", error))?;
        Ok(bound)
    }
}
