//! Tests of encryption, cluster labels and key rotation between whole nodes.

use std::time::Duration;

use super::table::{KEY, MODES, Table, addr};
use crate::{Encryption, Event, Key, Keys, NodeId, Notice, Security};

#[cfg(target_os = "linux")]
mod erasure;
mod rekeying;
mod rotation;
mod secrets;

const SECOND: Duration = Duration::from_secs(1);
const NEW_KEY: Key = Key([8; 32]);

/// Sets a node's encryption mode and cluster label. The node rekeys every five seconds.
fn secure(table: &mut Table, node: u32, encryption: Encryption, label: Option<&str>) {
    let security = Security { encryption, label: label.map(String::from), rekey_after: SECOND * 5 };
    table.node(node).secure(&security, [node as u8; 32]).unwrap();
}

fn set_keys(table: &mut Table, node: u32, keys: &[Key]) {
    let now = table.now();
    table.node(node).set_keys(now, &Keys::new(keys.iter().copied()).unwrap());
}

/// A line of nodes that were started separately, so that each link takes a handshake.
fn line(modes: &[Encryption]) -> Table {
    let links: Vec<(u32, u32)> = (1..modes.len() as u32).map(|node| (node, node + 1)).collect();
    let mut table = Table::with(modes.len() as u32, &links, |config| {
        (config.launch, config.start.nonce) = (None, [config.node.0 as u8; 16]);
    });
    (1..).zip(modes).for_each(|(node, mode)| secure(&mut table, node, *mode, None));
    table.recorded = Some(Vec::new());
    table
}

/// Whether `text` appears unencrypted in a recorded datagram from node `from`.
fn is_readable(table: &Table, from: u32, text: &str) -> bool {
    let sent = table.recorded.iter().flatten().filter(|(sender, ..)| *sender == from);
    sent.flat_map(|(.., bytes)| bytes.windows(text.len())).any(|bytes| bytes == text.as_bytes())
}

/// Sends a message from each node every 20 ms, for `time`, and returns the total number sent.
fn stream(table: &mut Table, time: Duration) -> u64 {
    let (nodes, rounds) = (table.nodes.len() as u32, time.as_millis() as u64 / 20);
    for _ in 0..rounds {
        (1..=nodes).for_each(|node| _ = table.send(node, "banana"));
        table.run(Duration::from_millis(20));
    }
    rounds * u64::from(nodes)
}

fn suspicions(table: &Table) -> usize {
    table.count_events(|_, event| matches!(event, Event::PeerSuspected { .. }))
}

#[test]
fn encrypts_everything_and_rekeys_without_loss() {
    let mut launched = Table::ring(3);
    (1..=3).for_each(|node| secure(&mut launched, node, Encryption::Required, None));
    launched.recorded = Some(Vec::new());
    for mut table in [launched, line(&[Encryption::Required; 3])] {
        let mut sent = stream(&mut table, SECOND);
        let (exchanges, lost) =
            (table.node(1).security_status().key_exchanges, table.count(|c| c.dropped_tag));
        sent += stream(&mut table, SECOND * 16);
        table.run(SECOND);
        assert!(
            (1..=3).all(|node| table.held(node) == sent && !is_readable(&table, node, "banana"))
        );
        assert!(table.node(1).security_status().key_exchanges >= exchanges + 3);
        assert_eq!(
            (lost, table.count(|c| c.dropped_tag + c.datagrams_lost), suspicions(&table)),
            (0, 0, 0)
        );
    }
}

#[test]
fn transitional_node_bridges_both_modes() {
    use Encryption::{Off, Required, Transitional};
    let mut table = line(&[Off, Transitional, Transitional, Required]);
    table.run(SECOND * 2);
    let sent = stream(&mut table, SECOND);
    table.run(SECOND);
    assert!((1..=4).all(|node| table.held(node) == sent));
    assert!(is_readable(&table, 2, "banana") && !is_readable(&table, 4, "banana"));
    assert_eq!(
        [1, 2, 3, 4].map(|node| table.node(node).security_status().clear_neighbours),
        [1, 1, 0, 0]
    );
    assert!((1..=4).all(|node| table.node(node).next_notice().is_none()));
}

#[test]
fn required_encryption_never_falls_back() {
    let mut table = line(&[Encryption::Required, Encryption::Off]);
    let sent = stream(&mut table, SECOND * 10);
    assert_eq!((table.held(1), table.held(2)), (sent / 2, sent / 2));
    assert!(!is_readable(&table, 1, "banana"));
    assert!(matches!(table.node(1).next_notice(), Some(Notice::PeerSendsClearText { .. })));
    assert!(matches!(table.node(2).next_notice(), Some(Notice::PeerRequiresEncryption { .. })));
}

#[test]
fn labels_must_match() {
    for (labels, should_link) in [
        ([Some("a"), Some("a")], true),
        ([Some("a"), Some("b")], false),
        ([Some("a"), None], false),
    ] {
        let mut table = line(&[Encryption::Off; 2]);
        (1..)
            .zip(labels)
            .for_each(|(node, label)| secure(&mut table, node, Encryption::Off, label));
        table.send(1, "banana");
        table.run(SECOND * 3);
        assert_eq!(table.held(2) == 1, should_link, "{labels:?}");
        assert_eq!(
            table.count_events(|_, event| matches!(event, Event::OtherKey { .. })) == 0,
            should_link
        );
    }
}

#[test]
fn rotation_is_lossless_and_revokes_key() {
    for mode in MODES {
        let mut table = line(&[mode; 4]);
        let mut sent = stream(&mut table, SECOND * 8);
        for keys in [&[KEY, NEW_KEY][..], &[NEW_KEY, KEY], &[NEW_KEY]] {
            for node in 1..=4 {
                set_keys(&mut table, node, keys);
                sent += stream(&mut table, SECOND / 2);
            }
        }
        table.run(SECOND * 2);
        assert!((1..=4).all(|node| table.held(node) == sent), "{mode:?}");
        assert_eq!(suspicions(&table), 0, "{mode:?}");

        set_keys(&mut table, 4, &[KEY]);
        table.send(4, "stale");
        table.run(SECOND * 5);
        assert_eq!(table.held(3), sent);
        assert!(
            table.count_events(|at, event| at == 3 && matches!(event, Event::OtherKey { .. })) > 0
        );
    }
}
