//! With offload, a capture has several datagrams in one packet.

use super::chunks::RUMOR;
use super::examples::datagram;
use super::tshark::{Pcap, udp};
use crate::harness::Lab;

#[test]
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
