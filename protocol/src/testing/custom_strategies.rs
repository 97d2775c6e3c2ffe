//! Tests of registered strategies on full nodes: their signals, and the limits that contain a
//! misbehaving strategy.
//!
//! A *signal* is a control message between the strategies of two neighbours.

use std::sync::Arc;
use std::time::Duration;

use crate::datagram::frame::Frame;
use crate::report::{Holding, Notice};
use crate::strategy::{
    self, ACTIONS_MAX, Context, CopyKind, Factory, LinkId, Message, MessageId, Monotonic, NodeId,
    RegisterError, Settings, Signal, SignalKind, Strategy, StrategyChoice, What,
};
use crate::testing::network::{TestNetwork, addr};

const SECOND: Duration = Duration::from_secs(1);
const OFFER: SignalKind = SignalKind::custom(0);
const ACCEPT: SignalKind = SignalKind::custom(1);

/// A strategy whose callbacks are function pointers, so that each test can define its own.
#[derive(Clone, Copy, Debug)]
struct Script {
    on_message: fn(&mut Context<'_>, MessageId),
    on_signal: fn(&mut Context<'_>, LinkId, &Signal<'_>),
    /// Returns the next deadline. It is first called when the strategy starts.
    on_timer: fn(&mut Context<'_>) -> Option<Monotonic>,
    deadline: Option<Monotonic>,
}

/// Sends nothing.
const SILENT: Script = Script {
    on_message: |_, _| (),
    on_signal: |_, _, _| (),
    on_timer: |_| None,
    deadline: Some(Monotonic(0)),
};

/// Offers each message, and sends it to the neighbours that accept.
const OFFERING: Script = Script {
    on_message: |cx, id| cx.links().for_each(|link| cx.signal(link, OFFER, id)),
    on_signal: |cx, from, signal| {
        for id in signal.ids() {
            match signal.kind() {
                OFFER if !cx.is_known(id) => cx.signal(from, ACCEPT, id),
                ACCEPT => cx.send_copy(from, id),
                _ => {}
            }
        }
    },
    ..SILENT
};

impl Strategy for Script {
    fn on_publish(&mut self, cx: &mut Context<'_>, message: &Message<'_>) {
        (self.on_message)(cx, message.id());
    }

    fn on_copy(&mut self, cx: &mut Context<'_>, message: &Message<'_>, _: LinkId, kind: CopyKind) {
        if kind == CopyKind::First {
            (self.on_message)(cx, message.id());
        }
    }

    fn on_signal(&mut self, cx: &mut Context<'_>, from: LinkId, signal: &Signal<'_>) {
        (self.on_signal)(cx, from, signal);
    }

    fn on_timer(&mut self, cx: &mut Context<'_>) {
        self.deadline = (self.on_timer)(cx);
    }

    fn deadline(&self) -> Option<Monotonic> {
        self.deadline
    }

    fn max_delay(&self) -> Duration {
        // A script that keeps its timer running claims the most extreme delay, which the node must
        // tolerate.
        if self.deadline.is_some() { Duration::MAX } else { Duration::ZERO }
    }

    fn trace_as(&self, signal: u8) -> Option<What> {
        // `OFFER` is traced as an announcement. `Text` is not a valid kind for a signal, so
        // `ACCEPT` does not appear in traces.
        Some(if signal == 0 { What::Announcement } else { What::Text })
    }
}

fn registered(name: &'static str, script: Script) -> StrategyChoice {
    strategy::register(Factory::new(name, "a test", move |_| script)).unwrap()
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Repair {
    Off,
    On,
}

/// A line of nodes that has run for a second.
fn line(nodes: u32, strategy: StrategyChoice, repair: Repair) -> TestNetwork {
    let links: Vec<(u32, u32)> = (1..nodes).map(|node| (node, node + 1)).collect();
    let mut network = TestNetwork::with(nodes, &links, |config| {
        let spreading = Arc::make_mut(&mut config.spreading);
        (spreading.strategy, spreading.repair) = (strategy, repair == Repair::On);
    });
    network.run(SECOND);
    network
}

/// The total number of messages held. With one message, this is the number of nodes that have it.
fn reached(network: &mut TestNetwork) -> u64 {
    (1..=network.nodes.len() as u32).map(|node| network.stored_count(node)).sum()
}

/// A strategy that sends nothing, or one that the program lacks, reaches only the origin. With
/// repair, all four nodes get the message, without any copy from the strategy.
#[test]
fn repair_covers_silent_strategy() {
    let silent = registered("silent", SILENT);
    for strategy in [silent, StrategyChoice::from_stored("missing").unwrap()] {
        for (repair, expected) in [(Repair::Off, 1), (Repair::On, 4)] {
            let mut network = line(4, strategy, repair);
            network.send(1, "banana");
            network.run(10 * SECOND);
            assert_eq!((reached(&mut network), network.count(|it| it.rumors_sent)), (expected, 0));
        }
    }
}

#[test]
fn custom_signals_are_delivered_and_traced() {
    let mut network = line(3, registered("offering", OFFERING), Repair::Off);
    let id = network.send(1, "banana");
    network.run(SECOND);
    assert_eq!((reached(&mut network), network.count(|it| it.rumors_sent)), (3, 2));
    // Four offers, one per link and direction, and two acceptances.
    assert_eq!(network.count(|it| it.signals_sent), 4 + 2);
    let Holding::Held(_, sent) = network.node(2).holding(id) else { panic!("it was delivered") };
    let (one, three) = (NodeId(1), NodeId(3));
    let offers = What::Announcement;
    assert_eq!(sent.list, [(one, offers, 1), (three, What::Text, 1), (three, offers, 1)]);
}

/// The message is sent only if the signal with exactly 1,024 bytes of data arrives.
#[test]
fn signal_data_is_bounded() {
    let script = Script {
        on_message: |cx, _| {
            for link in cx.links() {
                cx.signal_data(link, OFFER, &[9; 1_024]);
                // These two are dropped: the data is too long, or the signal is not custom.
                cx.signal_data(link, OFFER, &[9; 1_025]);
                cx.signal_data(link, SignalKind::GRAFT, &[9]);
            }
        },
        on_signal: |cx, from, signal| match signal.kind() {
            OFFER if signal.data() == [9; 1_024] => cx.signal_list(from, ACCEPT, &[]),
            ACCEPT => cx.send_copy(from, MessageId::new(1, 1, 1)),
            _ => panic!("{signal:?}"),
        },
        ..SILENT
    };
    let mut network = line(2, registered("with-data", script), Repair::Off);
    network.send(1, "banana");
    network.run(SECOND);
    assert_eq!(
        (reached(&mut network), network.node(1).status().counters.limit_control_dropped),
        (2, 2)
    );
}

/// Two strategies have the same code but different names. Neither may receive the other's signals.
#[test]
fn signals_are_scoped_to_strategy() {
    let [one, other] = ["twin-a", "twin-b"].map(|name| registered(name, OFFERING));
    let mut network = line(2, one, Repair::Off);
    let now = network.now();
    network.node(2).set_strategy(now, other);
    network.send(1, "banana");
    network.run(SECOND);
    assert_eq!((reached(&mut network), network.node(2).next_notice()), (1, None));

    // A signal queued before a strategy switch does not reach the other strategy either.
    let now = network.now();
    network.node(1).send(now, b"cherry", 1).unwrap();
    network.node(1).set_strategy(now, other);
    network.run(SECOND);
    assert_eq!(network.stored_count(2), 0);
    // Both nodes now run the same strategy, so a new message arrives.
    network.send(1, "damson");
    network.run(SECOND);
    assert_eq!(network.stored_count(2), 1);
}

#[test]
fn unknown_strategy_is_reported_once() {
    let mut network = line(2, StrategyChoice::default(), Repair::On);
    for _ in 0..2 {
        // A custom signal (kind 13) with a strategy tag, 1 2 3 4, that is not registered.
        network.feed(2, 1, &[Frame::Extension { kind: 13, body: &[1, 2, 3, 4, 0, 0, 0] }]);
    }
    assert_eq!(network.node(2).next_notice(), Some(Notice::UnknownStrategy { addr: addr(1).addr }));
    assert_eq!(network.node(2).next_notice(), None);
}

/// The restarted node 2 has a session from a handshake, over a long path.
#[test]
fn signal_reaches_a_restarted_peer() {
    let offering = registered("probing", OFFERING);
    let mut network = line(2, offering, Repair::Off);
    network.kill(2);
    let incarnation = 2;
    network.start(2, incarnation, &[1]);
    let now = network.now();
    network.node(2).set_strategy(now, offering);
    network.latency = Duration::from_millis(150);
    network.run(5 * SECOND);
    network.send(1, "banana");
    network.run(2 * SECOND);
    assert_eq!((network.stored_count(2), network.count(|it| it.rumors_sent)), (1, 1));
}

/// The strategy repeats its copies, and names links and a message that do not exist. Only one copy
/// in each direction of the two links may be sent.
#[test]
fn invalid_actions_are_ignored() {
    let script = Script {
        on_message: |cx, id| {
            for link in cx.links().chain([LinkId::default(), LinkId(77)]).cycle().take(300) {
                cx.send_copy(link, id);
                cx.send_copy(link, MessageId::new(9, 9, 9));
            }
        },
        ..SILENT
    };
    let mut network = line(3, registered("careless", script), Repair::Off);
    network.send(1, "banana");
    network.run(SECOND);
    assert_eq!((reached(&mut network), network.count(|it| it.rumors_sent)), (3, 4));
}

#[test]
fn relaying_every_duplicate_terminates() {
    #[derive(Debug)]
    struct Echo;
    impl Strategy for Echo {
        fn on_publish(&mut self, cx: &mut Context<'_>, message: &Message<'_>) {
            cx.links().for_each(|link| cx.send_copy(link, message.id()));
        }

        fn on_copy(&mut self, cx: &mut Context<'_>, message: &Message<'_>, _: LinkId, _: CopyKind) {
            self.on_publish(cx, message);
        }
    }
    let echo = strategy::register(Factory::new("echo", "a test", |_| Echo)).unwrap();
    for repair in [Repair::Off, Repair::On] {
        let mut network = line(4, echo, repair);
        network.send(1, "banana");
        network.run(10 * SECOND);
        // At most 255 copies in each direction of the three links.
        assert!((255..=6 * 255).contains(&network.count(|it| it.rumors_sent)));
        assert!(network.count(|it| it.limit_repair_replies_cut) > 0);
    }
}

/// The strategy asks for ten times the limit on actions in one call. The excess is dropped and
/// counted, and the link survives.
#[test]
fn excess_actions_are_dropped() {
    let script = Script {
        on_message: |cx, id| {
            for link in cx.links().cycle().take(5 * ACTIONS_MAX) {
                cx.signal(link, OFFER, id);
                cx.signal_data(link, OFFER, &[0; 100]);
            }
        },
        ..SILENT
    };
    let mut network = line(2, registered("verbose", script), Repair::Off);
    network.send(1, "banana");
    network.run(SECOND);
    let counters = network.node(1).status().counters;
    assert!(counters.bytes_sent < 150_000, "{}", counters.bytes_sent);
    assert!(counters.limit_control_dropped > 9 * ACTIONS_MAX as u64);
    assert_eq!(network.neighbours(1), [2]);
}

/// One strategy always sets its deadline in the past, and the other sets it a nanosecond ahead.
/// Each sends a signal whenever its timer fires, so the signals count the calls.
#[test]
fn timer_is_rate_limited() {
    fn call(cx: &mut Context<'_>) -> Monotonic {
        cx.links().for_each(|link| cx.signal_list(link, SignalKind::CALL, &[]));
        cx.now().monotonic
    }
    let past = Script { on_timer: |cx| Some(call(cx) - SECOND), ..SILENT };
    let soon = Script { on_timer: |cx| Some(call(cx) + Duration::from_nanos(1)), ..SILENT };
    for (name, script) in [("stuck", past), ("hasty", soon)] {
        let mut network = line(2, registered(name, script), Repair::On);
        // `line` has run for a second, and the timer fires about once per millisecond at most.
        let calls = network.node(1).status().counters.signals_sent;
        assert!((990..=1_101).contains(&calls), "{name}: {calls}");
        // Sending exercises the strategy's `max_delay`, which is `Duration::MAX`.
        network.send(1, "banana");
        network.run(SECOND);
    }
}

#[test]
fn typed_parameters_round_trip() {
    let ms = Duration::from_millis;
    let factory = Factory::new("typed", "a test", move |settings| {
        let read = (
            settings.integer("n", 2, 1..=9),
            settings.fraction("p", 0.5),
            settings.duration("round", ms(10), ms(0)..=ms(500)),
            settings.duration_or_auto("wait", ms(1)..=ms(500)),
            settings.boolean("on", false),
            settings.choice("side", [("left", 'l'), ("right", 'r')]),
        );
        let expected =
            [(2, 0.5, ms(10), None, false, 'l'), (9, 0.125, ms(0), Some(ms(7)), true, 'r')];
        assert!(expected.contains(&read), "{read:?}");
        SILENT
    });
    let default = strategy::register(factory).unwrap();
    assert_eq!(format!("{default:#}"), "typed:n=2,p=0.5,round=10ms,wait=auto,on=no,side=left");
    let choice: StrategyChoice =
        "typed:side=right,on=yes,wait=7ms,round=0ms,p=12.5%,n=9".parse().unwrap();
    assert_eq!(choice.to_string(), "typed:n=9,p=0.125,round=0s,wait=7ms,on=yes,side=right");
    assert_eq!(choice.to_string().parse(), Ok(choice));
    assert_eq!((default.round(), choice.round()), (Some(ms(10)), None));
    assert!(strategy::all().any(|it| it == default) && !default.is_built_in());
    assert!("typed:p=2".parse::<StrategyChoice>().unwrap_err().to_string().contains("0 to 1"));
}

#[test]
fn invalid_factory_is_not_registered() {
    use RegisterError as E;
    const MS: Duration = Duration::from_millis(1);
    /// Returns the error from registering a strategy whose parameters `read` declares.
    fn refused<T: 'static>(name: &'static str, read: fn(&mut Settings<'_>) -> T) -> E {
        let build = move |settings: &mut Settings<'_>| {
            read(settings);
            SILENT
        };
        strategy::register(Factory::new(name, "a test", build)).unwrap_err()
    }
    for name in ["", "Flood", "a:b", "a,b", "a b", "9", "ä", "a23456789-123456789-123456789-123"] {
        assert_eq!(refused(name, |_| ()), E::InvalidName { strategy: name, name });
    }
    assert_eq!(refused("mesh", |_| ()), E::Duplicate { strategy: "mesh", other: "mesh" });
    let strategy = "invalid";
    let error = refused(strategy, |it| it.boolean("a=b", true));
    assert_eq!(error, E::InvalidName { strategy, name: "a=b" });
    let twice = E::DeclaredTwice { strategy, name: "x" };
    assert_eq!(refused(strategy, |it| (it.boolean("x", true), it.fraction("x", 0.0))), twice);
    assert_eq!(refused(strategy, |it| it.choice("y", [("x", 1), ("x", 2)])), twice);
    let error = refused(strategy, |it| {
        ["a", "b", "c", "d", "e", "f", "g", "h", "i"].map(|name| it.boolean(name, true))
    });
    assert_eq!(error, E::TooManyParameters { strategy, count: 9 });
    for error in [
        refused(strategy, |it| it.integer("x", 0, 1..=9)),
        refused(strategy, |it| it.fraction("x", f64::NAN)),
        refused(strategy, |it| it.duration("x", MS / 2, Duration::ZERO..=MS)),
        refused(strategy, |it| it.duration("x", MS, MS..=Duration::MAX)),
        refused(strategy, |it| it.duration_or_auto("x", Duration::ZERO..=MS)),
    ] {
        assert_eq!(error, E::InvalidParameter { strategy, parameter: "x" });
    }
    let error = strategy::register(Factory::new(strategy, "two\nlines", |_| SILENT));
    assert_eq!(error, Err(E::InvalidSummary { strategy }));
    assert!(strategy.parse::<StrategyChoice>().is_err());
}
