//! Protocol invariants in the simulator, under faults of every kind generated from seeds.
//!
//! A hostile scenario, or plan, is a random network and schedule of faults, drawn from one seed. A
//! hazard is an optional part of such a scenario, such as encryption or hosts with narrow links.
//!
//! These conventions hold in all modules. The last argument of `Simulation::send` is `relays`, the
//! number of copies per link. `run_until(timeout, step, condition)` returns the time taken, or
//! `None` on timeout. `feed` queues messages that a node sends as fast as its send window allows.
//! `Action::Partition` separates inclusive ranges of nodes from all others.

#![allow(missing_docs, reason = "test names describe the tests")]
#![expect(
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "a test may panic, and prints its measurements"
)]

mod aggregates;
mod batching;
mod churn;
mod cluster;
mod delivery;
mod encryption;
mod flood;
mod harness;
mod hazards;
mod liveness;
mod members;
mod overlay;
mod paths;
mod plan;
mod repair;
mod replays;
mod retained;
mod send_window;
mod soak;
mod strategies;
mod surveys;
mod traced;
#[path = "../../examples/hush.rs"]
#[expect(dead_code, reason = "only the example calls its `main`")]
mod tutorial;
mod workloads;

use gossip_sim::hostile::plan::draw::hazards::encryption as random_encryption;
use hazards::Hazard;

/// The seeds that the suite runs. `scripts/soak` covers later ones.
const SEEDS: std::ops::Range<u64> = 0..40;

/// Seeds that exposed bugs in scenarios without hazards:
///
/// - 44, 165: a node sent too many requests to one peer.
/// - 131: the timer of a leaving node fired forever.
/// - 364: every message caused a probe.
/// - 1288, 1705, 1995: the overlay split into two rings.
/// - 2556: dead nodes were contacted in an endless cycle.
/// - 4827: a node's peer sample became empty.
/// - 2007081: a re-established link carried an extra copy.
const REGRESSION_SEEDS: [u64; 10] = [44, 131, 165, 364, 1288, 1705, 1995, 2556, 4827, 2_007_081];

/// Seeds that exposed bugs with hazards, but without `hosts` and those that `random_faults` lists
/// as `newer_hazards`. The bugs include:
///
/// - 1350: an indirect probe failed five times in a row.
/// - 11114: a neighbour answered but never joined.
/// - 106340: a small ring stayed isolated.
/// - 108959: a node forgot which peers had left.
/// - 202931: indirect probes went only to a peer's old address.
/// - 307094: the heartbeats of two survivors sped up with every link request to a dead node.
/// - 1100051: probes from a neighbour that receives nothing were taken as proof of a working link.
const REGRESSION_SEEDS_WITH_HAZARDS: [u64; 13] = [
    1_350, 11_114, 106_340, 108_959, 202_931, 209_981, 213_385, 214_951, 306_506, 307_094, 308_123,
    607_166, 1_100_051,
];

/// Seeds that exposed bugs with the hosts hazard:
///
/// - 84: an old copy of a message was taken as proof of a working link.
/// - 263: chunk requests were repeated without backoff.
/// - 281: link requests timed out in less than one RTT.
/// - 720: frames expired before their handshake ended.
/// - 1147: outdated back-pressure frames were answered endlessly.
/// - 2996: a fetch changed its source during every slow start.
/// - 22010: RTT and capability probes were repeated with every heartbeat, before a reply could
///   arrive.
/// - 30774: all nodes fetched from a slow origin.
/// - 40218: the simulator did not arm a blocked sender's timer.
/// - 51896: a window stayed small because of its own bursts.
const REGRESSION_SEEDS_WITH_HOSTS: [u64; 10] =
    [84, 263, 281, 720, 1_147, 2_996, 22_010, 30_774, 40_218, 51_896];

/// The seed in `GOSSIP_SEED`, which selects one run to replay.
fn seed_from_env() -> Option<u64> {
    let seed = std::env::var("GOSSIP_SEED").ok()?;
    Some(seed.parse().expect("GOSSIP_SEED is a number"))
}

/// Runs the scenario of a seed. On failure, panics with the command that replays it.
fn run(seed: u64, hazards: &[Hazard]) {
    if let Err(failure) = plan::run(&plan::random(seed, hazards)) {
        panic!("{failure}");
    }
}

/// Runs the suite's seeds and the regression seeds. With `GOSSIP_SEED`, replays only that seed, and
/// writes its trace to the file that `GOSSIP_TRACE` names, if any.
#[test]
fn random_faults() {
    let Some(seed) = seed_from_env() else {
        SEEDS.for_each(|seed| run(seed, &hazards::enabled()));
        // These hazards did not exist when the regression seeds were found.
        let newer_hazards = [
            "applications",
            "encryption",
            "batching",
            "stepping-clocks",
            "restored-backups",
            "mixed-limits",
            "drains",
            "short-lived-senders",
            "retained-values",
            "member-tables",
        ];
        let hazards = hazards::enabled_except(&newer_hazards);
        REGRESSION_SEEDS_WITH_HOSTS.into_iter().for_each(|seed| run(seed, &hazards));
        let hazards = hazards::enabled_except(&[&newer_hazards[..], &["hosts"]].concat());
        REGRESSION_SEEDS_WITH_HAZARDS.into_iter().for_each(|seed| run(seed, &hazards));
        REGRESSION_SEEDS.into_iter().for_each(|seed| run(seed, &[]));
        return;
    };
    let mut plan = plan::random(seed, &hazards::enabled());
    if let Ok(file) = std::env::var("GOSSIP_TRACE") {
        plan.options.traced = true;
        let (trace, result) = plan::run_traced(&plan);
        std::fs::write(file, trace.join("\n")).expect("the trace can be written");
        match result {
            Ok(outcome) => println!("seed {seed}: {outcome:?}"),
            Err(failure) => panic!("{failure}"),
        }
        return;
    }
    match plan::run(&plan) {
        Ok(outcome) => println!("seed {seed}: {outcome:?}"),
        Err(failure) => panic!("{failure}"),
    }
}

/// In this scenario, congestion control probed neighbours that had no session, which cost a
/// handshake attempt every second. It is drawn with the first 13 hazards.
#[test]
fn peer_without_session_is_not_probed() {
    run(60_402, &gossip_sim::hostile::plan::draw::hazards::ALL[..13]);
}

/// Seeds that exposed bugs with the first 19 hazards. A seed gives the same scenario only with the
/// same hazards, so later ones are left out.
///
/// A *gap* is a range of lost messages, and a *date* tells a peer how old an evicted message is. A
/// node *forgets* its oldest senders when it runs out of id ranges, and then *refuses* their
/// messages. A *listing* tells a peer which ids a node knows. A difference between two nodes' ids
/// is *agreed* if they have found nothing to fetch, and then causes no more listings.
///
/// - 81: a replayed copy was taken as proof of a working link.
/// - 131: a sender was forgotten before its gap was read.
/// - 252: clock requests were repeated.
/// - 2937: no id range was left for the node's own message.
/// - 3739: a refusal was forgotten before the next probe.
/// - 10168: evicted messages had no dates.
/// - 10280: offers crowded out gaps.
/// - 30484: a new message was stuck behind many forgotten ones.
/// - 5001191: refusing forgotten messages again displaced senders that were still on offer.
/// - 7001807: the listings of both sides caused forgotten messages to be fetched.
/// - 7016757: the checks allowed no gap for a message that was offered and then forgotten.
/// - 8007448, 8015406: the checks expected the last of a run of messages that needed an id range.
/// - 8009441: a request that seemed to have crossed its copy got no date.
/// - 9016239: on a long path, senders were held for 16 RTTs before the first probe.
/// - 9023293: forgetting a message that a peer listed as recent changed their difference.
/// - 10018083: a stopping node ignored a live neighbour that did not hear it.
/// - 10026967: a refused sender was forgotten before a subscription could read its gap.
/// - 10033609: requests for forgotten messages were ignored and repeated for 5 s.
/// - 1798300500: senders were dropped from a full gap table.
/// - 1798300728, 1798300841: no date was requested for a higher id of an awaited sender.
/// - 1798400041: link requests on a long path timed out during the key exchange.
/// - 1798500252: an agreed difference hid the messages of a sender that was listed again.
/// - 1798500302, 1798500586: indirect probes went in clear text to a node that refuses it.
/// - 1798500527: differences with shuffle partners kept the heartbeats fast.
/// - 1798600326: a stopping node ignored a dead peer whose new link had never come up.
/// - 1798700954: fetching forgotten messages again kept the shuffles fast.
/// - 1798700957: requests to a peer that had left delayed a gap for minutes.
/// - 1798801406: a large message's download did not count towards its age.
/// - 1798801427: a subscription "from now" lost its start for a forgotten sender.
/// - 1798803747: a message that found no free id range was dropped without a gap.
/// - 1798352374289: a paused peer's late echoes inflated an idle node's gap timeout for good.
/// - 1798352375248: a difference that was agreed for lack of an id range stayed agreed.
/// - 1798352377084: requests that were put back exceeded the limit on offers.
#[test]
fn delivery_hazards_combine() {
    let seeds = [
        81, 131, 252, 2_937, 3_739, 10_168, 10_280, 30_484, 5_001_191, 7_001_807, 7_016_757,
        8_007_448, 8_009_441, 8_015_406, 9_016_239, 9_023_293, 10_018_083, 10_026_967, 10_033_609,
    ];
    let large_seeds = [
        1_798_300_500,
        1_798_300_728,
        1_798_300_841,
        1_798_400_041,
        1_798_500_252,
        1_798_500_302,
        1_798_500_527,
        1_798_500_586,
        1_798_600_326,
        1_798_700_954,
        1_798_700_957,
        1_798_801_406,
        1_798_801_427,
        1_798_803_747,
        1_798_352_374_289,
        1_798_352_375_248,
        1_798_352_377_084,
    ];
    for seed in seeds.into_iter().chain(large_seeds) {
        run(seed, &gossip_sim::hostile::plan::draw::hazards::ALL[..19]);
    }
}

/// Seeds that exposed bugs with the first 21 hazards:
///
/// - 1798398689994: a node gave up on a missing message just before a neighbour offered it.
/// - 1798400967890: a node took its own pause for an RTT, and waited that much longer for a crashed
///   neighbour.
/// - 1798430853021: the checks expected a node to accept an expired value that it had replaced.
#[test]
fn state_hazards_combine() {
    for seed in [1_798_398_689_994, 1_798_400_967_890, 1_798_430_853_021] {
        run(seed, &gossip_sim::hostile::plan::draw::hazards::ALL[..21]);
    }
}

/// The invariants hold for every broadcast strategy.
#[test]
fn random_faults_with_every_strategy() {
    for strategy in
        ["push:fanout=2", "mongering", "mongering:mode=pull", "push-pull", "tree", "mesh"]
    {
        let strategy = strategy.parse().unwrap();
        for seed in SEEDS.take(10) {
            let mut plan = plan::random(seed, &hazards::enabled());
            plan.options.spreading.strategy = strategy;
            if let Err(failure) = plan::run(&plan) {
                panic!("{failure}");
            }
        }
    }
}

#[test]
fn random_faults_with_tutorial_strategy() {
    gossip::hostile::check(plan::strategy_named("hush"), SEEDS.take(10)).unwrap();
}

/// A pull strategy with a round of 5 ms exceeds the bound on idle traffic, which the checks must
/// report.
#[test]
fn never_idle_strategy_is_rejected() {
    let error = gossip::hostile::check("mongering:mode=pull,round=5ms".parse().unwrap(), 1..2);
    let error = error.unwrap_err().to_string();
    assert!(error.contains("seed 1") && error.contains("datagrams"), "{error}");
}

#[test]
fn same_seed_gives_same_trace() {
    // Each line includes a hash of its datagram, so equal traces mean equal bytes.
    let trace = |seed| {
        let mut plan = plan::random(seed, &hazards::enabled());
        plan.options.traced = true;
        let (trace, result) = plan::run_traced(&plan);
        result.expect("the plan runs");
        assert!(trace.len() > 1_000, "seed {seed}: {} lines", trace.len());
        trace
    };
    let traces = [0, 1, 2].map(trace);
    for (seed, first) in (0..).zip(&traces) {
        assert!(*first == trace(seed), "seed {seed}");
    }
    assert!(traces[0] != traces[1]);
}
