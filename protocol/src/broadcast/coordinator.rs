//! The coordinator: owns broadcast's components, routes each input to one of them, and lends it the
//! [`Store`] and the [`Links`]. Its submodules are the paths that span several components.
//!
//! Membership reports topology changes as [`LinkChange`]s, and outgoing frames go to the outbox.
//!
//! The handlers below use these terms:
//!
//! - If a peer's summary differs, the node sends a *listing* of its ids, and the peer answers with
//!   an *offer* of those it can add.
//! - A *shuffle* is membership's exchange of peer addresses with another node, its *partner*.
//! - A *wave* is a numbered back-pressure request, flooded to make all nodes pause new messages.
//! - To *expect* an id is to note that its message exists, so that a gap is reported if it never
//!   arrives.

use catch_up::{Mark, Owed};
use delivery::Delivery;
use first_catch_up::FirstCatchUp;
use gaps::Search;
use history::Exchange;
use relay::Predecessor;
use signals::Signals;

use super::anti_entropy::{AntiEntropy, Context, heads};
use super::catch_up::CatchUp;
use super::downloads::Downloads;
use super::flow_control::{DISK_WAVE, FlowControl};
use super::holders::{self, Holders};
use super::links::Links;
use super::misses::Misses;
use super::recovery::{Answer, IDS_PER_FRAME_MAX, Outgoing, Recovery, skips};
use super::stamp_clock::StampClock;
use super::store::{AckLevel, Store};
use super::strategy::Instance;
use super::transport::Transport;
use crate::config::{Config, MEDIUM_BYTES_MAX};
use crate::datagram::extension::{Extension, Pause, Verdict};
use crate::datagram::frame::{Offer, Ranges, Summary};
use crate::effects::Effects;
use crate::ids::link::{LinkChange, LinkState, Sender};
use crate::ids::set::IdRange;
use crate::ids::{MessageId, NodeId};
use crate::time::Monotonic;

mod catch_up;
mod delivery;
mod duplicates;
mod first_catch_up;
mod gaps;
mod history;
mod relay;
mod signals;
mod strategy_driver;
mod transfer;
mod transmit;

pub(crate) use catch_up::{Members, describe_discovery};
pub(crate) use gaps::{Presence, Reachability};
pub use history::{Fetched, PageJob};
pub(crate) use relay::Draft;
pub(crate) use relay::run::{RUN_MAX, Run};

/// The broadcast state machine of one node.
#[derive(Debug, Default)]
pub(crate) struct Broadcast {
    pub(crate) store: Store,
    pub(crate) links: Links,
    pub(crate) strategy: Instance,
    signals: Signals,
    pub(crate) anti_entropy: AntiEntropy,
    pub(crate) recovery: Recovery,
    pub(crate) flow: FlowControl,
    pub(crate) transport: Transport,
    /// Allocated while a large message is incomplete.
    pub(crate) downloads: Option<Box<Downloads>>,
    /// Whether to emit the events that carry a payload.
    pub(crate) emits_messages: bool,
    /// The sequence number of the last message that this incarnation accepted.
    pub(crate) sequence: u64,
    predecessor: Option<Box<Predecessor>>,
    pub(crate) stamps: StampClock,
    pub(crate) holders: Holders,
    pub(crate) catch_up: CatchUp<Mark>,
    /// Allocated while the node is catching up.
    owed: Option<Box<Owed>>,
    pub(crate) first_catch_up: FirstCatchUp,
    /// Allocated on first use.
    pub(crate) delivery: Option<Box<Delivery>>,
    /// Allocated on first use.
    search: Option<Box<Search>>,
    /// Allocated on first use.
    pub(crate) misses: Option<Box<Misses>>,
    exchange: Option<Box<Exchange>>,
}

impl Broadcast {
    pub(crate) fn new(config: &Config) -> Self {
        let mut links = Links::new(config.node, &config.directory);
        links.reserve(config.neighbours.len());
        let mut broadcast = Self { links, emits_messages: true, ..Self::default() };
        broadcast.begin_strategy(config);
        broadcast.store.spares = config.spreading.repair;
        broadcast
    }

    /// Switches to a new instance of the configured strategy, and to the kind of acknowledgement
    /// that it needs.
    pub(crate) fn begin_strategy(&mut self, config: &Config) {
        self.strategy =
            Instance::new(config.spreading.strategy.instantiate(config.spreading.rounds));
        self.recovery.acks.are_implicit = self.strategy.handlers.acknowledges_with_copies();
        self.signals.on_strategy_changed();
    }

    /// Applies a link change from membership.
    pub(crate) fn on_link_change(&mut self, fx: &Effects, change: LinkChange) {
        let now = fx.now;
        self.holders.on_link_change(fx, &self.links, change);

        match change {
            LinkChange::Up(link) => {
                let before = self.links.up(link);
                if before.is_none() {
                    self.anti_entropy.reset(link.node);
                }
                if let Some(search) = &mut self.search {
                    search.isolated_since.take_if(|_| link.state == LinkState::Alive);
                }

                if link.state == LinkState::Alive && before != Some(LinkState::Alive) {
                    self.on_new_neighbour(link.node);
                }

                let was_quiet = before.is_some_and(|before| before != LinkState::Alive);
                if was_quiet && link.state == LinkState::Alive {
                    // The link is alive again, so its in-flight messages are due for a probe, and
                    // count for flow control again.
                    if self.links.get(link.id).is_some_and(|it| it.in_flight.messages > 0) {
                        self.recovery.repair.timer.at(now + self.links.scan_delay());
                    }
                    self.store.rescan_in_flight();
                }
            }
            LinkChange::Down(node) => {
                self.links.down(node);
                self.anti_entropy.heads.on_link_down(node);
            }
            LinkChange::Gone(node) => {
                self.links.down(node);
                self.anti_entropy.reset(node);
                self.recovery.on_peer_gone(fx, node);
                self.transport.on_peer_gone(node);
                if let Some(downloads) = &mut self.downloads {
                    downloads.on_peer_gone(now, node);
                    let orphans = downloads.orphaned.iter().copied().map(IdRange::one);
                    self.recovery.repair.on_interrupted(fx, orphans.collect());
                    self.release_orphans(fx.now);
                }
            }
        }
    }

    /// Runs the timers that have expired. `membership_ticked` is whether a membership timer just
    /// fired.
    pub(crate) fn tick(
        &mut self,
        fx: &mut Effects,
        membership_ticked: bool,
        members: Option<&dyn Reachability>,
    ) {
        let Self { store, links, recovery, flow, transport, .. } = self;
        let Recovery { probes, repair, replies, .. } = recovery;
        // `watched` counts the copies that still use the short probe timeout after a loss. Count it
        // down on heartbeats too, so that it reaches zero after about 30 s on a node that sends no
        // copies.
        links.watched = links.watched.saturating_sub(u8::from(membership_ticked));
        probes.discount_local_pause(fx, links);

        // The repair and flow control timers fire together, and each is then set again.
        let is_repair_or_flow_due =
            repair.timer.take_if_due(fx.now) || flow.deadline().is_some_and(|at| at <= fx.now);
        if is_repair_or_flow_due {
            repair.timer = Default::default();
        }

        if probes.take_timeout(fx.now) || is_repair_or_flow_due || membership_ticked {
            let is_congested = |node| transport.has_backlog(node) || replies.is_pending_for(node);
            links.has_lag = flow.has_lag(&fx.config.limits, store, links);
            probes
                .send_overdue(fx, store, links, is_congested, |node| transport.backlog_since(node));
            flow.check_lag(fx, store, links);
        }

        if is_repair_or_flow_due {
            repair.retry(fx, store, links);
            flow.reset_timers(fx.now);
        }

        self.tick_strategy(fx);
        self.transport.tick(fx.now);
        if let Some(downloads) = &mut self.downloads {
            downloads.tick(fx, &self.links);
            self.release_orphans(fx.now);
        }
        self.tick_gaps(fx, members);
        self.tick_history(fx, members);

        if membership_ticked {
            // The front of a window may have been given up.
            self.recovery.repair.may_request = true;
            self.tick_overdue(fx);
            self.exchange.iter_mut().for_each(|exchange| exchange.streams.expire(fx.now));
            if self.catch_up.is_done() {
                holders::pass_on_spared(fx, &mut self.store, &self.links, &self.transport);
            }
        }

        self.holders.tick(fx, &self.store, &self.links);
        self.tick_expiry(fx);
        self.tick_waiting_room(fx);
    }

    /// Returns when the next tick is due.
    pub(crate) fn deadline(&self, fx: &Effects) -> Option<Monotonic> {
        Monotonic::earliest([
            self.recovery.deadline(),
            self.flow.deadline(),
            self.owed.as_ref().and_then(|owed| owed.compares_at).filter(|at| fx.now < *at),
            self.strategy.deadline(),
            self.transport.deadline(),
            self.downloads.as_ref().and_then(|downloads| downloads.deadline()),
            self.delivery.as_ref().and_then(|delivery| delivery.expiry.earliest()),
            self.holders.deadline(),
            self.gap_deadline(fx),
            self.exchange.as_ref().and_then(|exchange| exchange.deadline()),
        ])
    }

    /// Moves what is batched or queued to the outbox, in order of priority. Call before each flush.
    pub(crate) fn flush(&mut self, fx: &mut Effects) {
        if std::mem::take(&mut self.recovery.repair.may_request) {
            self.recovery.repair.flush(fx, &self.store, &self.links, self.downloads.as_deref());
            self.downloads.iter_mut().for_each(|downloads| downloads.may_start = true);
        }
        self.start_downloads(fx, None);
        self.downloads.take_if(|downloads| downloads.clear_if_idle(fx));

        let Self { store, links, flow, transport, .. } = self;
        self.recovery.flush(fx, store, links, flow, transport);
        self.signals.flush(fx, &*self.strategy.handlers);
        self.transmit(fx);

        // An offered message is awaited only once repair has abandoned it, so that a long listing
        // does not fill the ledger.
        let abandoned = std::mem::take(&mut self.recovery.repair.abandoned);
        if !abandoned.is_empty() {
            self.store.ledger.expect(fx.now, &abandoned);
            self.anti_entropy.on_abandoned();
        }

        if !self.catch_up.is_done() && !self.store.ledger.fits(fx.config.limits.ledger_max()) {
            self.prune_marks();
        }
        let forgotten = self.store.ledger.make_room(fx.config.limits.ledger_max(), fx.me());
        fx.counters.senders_forgotten += forgotten as u64;
    }

    /// Returns how many messages are known to exist but have not arrived.
    pub(crate) fn missing(&self) -> u64 {
        let repair = &self.recovery.repair;
        let incomplete = self.downloads.iter().flat_map(|downloads| downloads.ids());
        let unrequested = incomplete.filter(|id| !repair.wanted.contains_key(id));
        repair.missing().saturating_add(unrequested.count() as u64)
    }

    /// Returns whether a new large message has to wait: after back-pressure, or while downloads
    /// take a quarter of the store, because another large message could then evict one of them too
    /// early.
    pub(crate) fn holds_large_messages(&self, fx: &Effects) -> bool {
        let arriving = self.downloads.as_ref().map_or(0, |downloads| downloads.used.bytes);
        self.flow.holds_large_messages(fx.now)
            || arriving * 4 >= fx.config.limits.retained_bytes_max
    }

    /// Returns how many more messages of `bytes` this node may originate now.
    pub(crate) fn send_window(&mut self, fx: &Effects, bytes: usize) -> usize {
        // A large message also waits while a neighbour lags far behind with its acknowledgements.
        if bytes > MEDIUM_BYTES_MAX
            && (self.holds_large_messages(fx)
                || self.flow.has_lag(&fx.config.limits, &mut self.store, &self.links))
        {
            return 0;
        }

        let is_short = bytes <= fx.config.limits.short_text_bytes_max;
        let last_sent = MessageId { origin: fx.me(), sequence: self.sequence };
        self.flow.window.is_unrelayed =
            self.recovery.acks.are_implicit && skips::is_unrelayed(fx, &self.store);
        let available = self.flow.available(fx, &mut self.store, &self.links, last_sent, is_short);

        // Nearly full means that at most a quarter of the window is left.
        let is_window_nearly_full = available * 4 <= self.flow.window.size(&fx.config.limits);
        self.recovery.probes.set_window_nearly_full(fx.now, &mut self.links, is_window_nearly_full);
        available
    }

    /// Sends a summary to each of `to`; see [`AntiEntropy::send_summaries`].
    pub(crate) fn send_summaries(&mut self, fx: &mut Effects, to: &[NodeId], is_periodic: bool) {
        to.iter().for_each(|node| self.ask_for_voucher(fx, *node));
        let (anti_entropy, mut cx) = self.anti_entropy_with(fx);
        anti_entropy.send_summaries(&mut cx, to, is_periodic);
    }

    /// Handles datagrams that the session layer found to be lost.
    pub(crate) fn on_losses(&mut self, now: Monotonic, lost: u64) {
        self.recovery.probes.on_losses(&mut self.links, now, lost);
        self.recovery.skips.iter_mut().filter(|_| lost > 0).for_each(|skips| skips.flood(now));
    }

    /// Handles the late arrival of a datagram that was presumed lost. The path reorders datagrams,
    /// so apparent losses are unreliable, and the short probe timeout that follows a loss ends.
    pub(crate) fn on_reordering(&mut self) {
        self.links.watched = 0;
    }

    /// Handles a probe: the peer has these messages, and asks whether this node does.
    pub(crate) fn on_have(&mut self, fx: &mut Effects, from: Sender, ids: &[IdRange]) {
        // The peer repeats its probe for what is left out.
        let (_, mut cx) = self.anti_entropy_with(fx);
        let (coming, mut ids): (Vec<IdRange>, Vec<_>) =
            ids.iter().partition(|range| cx.defer_offer(from.node, range));
        for range in ids.iter().filter(|range| range.last().is_some()) {
            self.store.ledger.on_supplied(*range);
            self.downloads.iter_mut().for_each(|all| all.on_have(from.node, *range));
        }
        let known = coming.iter().flat_map(|range| self.store.known().common_with(*range));
        ids.extend(known.take(IDS_PER_FRAME_MAX));
        self.recovery.on_have(fx, &mut self.store, &mut self.links, &mut self.flow, from, &ids);
    }

    /// Handles an acknowledgement: the peer has stored these messages.
    pub(crate) fn on_got(&mut self, fx: &mut Effects, from: Sender, ids: &[IdRange]) {
        self.holders.on_got(fx, &self.store, &self.links, from.node, ids);
        let Self { store, links, flow, recovery, .. } = self;
        let answer = Answer { level: AckLevel::Stored, ranges: ids };
        recovery.on_got(fx, store, links, flow, from, answer);
    }

    /// Handles a peer's receipt. `is_leaving` is whether this node is.
    pub(crate) fn on_receipt(
        &mut self,
        fx: &mut Effects,
        from: Sender,
        verdict: Verdict,
        ids: &[IdRange],
        is_leaving: bool,
    ) {
        let Self { store, links, flow, recovery, holders, .. } = self;
        if verdict == Verdict::Refused {
            let answer = Answer { level: AckLevel::Refused, ranges: ids };
            recovery.on_got(fx, store, links, flow, from, answer);
        }
        holders.on_receipt(fx, store, from.node, verdict, ids, is_leaving);
    }

    /// Handles a request for these messages.
    pub(crate) fn on_want(&mut self, fx: &mut Effects, from: Sender, ids: &[IdRange]) {
        self.on_needed(fx, from.node, ids);
        self.recovery.on_want(
            fx,
            &mut self.store,
            &mut self.links,
            Outgoing { transport: &self.transport, strategy: &self.strategy },
            from,
            ids,
        );

        self.anti_entropy_with(fx).1.send_dates_of_wanted(from.node, ids);
    }

    /// Handles a peer's notice that it cannot supply these messages.
    pub(crate) fn on_lacks(&mut self, fx: &mut Effects, from: Sender, ids: &[IdRange]) {
        if let Some(downloads) = &mut self.downloads {
            downloads.on_lacks(from.node, &ids.iter().copied().collect());
        }
        self.release_orphans(fx.now);
        self.recovery.repair.on_lacks(fx, &self.store, &self.links, from.node, ids);
        self.anti_entropy_with(fx).1.on_evicted(from.node, ids);
    }

    /// Handles the echo of a timestamp that this node sent.
    pub(crate) fn on_echo(&mut self, fx: &Effects, from: Sender, stamp: u32) {
        self.transport.on_echo(fx, from.node, stamp);
        if let Some(search) = &mut self.search {
            search.unechoed.remove(&from.node);
        }
        if fx.sessions.rtt(from.node).has_jumped() {
            self.recovery.probes.on_rtt_sample(fx, &self.links, from.link);
        }
        let had_timed_out = self.links.on_echo(from.link, fx.now, stamp, &fx.config.timing);
        if had_timed_out {
            self.store.rescan_in_flight();
        }
    }

    /// Handles a summary. `is_from_shuffle` is whether it came with a shuffle and no heartbeat.
    pub(crate) fn on_summary(
        &mut self,
        fx: &mut Effects,
        from: Sender,
        summary: &Summary,
        is_from_shuffle: bool,
    ) {
        let (anti_entropy, mut cx) = self.anti_entropy_with(fx);
        // If the summary matches, the peer knows all messages that arrived here before this time.
        let known_before = anti_entropy.on_summary(&mut cx, from.node, summary);
        if let Some(known_before) = known_before {
            self.holders.on_equal_summary(fx, &self.store, &mut self.links, from, known_before);
        }
        // A shuffle partner lists ids as recent for longer, so its summary does not show what this
        // node has missed. The partner may also be a neighbour that has dropped its end of the
        // link.
        if !is_from_shuffle {
            self.on_neighbour_summary(fx, from.node, known_before.map(|_| &summary.recent[..]));
        }
    }

    /// Handles one page of a peer's listing of its ids.
    pub(crate) fn on_ranges(&mut self, fx: &mut Effects, from: Sender, ranges: &Ranges) {
        let (anti_entropy, mut cx) = self.anti_entropy_with(fx);
        anti_entropy.on_ranges(&mut cx, from.node, ranges);
    }

    /// Handles the answer to one page of this node's listing.
    pub(crate) fn on_offer(&mut self, fx: &mut Effects, from: Sender, offer: &Offer) {
        let (anti_entropy, mut cx) = self.anti_entropy_with(fx);
        if let Some((began, offered)) = anti_entropy.on_offer(&mut cx, from.node, offer) {
            self.on_compared(from.node, began, offered);
        }
    }

    /// Handles an extension frame of anti-entropy or flow control.
    pub(crate) fn on_extension(&mut self, fx: &mut Effects, from: NodeId, extension: &Extension) {
        if !fx.config.spreading.repair {
            return;
        }

        match extension {
            Extension::LargeBackPressure(wave) => self.on_wave(fx, from, Pause::Large, *wave),
            Extension::LongBackPressure(DISK_WAVE) if self.exchange.is_some() => {}
            Extension::LongBackPressure(DISK_WAVE) => self.flow.on_slow_disk(fx.now, from),
            Extension::LongBackPressure(wave) => self.on_wave(fx, from, Pause::Long, *wave),
            Extension::Dates(dates, why) => {
                let (anti_entropy, mut cx) = self.anti_entropy_with(fx);
                anti_entropy.dates.on_dates(&mut cx, from, dates, *why);
            }
            Extension::StoreSummary(summary) if self.links.to(from).is_some() => {
                let (anti_entropy, mut cx) = self.anti_entropy_with(fx);
                anti_entropy.heads.on_summary(&mut cx, from, *summary);
            }
            Extension::Search { token, step } => self.on_search(fx, from, *token, step),
            Extension::StoreAck(summary) => self.anti_entropy.heads.on_ack(from, *summary),
            Extension::CaughtUp(frame) => self.on_caught_up(fx, from, *frame),
            Extension::WantHistory(frame) => self.on_want_history(fx, from, frame),
            Extension::WantHeads(after) => heads::send_page(fx, &self.store, from, *after),
            Extension::Heads(page) => {
                // Setting an unknown topic again must win over its head.
                page.heads.iter().for_each(|head| self.stamps.observe(fx.now, head.stamp.time));
                let timeout = self.gap_timeout(fx);
                let (anti_entropy, mut cx) = self.anti_entropy_with(fx);
                let overdue = anti_entropy.heads.on_page(&mut cx, from, page, timeout);
                self.on_overdue(fx, from, &overdue);
                self.evict(fx);
            }
            _ => {}
        }
    }

    /// Handles a wave of back-pressure.
    pub(crate) fn on_wave(&mut self, fx: &mut Effects, from: NodeId, pause: Pause, wave: u64) {
        self.flow.on_wave(fx, &self.links, from, pause, wave);
    }

    /// Notes that `from` has forwarded a wave.
    pub(crate) fn on_wave_forwarded(&mut self, fx: &Effects, from: NodeId, pause: Pause) {
        let Self { store, links, flow, .. } = self;
        flow.on_wave_forwarded(&fx.config.limits, store, links, from, pause);
    }

    /// Frees the memory that is kept for the next messages.
    pub(crate) fn release_buffers(&mut self) {
        self.recovery.acks.release_buffers();
    }

    /// Borrows anti-entropy together with the state that it works on.
    fn anti_entropy_with<'a>(
        &'a mut self,
        fx: &'a mut Effects,
    ) -> (&'a mut AntiEntropy, Context<'a>) {
        let Self { store, links, strategy, anti_entropy, recovery, downloads, .. } = self;
        let repair = &mut recovery.repair;
        let downloads = downloads.as_deref_mut();
        (anti_entropy, Context { fx, store, links, strategy, repair, downloads })
    }
}
