//! One node of the network: the doors in, and which part answers what.
//!
//! A datagram is opened here, its sender noted by membership, and each of its frames handed to one
//! `on_…` method of membership or broadcast: the `match` below is the protocol's list of frames.
//! Broadcast hears of changed links before the next frame, and a summary goes to every peer that was
//! greeted.

use std::net::SocketAddr;
use std::sync::Arc;

use report_once::ReportOnce;

use crate::aggregation::Aggregation;
use crate::broadcast::{self, Broadcast};
use crate::config::{Config, RELAYS_MAX, StrategyChoice};
use crate::datagram::header::{Dropped, MAGIC};
use crate::datagram::outbox::Outputs;
use crate::datagram::wire::{Frame, Rumor};
use crate::effects::{Buffers, Effects};
use crate::ids::{Incarnation, MessageId, NodeId, PeerAddr};
use crate::membership::Membership;
use crate::report::{Event, Notice, Refused};
use crate::time::{Monotonic, Now};

mod accounts;
mod aggregating;
mod driver_counts;
mod report_once;

/// One node of the network. The [crate's documentation](crate) says how to drive it.
#[derive(Debug)]
pub struct Node {
    pub(crate) fx: Effects,
    pub(crate) membership: Membership,
    pub(crate) broadcast: Broadcast,
    pub(crate) aggregation: Aggregation,
    report_once: ReportOnce,
}

/// Where the copies of a new message go before it is recorded, and what sends them.
type EarlySend<'a> = (&'a mut Outputs, &'a mut dyn FnMut(&mut Outputs));

impl Node {
    /// A node that starts now. [`Config::validate`] says whether the configuration makes sense.
    #[must_use]
    pub fn new(config: &Config, now: Now) -> Self {
        let mut fx = Effects::new(config, now);
        let membership = Membership::new(config, &mut fx);
        let broadcast = Broadcast::new(config);
        let (aggregation, report_once) = <(Aggregation, ReportOnce)>::default();
        let mut node = Self { fx, membership, broadcast, aggregation, report_once };
        node.sync_layers();
        node
    }

    /// Takes the links to all neighbours for made, without the first heartbeats and their answers. For a driver of very many
    /// nodes, right after [`Node::new`], that knows that all of them were launched together and hear each other. Neighbours
    /// learn each other's links some tenths of a second later; until then nobody can close ranks.
    pub fn skip_greetings(&mut self) {
        self.membership.skip_greetings(&mut self.fx);
        self.sync_layers();
    }

    /// Takes in a datagram, whatever it is. One that is not sound, or not of this network,
    /// changes nothing but a counter.
    pub fn receive(&mut self, now: Now, from: SocketAddr, bytes: &[u8]) {
        self.on_datagram(now, from, bytes, None);
    }

    /// As [`Node::receive`], for a datagram that came alone. If that is a new message and nothing
    /// else, its first copies are flushed to `out` and handed to `send` before the message is
    /// recorded: each node on the way waits for that. `send` is called once at most. It may clear
    /// the datagrams, but not the events. Those that it leaves come with the next [`Node::flush`].
    pub fn receive_alone(
        &mut self,
        now: Now,
        from: SocketAddr,
        bytes: &[u8],
        out: &mut Outputs,
        send: &mut dyn FnMut(&mut Outputs),
    ) {
        self.on_datagram(now, from, bytes, Some((out, send)));
    }

    fn on_datagram(
        &mut self,
        now: Now,
        from: SocketAddr,
        bytes: &[u8],
        early_send: Option<EarlySend<'_>>,
    ) {
        self.fx.set_time(now);
        // First of all: a node that was stopped must not take its own absence for others' silence.
        self.membership.notice_own_absence(&self.fx);
        self.sync_layers();
        self.fx.counters.datagrams_received += 1;
        self.fx.counters.bytes_received += bytes.len() as u64;
        if bytes.is_empty() {
            self.fx.counters.dropped_empty += 1;
            return;
        }
        let Effects { sessions, config, counters, .. } = &mut self.fx;
        let (lost, late) = (counters.datagrams_lost, counters.datagrams_late);
        let datagram = match sessions.open(config, now.monotonic, from, bytes, counters) {
            Ok(Some(datagram)) => datagram,
            // Of no concern to membership and broadcast.
            Ok(None) => return,
            Err(reason) => return self.on_dropped(reason, from, bytes),
        };
        self.broadcast.on_losses(now.monotonic, self.fx.counters.datagrams_lost - lost);
        if self.fx.counters.datagrams_late > late {
            self.broadcast.on_reordering();
        }
        // It came in a session, so it shows that this incarnation of the sender lives, and where.
        let sender = datagram.sender;
        if datagram.is_newest && !self.membership.hear(&mut self.fx, sender, datagram.incarnation) {
            // Its sessions were forgotten since that incarnation, or it would have been told before.
            let known = self.membership.peers.get(sender.node).map_or(0, |peer| peer.incarnation);
            let Effects { sessions, config, counters, .. } = &mut self.fx;
            sessions.say_hello(config, now.monotonic, sender, known, None, counters);
            counters.dropped_stale += 1;
            return;
        }
        // Before the frames: a sender that came back or started anew has another link now.
        self.sync_layers();
        if datagram.frames.is_empty() {
            self.membership.on_session(&mut self.fx, sender.node);
        }
        let owed = std::mem::take(&mut self.fx.sessions.owed);
        if !owed.is_empty() {
            self.broadcast.send_summaries(&mut self.fx, &owed, true);
        }
        // A single rumor is the usual datagram, and the only one whose copies may go out at once.
        if let [Frame::Rumor(rumor)] = datagram.frames.as_slice() {
            self.on_rumor(sender.node, rumor, early_send);
        } else {
            // One that was overtaken may have been held back, so it shows no life.
            let counts = |frame: &&Frame<'_>| datagram.is_newest || !frame.shows_life();
            for frame in datagram.frames.iter().filter(counts) {
                self.on_frame(sender.node, frame);
                self.sync_layers();
            }
        }
        self.send_summaries(false);
    }

    /// Goes on as a later incarnation than this one, which others know: the clock was ahead at an earlier start, or is
    /// behind now. Messages that were accepted before keep their ids.
    fn raise_incarnation(&mut self, known: Incarnation) {
        // Not simply the next one: another start may have taken that, and nobody here has heard of it.
        let [a, b, ..] = self.fx.config.start.nonce;
        let later = known.checked_add(1 + u64::from(u16::from_le_bytes([a, b])));
        let Some(now) = later else { return };
        let before = std::mem::replace(&mut self.fx.config.start.incarnation, now);
        self.fx.events.push(Event::IncarnationRaised { before, known, now });
        self.fx.sessions.begin_anew();
        self.membership.begin_anew(&mut self.fx);
        self.broadcast.sequence = 0;
    }

    /// Hands a frame to its handler.
    fn on_frame(&mut self, from: NodeId, frame: &Frame<'_>) {
        let Some(sender) = self.membership.sender(from) else { return };
        let Self { fx, membership, broadcast, .. } = self;
        if frame.is_repair() && !fx.config.spreading.repair {
            return;
        }
        match frame {
            Frame::Rumor(rumor) => broadcast.on_rumor(fx, sender, rumor, None),
            Frame::Have(ids) => broadcast.on_have(fx, sender, ids),
            Frame::Got(ids) => broadcast.on_got(fx, sender, ids),
            Frame::Want(ids) => broadcast.on_want(fx, sender, ids),
            Frame::Lacks(ids) => broadcast.on_lacks(fx, sender, ids),
            Frame::Timestamp(stamp) => fx.send(from, &Frame::Echo(*stamp)),
            Frame::Echo(stamp) => broadcast.on_echo(fx, sender.link, *stamp),
            Frame::Summary(summary) => broadcast.on_summary(fx, sender, summary),
            Frame::Ranges(ranges) => broadcast.on_ranges(fx, sender, ranges),
            Frame::Offer(offer) => broadcast.on_offer(fx, sender, offer),
            Frame::BackPressure(theirs) => broadcast.on_back_pressure(fx, from, *theirs),
            Frame::Signal { signal, about } => broadcast.on_signal(fx, sender, *signal, about),
            Frame::Beat(beat) => membership.on_beat(fx, from, beat),
            Frame::Neighbours(neighbours) => membership.on_neighbours(fx, from, neighbours),
            Frame::Unlink => membership.on_unlink(fx, from),
            Frame::Leave => membership.on_leave(fx, from),
            Frame::Probe { on_behalf_of } => membership.on_probe(fx, from, *on_behalf_of),
            Frame::Answer { on_behalf_of } => membership.on_answer(fx, from, *on_behalf_of),
            Frame::ProbeFor { target } => membership.on_probe_for(fx, from, *target),
            Frame::Vouch { node } => membership.on_vouch(fx, *node),
            Frame::Shuffle { nodes, answer } => membership.on_shuffle(fx, from, nodes, *answer),
            Frame::Component(component) => membership.on_component(fx, from, component),
            Frame::Share(share) => self.on_share(from, share),
        }
    }

    /// Hands a copy of a message to broadcast, and has what it leads to sent at once, if told so.
    fn on_rumor(&mut self, from: NodeId, rumor: &Rumor<'_>, early_send: Option<EarlySend<'_>>) {
        let Some(from) = self.membership.sender(from) else { return };
        let Self { fx, membership, broadcast, .. } = self;
        let Some((out, send)) = early_send else {
            return broadcast.on_rumor(fx, from, rumor, None);
        };
        let mut send_now = |fx: &mut Effects| {
            fx.flush(|node| membership.addr_of(node), out);
            if !out.datagrams.is_empty() {
                send(out);
            }
        };
        broadcast.on_rumor(fx, from, rumor, Some(&mut send_now));
    }

    /// Tells broadcast what membership changed, and membership whether broadcast is out of step.
    fn sync_layers(&mut self) {
        for change in std::mem::take(&mut self.membership.changes) {
            self.broadcast.on_link_change(self.fx.now, change);
        }
        if std::mem::take(&mut self.broadcast.anti_entropy.out_of_step) {
            self.membership.hurry(&mut self.fx);
        }
        if std::mem::take(&mut self.broadcast.recovery.repair.repaired_by_stranger) {
            self.membership.sample.shuffle_early();
        }
    }

    /// Has broadcast send a summary to each peer that membership just greeted. Only those that are sent
    /// in turn, with heartbeats, are beyond the bound of what is sent at once.
    fn send_summaries(&mut self, is_periodic: bool) {
        let greeted = std::mem::take(&mut self.membership.greeted);
        if !greeted.is_empty() {
            self.broadcast.send_summaries(&mut self.fx, &greeted, is_periodic);
        }
    }

    /// Does what is due.
    pub fn tick(&mut self, now: Now) {
        self.fx.set_time(now);
        self.membership.notice_own_absence(&self.fx);
        let membership_ticked = self.membership.tick(&mut self.fx);
        self.sync_layers();
        self.send_summaries(true);
        self.broadcast.tick(&mut self.fx, membership_ticked);
        self.aggregation.tick(&mut self.fx, &self.broadcast.links);
        self.sync_layers();
        if membership_ticked {
            self.report_once.check_limits(&mut self.fx);
        }
    }

    /// When the driver owes the next [`Node::tick`]; `None`: never. May be early, never late.
    #[must_use]
    pub fn deadline(&self) -> Option<Monotonic> {
        let Self { membership, broadcast, aggregation, .. } = self;
        Monotonic::earliest([membership.deadline(), broadcast.deadline(), aggregation.deadline()])
    }

    /// Appends what is to be sent and told to `out`.
    pub fn flush(&mut self, out: &mut Outputs) {
        let Self { fx, membership, broadcast, .. } = self;
        broadcast.flush(fx);
        fx.flush(|node| membership.addr_of(node), out);
    }

    /// Takes the oldest pending [`Notice`]. Their number is bounded, so a driver may ignore them.
    pub fn next_notice(&mut self) -> Option<Notice> {
        self.report_once.notices.pop()
    }

    /// Accepts a message for all nodes, to be passed on in up to `relays` copies a link. From
    /// now on it is delivered to every node that can be reached.
    ///
    /// # Errors
    ///
    /// [`Refused`] says why not; nothing was accepted then. [`Refused::Full`] is no failure: offer
    /// the message again after every datagram and every tick. The first of several refused
    /// offers counts in
    /// [`Counters::limit_in_flight_held_up`](crate::Counters::limit_in_flight_held_up).
    pub fn send(&mut self, now: Now, payload: &[u8], relays: u8) -> Result<MessageId, Refused> {
        self.fx.set_time(now);
        // A message that is never accepted is refused as such, not because the window is closed.
        self.check(payload, relays)?;
        if self.broadcast.send_window(&self.fx) == 0 {
            if self.broadcast.flow.window.on_refused() {
                self.count_held_up();
            }
            return Err(Refused::Full);
        }
        Ok(self.broadcast.send(&mut self.fx, payload, relays))
    }

    /// As [`Node::send`], whether the send window is open or not: for a driver whose caller has
    /// waited long enough. Such a message may push out others that not every node has.
    ///
    /// # Errors
    ///
    /// As [`Node::send`], but for [`Refused::Full`].
    pub fn send_anyway(
        &mut self,
        now: Now,
        payload: &[u8],
        relays: u8,
    ) -> Result<MessageId, Refused> {
        self.fx.set_time(now);
        self.check(payload, relays)?;
        Ok(self.broadcast.send(&mut self.fx, payload, relays))
    }

    /// Whether a message may be sent, the send window aside.
    fn check(&mut self, payload: &[u8], relays: u8) -> Result<(), Refused> {
        let bytes_max = self.fx.config.limits.text_bytes_max;
        if self.is_leaving() {
            return Err(Refused::Leaving);
        }
        if payload.is_empty() {
            return Err(Refused::Empty);
        }
        if payload.len() > bytes_max {
            self.fx.counters.limit_text_refused += 1;
            return Err(Refused::TooLong { bytes: payload.len(), bytes_max });
        }
        if !(1..=RELAYS_MAX).contains(&relays) {
            return Err(Refused::Relays { relays });
        }
        Ok(())
    }

    /// How many more messages [`Node::send`] takes now. Long messages close the window sooner, so
    /// ask after each. A node that is not asked for a second begins with a small window again.
    #[must_use]
    pub fn send_window(&mut self, now: Now) -> usize {
        self.fx.set_time(now);
        self.broadcast.send_window(&self.fx)
    }

    /// The present size of the send window, of which [`Node::send_window`] says what is left: less
    /// than [`Node::send_window_max`] until the network turns out to carry as much.
    #[must_use]
    pub fn send_window_size(&self) -> usize {
        self.broadcast.flow.window.size(&self.fx.config.limits)
    }

    /// The largest send window: [`Limits::in_flight_max`](crate::Limits::in_flight_max), or less
    /// where few messages are retained.
    #[must_use]
    pub fn send_window_max(&self) -> usize {
        broadcast::window_max(&self.fx.config.limits)
    }

    /// Messages that some neighbour, not a suspected one, was sent and is not known to have.
    #[must_use]
    pub fn in_flight(&self) -> u64 {
        self.broadcast.links.in_flight_max()
    }

    /// Links up with these peers, in addition to those it has.
    pub fn link(&mut self, now: Now, peers: &[PeerAddr]) {
        self.fx.set_time(now);
        self.membership.link(&mut self.fx, peers);
        self.sync_layers();
    }

    /// Has these neighbours and no others, once the new links stand.
    pub fn rewire(&mut self, now: Now, peers: &[PeerAddr]) {
        self.fx.set_time(now);
        self.membership.rewire(&mut self.fx, peers);
        self.sync_layers();
    }

    /// Spreads messages in another way from now on. Those that the former strategy had yet to spread are left to
    /// repair.
    pub fn set_strategy(&mut self, now: Now, strategy: StrategyChoice) {
        self.fx.set_time(now);
        Arc::make_mut(&mut self.fx.config.spreading).strategy = strategy;
        self.broadcast.begin_strategy(&self.fx.config);
    }

    /// Begins to leave: the neighbours close ranks at once. They are sent the messages that they
    /// lack before [`Node::has_left`] turns true, or until a deadline.
    pub fn leave(&mut self, now: Now) {
        self.fx.set_time(now);
        self.membership.leave(&mut self.fx);
        self.sync_layers();
    }

    /// Whether the node was told to leave, and accepts no more messages.
    #[must_use]
    pub fn is_leaving(&self) -> bool {
        self.leaves_by().is_some()
    }

    /// Whether a node that was told to leave has done what it could, and may end.
    #[must_use]
    pub fn has_left(&self, now: Now) -> bool {
        let Some(by) = self.leaves_by() else { return false };
        let (said_goodbye, is_over) = (self.fx.outbox.is_empty(), by <= now.monotonic);
        // Its goodbye may still wait for a session.
        let is_done = self.in_flight() == 0 && self.fx.sessions.is_quiet(now.monotonic);
        said_goodbye && (is_over || is_done)
    }

    /// When a node that was told to leave ends at the latest; `None` for one that stays.
    #[must_use]
    pub fn leaves_by(&self) -> Option<Monotonic> {
        self.membership.leaving
    }

    /// Whether [`Event::Accepted`] and [`Event::Delivered`] are told, as they are at first. Each
    /// holds a copy of the payload, which is a waste where nobody listens.
    pub fn tell_messages(&mut self, tell: bool) {
        self.broadcast.emits_messages = tell;
    }

    /// Marks messages as shown, once they were.
    pub fn mark_shown(&mut self, ids: &[MessageId]) {
        self.broadcast.store.mark_shown(ids);
    }

    /// Lends memory to the node, which uses it until [`Node::take_buffers`]. For drivers of very many nodes: they have
    /// all nodes use the same, one after the other.
    pub fn lend_buffers(&mut self, buffers: Buffers) {
        self.fx.lend_buffers(buffers);
    }

    /// Gives back the memory that is kept for the next flush; to be called right after a flush.
    pub fn take_buffers(&mut self) -> Buffers {
        self.membership.release_buffers();
        self.broadcast.release_buffers();
        self.fx.take_buffers()
    }

    /// Counts a datagram that was dropped, and sees to what it shows.
    fn on_dropped(&mut self, reason: Dropped, from: SocketAddr, bytes: &[u8]) {
        match reason {
            Dropped::Outdated(known) => self.raise_incarnation(known),
            Dropped::NumberTaken => self.fx.events.push(Event::NumberTaken { addr: from }),
            Dropped::Key => self.report_once.on_other_key(&mut self.fx, from),
            // From a peer that uses our version, it is a corrupted datagram.
            Dropped::Version if !self.membership.hears(from) => {
                self.report_once.on_other_version(from, bytes[MAGIC.len()]);
            }
            _ => {}
        }
        *reason.counter(&mut self.fx.counters) += 1;
    }
}
