//! The dissector's output for key exchanges and encrypted datagrams.

use gossip_protocol::{Encryption, Security};
use gossip_sim::simulator::{Options, Simulation};
use gossip_sim::topology::{self, Kind};

use super::chunks::extension;
use super::examples::{bytes, datagram};
use super::tshark::{Pcap, Tshark};
use crate::harness::Lab;

/// An encrypted datagram whose frames would be malformed if they were read as clear text.
fn encrypted(length: usize) -> Vec<u8> {
    // Magic, version, form, sender, session id, key id and counter; then the frames and the tag.
    bytes(&format!("67c5 02 06 09 01020304 abcd 07 {}", "ff".repeat(length + 16)))
}

#[test]
#[ignore = "needs tshark"]
fn fields_are_shown_and_filterable() {
    let lab = Lab::new();
    // A Noise handshake message: an ephemeral key of 32 bytes and a tag of 16.
    let message = format!("{} {}", "11".repeat(32), "22".repeat(16));
    // The extension kinds of the two steps. An initiation needs a byte of flags after the message,
    // in which bit 0 means that the sender requires encryption, and bit 1 that it offers AES.
    let (initiation, response) = (11, 12);
    let step = |kind, flags| datagram(&extension(kind, &format!("{message} {flags}")));
    let cases = [
        (step(initiation, "01"), "starts a key exchange, and requires encryption"),
        (step(initiation, "fc 00"), "starts a key exchange"),
        (step(response, ""), "answers a key exchange"),
        (encrypted(0), "confirms a key exchange"),
        (encrypted(30), "sends 30 encrypted bytes"),
        (step(initiation, ""), "sends extension 11, which is skipped: it breaks off at byte 63"),
        (step(initiation, "02"), "starts a key exchange with an offer of AES"),
        (step(response, "33"), "answers a key exchange, and chooses AES"),
    ];
    let tshark = Pcap::of(cases.iter().map(|(bytes, _)| bytes)).into_tshark(lab.directory());
    assert_eq!(tshark.info(), cases.map(|(_, text)| format!("node 9 {text}")));
    let matching = |filter: &str| tshark.fields(filter, &["frame.number"]).concat().join(" ");
    let header = "gossip.session == 01:02:03:04 && gossip.key_id == ab:cd && gossip.counter == 7";
    assert_eq!(matching(&format!("gossip.form == 6 && {header}")), "4 5");
    assert_eq!(matching("len(gossip.encrypted) == 30 || gossip.malformed"), "5");
    assert_eq!(matching("gossip.key_initiation.required == 1"), "1");
    assert_eq!(matching("gossip.key_response.ephemeral[0] == 11"), "3 8");
    assert_eq!(matching("gossip.key_initiation.offers_aes == 1"), "7");
    assert_eq!(matching("gossip.key_response.choice && gossip.key_response.tag[15] == 33"), "8");
}

#[test]
#[ignore = "needs tshark"]
fn pieces_show_their_place_in_the_train() {
    let lab = Lab::new();
    // Sender, session id, counter and mark; then the index, the train's 300 bytes and the offset.
    let piece = |place: &str, length: usize| {
        bytes(&format!(
            "67c5 02 07 09 01020304 07 1122334455667788 {place} {}",
            "ff".repeat(length)
        ))
    };
    let pieces = [
        piece("00 fb2c01 fb0000", 299),
        piece("01 fb2c01 fb2b01", 1),
        piece("01 fb2c01 fb2b01", 2),
        piece("40 fb2c01 fb2b01", 1),
    ];

    let tshark = Pcap::of(&pieces).into_tshark(lab.directory());
    let fields = ["gossip.piece_index", "gossip.piece_offset", "gossip.train_length", "gossip.tag"];
    let valid =
        tshark.fields("gossip.counter == 7 && gossip.mark[7] == 88 && !gossip.malformed", &fields);
    assert_eq!(valid, [["0", "0", "300", ""], ["1", "299", "300", ""]]);
    assert_eq!(tshark.fields("gossip.malformed", &["frame.number"]), [["3"], ["4"]]);
}

#[test]
#[ignore = "needs tshark"]
fn encrypted_traffic_dissects_cleanly() {
    let lab = Lab::new();
    let graph = topology::build(Kind::Circular, 4, 1).unwrap().0;
    let (mut simulation, mut security) =
        (Simulation::waiting(Options::new(&graph, 1)), Security::default());
    security.encryption = Encryption::Required;
    simulation.capture();
    for node in 1..=4 {
        security.has_fast_aes = node <= 2;
        simulation.set_security(node, &security).unwrap();
        simulation.start(node);
    }
    simulation.send(1, "banana", 1).unwrap();
    simulation.run_for(std::time::Duration::from_secs(20)).unwrap();
    let file = lab.directory().join("encrypted.pcapng");
    std::fs::write(&file, simulation.take_captured()).unwrap();
    // The first three fields must occur in the capture, and the last three must not.
    let fields = [
        "gossip.encrypted",
        "gossip.key_initiation",
        "gossip.key_response",
        "gossip.malformed",
        "gossip.extension.skipped",
        "gossip.rumor",
    ];
    let rows = Tshark::new(lab.directory(), &file).fields("gossip", &fields);
    assert_eq!(rows.len() as u64, simulation.traffic().datagrams);
    let is_seen = std::array::from_fn(|column| rows.iter().any(|row| !row[column].is_empty()));
    assert_eq!(is_seen, [true, true, true, false, false, false]);
}
