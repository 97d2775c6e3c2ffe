//! Saves changes to the node's tags, as part of its identity.

use std::time::Duration;

use crossbeam_channel::{Sender, bounded};
use gossip_protocol::members::{Tags, validate_tags};

use crate::runtime::Runtime;
use crate::runtime::command_queue::{CommandQueue, Unanswered};
use crate::runtime::members::PersistError;

/// How long a client waits for the disk. The program gives up on a request after 5 s.
const TIMEOUT: Duration = Duration::from_secs(4);

/// Beyond this many saved removals, those that hide no configured tag are dropped.
const REMOVALS_MAX: usize = 256;

impl CommandQueue {
    /// Like [`Runtime::update_tags`], but also saves the change and waits for the disk.
    pub(crate) fn persist_tags(
        &self,
        set: Tags,
        remove: Vec<String>,
    ) -> Result<Result<Tags, PersistError>, Unanswered> {
        let (waiter, written) = bounded(1);
        let changed = self.call(move |runtime| runtime.persist_tags(set, &remove, waiter))?;
        Ok(changed.and_then(|tags| {
            let late = |_| Err("the write has not finished in time".into());
            written.recv_timeout(TIMEOUT).unwrap_or_else(late).map_err(PersistError::Unsaved)?;
            Ok(tags)
        }))
    }
}

impl Runtime {
    fn persist_tags(
        &mut self,
        set: Tags,
        remove: &[String],
        waiter: Sender<Result<(), String>>,
    ) -> Result<Tags, PersistError> {
        let journal = self.journal.as_ref().ok_or(PersistError::NoDataDir)?;
        let mut saved = journal.identity.tags.clone();
        let configured = &journal.configured_tags;
        saved.0.extend(remove.iter().map(|key| (key.clone(), None)));
        saved.0.extend(set.clone().into_iter().map(|(key, value)| (key, Some(value))));
        if saved.0.values().filter(|value| value.is_none()).count() > REMOVALS_MAX {
            saved.0.retain(|key, value| value.is_some() || configured.contains_key(key));
        }

        // The next start must not fail.
        validate_tags(&saved.applied_to(configured)).map_err(PersistError::Table)?;
        let tags = self.update_tags(set, remove).map_err(PersistError::Table)?;
        let journal = self.journal.as_mut().ok_or(PersistError::NoDataDir)?;
        journal.identity.tags = saved;
        journal.is_identity_saved = false;
        journal.is_urgent = true;

        // Failing at once bounds the waiters behind a stalled write.
        journal.error.clone().map_or(Ok(()), Err).map_err(PersistError::Unsaved)?;
        journal.waiters.push(waiter);
        Ok(tags)
    }
}
