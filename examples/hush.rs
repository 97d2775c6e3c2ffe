//! The `gossip` program with one more strategy, explained in `docs/study/custom-strategy.md`.
//!
//! A node pushes a new message to a few neighbours, and signals to all neighbours that it has the
//! message. After a wait, it sends the message to those that have not signalled the same.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::process::ExitCode;
use std::time::Duration;

use gossip::strategy::{
    Context, CopyKind, Factory, LinkId, Message, MessageId, Monotonic, Signal, SignalKind, Strategy,
};

/// "I have this message, so do not send it."
const HAVE: SignalKind = SignalKind::custom(0);

fn main() -> ExitCode {
    gossip::main_with([factory()])
}

/// Names the strategy, declares its parameters, and builds it for each node.
pub(crate) fn factory() -> Factory {
    let summary = "push to a few neighbours, and later to those that stay silent";
    let ms = Duration::from_millis;

    Factory::new("hush", summary, move |settings| Hush {
        fanout: settings.integer("fanout", 2, 0..=100) as usize,
        wait: settings.duration("wait", ms(50), ms(1)..=ms(1_000)),
        served: BTreeMap::new(),
        waits: VecDeque::new(),
    })
}

/// The state of one node.
#[derive(Debug)]
struct Hush {
    /// How many neighbours get a new message at once.
    fanout: usize,
    /// How long the others have to say that they have it.
    wait: Duration,
    /// For each waiting message, the links that need no copy. The collections are ordered, so that
    /// a seed reproduces its run.
    served: BTreeMap<MessageId, BTreeSet<LinkId>>,
    /// All waits are equally long, so the first ends first.
    waits: VecDeque<Wait>,
}

#[derive(Clone, Copy, Debug)]
struct Wait {
    id: MessageId,
    until: Monotonic,
}

impl Hush {
    /// Returns the links that need no copy of a message. The first call begins its wait.
    fn served(&mut self, cx: &Context<'_>, id: MessageId) -> &mut BTreeSet<LinkId> {
        if !self.served.contains_key(&id) {
            let until = cx.now().monotonic + self.wait;
            self.waits.push_back(Wait { id, until });
        }
        self.served.entry(id).or_default()
    }

    /// Pushes a new message to a few neighbours, and signals it to all.
    fn spread(&mut self, cx: &mut Context<'_>, id: MessageId) {
        let fanout = self.fanout;
        let served = self.served(cx, id);

        let candidates = cx.links().filter(|link| !served.contains(link));
        for link in cx.rng().sample(candidates, fanout) {
            cx.send_copy(link, id);
            served.insert(link);
        }

        for link in cx.links() {
            cx.signal(link, HAVE, id);
        }
    }

    /// Sends a message to the neighbours that have stayed silent, and forgets it.
    fn end_wait(&mut self, cx: &mut Context<'_>, id: MessageId) {
        let served = self.served.remove(&id).unwrap_or_default();
        for link in cx.links() {
            if !served.contains(&link) {
                cx.send_copy(link, id);
            }
        }
    }
}

impl Strategy for Hush {
    fn on_publish(&mut self, cx: &mut Context<'_>, message: &Message<'_>) {
        self.spread(cx, message.id());
    }

    fn on_copy(
        &mut self,
        cx: &mut Context<'_>,
        message: &Message<'_>,
        from: LinkId,
        kind: CopyKind,
    ) {
        if kind == CopyKind::First {
            self.served(cx, message.id()).insert(from);
            self.spread(cx, message.id());
        }
    }

    fn on_signal(&mut self, cx: &mut Context<'_>, from: LinkId, signal: &Signal<'_>) {
        if signal.kind() != HAVE {
            return;
        }

        for id in signal.ids() {
            // A signal may arrive before its message. After the wait, it must not begin another.
            let is_over = cx.is_known(id) && !self.served.contains_key(&id);
            if !is_over {
                self.served(cx, id).insert(from);
            }
        }
    }

    fn on_timer(&mut self, cx: &mut Context<'_>) {
        while let Some(&wait) = self.waits.front()
            && wait.until <= cx.now().monotonic
        {
            self.waits.pop_front();
            self.end_wait(cx, wait.id);
        }
    }

    fn deadline(&self) -> Option<Monotonic> {
        self.waits.front().map(|wait| wait.until)
    }

    fn is_spreading(&self) -> bool {
        !self.waits.is_empty()
    }
}
