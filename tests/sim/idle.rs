//! The bound on idle traffic rejects a network that never becomes quiet.

use gossip::strategy::*;

use crate::harness::millis;

/// Leaves delivery to repair, and repeats a signal about its last message twice a second.
#[derive(Debug, Default)]
struct EndlessRetry(Option<(Monotonic, MessageId)>);

impl Strategy for EndlessRetry {
    fn on_publish(&mut self, cx: &mut Context<'_>, message: &Message<'_>) {
        self.0 = Some((cx.now().monotonic, message.id()));
    }

    fn on_copy(&mut self, cx: &mut Context<'_>, message: &Message<'_>, _: LinkId, _: CopyKind) {
        self.on_publish(cx, message);
    }

    fn on_timer(&mut self, cx: &mut Context<'_>) {
        let now = cx.now().monotonic;
        if let Some((_, id)) = self.0.filter(|(due, _)| *due <= now) {
            cx.links().for_each(|link| cx.signal(link, SignalKind::custom(0), id));
            self.0 = Some((now + millis(500), id));
        }
    }

    fn deadline(&self) -> Option<Monotonic> {
        self.0.map(|(due, _)| due)
    }
}

#[test]
fn endless_retry_is_rejected() {
    register(Factory::new("retry", "never stops", |_| EndlessRetry::default())).unwrap();
    let mut plan = crate::plan::random(1, &[]);
    plan.options.spreading.strategy = "retry".parse().unwrap();
    let error = plan.run_traced().1.unwrap_err();
    assert!(error.contains("datagrams"), "{error}");
}

#[test]
#[ignore = "slow"]
fn never_idle_strategy_is_rejected() {
    let error = gossip::hostile::check("mongering:mode=pull,round=25ms".parse().unwrap(), 1..2);
    let error = error.unwrap_err().to_string();
    assert!(error.contains("seed 1") && error.contains("datagrams"), "{error}");
}
