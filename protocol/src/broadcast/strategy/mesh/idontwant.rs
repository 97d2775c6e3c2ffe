//! IDONTWANT (gossipsub 1.2): a node that receives a large message notifies its mesh neighbours at
//! once, so that they can skip their copies. Such a notification *declines* the message.
//!
//! A copy that already waits for the congestion window is not withdrawn, but loses its payload if
//! the neighbour's own copy arrives first.

use std::collections::BTreeSet;
use std::time::Duration;

use super::super::{Context, LinkId, MessageId, Monotonic, SignalKind};

pub(super) const IDONTWANT: SignalKind = SignalKind::custom(0);
/// The smallest payload that is declined. A shorter one costs little more than the signals.
pub(super) const DECLINED_BYTES_MIN: usize = 1_000;
/// How long copies are delayed, so that the signals do not queue behind them in the uplink.
const HEAD_START: Duration = Duration::from_millis(1);
/// The most declines that are remembered per heartbeat.
const DECLINES_MAX: usize = 65_536;

#[derive(Debug, Default)]
pub(super) struct Declines {
    /// The declines received since the last heartbeat.
    current: BTreeSet<(MessageId, LinkId)>,
    /// Those received in the interval before it.
    previous: BTreeSet<(MessageId, LinkId)>,
    /// The delayed copies, which are sent at `due`.
    waiting: Vec<(MessageId, LinkId)>,
    due: Option<Monotonic>,
}

impl Declines {
    /// Declines a message on `links`, and schedules a delayed copy for each of these links.
    pub(super) fn relay(
        &mut self,
        cx: &mut Context<'_>,
        id: MessageId,
        links: impl Iterator<Item = LinkId>,
    ) {
        for link in links {
            cx.signal(link, IDONTWANT, id);
            self.waiting.push((id, link));
        }
        self.due.get_or_insert(cx.now().monotonic + HEAD_START);
    }

    pub(super) fn on_declined(&mut self, id: MessageId, link: LinkId) {
        if self.current.len() < DECLINES_MAX {
            self.current.insert((id, link));
        }
    }

    /// Sends the scheduled copies that were not declined, if their time has come.
    pub(super) fn send_due(&mut self, cx: &mut Context<'_>) {
        if self.due.take_if(|due| *due <= cx.now().monotonic).is_none() {
            return;
        }
        for (id, link) in self.waiting.drain(..) {
            if !self.current.contains(&(id, link)) && !self.previous.contains(&(id, link)) {
                cx.send_copy(link, id);
            }
        }
    }

    pub(super) fn on_heartbeat(&mut self) {
        self.previous = std::mem::take(&mut self.current);
    }

    pub(super) fn deadline(&self) -> Option<Monotonic> {
        self.due
    }
}
