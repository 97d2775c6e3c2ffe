//! A node's status in the Prometheus text format.

use gossip_protocol::{
    Counters, DeliveryStatus, PeerState, SecurityStatus, Status, TransportStatus,
};
use prometheus_client::encoding::prometheus_text::encode;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;

/// All series of a node, each with its number as a label.
pub(super) fn text(
    status: &Status,
    transport: &TransportStatus,
    delivery: &DeliveryStatus,
    security: &SecurityStatus,
) -> String {
    let node = ("node".into(), status.node.to_string().into());
    let mut registry = Registry::with_prefix_and_labels("gossip", [node].into_iter());
    let peers = |state| status.peers.iter().filter(|peer| peer.state == state).count() as u64;
    let in_flight = status.peers.iter().map(|peer| u64::from(peer.in_flight)).sum();
    let links = || transport.links.iter();
    for (name, help, value) in [
        ("alive_neighbours", "Neighbours heard from recently", peers(PeerState::Alive)),
        (
            "suspected_neighbours",
            "Neighbours suspected of having failed",
            peers(PeerState::Suspected),
        ),
        ("known_nodes", "Other nodes known to this node", status.known_nodes),
        ("retained_messages", "Messages retained", status.messages),
        ("retained_bytes", "Bytes used by retained messages", status.retained_bytes),
        ("missing_messages", "Messages known to exist but not yet received", status.missing),
        ("in_flight_messages", "Unacknowledged messages, summed over all links", in_flight),
        (
            "in_flight_bytes",
            "Bytes that occupy congestion windows, summed over all links",
            links().map(|link| link.in_flight_bytes).sum(),
        ),
        (
            "congestion_window_bytes",
            "Congestion windows, summed over the links with more than light traffic",
            links().map(|link| link.window_bytes).sum(),
        ),
        (
            "queued_messages",
            "Messages that wait for a congestion window, summed over all links",
            links().map(|link| link.queued_messages).sum(),
        ),
        (
            "slow_neighbours",
            "Neighbours that are so far behind that senders are held for them",
            transport.waiting_for.len() as u64,
        ),
        (
            "senders_held",
            "1 while senders are held for a slow node anywhere in the network, otherwise 0",
            transport.senders_held.into(),
        ),
        (
            "incomplete_messages",
            "Large messages that are being received",
            transport.incomplete_messages,
        ),
        ("reassembly_bytes", "Bytes reserved for incomplete messages", transport.reassembly_bytes),
        (
            "storage_failing",
            "1 while the node cannot write to its data directory and refuses new messages, otherwise 0",
            delivery.storage_error.is_some().into(),
        ),
        (
            "clear_neighbours",
            "Neighbours to which this node sends clear text",
            security.clear_neighbours,
        ),
        (
            "key_file_failing",
            "1 while the key file cannot be reloaded, otherwise 0",
            security.key_error.is_some().into(),
        ),
    ] {
        registry.register(name, help, ConstGauge::new(value));
    }
    for ((counter, value), about) in status.counters.list().into_iter().zip(Counters::ABOUT) {
        // The registry adds the full stop, and `_total`.
        let help =
            about.trim_matches([' ', '.']).replace("[`Limits::", "the limit ").replace("`]", "");
        registry.register(unit_last(counter), help, ConstCounter::new(value));
    }
    for (counter, help, value) in transport.counters.list() {
        registry.register(unit_last(counter), help.trim_end_matches('.'), ConstCounter::new(value));
    }
    for (name, help, value) in [
        ("gaps", "Runs of one sender's messages that this node gave up waiting for", delivery.gaps),
        (
            "key_exchanges",
            "Key exchanges completed, including those for rekeying",
            security.key_exchanges,
        ),
        (
            "dropped_clear",
            "Datagrams of members dropped because they were not encrypted",
            security.dropped_clear,
        ),
        ("gap_messages", "Messages in those gaps", delivery.gap_messages),
        (
            "late_messages",
            "Messages that arrived after they were reported in a gap",
            delivery.late_messages,
        ),
    ] {
        registry.register(name, help, ConstCounter::new(value));
    }
    let mut text = String::new();
    encode(&mut text, &registry).expect("writing to a string cannot fail");
    text
}

/// Prometheus wants the unit at the end of a name: `bytes_sent` becomes `sent_bytes`.
fn unit_last(counter: &str) -> String {
    if let Some(rest) = counter.strip_prefix("chunk_bytes_") {
        return format!("chunk_{rest}_bytes");
    }
    counter.replace("bytes_sent", "sent_bytes").replace("bytes_received", "received_bytes")
}
