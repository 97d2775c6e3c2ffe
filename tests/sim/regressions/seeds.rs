//! Seeds whose bugs need a coincidence of faults that no short scenario reproduces.
//!
//! Each runs with the hazards that existed when it was found, because later ones would change its
//! scenario. Changes to the protocol still make a seed drift, so prefer an explicit scenario.

use gossip_sim::hostile::plan::draw::hazards::{ALL, BUSY};

use crate::hazards::Hazard;
use crate::{plan, run};

/// The first ten hazards, except `hosts`.
fn on_loopback() -> Vec<Hazard> {
    ALL.into_iter().take(10).filter(|hazard| hazard.name != "hosts").collect()
}

fn run_on_trees(seed: u64) {
    run_on_trees_with(seed, &[&ALL, &BUSY[..7]].concat());
}

fn run_on_trees_with(seed: u64, hazards: &[Hazard]) {
    let mut plan = plan::random(seed, hazards);
    plan.options.spreading.strategy = plan::strategy_named("tree:roots=separate");
    plan.run_traced().1.unwrap();
}

/// The dead neighbours of a dead node were asked for links in turn, for ever.
#[test]
#[ignore = "slow"]
fn unanswered_stand_ins_are_not_asked_in_a_cycle() {
    run(2_556, &[]);
}

/// An indirect probe failed five times in a row.
#[test]
#[ignore = "slow"]
fn repeatedly_lost_indirect_probes_are_survived() {
    run(1_350, &on_loopback());
}

/// A neighbour answered, but never joined.
#[test]
#[ignore = "slow"]
fn neighbour_that_answers_also_joins() {
    run(11_114, &on_loopback());
}

/// After a mass crash, four nodes closed a ring of their own and stayed apart for 35 s.
#[test]
#[ignore = "slow"]
fn small_ring_finds_the_other_survivors() {
    run(106_340, &on_loopback());
}

/// They went only to a peer's last address, which another node with its number had used.
#[test]
#[ignore = "slow"]
fn indirect_probes_try_every_address() {
    run(202_931, &on_loopback());
}

/// Probes from a neighbour that receives nothing kept senders waiting for its link.
#[test]
#[ignore = "slow"]
fn probe_is_no_proof_of_a_working_link() {
    run(1_100_051, &on_loopback());
}

/// An old copy restarted the silence timeout of a broken link.
#[test]
#[ignore = "slow"]
fn old_copy_is_no_proof_of_a_working_link() {
    run(84, &ALL[..10]);
}

/// A download changed its source before the rate had levelled off.
#[test]
#[ignore = "slow"]
fn download_keeps_its_source_during_slow_start() {
    run(2_996, &ALL[..10]);
}

/// On a long path, each heartbeat repeated the RTT and capability probes.
#[test]
#[ignore = "slow"]
fn measurements_wait_for_their_replies() {
    run(22_010, &ALL[..10]);
}

/// Congestion control probed such neighbours, which cost a handshake attempt every second.
#[test]
#[ignore = "slow"]
fn peer_without_session_is_not_probed() {
    run(60_402, &ALL[..13]);
}

/// Its copies were replayed, and restarted the silence timeout of links that had broken since.
#[test]
#[ignore = "slow"]
fn completed_download_is_no_proof_of_a_working_link() {
    run(81, &ALL[..19]);
}

/// A sender was forgotten before its dates were sent.
#[test]
#[ignore = "slow"]
fn dates_outlast_their_forgotten_senders() {
    run(10_168, &ALL[..19]);
}

/// A peer whose new link was not confirmed yet counted neither as dead nor as a neighbour.
#[test]
#[ignore = "slow"]
fn handover_under_faults_overlooks_no_returning_peer() {
    run(20_039, &ALL[..19]);
}

/// On a long path, senders were held for 16 RTTs for a neighbour that had every message.
#[test]
#[ignore = "slow"]
fn held_senders_shorten_the_first_probe_timeout() {
    run(9_016_239, &ALL[..19]);
}

/// A stopping node ignored a live neighbour behind a one-way link once others vouched for it.
#[test]
#[ignore = "slow"]
fn handover_includes_a_neighbour_that_does_not_hear() {
    run(10_018_083, &ALL[..19]);
}

/// With encryption a new link takes three round trips, but the timeout allowed two.
#[test]
#[ignore = "slow"]
fn link_request_outlasts_the_key_exchange() {
    run(1_798_400_041, &ALL[..19]);
}

/// In transitional mode, an indirect probe was lost if its target required encryption.
#[test]
#[ignore = "slow"]
fn probe_refused_in_clear_text_is_sent_again() {
    run(1_798_500_302, &ALL[..19]);
    run(1_798_500_586, &ALL[..19]);
}

/// Messages that only a shuffle partner lacked kept the heartbeats fast.
#[test]
#[ignore = "slow"]
fn shuffle_partners_do_not_speed_up_heartbeats() {
    run(1_798_500_527, &ALL[..19]);
}

/// A stopping node ignored a dead peer whose new link had never come up.
#[test]
#[ignore = "slow"]
fn handover_includes_a_dead_peer_that_never_rejoined() {
    run(1_798_600_326, &ALL[..19]);
}

/// Fetching them again counted as a repair by a node that is no neighbour.
#[test]
#[ignore = "slow"]
fn forgotten_messages_do_not_speed_up_shuffles() {
    run(1_798_700_954, &ALL[..19]);
}

/// A node with few id ranges missed a message without reporting a gap.
#[test]
#[ignore = "slow"]
fn message_at_the_limit_on_id_ranges_is_delivered_or_a_gap() {
    run(1_798_803_747, &ALL[..19]);
}

/// Requests that no source had room for were put back among the offers without a limit.
#[test]
#[ignore = "slow"]
fn returned_requests_respect_the_limit_on_offers() {
    run(1_798_352_377_084, &ALL[..19]);
}

/// With one frame per datagram, table fingerprints, rekeying and repeated listings exceeded the bound
/// on idle traffic.
#[test]
#[ignore = "slow"]
fn unpacked_frames_on_long_paths_stay_quiet() {
    run(1_798_564_198_627, &ALL[..21]);
}

/// A copy that left the congestion window's queue restarted the silence timeout of a broken link.
#[test]
#[ignore = "slow"]
fn dequeued_copy_is_no_proof_of_a_working_link() {
    run(1_798_586_565_208, &ALL[..21]);
}

/// Back-pressure took a third of the 128 kbit/s uplink over which a large message had to leave.
#[test]
#[ignore = "slow"]
fn back_pressure_leaves_room_on_a_narrow_uplink() {
    run(1_798_582_698_826, &ALL[..21]);
}

/// The announcement took longer to circle a ring than a node takes to abandon the message.
#[test]
#[ignore = "slow"]
fn announcement_of_a_lost_message_dies_out() {
    run(1_798_618_313_681, &ALL[..21]);
}

/// A request outlived its holder while the download waited for a silent source. It still counted as
/// an offer, which delayed the gap on every node that searched.
#[test]
#[ignore = "slow"]
fn request_of_a_stalled_download_is_no_offer() {
    run(2_245, &[&ALL, &BUSY[..7]].concat());
}

/// A part of a lost message kept spreading, and each node that fetched it delayed the gap everywhere.
#[test]
#[ignore = "slow"]
fn chunks_without_a_holder_delay_no_gap() {
    run(1_798_682_501_174, &[&ALL, &BUSY[..7]].concat());
}

/// A node that had forgotten senders took messages that it was still fetching for forgotten ones.
#[test]
#[ignore = "slow"]
fn full_ledger_does_not_shorten_a_mark() {
    run(1_798_689_591_024, &[&ALL, &BUSY[..7]].concat());
}

/// Followers waited for the history when the node reached its minimum of members, long after its start.
#[test]
#[ignore = "slow"]
fn wait_for_the_history_counts_from_the_first_link() {
    run(1_798_692_782_045, &[&ALL, &BUSY[..7]].concat());
}

/// One replayed datagram arrived early, and its RTT kept a window at the minimum for 12 s. Later, a
/// relay promised a message that it had given up, because the next one made progress.
#[test]
#[ignore = "slow"]
fn one_short_rtt_does_not_shrink_the_window() {
    run(1_798_692_782_224, &[&ALL, &BUSY[..7]].concat());
}

/// With an RTT above 300 ms, each round polled further seeds before the first could answer.
#[test]
#[ignore = "slow"]
fn distant_seeds_are_polled_one_at_a_time() {
    run(1_798_692_782_291, &[&ALL, &BUSY[..7]].concat());
}

/// Neighbours said that messages were coming, and then refused them as forgotten, again and again.
#[test]
#[ignore = "slow"]
fn forgotten_messages_are_not_promised() {
    run(1_798_693_884_058, &[&ALL, &BUSY[..7]].concat());
}

/// The tree's first RTT sample shortened the gap timeout, which ended before the search had begun.
#[test]
#[ignore = "slow"]
fn falling_strategy_delay_leaves_time_to_search() {
    run_on_trees(1_798_695_005_652);
}

/// A node caught up with a neighbour that had the number of a node in another partition.
#[test]
#[ignore = "slow"]
fn neighbour_under_a_taken_number_vouches() {
    run(1_798_695_005_510, &[&ALL, &BUSY[..7]].concat());
}

/// Two neighbours got the same late message, and never compared its sender's evicted ids.
#[test]
#[ignore = "slow"]
fn sender_that_is_listed_again_is_compared_again() {
    run_on_trees(1_798_697_473_119);
}

/// The holder had evicted a message, and its refusals were lost while the requests backed off.
#[test]
#[ignore = "slow"]
fn unanswered_offer_lapses() {
    run(1_798_698_575_476, &[&ALL, &BUSY[..7]].concat());
}

/// A slow node answered requests for 90 s after the peers had got those messages elsewhere.
#[test]
#[ignore = "slow"]
fn distant_cluster_becomes_idle() {
    run(1_798_698_575_699, &[&ALL, &BUSY[..7]].concat());
}

/// A node without message events stored, evicted and forgot messages within one step.
#[test]
#[ignore = "slow"]
fn messages_forgotten_within_a_step_are_observed() {
    run(1_798_702_837_127, &[&ALL, &BUSY[..7]].concat());
}

/// With an RTT of 2 s, each roll call repeated its handshake and its probe several times.
#[test]
#[ignore = "slow"]
fn distant_roll_call_waits_for_its_handshake() {
    run(1_798_704_388_295, &[&ALL, &BUSY[..7]].concat());
}

/// At each hop, an old message waited for a parent that had long passed it.
#[test]
#[ignore = "slow"]
fn hole_behind_the_parent_is_fetched_elsewhere() {
    run_on_trees(1_798_705_085_106);
}

/// The only neighbour restarted every 240 ms, and its handshakes kept restarting the gap timer.
#[test]
#[ignore = "slow"]
fn crash_loop_of_the_only_neighbour_delays_no_gap() {
    run(1_798_707_334_264, &[&ALL, &BUSY[..7]].concat());
}

/// Each of 50 nodes learned of a lost message from its sender alone, and searched all the others.
#[test]
#[ignore = "slow"]
fn cluster_searches_for_a_lost_message_once() {
    run(1_798_715_649_239, &[&ALL, &BUSY[..7]].concat());
}

/// Rekeying, shuffles and the measurement of unchanged RTTs added up.
#[test]
#[ignore = "slow"]
fn encrypted_cluster_with_a_distant_node_becomes_idle() {
    run(1_798_706_131_309, &[&ALL, &BUSY[..7]].concat());
}

/// An offer waited its turn behind dozens of others, which the neighbour had evicted too. Later,
/// a probe for each message of the backlog filled the node's link.
#[test]
#[ignore = "slow"]
fn queued_offer_lapses() {
    run_on_trees(1_798_716_769_665);
}

/// A congested parent pushed messages for 20 s after its child had fetched them elsewhere.
#[test]
#[ignore = "slow"]
fn parent_drops_queued_copies_that_the_child_has() {
    run_on_trees(1_798_716_770_169);
}

/// With a gap timeout of 12 ms, a node woke up 1,300 times a second during a backlog.
#[test]
#[ignore = "slow"]
fn short_gap_timeout_causes_no_busy_loop() {
    run(1_798_720_361_155, &[&ALL, &BUSY[..7]].concat());
}

/// Relays that had just begun a download passed the question on, and the answer came too late.
#[test]
#[ignore = "slow"]
fn new_download_answers_a_search() {
    run(1_798_723_154_744, &[&ALL, &BUSY[..7]].concat());
}

/// All nodes fetch a backlog of medium messages from one holder, with an RTT of 2.2 s.
#[test]
#[ignore = "slow"]
fn distant_backlog_is_fetched_at_the_least_request_limit() {
    run(1_798_723_154_635, &[&ALL, &BUSY[..7]].concat());
}

/// A node stores and evicts messages within one step, which the checker took for restored ones.
#[test]
#[ignore = "slow"]
fn refetched_messages_are_told_from_restored_ones() {
    run(1_798_735_950_113, &[&ALL, &BUSY[..7]].concat());
}

/// A follower waited for history, and one reply evicted the new messages that were held back.
#[test]
#[ignore = "slow"]
fn history_in_one_reply_evicts_no_unread_new_message() {
    run(1_798_742_831_051, &[&ALL, &BUSY[..7]].concat());
}

/// A follower waited for the predecessor of a message that was refused behind the horizon.
#[test]
#[ignore = "slow"]
fn nothing_behind_the_horizon_is_awaited() {
    run(1_798_744_324_277, &[&ALL, &BUSY[..7]].concat());
}

/// A request went from one non-neighbour to the next, long after all had evicted the message.
#[test]
#[ignore = "slow"]
fn stale_offers_of_non_neighbours_delay_no_gap() {
    run(1_798_744_324_349, &[&ALL, &BUSY[..7]].concat());
}

/// With an RTT of 2.2 s, a stream got one probe per message, 18 s later.
#[test]
#[ignore = "slow"]
fn late_probes_are_batched() {
    run(1_798_749_561_073, &[&ALL, &BUSY[..7]].concat());
}

/// One reply overran a retention of 22, while subscriptions still waited for the history.
#[test]
#[ignore = "slow"]
fn wait_for_history_leaves_room_for_a_datagram() {
    let mut plan = plan::random(1_798_772_644_020, &[&ALL, &BUSY[..10]].concat());
    plan.options.spreading.strategy = plan::strategy_named("tree:roots=separate");
    plan::run(&plan).unwrap();
}

/// A relay went on promising a message whose source had evicted it and refused its chunks.
#[test]
#[ignore = "slow"]
fn refused_fetch_ends_the_repair_request() {
    let mut plan = plan::random(1_798_773_558_009, &[&ALL, &BUSY[..10]].concat());
    plan.options.spreading.strategy = plan::strategy_named("tree:roots=separate");
    plan::run(&plan).unwrap();
}

/// A node dropped the only copy of a message that its one neighbour had refused, just before it gained
/// another.
#[test]
#[ignore = "slow"]
fn refused_message_waits_for_a_new_neighbour() {
    let mut plan = plan::random(1_798_784_824_050, &[&ALL, &BUSY[..11]].concat());
    plan.options.spreading.strategy = plan::strategy_named("tree:roots=separate");
    plan::run(&plan).unwrap();
}

/// A holder's answer waited behind its member table, for ten times the last measured RTT.
#[test]
#[ignore = "slow"]
fn queued_answer_prevents_a_gap() {
    plan::run(&plan::random(1_798_786_443_293, &[&ALL, &BUSY[..11]].concat())).unwrap();
}

/// While a follower was away, old senders that it had read displaced newer ones from the ledger.
#[test]
#[ignore = "slow"]
fn resumed_follower_learns_of_forgotten_senders() {
    plan::run(&plan::random(1_798_802_055_098, &[&ALL, &BUSY[..11]].concat())).unwrap();
}

/// A node that was restored from a backup first waits for the holes before its subscriber's cursor.
#[test]
#[ignore = "slow"]
fn holes_before_the_cursor_come_first() {
    run(8_100_000_422, &[&ALL, &BUSY[..11]].concat());
}

/// Stamps were a day ahead of send times, so a resumed follower's new gap passed for history.
#[test]
#[ignore = "slow"]
fn loss_counts_although_stamps_are_ahead() {
    run(25, &ALL[..21]);
}

/// Messages behind the head were evicted, and so no longer counted against the receive window.
#[test]
#[ignore = "slow"]
fn eviction_does_not_open_the_window() {
    run(9_940_000_382, &[&ALL, &BUSY[..12]].concat());
}

/// A request was retried after older messages had been offered.
#[test]
#[ignore = "slow"]
fn retry_obeys_the_window() {
    run(9_940_000_217, &[&ALL, &BUSY[..12]].concat());
}

/// A node's member table had the size of its voucher's, but lacked the voucher.
#[test]
fn table_of_equal_size_is_not_caught_up() {
    assert_eq!(crate::caught_up::run(9_940_000_660), Ok(()));
}

/// A download waited 30 s for a crashed non-neighbour, which closed the window and held up all senders.
#[test]
#[ignore = "slow"]
fn listing_replaces_a_crashed_source() {
    run(9_960_000_617, &[&ALL, &BUSY[..12]].concat());
}

/// A gap waited 20 s for a verdict on a healthy sender, whose first messages all nodes had forgotten.
#[test]
#[ignore = "slow"]
fn forgotten_messages_await_no_verdict() {
    run(1_008_791, &[&ALL, &BUSY[..12]].concat());
}

/// A gap waited 20 s for a verdict on a sender that was no neighbour, and had been reachable throughout.
#[test]
#[ignore = "slow"]
fn reachable_sender_awaits_no_verdict() {
    run(9_270_105_848, &[&ALL, &BUSY[..13]].concat());
}

/// A message that was refused for its size was taken for evicted, which ended the wait for earlier ones.
#[test]
#[ignore = "slow"]
fn refusal_for_size_ends_no_partition_wait() {
    run(8_842_000_415, &[&ALL, &BUSY[..13]].concat());
}

/// The verdict on a replica came after the gap timeout.
#[test]
#[ignore = "slow"]
fn late_verdict_on_a_replica_causes_no_gap() {
    run_on_trees_with(8_842_000_791, &[&ALL, &BUSY[..13]].concat());
}

/// A burst before the node's first link evicted messages that only it had.
#[test]
#[ignore = "slow"]
fn burst_before_the_first_link_keeps_its_only_copies() {
    run(8_842_000_858, &[&ALL, &BUSY[..13]].concat());
}

/// Only nodes for which a lost message was too large knew it, and a new follower needed its date.
#[test]
#[ignore = "slow"]
fn refused_message_is_dated() {
    run(9_100_000_000, &[&ALL, &BUSY[..13]].concat());
}

/// Each first contact of a transitional node looked like a member that does not encrypt, so a new
/// cluster never caught up.
#[test]
#[ignore = "slow"]
fn key_exchanges_do_not_prolong_the_wait_of_a_new_cluster() {
    run(9_100_000_003, &[&ALL, &BUSY[..13]].concat());
}
