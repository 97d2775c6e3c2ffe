//! What a duplicate changes: it adds a path to its message's record, may be relayed, and acknowledges
//! the copy that this node has sent the other way.

use std::mem::take;
use std::ops::Range;

use smallvec::SmallVec;

use super::Onward;
use super::copier::{Components, Copier, SendStats};
use super::run::{self, Run};
use crate::broadcast::Broadcast;
use crate::broadcast::coordinator::strategy_driver::{Cause, context};
use crate::broadcast::coordinator::transmit::LATE_AFTER;
use crate::broadcast::copies::{Copies, LinkCopies};
use crate::broadcast::store::{Record, Slot, Store};
use crate::broadcast::strategy::{CopyKind, Message, Output};
use crate::datagram::frame::Rumor;
use crate::datagram::transfer::CHUNK_BYTES;
use crate::effects::Effects;
use crate::ids::link::LinkId;
use crate::time::Monotonic;

/// Duplicates form a run only if their messages have used at most this many links. Comparing more
/// would make a hub quadratic.
const COMPARED_LINKS_MAX: usize = 32;

/// What a duplicate means, judged from its message's record before that is updated.
struct Duplicate {
    slot: Slot,
    from: LinkId,
    /// Whether the link has brought fewer copies than the relay limit so far.
    is_within_limit: bool,
    /// Whether this node has sent as many copies on the link as the limit allows.
    is_link_full: bool,
    acknowledges_our_copy: bool,
}

/// A message of a run that came in one frame. A transfer's time, even for one chunk, does not predict
/// the RTT of short messages.
struct Short {
    index: usize,
    /// When this node's copy left, if the time since then is a sample of the acknowledgement time.
    timed_since: Option<Monotonic>,
}

/// The state of the links after a run of duplicates. It is the same for all their records.
struct Update {
    copies: Copies,
    stats: SendStats,
    /// The links that got their first copy of these messages, as when a backfill had withheld it.
    first_links: SmallVec<LinkId, 4>,
}

impl Broadcast {
    /// Relays the duplicates at the start of a run if the strategy decides to, and records them. The
    /// first belongs to the message in `slot`. Returns how many it has handled.
    pub(super) fn relay_and_record_paths(
        &mut self,
        fx: &mut Effects,
        run: &[Rumor<'_>],
        slot: Slot,
        from: LinkId,
        onward: Onward,
    ) -> usize {
        let mut output = Output::default();
        let Some(duplicate) = self.assess(fx, &run[0], slot, from, &mut output) else { return 1 };
        let run = &run[..=more_in_same_state(&self.store, slot, run)];
        let mut shorts = first_shorts(&self.store, slot, run, from);

        // Take the state of the links out of the first record, update it once, and write it to all.
        let copies = self.store.update_at(slot, |record| {
            record.copies.on(from).on_received(record.relays);
            take(&mut record.copies)
        });
        let copies = copies.unwrap_or_default();
        let mut update = if output.subject.is_empty() || onward == Onward::Withhold {
            Update { copies, stats: SendStats::none(run.len()), first_links: SmallVec::new() }
        } else {
            self.relay_again(fx, run, slot, &output, copies)
        };
        let count = update.stats.messages();
        let bytes = self.update_records(fx, &run[0], &duplicate, &mut update);

        shorts.retain(|short| short.index < count);
        self.take_as_ack(fx, &duplicate, &shorts, count, bytes);
        self.on_first_copies(fx, slot.0..slot.0 + count as u64, &mut update.first_links);
        if !output.is_only_about_subject() {
            self.execute(fx, Cause::Initiative, &mut output);
        }
        count
    }

    /// During a backfill, the flood's late copies relay nothing that the first did not.
    pub(super) fn onward_for_duplicate(&self, slot: Slot) -> Onward {
        let was_withheld =
            |record: &Record| record.copies_sent == 0 && record.first_copy().age() > LATE_AFTER;
        let is_withheld = self.recovery.acks.are_implicit
            && self.recovery.repair.is_backfilling()
            && self.store.at(slot).is_some_and(was_withheld);

        if is_withheld { Onward::Withhold } else { Onward::Relay }
    }

    /// Compares a duplicate with its record, and collects the strategy's response in `output`.
    fn assess(
        &mut self,
        fx: &mut Effects,
        rumor: &Rumor<'_>,
        slot: Slot,
        from: LinkId,
        output: &mut Output,
    ) -> Option<Duplicate> {
        let Self { store, links, strategy, recovery, .. } = self;
        let record = store.at(slot)?;
        debug_assert_eq!(record.id, rumor.id);

        // Use the relay limit of the first copy, because a duplicate may claim another.
        let on_link = record.copies.get(from);
        let is_within_limit = on_link.map_or(0, |copies| copies.received) < record.relays;
        let is_link_full = on_link.map_or(0, |copies| copies.sent) >= record.relays;

        // Links created after the message arrived get it only by repair. A `newest_link` of `NONE`
        // means that every link has reached the relay limit (see `update_records`). That is
        // certain only in a flood, so any other strategy may use all current links.
        let is_newest_unknown = record.newest_link == LinkId::NONE && !recovery.acks.are_implicit;
        let message = Message {
            id: record.id,
            payload_bytes: record.payload().len(),
            relays: record.relays,
            hops: rumor.hops,
            age: fx.now.since(record.arrived),
            copies: &record.copies,
            peers: links,
            newest: if is_newest_unknown { links.newest } else { record.newest_link },
        };

        let kind = if is_within_limit { CopyKind::Duplicate } else { CopyKind::Excess };
        let cx = &mut context(fx, links, store, Some(record.id), output);
        strategy.handlers.on_copy(cx, &message, from, kind);
        output.remove_repeats();

        Some(Duplicate {
            slot,
            from,
            is_within_limit,
            is_link_full,
            acknowledges_our_copy: record.awaits_ack_from(from),
        })
    }

    /// Sends the copies that the strategy has asked for, with the duplicates' path.
    fn relay_again(
        &mut self,
        fx: &mut Effects,
        run: &[Rumor<'_>],
        slot: Slot,
        output: &Output,
        mut copies: Copies,
    ) -> Update {
        let Self { store, links, signals, transport, recovery, .. } = self;

        // A duplicate may lack its payload, so take the content from the first copy. The run ends
        // early if the payloads are too large for a run, or if their annotations differ.
        let mut whole = Run::new();
        for (rumor, record) in run.iter().zip(store.messages.iter_from(slot)) {
            let Rumor { payload, sent_at, annotation, .. } = record.first_copy();
            let next = Rumor { payload, sent_at, annotation, ..*rumor };
            if whole.last().is_some_and(|last| !run::continues(last, &next, &fx.config.limits)) {
                break;
            }
            whole.push(next);
        }

        let components = Components { links, transport, signals, acks: &mut recovery.acks };
        let actions = output.subject.iter().copied();
        let mut first_links = SmallVec::new();
        let on_first = |link| first_links.push(link);
        let stats = Copier::execute(fx, &whole, components, actions, &mut copies, on_first);
        Update { copies, stats, first_links }
    }

    /// Writes the path of `rumor` and the update to each record. Returns their size in flight.
    fn update_records(
        &mut self,
        fx: &mut Effects,
        rumor: &Rumor<'_>,
        duplicate: &Duplicate,
        Update { copies, stats, first_links }: &mut Update,
    ) -> u64 {
        let Duplicate { slot, is_within_limit, is_link_full, .. } = *duplicate;
        // A flood relays a duplicate on every other link that is below the relay limit. If it sent
        // nothing and the incoming link is full too, every link has reached the limit, so later
        // duplicates can skip the scan of links. That matters for a hub, which gets a duplicate
        // from each neighbour.
        let is_exhausted = is_within_limit && stats.sent == 0 && is_link_full;
        let paths_max = fx.config.limits.paths_max;

        // Go backwards, so that the first record can take `copies` once the others have cloned it.
        let mut bytes = 0;
        for index in (0..stats.messages()).rev() {
            self.store.update_at(Slot(slot.0 + index as u64), |record| {
                match index {
                    0 => record.copies = take(copies),
                    _ => record.copies.clone_from(copies),
                }
                if is_exhausted {
                    record.newest_link = LinkId::NONE;
                }
                if !first_links.is_empty() {
                    record.copied = fx.now;
                }
                record.copies_sent = record.copies_sent.saturating_add(stats.sent);
                record.bytes_sent += stats.bytes[index];

                let is_path_kept =
                    record.on_duplicate(is_within_limit, rumor.hops, rumor.path, paths_max);
                fx.counters.limit_paths_dropped += u64::from(!is_path_kept);
                bytes += record.in_flight_bytes();
            });
        }
        bytes
    }

    /// Lets `count` duplicates acknowledge the copies that this node has sent on their link.
    fn take_as_ack(
        &mut self,
        fx: &Effects,
        duplicate: &Duplicate,
        shorts: &[Short],
        count: usize,
        bytes: u64,
    ) {
        let Duplicate { from, acknowledges_our_copy, .. } = *duplicate;

        // Only a flood returns copies without a delay of its own, so only it gives RTT samples.
        if self.recovery.acks.are_implicit {
            for timed_since in shorts.iter().filter_map(|short| short.timed_since) {
                self.links.on_ack_rtt(from, fx.now, fx.now.since(timed_since));
            }
        }

        if acknowledges_our_copy {
            self.recovery.probes.on_acked(&mut self.links, from, count as u32, bytes);
            // The copy of a large message may have arrived long before its payload was complete.
            if !shorts.is_empty() {
                self.links.on_progress(from, fx.now);
            }
        }
    }

    /// Puts a stored run in flight on `first_links`, which have just taken their first copy of it.
    pub(in crate::broadcast) fn on_first_copies(
        &mut self,
        fx: &Effects,
        slots: Range<u64>,
        first_links: &mut [LinkId],
    ) {
        if !first_links.is_empty() {
            first_links.sort_unstable();
            let is_first = |copies: &LinkCopies| first_links.binary_search(&copies.link).is_ok();
            self.recovery.probes.on_copies_sent(fx, &self.store, &mut self.links, slots, is_first);
        }
    }
}

/// Returns the first two short messages of a run of duplicates, which are stored from `slot` on. Only the
/// largest sample of a period counts: the first may end one, and the second is then the largest of the next.
fn first_shorts(store: &Store, slot: Slot, run: &[Rumor<'_>], from: LinkId) -> SmallVec<Short, 2> {
    let records = store.messages.iter_from(slot).take(run.len()).enumerate();
    let shorts =
        records.filter(|(_, it)| it.payload().len() <= CHUNK_BYTES && !store.is_arriving(it.id));
    let describe = |(index, record): (usize, &Record)| {
        let is_timed = record.is_timing_sample(from, run[index].repaired);
        Short { index, timed_since: is_timed.then_some(record.arrived) }
    };
    shorts.take(2).map(describe).collect()
}

/// Returns how many of the messages after the first one of a run are stored directly after `slot`,
/// with the same relay limit and per-link state as the message in `slot`.
fn more_in_same_state(store: &Store, slot: Slot, run: &[Rumor<'_>]) -> usize {
    let ([_, later @ ..], Some(first)) = (run, store.at(slot)) else { return 0 };
    if later.is_empty() || first.copies.iter().len() > COMPARED_LINKS_MAX {
        return 0;
    }

    let is_alike = |(rumor, record): &(&Rumor<'_>, &Record)| {
        record.id == rumor.id
            && (record.relays, record.newest_link) == (first.relays, first.newest_link)
            && record.copies == first.copies
    };
    later.iter().zip(store.messages.iter_from(Slot(slot.0 + 1))).take_while(is_alike).count()
}
