//! Sends the copies of a [run](super::run), a batch of consecutive messages. The run is encoded
//! once, and its frames are shared by all links. A *signal* is a control message of the strategy.

use smallvec::SmallVec;

use super::run;
use crate::broadcast::coordinator::signals::Signals;
use crate::broadcast::copies::{Ack, Copies};
use crate::broadcast::links::{LinkRecord, Links};
use crate::broadcast::recovery::acks::Acks;
use crate::broadcast::strategy::Action;
use crate::broadcast::transport::form::{Form, fits_one_frame};
use crate::broadcast::transport::{Queued, Transport};
use crate::datagram::frame::{About, Rumor};
use crate::datagram::outbox::Encoded;
use crate::effects::Effects;
use crate::ids::NodeId;
use crate::ids::link::LinkId;

/// The components that executing a strategy's actions needs.
pub(in crate::broadcast) struct Components<'a> {
    pub(in crate::broadcast) links: &'a Links,
    pub(in crate::broadcast) transport: &'a mut Transport,
    pub(in crate::broadcast) signals: &'a mut Signals,
    pub(in crate::broadcast) acks: &'a mut Acks,
}

/// Executes a strategy's actions for each message of a [run](super::run).
///
/// A neighbour that sent the message gets its copies without the payload. These *bare* copies
/// acknowledge the message and report another path to it. Copies that the congestion window does
/// not allow, and those of large messages, are queued for `transmit`.
pub(in crate::broadcast) struct Copier<'a> {
    run: &'a [Rumor<'a>],
    /// The message that decides the run's form.
    longest: &'a Rumor<'a>,
    components: Components<'a>,
    /// The frames in each [`Form`], encoded lazily: a duplicate is rarely relayed.
    whole: Option<Frames>,
    bare: Option<Frames>,
    stats: SendStats,
}

/// The frames of a run, and the length of each.
type Frames = (Encoded, SmallVec<u32, 4>);

/// How a run is copied on one link.
struct CopyFlags {
    /// The copy is the first on the link, and the peer is not known to have the message.
    is_first: bool,
    /// The copy goes without the payload.
    is_bare: bool,
    /// The copy is subject to acknowledgements and congestion control.
    is_awaited: bool,
}

/// The send statistics of a run.
pub(in crate::broadcast) struct SendStats {
    /// The copies of each message that were sent or queued.
    pub(in crate::broadcast) sent: u32,
    /// For each message, the bytes of the copies that were sent.
    pub(in crate::broadcast) bytes: SmallVec<u64, 2>,
}

impl SendStats {
    /// Returns the statistics of a run of `messages` for which nothing was sent.
    pub(super) fn none(messages: usize) -> Self {
        Self { sent: 0, bytes: std::iter::repeat_n(0, messages).collect() }
    }

    /// Returns how many messages of the run were handled.
    pub(super) fn messages(&self) -> usize {
        self.bytes.len()
    }
}

impl<'a> Copier<'a> {
    /// Sends the copies and queues the signals for a prefix of `run`. The prefix has at least one
    /// message, and is short enough that each congestion window admits either all of it or none.
    /// Calls `on_first` for each link on which the messages are now in flight.
    ///
    /// `run` holds the messages as they were received. Encoding appends this node to their paths.
    pub(in crate::broadcast) fn execute(
        fx: &mut Effects,
        mut run: &'a [Rumor<'a>],
        components: Components<'a>,
        actions: impl Iterator<Item = Action> + Clone,
        copies: &mut Copies,
        on_first: impl FnMut(LinkId),
    ) -> SendStats {
        if run.len() > 1 {
            let nodes =
                actions.clone().filter_map(|action| components.links.node(action.copied_on()?));
            run = leaving_together(fx, components.transport, nodes, run);
        }

        let stats = SendStats::none(run.len());
        let longest = run::longest(run);
        let mut copier = Self { run, longest, components, whole: None, bare: None, stats };
        copier.execute_actions(fx, actions, copies, on_first);
        copier.stats
    }

    /// Executes each action for all messages of the run, and updates their per-link `copies`.
    fn execute_actions(
        &mut self,
        fx: &mut Effects,
        actions: impl Iterator<Item = Action>,
        copies: &mut Copies,
        mut on_first: impl FnMut(LinkId),
    ) {
        let run = self.run;
        let repair = fx.config.spreading.repair;
        let ids = || run.iter().map(|rumor| rumor.id);

        for action in actions {
            let (Action::Copy(link) | Action::Signal(link, ..)) = action;
            let Some(to) = self.components.links.node(link) else { continue };
            if let Action::Signal(_, kind, value) = action {
                ids().for_each(|id| {
                    self.components.signals.queue(fx, to, kind, About { id, value })
                });
                continue;
            }
            if !fx.may_forward(run[0].id) {
                continue;
            }

            let on_link = copies.on(link);
            // Allow at most 255 copies per link, or a strategy that relays every duplicate would
            // never stop.
            let Some(sent) = on_link.sent.checked_add(1) else {
                fx.counters.limit_repair_replies_cut += run.len() as u64;
                continue;
            };
            on_link.sent = sent;

            let is_first = on_link.sent == 1 && on_link.ack == Ack::Open;
            let is_bare = on_link.peer_has_payload(repair);
            // Without acknowledgements there is no congestion control either.
            let is_awaited = repair && link.virtual_peer().is_none();
            fx.sessions.introduce(&fx.config, fx.now, to);
            let is_sent = self.try_send(fx, to, CopyFlags { is_first, is_bare, is_awaited });

            // Nothing is queued for an unreachable peer, or every neighbour would later send that
            // peer the whole history. The peer fetches each message once instead.
            let is_unreachable =
                || self.components.links.get(link).is_some_and(LinkRecord::is_unreachable);
            if !is_sent && is_awaited && is_unreachable() {
                on_link.sent_bare = on_link.sent_bare.saturating_add(1);
                if is_first {
                    on_link.ack = Ack::Dropped;
                }
                continue;
            }

            self.stats.sent += 1;
            // `sent_bare` counts the copies whose payload has not been sent, so it includes a copy
            // for as long as that is queued.
            on_link.sent_bare = on_link.sent_bare.saturating_add(u8::from(is_bare || !is_sent));
            if !is_sent {
                // Count only the copies that congestion control holds up, and not those that need
                // chunks.
                let waiting = run.iter().filter(|it| is_bare || fits_one_frame(fx, to, it));
                if let count @ 1.. = waiting.count() {
                    fx.transport_counters().copies_queued += count as u64;
                }
                for copy in ids().map(|id| Queued { id, link, is_bare, since: fx.now }) {
                    self.components.transport.queue(fx, to, copy, is_first);
                }
            }

            if !is_awaited {
                on_link.ack = Ack::Settled;
            } else if is_first {
                on_link.ack = if is_sent { Ack::Open } else { Ack::Queued };
                on_first(link);
            } else if is_bare && !is_sent {
                // The queued bare copy would acknowledge the message late, so do so explicitly.
                self.components.acks.queue(to, run::ids(run));
            }
        }
    }

    /// Sends one copy of each message. Returns `false`, and sends nothing, if they have to be
    /// queued.
    fn try_send(
        &mut self,
        fx: &mut Effects,
        to: NodeId,
        CopyFlags { is_first, is_bare, is_awaited }: CopyFlags,
    ) -> bool {
        let Self { run, longest, components: Components { transport, .. }, stats, .. } = self;
        if is_awaited && transport.gathers(fx, to, run[0].id, is_bare) {
            return false;
        }

        if !is_bare && !fits_one_frame(fx, to, longest) {
            return false;
        }

        let form = if is_bare { Form::Bare } else { Form::Whole };
        let frames = match form {
            Form::Bare => &mut self.bare,
            _ => &mut self.whole,
        };
        let (frames, lengths) = frames.get_or_insert_with(|| {
            let mut lengths = SmallVec::with_capacity(run.len());
            let rumors = run.iter().map(|rumor| form.of(rumor));
            let frames = fx.encode_onward(rumors, |length| lengths.push(length as u32));
            transport.on_short_message(fx.now, frames.len());
            (frames.of_copies(run.len(), !is_bare), lengths)
        });

        if is_awaited && !transport.try_send(fx, to, frames.len()) {
            return false;
        }

        stats.bytes.iter_mut().zip(lengths).for_each(|(sum, length)| *sum += u64::from(*length));
        if is_first {
            fx.outbox.put_first(to, *frames);
        } else {
            fx.outbox.put(to, *frames);
        }
        true
    }
}

/// Returns the start of a run whose copies to each of `nodes` either all leave at once, or all wait.
fn leaving_together<'a>(
    fx: &Effects,
    transport: &Transport,
    nodes: impl Iterator<Item = NodeId> + Clone,
    mut run: &'a [Rumor<'a>],
) -> &'a [Rumor<'a>] {
    let has_window = fx.config.spreading.repair;
    if has_window {
        let room = nodes.clone().map(|to| transport.run_bytes_max(fx, to)).min();
        let Some(room) = room.filter(|room| *room < usize::MAX) else { return run };
        run = &run[..run::admitted_count(run, room)];
    }

    // A message above one packet is queued. Short ones stay behind it only under congestion control.
    for to in nodes {
        run = match run.iter().position(|rumor| fx.is_medium_or_large(to, rumor)) {
            Some(count @ 1..) => &run[..count],
            Some(0) if !has_window => &run[..1],
            _ => run,
        };
    }
    run
}
