//! The `gossip` program with one more strategy, explained in `docs/study/custom-strategy.md`.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use gossip::strategy::*;

/// "I have these messages, so do not send them."
const HAVE: SignalKind = SignalKind::custom(0);

#[derive(Debug, Default)]
struct Hush {
    fanout: usize,
    wait: Duration,
    /// For each waiting message, the links that need no copy.
    served: BTreeMap<MessageId, BTreeSet<LinkId>>,
    due: VecDeque<(Monotonic, MessageId)>,
}

impl Hush {
    fn served(&mut self, cx: &Context<'_>, id: MessageId) -> &mut BTreeSet<LinkId> {
        self.served.entry(id).or_insert_with(|| {
            self.due.push_back((cx.now().monotonic + self.wait, id));
            BTreeSet::new()
        })
    }
}

impl Strategy for Hush {
    fn on_publish(&mut self, cx: &mut Context<'_>, message: &Message<'_>) {
        let (id, fanout, links) = (message.id(), self.fanout, cx.links());
        let served = self.served(cx, id);
        for link in cx.rng().sample(links.filter(|link| !served.contains(link)), fanout) {
            cx.send_copy(link, id);
            served.insert(link);
        }
        cx.links().for_each(|link| cx.signal(link, HAVE, id));
    }
    fn on_copy(&mut self, cx: &mut Context<'_>, msg: &Message<'_>, from: LinkId, kind: CopyKind) {
        if kind == CopyKind::First {
            self.served(cx, msg.id()).insert(from);
            self.on_publish(cx, msg);
        }
    }
    fn on_signal(&mut self, cx: &mut Context<'_>, from: LinkId, signal: &Signal<'_>) {
        for id in signal.ids().filter(|_| signal.kind() == HAVE) {
            if !cx.is_known(id) || self.served.contains_key(&id) {
                self.served(cx, id).insert(from);
            }
        }
    }
    fn on_timer(&mut self, cx: &mut Context<'_>) {
        while let Some(&(_, id)) = self.due.front().filter(|(at, _)| *at <= cx.now().monotonic) {
            self.due.pop_front();
            let served = self.served.remove(&id).unwrap_or_default();
            cx.links().filter(|to| !served.contains(to)).for_each(|to| cx.send_copy(to, id));
        }
    }
    fn deadline(&self) -> Option<Monotonic> {
        self.due.front().map(|(at, _)| *at)
    }
    fn is_spreading(&self) -> bool {
        !self.due.is_empty()
    }
}

pub(crate) fn factory() -> Factory {
    Factory::new("hush", "push to a few neighbours, and later to those that stay silent", |it| {
        let ms = Duration::from_millis;
        let fanout = it.integer("fanout", 2, 0..=100) as usize;
        Hush { fanout, wait: it.duration("wait", ms(50), ms(1)..=ms(1_000)), ..Hush::default() }
    })
}

fn main() -> std::process::ExitCode {
    gossip::main_with([factory()])
}
