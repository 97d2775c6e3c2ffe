//! With offload, a capture has several datagrams in one packet.

use super::chunks::RUMOR;
use super::examples::{datagram, session_datagram};
use super::tshark::{Pcap, udp};
use crate::harness::Lab;

#[test]
#[ignore = "needs tshark"]
fn burst_is_split_into_its_datagrams() {
    let (lab, mut pcap) = (Lab::new(), Pcap::new());
    let padded = datagram(&format!("00 {RUMOR} 17 1e 02 0000"));
    let mut packet =
        udp(7_001, &[&padded[..], &padded, &datagram("17 1d 03 fbd007 16 00")].concat());
    packet[16..20].copy_from_slice(&[192, 0, 2, 1]);
    pcap.packet(&packet, packet.len());
    let tshark = pcap.into_tshark(lab.directory());
    let filter =
        "count(gossip.tag) == 3 && gossip.rumor.copy == 2 && gossip.padding && !gossip.malformed";
    assert_eq!(tshark.fields(filter, &["gossip.ack_delay.microseconds"]), [["2000"]]);
}

/// After a host has restarted under a new number, its peers have two sessions with its address.
#[test]
#[ignore = "needs tshark"]
fn burst_may_mix_sessions() {
    let (lab, mut pcap) = (Lab::new(), Pcap::new());
    let burst = [1, 2, 1].map(|session| session_datagram(9, session, "0b 00"));
    let mut packet = udp(7_001, &burst.concat());
    packet[16..20].copy_from_slice(&[192, 0, 2, 1]);
    pcap.packet(&packet, packet.len());

    let tshark = pcap.into_tshark(lab.directory());
    let filter = "count(gossip.tag) == 3 && !gossip.malformed";
    assert_eq!(tshark.fields(filter, &["frame.number"]), [["1"]]);
}

#[test]
#[ignore = "needs tshark"]
fn copy_in_a_run_is_linked_to_its_other_copies() {
    let third = RUMOR.replace("08 01 01 fd15", "08 01 03 fd1b");
    let frames = [format!("00 {third}"), format!("00 {RUMOR} 17 1f fb0700 02 01 01 61 05 01 62")];
    let lab = Lab::new();
    let tshark = Pcap::of(&frames.map(|it| datagram(&it))).into_tshark(lab.directory());
    let filter = r#"gossip.rumor.id == "8.3" && gossip.rumor.text == "b""#;
    assert_eq!(tshark.fields(filter, &["gossip.rumor.first_seen_in"]), [["1"]]);
    let copies = tshark.fields(r#"gossip.message.id == "8.3""#, &["frame.number"]);
    assert_eq!(copies, [["1"], ["2"]]);
}
