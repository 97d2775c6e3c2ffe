//! Measures how far each follower is behind.
//!
//! The loop sees a subscription only while it is lent. So it notes what was unread at the last loan, and adds
//! what has been stored since, and what the follower has read without handling it.

use std::sync::atomic::Ordering;
use std::time::Duration;

use gossip_protocol::history::FollowerLag;
use gossip_protocol::{Node, Now, Subscription, Topic, Wall};
use serde::{Deserialize, Serialize};

use super::{Readers, Signals};
use crate::backlog::Unhandled;
use crate::sync::lock;

/// The node's statistics on followers are as old as this time for each follower, within these bounds.
const REPORT_INTERVAL_EACH: Duration = Duration::from_millis(5);
const REPORT_INTERVAL_MIN: Duration = Duration::from_millis(50);
const REPORT_INTERVAL_MAX: Duration = Duration::from_secs(1);

/// A follower that is connected to a node. Not a stable API.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(not(feature = "control"), expect(unreachable_pub, reason = "only clients get it"))]
pub struct FollowerStatus {
    /// `None` for all topics.
    pub topic: Option<Topic>,
    /// Whether the topic is a prefix.
    pub is_prefix: bool,
    /// The messages that it has yet to handle or, on other topics, to skip.
    pub lag_messages: u64,
    /// The age of the oldest of them.
    pub lag: Duration,
}

/// What is known about one follower.
#[derive(Debug, Default)]
pub(super) struct Progress {
    pub(super) topic: Option<Topic>,
    pub(super) is_prefix: bool,
    /// The end of the store at the last loan; `None` before the first.
    end: Option<u64>,
    /// What was unread then, and when the oldest message that is unread now was sent.
    unread: u64,
    oldest: Option<Wall>,
    /// The backlog of a follower in another process.
    pub(super) reported: Unhandled,
}

impl Progress {
    pub(super) fn on_read(&mut self, node: &Node, subscription: &Subscription) {
        self.end = Some(node.stored().end);
        (self.unread, self.oldest) = node.unread(subscription);
    }
}

impl Signals {
    fn status(&self, now: Now, node: &Node) -> FollowerStatus {
        let mut progress = lock(&self.progress);
        let end = progress.end.unwrap_or(node.stored().end);
        if progress.oldest.is_none() {
            let arrived = node.oldest_arrival_from(end);
            progress.oldest = arrived.map(|at| now.wall - now.monotonic.since(at));
        }

        let Progress { reported, oldest, .. } = *progress;
        let unhandled = self.backlog.unhandled();
        let unread = progress.unread.saturating_add(node.stored().end.saturating_sub(end));
        let oldest = [oldest, unhandled.since, reported.since].into_iter().flatten().min();
        FollowerStatus {
            topic: progress.topic.clone(),
            is_prefix: progress.is_prefix,
            lag_messages: unread.saturating_add(unhandled.items).saturating_add(reported.items),
            lag: oldest.map(|at| now.wall.since(at)).unwrap_or_default(),
        }
    }
}

impl Readers {
    /// Returns the followers, in the order in which they connected.
    pub(crate) fn followers(&mut self, now: Now, node: &Node) -> Vec<FollowerStatus> {
        self.loans.iter().chain(self.resting.iter()).for_each(|loan| loan.note_progress(node));
        self.followers.retain(|signals| signals.strong_count() > 0);
        // The loan of a follower that has gone must not make another one seem to wait.
        if self.resting.iter().any(|loan| loan.reader.strong_count() == 0) {
            self.wake_all();
        }

        let followers = self.followers.iter().filter_map(|signals| signals.upgrade());
        let followers = followers.filter(|signals| !signals.is_unlisted.load(Ordering::Relaxed));
        followers.map(|signals| signals.status(now, node)).collect()
    }

    /// Updates the node's statistics, if that is due.
    pub(in crate::runtime) fn report_lag(&mut self, now: Now, node: &mut Node) {
        if self.followers.is_empty() || self.report_at > now.monotonic {
            return;
        }

        let interval = REPORT_INTERVAL_EACH * self.followers.len() as u32;
        self.report_at = now.monotonic + interval.clamp(REPORT_INTERVAL_MIN, REPORT_INTERVAL_MAX);
        let followers = self.followers(now, node);
        node.report_followers(FollowerLag {
            followers: followers.len() as u64,
            messages: followers.iter().map(|it| it.lag_messages).max().unwrap_or(0),
            time: followers.iter().map(|it| it.lag).max().unwrap_or_default(),
        });
    }
}
