//! A strategy that acts at random, for fuzzing the node's side of the strategy API.

use std::time::Duration;

use crate::strategy::{
    self, About, Context, CopyKind, Factory, LinkId, Message, MessageId, Monotonic,
    SIGNAL_DATA_BYTES_MAX, Signal, SignalKind, Strategy, StrategyChoice, What,
};

pub(super) const NAME: &str = "erratic";
/// How many links and message ids the strategy remembers, whether they still exist or not.
const REMEMBERED_MAX: usize = 16;

/// Registers the strategy, if it is not already registered. A name parses only once it has been
/// registered.
pub(super) fn register() -> StrategyChoice {
    let factory = || Factory::new(NAME, "act at random", |_| Erratic::default());
    let registered = NAME.parse().ok().or_else(|| strategy::register(factory()).ok());
    registered.unwrap_or_else(|| NAME.parse().expect("it was registered concurrently"))
}

#[derive(Debug, Default)]
struct Erratic {
    links: Vec<LinkId>,
    ids: Vec<MessageId>,
    deadline: Option<Monotonic>,
}

impl Erratic {
    /// Remembers `ids`, performs up to seven random actions on remembered links and messages, and
    /// sets a random deadline, which may be in the past.
    fn act(&mut self, cx: &mut Context<'_>, ids: impl IntoIterator<Item = MessageId>) {
        // Always add an invalid link and an invalid id, which also keeps both lists from being
        // empty.
        self.links.extend(cx.random_link().into_iter().chain([LinkId::default()]));
        self.ids.extend(ids.into_iter().chain([MessageId::new(0, 0, 0)]));
        self.links = cx.rng().sample(self.links.drain(..), REMEMBERED_MAX);
        self.ids = cx.rng().sample(self.ids.drain(..), REMEMBERED_MAX);
        for _ in 0..cx.rng().below(8) {
            let link = self.links[cx.rng().below(self.links.len())];
            let id = self.ids[cx.rng().below(self.ids.len())];
            let kinds = [SignalKind::GRAFT, SignalKind::custom(0), SignalKind::custom(255)];
            let (kind, size) = (kinds[cx.rng().below(3)], cx.rng().below(80));
            match cx.rng().below(6) {
                0 => cx.signal(link, kind, id),
                1 => cx.signal_list(link, kind, &vec![About::from(id); size]),
                // `size` is below 80, so the data is sometimes longer than the limit.
                2 => cx.signal_data(link, kind, &vec![0; SIGNAL_DATA_BYTES_MAX - 70 + size]),
                _ => cx.send_copy(link, id),
            }
        }
        let (now, offset) = (cx.now().monotonic, cx.rng().duration_below(Duration::from_secs(1)));
        self.deadline = [None, Some(now - offset), Some(now + offset)][cx.rng().below(3)];
    }
}

impl Strategy for Erratic {
    fn on_publish(&mut self, cx: &mut Context<'_>, message: &Message<'_>) {
        self.act(cx, [message.id()]);
    }

    fn on_copy(&mut self, cx: &mut Context<'_>, message: &Message<'_>, from: LinkId, _: CopyKind) {
        self.links.push(from);
        self.act(cx, [message.id()]);
    }

    fn on_signal(&mut self, cx: &mut Context<'_>, _: LinkId, signal: &Signal<'_>) {
        self.act(cx, signal.ids());
    }

    fn on_timer(&mut self, cx: &mut Context<'_>) {
        self.act(cx, []);
    }

    fn on_stale_copy(&mut self, cx: &mut Context<'_>, id: MessageId, _: LinkId) {
        self.act(cx, [id]);
    }

    fn deadline(&self) -> Option<Monotonic> {
        self.deadline
    }

    fn max_delay(&self) -> Duration {
        Duration::MAX
    }

    fn trace_as(&self, signal: u8) -> Option<What> {
        Some(if signal == 0 { What::Announcement } else { What::Text })
    }
}
