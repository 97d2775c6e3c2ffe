//! What an operator can do to a running node, beyond what an application can.

use std::sync::Arc;

use crossbeam_channel::Sender;
use gossip_protocol::{MessageId, NodeId, StrategyChoice};

use super::activity::{Activity, ActivityCursor, Recorder};
use super::subscribers::{Events, Subscriber};
use super::{Runtime, State};

impl Runtime {
    /// Keeps a launched node running, and returns its number.
    pub(crate) fn confirm_startup(&mut self) -> NodeId {
        self.confirm_by = None;
        self.number
    }

    /// Stops without a handover.
    pub(crate) fn halt(&mut self) {
        self.state = State::Ended;
    }

    pub(crate) fn set_strategy(&mut self, strategy: StrategyChoice) {
        self.node.set_strategy(self.clock.now(), strategy);
        // Keep the strategy in case the node is rebuilt after a number collision.
        if let Some(cluster) = &mut self.cluster {
            Arc::make_mut(&mut cluster.config.spreading).strategy = strategy;
        }
    }

    /// Marks messages as read, in the data directory too.
    pub(crate) fn mark_shown(&mut self, ids: &[MessageId]) {
        self.node.mark_shown(ids);
        #[cfg(feature = "storage")]
        if let Some(journal) = &mut self.journal {
            journal.mark_read(ids.iter().filter_map(|id| self.node.index_of(*id)));
        }
    }

    /// Returns what the node has done since `cursor`, and keeps recording for a while.
    pub(crate) fn activity(&mut self, cursor: Option<ActivityCursor>) -> Activity {
        let recorder = self.recorder.get_or_insert_with(|| Recorder::new(&self.node));
        recorder.activity(&self.node, cursor)
    }

    /// Like [`Runtime::subscribe`], with large payloads cut.
    pub(crate) fn subscribe_to_excerpts(&mut self) -> Events {
        let (subscriber, events) = Subscriber::of_excerpts();
        self.add_subscriber(subscriber);
        events
    }

    /// Replies once the datagrams of this turn have left.
    pub(crate) fn reply_after_flush<T: Send + 'static>(&mut self, reply: Sender<T>, result: T) {
        // The caller may have given up.
        self.after_flush.push(Box::new(move || drop(reply.try_send(result))));
    }
}
