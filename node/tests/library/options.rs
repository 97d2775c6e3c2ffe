//! The builder's options, valid and invalid.

use std::assert_matches;
use std::time::Duration;

use gossip_node::protocol::{ConfigError, MemberState, Timing};
use gossip_node::{Encryption, Item, NodeId, SpawnError, StorageError, runtime};

use crate::harness::*;

#[test]
fn invalid_options_have_typed_errors() {
    let error = |builder: gossip_node::Builder| builder.spawn().unwrap_err();
    let seed = error(builder().join(["127.0.0.1:port"]));
    assert_matches!(seed, SpawnError::Seed(seed, _) if seed == "127.0.0.1:port");
    let number = error(builder().number(NodeId(0)));
    assert_matches!(number, SpawnError::Config(ConfigError::NodeZero));
    assert_matches!(error(builder().limits(retaining(0))), SpawnError::Config(_));
    assert_matches!(error(builder().links(1)), SpawnError::Cluster(_));
    assert_matches!(error(builder().name("two\nlines")), SpawnError::Cluster(_));

    let node = builder().spawn().unwrap();
    // One seed more than the limit of 64.
    let seeds = error(builder().join([node.local_addr(); 65]));
    assert_matches!(seeds, SpawnError::Runtime(_));
}

#[test]
fn commit_interval_is_bounded_and_needs_a_directory() {
    let directory = TempDir::new();
    let minute = Duration::from_secs(60);
    let too_long = builder().data_dir(directory.path()).commit_interval(minute * 2);
    for builder in [builder().commit_interval(minute), too_long] {
        assert_matches!(builder.spawn().unwrap_err(), SpawnError::CommitInterval);
    }
}

#[test]
fn rejects_busy_port_or_directory() {
    let [used, free] = [TempDir::new(), TempDir::new()];
    let node = builder().data_dir(used.path()).spawn().unwrap();
    let error = builder().data_dir(used.path()).spawn().unwrap_err();
    assert_matches!(error, SpawnError::Storage(StorageError::Locked { .. }), "{error}");

    let error = builder().listen(node.local_addr()).data_dir(free.path()).spawn().unwrap_err();
    assert_matches!(error, SpawnError::Runtime(runtime::Error::PortTaken(_)), "{error}");
    // The failed start has not left its directory locked.
    builder().data_dir(free.path()).spawn().unwrap();
}

#[test]
fn extreme_durations_are_accepted() {
    let long = Duration::MAX;
    let [node, _peer] =
        pair(builder().gap_timeout(long).retention_age(long).handover_timeout(long));
    let mut reader = node.reader(None, gossip_node::StartAt::Beginning).unwrap();
    node.send_timeout("", "one", long).unwrap();
    node.send_confirmed("", "two", 1, long).unwrap();
    let items = std::iter::from_fn(|| reader.read(long)).flat_map(|batch| batch.items);
    assert_eq!(items.take(2).count(), 2);
    node.shutdown().unwrap();
}

#[test]
fn lists_members_other_than_the_seed() {
    let seed = builder().name("a").spawn().unwrap();
    let join = |name| builder().name(name).join([seed.local_addr()]).spawn().unwrap();
    let others = ["b", "c", "d"].map(join);
    wait_until("all members are listed", || {
        let survey = others[2].members().unwrap();
        let alive = survey.members.iter().filter(|member| member.state == MemberState::Alive);
        let mut names: Vec<_> = alive.filter_map(|it| it.answer.clone()?.info.name).collect();
        names.sort();
        survey.is_complete() && names == ["a", "b", "c", "d"]
    });
}

/// A message expires before the node restarts. A new subscription must then report it as a gap.
#[test]
fn eviction_survives_restart() {
    let directory = TempDir::new();
    let durable = builder().data_dir(directory.path());
    let node = durable.clone().retention_age(SHORT_WAIT).spawn().unwrap();
    let id = node.send("", "old").unwrap();
    wait_until("the message is evicted", || node.status().unwrap().messages == 0);
    node.shutdown().unwrap();

    let node = durable.spawn().unwrap();
    let item = node.subscribe("").unwrap().recv_timeout(TIMEOUT).unwrap();
    assert_matches!(item, Item::Gap(gap) if (gap.first, gap.last) == (id, id), "{item:?}");
}

#[test]
fn data_directory_restores_state() {
    let directory = TempDir::new();
    let peer = builder().spawn().unwrap();
    let durable = builder().data_dir(directory.path());
    let node = durable.clone().join([peer.local_addr()]).spawn().unwrap();
    let before = node.send_confirmed("t", "before", 1, TIMEOUT).unwrap();
    wait_until("the nodes are linked", || neighbours(&node) == 1);
    node.shutdown().unwrap();

    // The node restarts with no seed, a new port and a clock that has gone back. Peer sampling
    // (shuffling) is too rare to help, so only the saved peers can reconnect it.
    let timing = Timing { shuffle_interval: 10 * TIMEOUT, ..Timing::default() };
    let node = durable.timing(timing).clock_skew_secs(-3_600).spawn().unwrap();
    assert!(node.delivery_status().unwrap().durable);
    let subscription = node.subscribe("t").unwrap();
    let after = node.send_confirmed("t", "after", 1, TIMEOUT).unwrap();
    assert_eq!(after.origin.node, before.origin.node);
    assert!(after.origin.incarnation > before.origin.incarnation);
    let [first, second] = [(); 2].map(|()| next_message(&subscription));
    assert_eq!([first.id, second.id], [before, after]);
    assert!(first.stamp < second.stamp);
}

/// A data directory records an incarnation from a clock that was a day ahead. Two nodes that start
/// from copies of it have the same number, but must give their first messages different ids.
#[test]
fn restored_backup_reuses_no_id() {
    let directory = TempDir::new();
    let ahead = builder().data_dir(directory.path()).clock_skew_secs(86_400);
    ahead.spawn().unwrap().shutdown().unwrap();
    let ids = [TempDir::new(), TempDir::new()].map(|restored| {
        // No message has been sent, so the log is empty.
        std::fs::create_dir_all(restored.path().join("log")).unwrap();
        for name in ["gossip-format-2", "gossip.redb"] {
            std::fs::copy(directory.path().join(name), restored.path().join(name)).unwrap();
        }
        let node = builder().data_dir(restored.path()).spawn().unwrap();
        let id = node.send("", "value").unwrap();
        node.shutdown().unwrap();
        id
    });
    assert_eq!(ids[0].origin.node, ids[1].origin.node);
    assert_ne!(ids[0], ids[1]);
}

/// The stamp clock gives messages their order, and nodes adopt it from each other. A node learns
/// one that is a day ahead from a peer that has no messages left. After a restart on its own, the
/// node must still have that clock.
#[test]
fn stamp_clock_survives_restart_without_messages() {
    let ahead = builder().clock_skew_secs(86_400).retention_age(SHORT_WAIT).spawn().unwrap();
    ahead.send("", "ahead").unwrap();
    wait_until("the message is evicted", || ahead.status().unwrap().messages == 0);
    let directory = TempDir::new();
    let durable = builder().data_dir(directory.path());
    // The lead is how far a node's stamps run ahead of its wall clock: here, almost a day.
    let has_lead = |node: &gossip_node::Handle| {
        node.statistics().unwrap().get("stamp_lead_us") > Some(86_000_000_000)
    };
    let node = durable.clone().join([ahead.local_addr()]).spawn().unwrap();
    wait_until("the node learns the stamp clock", || has_lead(&node));
    node.shutdown().unwrap();
    drop(ahead);
    let node = durable.spawn().unwrap();
    wait_until("the node continues the stamp clock", || has_lead(&node));
}

/// A restarted node polls its former peer, which is gone. It must become ready once that polling
/// times out.
#[test]
fn becomes_ready_without_former_peers() {
    let directory = TempDir::new();
    let durable = builder().data_dir(directory.path());
    drop(pair(durable.clone()));
    let timing = Timing { first_contact_timeout: SHORT_WAIT, ..Timing::default() };
    let node = durable.timing(timing).spawn().unwrap();
    wait_until("the node is ready", || node.info().unwrap().ready);
}

#[test]
fn encrypts_by_default_unless_on_loopback() {
    // These nodes have no seed or peer, so they send nothing.
    let mode = |builder: gossip_node::Builder, ip: [u8; 4]| {
        let node = builder.listen((ip, 0).into()).spawn().unwrap();
        node.security_status().unwrap().encryption
    };
    let (loopback, all) = ([127, 0, 0, 1], [0, 0, 0, 0]);
    assert_eq!(mode(builder(), loopback), Encryption::Off);
    assert_eq!(mode(builder(), all), Encryption::Required);
    assert_eq!(mode(builder().encrypt(), loopback), Encryption::Required);
    assert_eq!(mode(builder().encryption(Encryption::Off), all), Encryption::Off);
}
