//! Logs what a node waits for and what it repairs, evicts or drops, at most once a second.

use std::cmp::Reverse;
use std::time::Duration;

use gossip_protocol::{Monotonic, Node, Statistics};
use tracing::{Level, debug, enabled};

const INTERVAL: Duration = Duration::from_secs(1);
/// The most neighbours in one report.
const PEERS_MAX: usize = 4;
/// Fewer unacknowledged messages are no backlog, unless something waits for them.
const BACKLOG_MIN: u32 = 64;
/// How the names of the logged counters begin.
const COUNTERS: [&str; 6] =
    ["repairs_", "limit_", "dropped_", "transfers_", "datagrams_lost", "hash_mismatches"];

#[derive(Debug, Default)]
pub(super) struct DebugLog {
    due: Monotonic,
    /// The state at the last report.
    statistics: Option<Statistics>,
    was_caught_up: bool,
    was_held: bool,
}

impl DebugLog {
    /// Reports if that is due. `has_waiting_sends` is whether any waits for the send window.
    pub(super) fn poll(&mut self, now: Monotonic, node: &Node, has_waiting_sends: bool) {
        if now < self.due || !enabled!(Level::DEBUG) {
            return;
        }
        self.due = now + INTERVAL;

        let status = node.status();
        if self.statistics.is_none() {
            debug!(incarnation = status.incarnation, stored = status.messages, "started");
        }

        let wait = node.catch_up_wait();
        match &wait {
            Some(wait) => debug!(missing = status.missing, "not caught up: {wait}"),
            None if !self.was_caught_up => debug!(stored = status.messages, "caught up"),
            None if status.missing > 0 => debug!(missing = status.missing, "fetching messages"),
            None => {}
        }
        self.was_caught_up = wait.is_none();

        self.log_flow(node, has_waiting_sends);
        self.log_counters(node.statistics());
    }

    fn log_flow(&mut self, node: &Node, has_waiting_sends: bool) {
        let transport = node.transport_status();
        let is_held = has_waiting_sends || !transport.waiting_for.is_empty();
        let senders =
            if node.holds_short_messages() { "senders" } else { "senders of large messages" };

        if let Some(slow) = transport.waiting_for.first() {
            debug!(peer = slow.node.0, addr = %slow.addr, "{senders} are held for a slow neighbour");
        } else if let Some(source) = node.back_pressure_source().filter(|_| has_waiting_sends) {
            debug!(
                peer = source.node.0,
                addr = %source.addr,
                "{senders} are held for a slow peer behind a neighbour; `gossip status` names it"
            );
        } else if has_waiting_sends && transport.senders_held {
            debug!(
                incomplete_messages = transport.incomplete_messages,
                "{senders} are held while large messages arrive, or after a lag or an early eviction"
            );
        } else if has_waiting_sends {
            debug!("senders are held until neighbours acknowledge earlier messages");
        } else if self.was_held {
            debug!("senders are no longer held");
        }
        self.was_held = is_held;

        let mut peers = node.peers();
        peers.sort_by_key(|peer| Reverse(peer.in_flight));
        for peer in peers.iter().take(PEERS_MAX).filter(|peer| peer.in_flight > 0) {
            let link = transport.links.iter().find(|link| link.node == peer.node);
            let queued = link.map_or(0, |link| link.queued_messages);
            if transport.waiting_for.iter().any(|slow| slow.node == peer.node)
                || (is_held && !transport.senders_held)
                || queued > 0
                || peer.in_flight >= BACKLOG_MIN
            {
                debug!(
                    peer = peer.node.0,
                    addr = %peer.addr,
                    unacknowledged = peer.in_flight,
                    queued,
                    rtt_us = link.and_then(|link| link.rtt_us),
                    window_bytes = link.map(|link| link.window_bytes),
                    "a neighbour has a backlog"
                );
            }
        }
    }

    fn log_counters(&mut self, statistics: Statistics) {
        let before = self.statistics.take().unwrap_or_default();
        let read = |all: &Statistics| {
            ["delivered", "retained_messages"].map(|it| all.get(it).unwrap_or(0))
        };

        let [delivered, stored] = read(&statistics);
        let [delivered_before, stored_before] = read(&before);
        // No counter covers expiry.
        let count = (stored_before + delivered).saturating_sub(delivered_before + stored);
        if count > 0 {
            debug!(count, stored, "evicted messages");
        }

        let logged = statistics.iter().map(|(statistic, value)| (statistic.name(), value));
        let logged = logged.filter(|(name, _)| COUNTERS.iter().any(|it| name.starts_with(it)));
        let changes = Vec::from_iter(logged.filter_map(|(name, value)| {
            let rise = value.saturating_sub(before.get(name).unwrap_or(0));
            (rise > 0).then(|| format!("{name}=+{rise}"))
        }));
        if !changes.is_empty() {
            debug!("counted {}", changes.join(" "));
        }

        self.statistics = Some(statistics);
    }
}
