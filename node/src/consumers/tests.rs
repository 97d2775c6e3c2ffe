//! Runs the tables of several nodes on a model of retained values, through random schedules.

use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};

use self::model::{Cluster, NAME, STEP, id};
use super::*;

mod model;

const SECOND: Duration = Duration::from_secs(1);

/// Returns a cluster of three whose workers all run, with the active one's index.
fn busy_cluster() -> (Cluster, usize) {
    let mut cluster = Cluster::new(3, 0);
    (0..3).for_each(|host| cluster.start_worker(host));
    cluster.run(5 * SECOND);
    let [active] = cluster.active()[..] else { panic!("{:?} are active", cluster.active()) };
    (cluster, active)
}

#[test]
fn a_clean_hand_over_repeats_nothing_and_does_not_pause() {
    for stop in [Cluster::stop_worker, Cluster::stop_node] {
        let (mut cluster, active) = busy_cluster();
        stop(&mut cluster, active);
        cluster.run(3 * SECOND);
        assert_eq!(cluster.repeats, 0);
        assert!(cluster.longest_pause <= SECOND / 2 && cluster.active().len() == 1);
    }
}

#[test]
fn a_crash_repeats_a_second_of_work_and_the_returned_host_stands_by() {
    let (mut cluster, active) = busy_cluster();
    cluster.crash(active);
    cluster.run(8 * SECOND);
    assert!(cluster.repeats <= 12 && cluster.longest_pause <= 6 * SECOND, "{}", cluster.repeats);

    let successor = cluster.active();
    cluster.restart(active);
    cluster.start_worker(active);
    cluster.run(8 * SECOND);
    assert_eq!(cluster.active(), successor);
}

#[test]
fn only_the_larger_side_works_unless_partitions_are_ignored() {
    for ignores_partitions in [false, true] {
        let mut cluster = Cluster::new(5, 0);
        cluster.ignores_partitions = ignores_partitions;
        cluster.start_worker(0);
        cluster.run(3 * SECOND);
        cluster.start_worker(4);
        cluster.partition(&[0, 1]);
        cluster.run(10 * SECOND);
        assert_eq!(cluster.active(), if ignores_partitions { vec![0, 4] } else { vec![4] });

        cluster.partition(&[]);
        cluster.run(10 * SECOND);
        assert_eq!(cluster.active().len(), 1);
    }
}

#[test]
fn hosts_that_died_long_ago_stop_no_worker_even_after_a_restart() {
    let mut cluster = Cluster::new(7, 0);
    cluster.start_worker(0);
    cluster.run(3 * SECOND);
    cluster.stop_worker(0);
    for dead in [[4, 5, 6], [3, 3, 3]] {
        dead.into_iter().for_each(|host| cluster.crash(host));
        cluster.run(10 * SECOND);
        cluster.skip_time(Duration::from_mins(61));
    }

    (0..3).for_each(|host| cluster.restart(host));
    cluster.start_worker(1);
    cluster.run(10 * SECOND);
    assert_eq!(cluster.active(), [1]);
}

#[test]
fn the_last_node_works_once_the_others_have_left() {
    let (mut cluster, active) = busy_cluster();
    (0..3).filter(|host| *host != active).for_each(|host| cluster.stop_node(host));
    cluster.run(10 * SECOND);
    assert_eq!((cluster.active(), cluster.repeats), (vec![active], 0));
}

#[test]
fn an_idle_consumer_writes_nothing() {
    let (mut cluster, _) = busy_cluster();
    cluster.is_idle = true;
    cluster.run(3 * SECOND);
    let writes = cluster.writes;
    cluster.run(100 * SECOND);
    assert_eq!(cluster.writes, writes);
}

#[test]
fn a_checkpoint_of_ten_thousand_senders_is_written_once() {
    let (mut cluster, active) = busy_cluster();
    let senders = (2..10_002).map(|node| Position::new(MessageId::new(node, 1, 7), Some(1)));
    cluster.acknowledge(active, senders.collect());
    cluster.run(3 * SECOND);
    let bytes = cluster.written_bytes;
    cluster.run(3 * SECOND);
    assert!(cluster.written_bytes - bytes < 1_000);

    let other = cluster.table((active + 1) % 3).unread(Key::of(NAME)).unwrap();
    assert_eq!(other.cursor.positions().len(), 10_001);
}

#[test]
fn a_reset_outlasts_stale_checkpoints_and_keeps_the_worker() {
    let (mut cluster, active) = busy_cluster();
    let now = cluster.now;
    let writes = cluster.table((active + 1) % 3).reset(now, NAME, Cursor::default(), 7).unwrap();
    cluster.write((active + 1) % 3, writes);
    let handled = cluster.handled;
    cluster.run(10 * SECOND);
    assert!(cluster.repeats >= handled && cluster.active() == [active]);
}

#[test]
fn a_host_that_has_never_heard_of_a_consumer_does_not_replace_it() {
    let mut cluster = Cluster::new(3, 0);
    cluster.partition(&[2]);
    cluster.start_worker(0);
    cluster.run(31 * SECOND);

    let request = CheckIn::new(NAME, Topics::All, StartAt::Now, SECOND).unwrap();
    let request = CheckIn { ignores_partitions: true, ..request };
    let (now, start) = (cluster.now, || vec![Position::new(id(9_999), Some(1))].into());
    let creation = cluster.table(2).create(now, &request, start).unwrap().unwrap();
    cluster.write(2, vec![creation]);

    cluster.partition(&[]);
    cluster.run(3 * SECOND);
    assert!(!cluster.table(2).unread(Key::of(NAME)).unwrap().cursor.has_passed(id(9_999)));
    assert_eq!((cluster.active(), cluster.repeats), (vec![0], 0));
}

#[test]
fn a_restarted_member_learns_how_far_an_idle_consumer_has_skipped() {
    let (mut cluster, active) = busy_cluster();
    cluster.is_idle = true;
    let (key, other) = (Key::of(NAME), (active + 1) % 3);
    let mut unread = cluster.table(active).unread(key).unwrap();
    unread.cursor.extend([Position::new(id(500), Some(500))]);
    cluster.run(3 * SECOND);
    cluster.table(active).on_skipped(key, &unread);

    cluster.restart(other);
    cluster.run(3 * SECOND);
    assert!(cluster.table(other).unread(key).unwrap().cursor.has_passed(id(500)));
}

#[test]
fn a_forgotten_sender_leaves_the_position_for_good() {
    let (mut cluster, active) = busy_cluster();
    let (key, forgotten) = (Key::of(NAME), Position::new(MessageId::new(9, 1, 7), Some(1)));
    cluster.acknowledge(active, vec![forgotten]);
    cluster.run(3 * SECOND);

    let unread = Unread {
        cursor: Cursor::default(),
        removed: vec![forgotten],
        ..cluster.table(active).unread(key).unwrap()
    };
    cluster.table(active).on_skipped(key, &unread);
    cluster.run(3 * SECOND);
    assert!(!cluster.table(active).unread(key).unwrap().cursor.has_passed(forgotten.id));
}

#[test]
fn a_worker_that_checks_in_rarely_becomes_active() {
    let mut cluster = Cluster::new(3, 0);
    cluster.run(SECOND);
    let request = CheckIn::new(NAME, Topics::All, StartAt::Beginning, 60 * SECOND).unwrap();
    let now = cluster.now;
    let creation = cluster.table(0).create(now, &request, Cursor::default).unwrap().unwrap();
    cluster.write(0, vec![creation]);
    assert_eq!(cluster.table(0).check_in(now, &request), Ok(Duty::Wait(WorkerState::Starting)));

    cluster.run(30 * SECOND);
    let now = cluster.now;
    assert!(matches!(cluster.table(0).check_in(now, &request), Ok(Duty::Work(_))));
}

#[test]
fn a_skip_needs_one_waiting_message() {
    let (mut cluster, active) = busy_cluster();
    let (now, table) = (cluster.now, cluster.table(active));
    let later = [2, 3].map(|incarnation| MessageId::new(1, incarnation, 1));

    let skip = |known: &[MessageId]| table.skip(now, NAME, id(1), known).map(drop);
    assert_eq!(skip(&[]), Err(ConsumerError::UnknownMessage(id(1))));
    assert_eq!(skip(&[id(1), later[0]]), Err(ConsumerError::AlreadyPassed(id(1))));
    assert_eq!(skip(&later), Err(ConsumerError::AmbiguousId(later[0], later[1])));
    assert_eq!(skip(&later[..1]), Ok(()));
}

#[test]
fn creation_is_refused_beside_an_old_member_and_beyond_the_limit() {
    let mut cluster = Cluster::new(1, 0);
    cluster.run(STEP);
    let request = |name: &str| CheckIn::new(name, Topics::All, StartAt::Beginning, SECOND).unwrap();
    let create = |cluster: &mut Cluster, name: &str| {
        let now = cluster.now;
        cluster.table(0).create(now, &request(name), Cursor::default)
    };

    cluster.old = Some((NodeId(9), "0.3.0".into()));
    cluster.run(STEP);
    assert!(matches!(create(&mut cluster, "a"), Err(ConsumerError::OldMember { .. })));

    cluster.old = None;
    cluster.run(STEP);
    for number in 0..CONSUMERS_MAX {
        let write = create(&mut cluster, &format!("{number:253}")).unwrap();
        cluster.write(0, write.into_iter().collect());
    }
    assert!(matches!(create(&mut cluster, "a"), Err(ConsumerError::TooManyConsumers)));
}

#[test]
fn stored_values_keep_their_bytes_and_damage_is_no_panic() {
    let cursor = Cursor::from(vec![Position::new(id(5), Some(9))]);
    let topics = Topics::One("t".parse().unwrap());
    let control = values::Control {
        name: "b".into(),
        topics,
        generation: 7,
        start: cursor.clone(),
        skips: vec![id(6)],
        created_after: None,
    };
    let queue = vec![values::Entry {
        node: id(1).origin,
        workers: 2,
        obstacle: Some(WorkerState::Minority),
    }];
    let state = values::State { queue, recent: values::Checkpoint { generation: 7, cursor } };

    let encoded = [values::encode(&control), values::encode(&state)];
    assert_eq!(encoded[0], [1, 1, b'b', 1, 1, b't', 7, 1, 1, 1, 5, 1, 9, 1, 1, 1, 6, 0]);
    assert_eq!(encoded[1], [1, 1, 1, 1, 2, 1, 4, 7, 1, 1, 1, 5, 1, 9]);

    let mut rng = Xoshiro256PlusPlus::seed_from_u64(1);
    let mut cluster = Cluster::new(1, 0);
    for (part, bytes) in
        [values::Part::Control, values::Part::State].into_iter().zip(encoded).cycle().take(2_000)
    {
        let mut payload = bytes;
        let at = rng.random_range(0..payload.len());
        payload[at] = rng.random();
        let topic = values::Place::Of(Key::of("b"), part).topic();
        cluster.write(0, vec![Write { topic, payload }]);
        cluster.run(STEP);
        cluster.table(0).info(Key::of("b"));
    }
}

/// The model checks at each step that no message is left out.
#[test]
fn random_faults_lose_nothing_and_leave_one_worker() {
    for seed in 0..60 {
        let mut rng = Xoshiro256PlusPlus::seed_from_u64(seed);
        let hosts = rng.random_range(3..=5);
        let mut cluster = Cluster::new(hosts, seed);

        for _ in 0..25 {
            let host = rng.random_range(0..hosts);
            match rng.random_range(0..9) {
                0 => cluster.stop_worker(host),
                1 => cluster.kill_worker(host),
                2 => cluster.stop_node(host),
                3 => cluster.crash(host),
                4 => cluster.partition(&[host]),
                5 => cluster.partition(&[]),
                6 => (0..hosts).for_each(|host| cluster.start_node(host)),
                _ => cluster.start_worker(host),
            }
            cluster.run(STEP * rng.random_range(0..80));
        }

        cluster.partition(&[]);
        (0..hosts).for_each(|host| cluster.start_node(host));
        (0..hosts).for_each(|host| cluster.start_worker(host));
        cluster.run(12 * SECOND);
        let (active, repeats) = (cluster.active(), cluster.repeats);
        cluster.run(5 * SECOND);

        assert!(active.len() == 1 && cluster.active() == active, "seed {seed}: {active:?}");
        assert_eq!(cluster.repeats, repeats, "seed {seed}");
        assert!(
            cluster.longest_overlap <= 2 * SECOND,
            "seed {seed}: {:?}",
            cluster.longest_overlap
        );
    }
}
