//! Clusters whose nodes keep a history on disk, of ten times what their memory holds.
//!
//! The simulator objects to any gap that a reachable history could have filled. These tests also check that
//! every history ends up whole, and that an outage within the limits costs no message at all.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use gossip_protocol::{ClusterOptions, Item, Limits};
use gossip_sim::simulator::bounds::MissPolicy;
use gossip_sim::simulator::{Action, Application, HistorySettings, Life, Simulation};
use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};

use crate::cluster::unstarted_cluster;
use crate::findings::Findings;
use crate::harness::{loss, millis, secs};
use crate::members::keep_tables;

const MEMORY_MESSAGES: usize = 50;
/// About 500 short messages.
const HISTORY: HistorySettings = HistorySettings { bytes_max: 32_000, latency: millis(2) };

fn cluster(nodes: u32, seed: u64, latency: Duration) -> Simulation {
    let limits = Limits { messages_max: MEMORY_MESSAGES, ..Limits::default() };
    let mut simulation = unstarted_cluster(nodes, seed, |options| {
        options.limits = Arc::new(limits);
        options.latency = latency;
        options.traced = crate::trace_file().is_some();
    });
    simulation.use_cluster_options(ClusterOptions::default());
    simulation.set_seeds(&Vec::from_iter(1..=nodes));
    keep_tables(&mut simulation, true);
    simulation
}

fn application(history: Option<HistorySettings>) -> Application {
    let mut application = Application::default();
    application.history = history;
    application.keeps_items = true;
    application.hand_over_timeout = secs(2);
    application
}

/// Three nodes, whose subscribers have each read one message.
fn three_hosts() -> Simulation {
    let mut simulation = cluster(3, 1, millis(1));
    for node in 1..=3 {
        simulation.set_application(node, application(Some(HISTORY)));
        simulation.start(node);
    }
    simulation.run_for(secs(10)).unwrap();
    stream(&mut simulation, 1, 1);
    simulation
}

fn stream(simulation: &mut Simulation, node: u32, count: usize) {
    for _ in 0..count {
        simulation.send(node, "a message", 1).unwrap();
        simulation.run_for(millis(20)).unwrap();
    }
}

fn settle(simulation: &mut Simulation) -> Result<(), Box<dyn Error>> {
    let problem =
        |it: &Simulation| it.apart().or_else(|| it.undelivered()).or_else(|| it.partial_history());
    simulation.run_for(secs(15))?;
    simulation.run_until(secs(60), secs(1), |it| problem(it).is_none())?;
    problem(simulation).map_or(Ok(()), |problem| Err(problem.into()))
}

/// Returns the messages that a node has read since the last call, and those in its gaps.
fn take_counts(simulation: &mut Simulation, node: u32) -> (usize, u64) {
    let items = simulation.take_items(node);
    let lost = items.iter().map(|item| if let Item::Gap(gap) = item { gap.count() } else { 0 });
    (items.iter().filter(|item| matches!(item, Item::Message(_))).count(), lost.sum())
}

fn gauge(simulation: &Simulation, node: u32, name: &str) -> u64 {
    simulation.node(node).unwrap().statistics().get(name).unwrap()
}

fn is_whole(simulation: &Simulation, node: u32) -> bool {
    gauge(simulation, node, "is_history_whole") == 1
}

/// Nodes 2 and 3 return after a night that only node 1 has. They know its offer, but have got none of it.
fn one_source_of_the_night() -> Simulation {
    let mut simulation = three_hosts();
    [2, 3].into_iter().for_each(|node| simulation.crash(node));
    stream(&mut simulation, 1, 300);
    simulation.stall_history(1, secs(20));
    [2, 3].into_iter().for_each(|node| simulation.start(node));
    simulation.run_for(secs(15)).unwrap();
    simulation
}

#[test]
fn a_follower_waits_for_the_only_source_through_a_clean_restart() {
    let mut simulation = one_source_of_the_night();
    simulation.leave(1);
    let whole = simulation.run_until(secs(60), millis(100), |it| is_whole(it, 3)).unwrap();
    assert_eq!((whole, gauge(&simulation, 3, "history_absent_members")), (None, 1));

    simulation.start(1);
    settle(&mut simulation).unwrap();
    assert_eq!(take_counts(&mut simulation, 3), (301, 0));
}

#[test]
fn a_source_that_stays_away_ends_in_a_gap_and_fills_the_history_when_it_returns() {
    let mut simulation = one_source_of_the_night();
    simulation.leave(1);
    simulation.run_for(secs(280)).unwrap();
    assert_eq!(take_counts(&mut simulation, 3).1, 0);

    simulation.run_for(secs(30)).unwrap();
    let lost = take_counts(&mut simulation, 3).1;
    assert!(lost > 0 && is_whole(&simulation, 3));
    assert_eq!(gauge(&simulation, 3, "history_unobtainable_messages"), lost);

    simulation.start(1);
    settle(&mut simulation).unwrap();
    assert_eq!(gauge(&simulation, 3, "history_messages"), 301);
}

#[test]
fn a_history_is_not_whole_on_a_tight_disk_and_grows_back() {
    let mut simulation = three_hosts();
    let mut stalled = application(Some(HISTORY));
    stalled.stalled = simulation.elapsed()..secs(60);
    simulation.set_application(2, stalled);
    simulation.resize_disk(2, HISTORY.bytes_max / 4);
    stream(&mut simulation, 1, 300);

    simulation.run_for(secs(10)).unwrap();
    assert!(!is_whole(&simulation, 2) && is_whole(&simulation, 3));
    assert_eq!(gauge(&simulation, 2, "is_history_limited_by_disk"), 1);

    simulation.resize_disk(2, usize::MAX);
    simulation.run_for(secs(40)).unwrap();
    settle(&mut simulation).unwrap();
    assert_eq!(take_counts(&mut simulation, 2), (301, 0));
    assert_eq!(gauge(&simulation, 2, "is_history_limited_by_disk"), 0);
}

#[test]
fn a_history_is_whole_within_its_option_and_grows_back_when_that_is_raised() {
    let mut simulation = three_hosts();
    simulation.limit_history(2, HISTORY.bytes_max / 4);
    stream(&mut simulation, 1, 300);
    simulation.run_for(secs(10)).unwrap();
    assert!(is_whole(&simulation, 2) && gauge(&simulation, 2, "history_excluded_messages") > 0);

    simulation.leave(2);
    simulation.run_for(secs(5)).unwrap();
    simulation.limit_history(2, HISTORY.bytes_max);
    simulation.start(2);
    settle(&mut simulation).unwrap();
    assert_eq!(gauge(&simulation, 2, "history_messages"), 301);
}

#[test]
fn full_histories_on_equal_disks_are_whole_and_fetch_nothing_in_a_loop() {
    let mut simulation = three_hosts();
    (1..=3).for_each(|node| simulation.resize_disk(node, HISTORY.bytes_max / 2));
    stream(&mut simulation, 1, 500);
    simulation.leave(2);
    simulation.run_for(secs(5)).unwrap();
    simulation.start(2);

    simulation.run_for(secs(30)).unwrap();
    for node in 1..=3 {
        assert!(is_whole(&simulation, node));
        assert_eq!(gauge(&simulation, node, "history_messages_fetched"), 0);
    }
}

/// Each new host seeks what all have dropped, while the host before it is still listed as left.
#[test]
fn replacing_full_hosts_in_turn_waits_for_none_that_has_left() {
    let mut simulation = cluster(6, 1, millis(1));
    (1..=6).for_each(|node| simulation.set_application(node, application(Some(HISTORY))));
    (1..=3).for_each(|node| simulation.start(node));
    simulation.run_for(secs(40)).unwrap();
    stream(&mut simulation, 1, 700);
    // All members have lost the same messages.
    (1..=3).for_each(|node| simulation.damage_history(node, 50));

    for old in 1..=3 {
        let new = old + 3;
        simulation.start(new);
        let whole = simulation.run_until(secs(4), millis(100), |it| is_whole(it, new)).unwrap();
        assert!(whole.is_some(), "node {new}");
        simulation.run_for(secs(15)).unwrap();
        assert_eq!(gauge(&simulation, new, "history_unobtainable_messages"), 0);
        assert!(gauge(&simulation, new, "history_messages") > 350);

        simulation.leave(old);
        simulation.run_for(secs(3)).unwrap();
    }

    // A higher limit makes it seek all that once more.
    simulation.leave(6);
    simulation.run_for(secs(3)).unwrap();
    simulation.limit_history(6, HISTORY.bytes_max * 2);
    simulation.start(6);
    assert!(simulation.run_until(secs(20), millis(100), |it| is_whole(it, 6)).unwrap().is_some());
}

#[test]
fn a_source_that_stalls_is_replaced() {
    let mut simulation = three_hosts();
    simulation.crash(3);
    stream(&mut simulation, 1, 300);
    simulation.stall_history(1, secs(600));
    simulation.start(3);

    let whole = simulation.run_until(secs(30), millis(100), |it| is_whole(it, 3)).unwrap();
    assert!(whole.is_some());
    assert_eq!(take_counts(&mut simulation, 3), (301, 0));
}

/// Node 1 sends 300 messages as fast as it may, and the disk of node 2 takes a second for each write. Returns the
/// time that this took, and how many of them that disk has saved by itself.
fn outrun_a_disk(sender_history: Option<HistorySettings>) -> (Duration, u64) {
    let mut simulation = cluster(2, 1, millis(1));
    simulation.set_application(1, application(sender_history));
    simulation
        .set_application(2, application(Some(HistorySettings { latency: secs(1), ..HISTORY })));
    (1..=2).for_each(|node| simulation.start(node));
    simulation.run_for(secs(10)).unwrap();

    let (began, mut sent) = (simulation.elapsed(), 0);
    while sent < 300 {
        assert!(simulation.elapsed() < began + secs(100), "the sender is held for ever");
        if simulation.ask(1, |node, now| node.send_window(now)) > Some(0) {
            simulation.send(1, "a message", 1).unwrap();
            sent += 1;
        }
        simulation.run_for(millis(5)).unwrap();
    }
    let took = simulation.elapsed() - began;

    settle(&mut simulation).unwrap();
    assert_eq!(gauge(&simulation, 2, "history_messages"), 300);
    (took, 300 - gauge(&simulation, 2, "history_messages_fetched"))
}

#[test]
fn a_slow_disk_holds_only_a_sender_without_a_history() {
    assert_eq!(outrun_a_disk(None).1, 300);

    let (took, saved) = outrun_a_disk(Some(HISTORY));
    assert!(took < secs(2) && saved < 300, "{took:?}, {saved}");
}

#[test]
fn a_slow_disk_holds_no_sender_whose_messages_it_has_saved() {
    let mut simulation = cluster(3, 1, millis(1));
    let slow = HistorySettings { latency: secs(1), ..HISTORY };
    for (node, history) in (1..).zip([Some(HISTORY), Some(slow), None]) {
        simulation.set_application(node, application(history));
        simulation.start(node);
    }
    simulation.run_for(secs(10)).unwrap();
    let is_open = |it: &mut Simulation| it.ask(3, |node, now| node.send_window(now)) > Some(0);

    stream(&mut simulation, 1, 60);
    stream(&mut simulation, 3, 1);
    stream(&mut simulation, 1, 5);
    assert!(!is_open(&mut simulation));

    stream(&mut simulation, 1, 150);
    assert!(is_open(&mut simulation));
}

#[test]
fn losing_the_first_messages_of_a_sender_counts() {
    let mut simulation = cluster(2, 1, millis(1));
    simulation.set_application(1, application(None));
    simulation.set_application(2, application(Some(HISTORY)));
    (1..=2).for_each(|node| simulation.start(node));
    simulation.run_for(secs(10)).unwrap();
    stream(&mut simulation, 2, 1);

    simulation.leave(2);
    simulation.run_for(secs(3)).unwrap();
    stream(&mut simulation, 1, 120);
    simulation.start(2);

    settle(&mut simulation).unwrap();
    let lost = take_counts(&mut simulation, 2).1;
    assert!(lost > 0);
    assert_eq!(gauge(&simulation, 2, "history_unobtainable_messages"), lost);
}

#[test]
fn own_messages_that_peers_once_had_leave_memory_after_a_night_away() {
    for peer_history in [Some(HISTORY), None] {
        let mut simulation = cluster(2, 1, millis(1));
        simulation.set_application(1, application(Some(HISTORY)));
        simulation.set_application(2, application(peer_history));
        (1..=2).for_each(|node| simulation.start(node));
        simulation.run_for(secs(10)).unwrap();

        let evening = simulation.send(1, "a message", 1).unwrap();
        simulation.run_for(secs(1)).unwrap();
        simulation.leave(1);
        simulation.run_for(secs(5)).unwrap();
        stream(&mut simulation, 2, 100);

        simulation.start(1);
        simulation.run_for(secs(15)).unwrap();
        stream(&mut simulation, 2, 100);
        simulation.run_for(secs(5)).unwrap();
        assert!(!simulation.node(1).unwrap().holds(evening), "{peer_history:?}");
    }
}

#[test]
fn a_host_that_was_down_fetches_the_night() {
    let mut simulation = three_hosts();
    simulation.crash(3);
    stream(&mut simulation, 1, 150);
    stream(&mut simulation, 2, 150);
    simulation.start(3);

    settle(&mut simulation).unwrap();
    assert_eq!(take_counts(&mut simulation, 3), (301, 0));
}

/// Each node asks more members than it remembers as contacts, and than one of them serves at a time.
#[test]
#[ignore = "slow"]
fn histories_of_a_large_cluster_are_soon_whole() {
    const NODES: u32 = 150;
    let mut simulation = cluster(NODES, 1, millis(1));
    simulation.set_seeds(&[1]);
    for node in 1..=NODES {
        simulation.set_application(node, application(Some(HISTORY)));
        simulation.start(node);
    }

    let partial =
        |now: &Simulation| Vec::from_iter((1..=NODES).filter(|node| !is_whole(now, *node)));
    let took = simulation.run_until(secs(30), secs(1), |now| partial(now).is_empty()).unwrap();
    println!("whole after {took:?}");
    assert_eq!(partial(&simulation), [0; 0]);
}

/// The other two histories are the last members that node 3 asks.
#[test]
#[ignore = "slow"]
fn few_histories_among_many_members_find_each_other() {
    const NODES: u32 = 100;
    let mut simulation = cluster(NODES, 1, millis(1));
    simulation.set_seeds(&[50]);
    for node in 1..=NODES {
        simulation.set_application(node, application((node <= 3).then_some(HISTORY)));
        simulation.start(node);
    }
    simulation.run_for(secs(15)).unwrap();
    stream(&mut simulation, 1, 1);

    simulation.crash(3);
    stream(&mut simulation, 1, 120);
    simulation.start(3);
    simulation.run_for(secs(20)).unwrap();

    let peers = simulation.node(3).unwrap().status().peers;
    assert!(peers.iter().all(|peer| peer.node.0 > 2), "a neighbour is asked in any case");
    assert_eq!(take_counts(&mut simulation, 3), (121, 0));
}

#[test]
fn a_failed_write_is_fetched_again_from_the_only_source() {
    let mut simulation = three_hosts();
    simulation.crash(3);
    stream(&mut simulation, 1, 300);
    simulation.leave(2);
    simulation.run_for(secs(5)).unwrap();
    simulation.fail_history_write(3);
    simulation.start(3);

    settle(&mut simulation).unwrap();
    assert_eq!(take_counts(&mut simulation, 3), (301, 0));
}

#[test]
fn a_follower_waits_for_the_only_source_while_that_stalls() {
    let mut simulation = three_hosts();
    simulation.crash(3);
    stream(&mut simulation, 1, 300);
    simulation.leave(2);
    simulation.run_for(secs(5)).unwrap();
    simulation.stall_history(1, secs(60));
    simulation.start(3);

    simulation.run_for(secs(50)).unwrap();
    assert!(!is_whole(&simulation, 3));
    settle(&mut simulation).unwrap();
    assert_eq!(take_counts(&mut simulation, 3), (301, 0));
}

#[test]
fn what_a_rack_has_evicted_behind_a_partition_reaches_the_others() {
    let mut simulation = three_hosts();
    simulation.act(&Action::Partition(vec![(1, 2)]));
    stream(&mut simulation, 1, 300);
    simulation.run_for(secs(30)).unwrap();
    simulation.act(&Action::Heal);

    settle(&mut simulation).unwrap();
    assert_eq!(take_counts(&mut simulation, 3), (301, 0));
}

#[test]
fn replacing_every_disk_in_turn_keeps_the_history() {
    let mut simulation = three_hosts();
    let mut stalled = application(Some(HISTORY));
    stalled.stalled = simulation.elapsed()..secs(200);
    simulation.set_application(2, stalled);

    for node in 1..=3 {
        stream(&mut simulation, node, 100);
        simulation.crash(node);
        simulation.replace_disk(node);
        simulation.start(node);
        let whole = simulation.run_until(secs(30), millis(10), |it| it.partial_history().is_none());
        assert!(whole.unwrap().is_some());
    }

    simulation.run_for(secs(200)).unwrap();
    assert_eq!(take_counts(&mut simulation, 2), (301, 0));
}

#[test]
fn damage_is_fetched_again_and_only_what_is_dropped_everywhere_is_a_gap() {
    for (count, is_lossless) in [(300, true), (900, false)] {
        let mut simulation = three_hosts();
        let mut stalled = application(Some(HISTORY));
        stalled.stalled = simulation.elapsed()..secs(40);
        simulation.set_application(2, stalled);
        stream(&mut simulation, 1, count);
        [3, 100, 101].into_iter().for_each(|block| simulation.damage_history(2, block));

        simulation.run_for(secs(40)).unwrap();
        let (read, lost) = take_counts(&mut simulation, 2);
        assert_eq!((read + lost as usize, lost == 0), (count + 1, is_lossless));
        assert!(read > 300);
    }
}

/// The new start's first message has a lower stamp than the unread ones that it follows.
#[test]
fn a_replay_gets_past_a_restart_with_a_clock_that_is_behind() {
    let mut simulation = three_hosts();
    let mut stalled = application(Some(HISTORY));
    stalled.stalled = simulation.elapsed()..secs(60);
    simulation.set_application(2, stalled);
    stream(&mut simulation, 1, 200);

    simulation.crash(1);
    simulation.act(&Action::StepWall { node: 1, by_ms: -3_600_000 });
    simulation.start(1);
    stream(&mut simulation, 1, 1);
    simulation.run_for(secs(60)).unwrap();
    assert_eq!(take_counts(&mut simulation, 2), (202, 0));
}

/// Runs the random scenario of a seed.
pub(crate) fn run_with(seed: u64, policy: MissPolicy) -> Findings {
    let mut rng = Xoshiro256PlusPlus::seed_from_u64(seed);
    let latency = Duration::from_micros([100, 2_000, 40_000][rng.random_range(0..3)]);
    let mut simulation = cluster(rng.random_range(2..=7), seed, latency);
    let findings =
        Findings::collect(&mut simulation, policy, |it| live_through_faults(it, &mut rng));

    if let Some(file) = crate::trace_file() {
        std::fs::write(file, simulation.into_trace().join("\n")).expect("the trace can be written");
    }
    findings
}

fn live_through_faults(
    simulation: &mut Simulation,
    rng: &mut Xoshiro256PlusPlus,
) -> Result<(), Box<dyn Error>> {
    let nodes = simulation.nodes();
    let share_with_history = [1.0, 1.0, 0.6][rng.random_range(0..3)];
    for node in 1..=nodes {
        let latency = millis([1, 5, 200][rng.random_range(0..3)]);
        let history =
            HistorySettings { latency, bytes_max: HISTORY.bytes_max * rng.random_range(1..=3) };
        let mut application = application(rng.random_bool(share_with_history).then_some(history));
        application.keeps_items = false;
        application.forgets_cursor = rng.random_ratio(1, 8);
        application.stalled = secs(rng.random_range(0..60))..secs(rng.random_range(0..60));
        application.sends_on = ["a", "b"][rng.random_range(0..2)].parse()?;
        application.filter = rng.random_ratio(1, 4).then(|| application.sends_on.clone());
        simulation.set_application(node, application);
        simulation.start(node);
    }
    simulation.run_for(secs(5))?;

    for _ in 0..rng.random_range(5..25) {
        apply_random_fault(simulation, rng);
        change_random_disk(simulation, rng)?;
        for _ in 0..[0, 10, 120][rng.random_range(0..3)] {
            let text = "x".repeat(if rng.random_ratio(1, 100) { 1_500 } else { 9 });
            simulation.act(&Action::Send {
                node: rng.random_range(1..=nodes.min(3)),
                text,
                relays: 1,
            });
            simulation.run_for(millis(rng.random_range(0..30)))?;
        }
        simulation.run_for(millis([0, 500, 12_000][rng.random_range(0..3)]))?;
    }

    simulation.act(&Action::Heal);
    (1..=nodes).for_each(|node| simulation.act(&Action::Resume(node)));
    simulation.run_for(secs(5))?;
    (1..=nodes).for_each(|node| simulation.start(node));
    simulation.run_for(secs(60).saturating_sub(simulation.elapsed()))?;
    settle(simulation)
}

/// Makes a disk tight or roomy, changes a limit, or restarts a node cleanly, perhaps while others fetch from it.
fn change_random_disk(
    simulation: &mut Simulation,
    rng: &mut Xoshiro256PlusPlus,
) -> Result<(), Box<dyn Error>> {
    let node = rng.random_range(1..=simulation.nodes());
    let bytes = HISTORY.bytes_max * rng.random_range(1..=12) / 4;

    match (simulation.life(node), rng.random_range(0..10)) {
        (_, 0) => simulation.resize_disk(node, bytes / 2),
        (_, 1) => simulation.resize_disk(node, usize::MAX),
        (Life::Up, choice @ 2..=4) => {
            simulation.run_for(millis(rng.random_range(0..3_000)))?;
            simulation.act(&Action::Leave(node));
            simulation.run_for(millis(rng.random_range(2_000..20_000)))?;
            if choice == 2 {
                simulation.limit_history(node, bytes);
            }
            simulation.act(&Action::Start(node));
        }
        _ => {}
    }
    Ok(())
}

fn apply_random_fault(simulation: &mut Simulation, rng: &mut Xoshiro256PlusPlus) {
    let node = rng.random_range(1..=simulation.nodes());
    let action = match (simulation.life(node), rng.random_range(0..10)) {
        (Life::Paused, _) => Action::Resume(node),
        (Life::Up, 0 | 1) => Action::Crash(node),
        (Life::Up, 2) => Action::Leave(node),
        (Life::Up, 3) => Action::Pause(node),
        (Life::Up, 4) => Action::Partition(vec![(1, node)]),
        (Life::Up, 5) => Action::Faults(loss(0.03)),
        (Life::Up, 6) => return simulation.damage_history(node, rng.random_range(0..1_000)),
        (Life::Up, _) => Action::Heal,
        (_, choice) => {
            if choice == 9 {
                simulation.fail_history_write(node);
            }
            if choice < 3 {
                simulation.replace_disk(node);
            }
            Action::Start(node)
        }
    };
    simulation.act(&action);
}

const FORMER_FAILURES: &[u64] = &[
    1_799_581_340_430, // A node restarts, and no member tells it of a sender that has crashed.
    1_799_580_439_033, // A fetched message names a predecessor whose sender is unknown.
    1_799_580_439_128, // It names one beyond the last known id.
    25,                // A member returns during a round.
    17,                // A chain of restarts.
    47,                // An earlier start has given a hole up.
    1_799_436_000_365, // A source is still writing.
    1_799_436_000_848, // A slow disk skips.
    1_799_437_000_136, // The only holder returns while the node cannot fetch.
    1_799_437_000_276, // Own messages are in the waiting room.
    1_799_437_000_374, // Fetched history is dropped before a new follower has read it.
    1_799_437_000_476, // A full waiting room cuts the gap timeout short.
    1_799_590_001_044, // The same, and no other member has a history.
    3_000_633, // A gap from before the first read waits until the store has evicted what dates it.
    3_000_987, // Half the retention arrives in the instant in which a hole is given up.
];

#[test]
#[ignore = "slow"]
fn former_failures_pass() {
    for &seed in FORMER_FAILURES {
        run_with(seed, MissPolicy::Fail).into_result(seed, "history").unwrap();
    }
}

#[test]
#[ignore = "slow"]
fn random_outages() {
    for seed in crate::seed_from_env().map_or(0..12, |seed| seed..seed + 1) {
        run_with(seed, MissPolicy::Fail).into_result(seed, "history").unwrap();
    }
}
