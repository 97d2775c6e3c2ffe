//! Tests that a configuration map of retained values converges on real nodes.

use std::collections::BTreeMap;
use std::time::Duration;

use gossip_node::{Builder, Handle, Item, NodeId, StartAt, Subscription};

use crate::harness::*;

const NODES: u32 = 10;
/// How many messages a node stores: far fewer than are written, so that partitions and restarts
/// cause gaps.
const MESSAGES_MAX: usize = 160;
/// The fraction of its outgoing datagrams that each node drops.
const LOSS: f64 = 0.1;

/// A node, with the map that it builds from the changes to its retained values.
struct Member {
    node: Handle,
    changes: Subscription,
    map: BTreeMap<String, String>,
}

impl Member {
    /// Starts a node that loses some of its datagrams. A third of the nodes have a clock that is an
    /// hour ahead, and another third have a clock that is an hour behind.
    fn start(builder: Builder, number: u32) -> Self {
        let node = builder
            .number(NodeId(number))
            .links(4)
            .clock_skew_secs([0, 3_600, -3_600][number as usize % 3])
            .limits(retaining(MESSAGES_MAX))
            .gap_timeout(SHORT_WAIT)
            .handover_timeout(Duration::ZERO)
            .spawn()
            .unwrap();
        node.set_faults(vec![loss(LOSS, &[])]).unwrap();
        let changes = node.subscribe_from(None, StartAt::Retained).unwrap();
        Self { node, changes, map: BTreeMap::new() }
    }

    fn set(&self, key: &str, value: &str) {
        self.node.send_retained(key, value).unwrap();
    }

    fn poll(&mut self) {
        for item in self.changes.try_iter() {
            let Item::Message(value) = item else { panic!("{item:?}") };
            self.map.insert(value.topic.to_string(), String::from_utf8(value.payload).unwrap());
        }
    }
}

/// Polls the maps until they agree on all `keys`, and returns the values.
#[track_caller]
fn converge<'a>(members: &mut [Member], keys: &[&'a str]) -> BTreeMap<&'a str, String> {
    let values = |member: &Member| -> BTreeMap<&str, String> {
        keys.iter().filter_map(|key| Some((*key, member.map.get(*key)?.clone()))).collect()
    };
    wait_until("the maps agree", || {
        members.iter_mut().for_each(Member::poll);
        let first = values(&members[0]);
        first.len() == keys.len() && members.iter().all(|member| values(member) == first)
    });
    values(&members[0])
}

/// Sets a key at `members[writer]`, and waits until all `members` have that value.
#[track_caller]
fn set_everywhere(members: &mut [Member], writer: usize, key: &str, value: &str) {
    members[writer].set(key, value);
    wait_until("the write has won", || converge(members, &[key])[key] == value);
}

/// Ten nodes write keys through packet loss, clock skew, a partition, eviction and restarts. After
/// each stage, all maps must agree.
#[test]
#[ignore = "slow"]
fn maps_converge_under_faults() {
    let mut members = vec![Member::start(builder(), 1)];
    let joining = builder().join([members[0].node.local_addr()]);
    let directory = TempDir::new();
    // Only node 3 has a data directory.
    let start = |number| match number {
        3 => Member::start(joining.clone().data_dir(directory.path()), number),
        _ => Member::start(joining.clone(), number),
    };
    members.extend((2..=NODES).map(start));
    // A write wins over all writes that its node has already seen, whichever clock is ahead.
    for writer in 0..members.len() {
        set_everywhere(&mut members, writer, "causal", &writer.to_string());
    }

    for (index, member) in members.iter().enumerate() {
        // Partition the network into nodes 1 to 5 and nodes 6 to 10.
        let other_side = if index < 5 { (6, NODES) } else { (1, 5) };
        member.node.set_faults(vec![loss(LOSS, &[]), loss(1.0, &[other_side])]).unwrap();
    }
    // One node on each side writes. A slice of one member waits only for that member's own map.
    set_everywhere(&mut members[1..2], 0, "left", "set");
    set_everywhere(&mut members[7..8], 0, "right", "set");
    // Every node writes the same key.
    for (index, member) in members.chunks_mut(1).enumerate() {
        member[0].set("contested", &index.to_string());
        converge(member, &["contested"]);
    }
    // Messages on another topic evict the writes.
    std::thread::scope(|scope| {
        for Member { node, .. } in &members {
            scope.spawn(move || {
                node.send_all("noise", &numbered(MESSAGES_MAX + 1), &mut Vec::new()).unwrap();
            });
        }
    });
    // Heal the partition.
    for member in &members {
        member.node.set_faults(vec![loss(LOSS, &[])]).unwrap();
    }

    // Restarting a node discards its map, so first let all writes reach the other nodes.
    let keys = ["causal", "left", "right", "contested"];
    converge(&mut members, &keys);
    for number in [2, 3, 7] {
        let index = number as usize - 1;
        // The handover timeout is zero, so this is like a crash and may report lost messages.
        let _ = members[index].node.shutdown();
        members[0].set(&format!("while {number} is down"), "set");
        members[index] = start(number);
    }
    let keys = [&keys[..], &["while 2 is down", "while 3 is down", "while 7 is down"]].concat();
    // The last writer of "causal" was the member at index 9.
    assert_eq!(converge(&mut members, &keys)["causal"], "9");
    let noise = members[1].node.subscribe("noise").unwrap();
    wait_until("node 2 finds other messages evicted", || {
        noise.try_iter().any(|item| matches!(item, Item::Gap(_)))
    });
    // Node 2 has restarted without a disk, and its clock is behind. Its new write must still win.
    set_everywhere(&mut members, 1, "contested", "last");
}
