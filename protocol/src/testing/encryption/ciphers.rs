//! Tests of the choice between AES-256-GCM and ChaCha20-Poly1305.

use super::*;
use crate::datagram::header::TAG_BYTES;
use crate::datagram::sessions::exchange::Step;
use crate::datagram::sessions::noise_message::Cipher;
use crate::{Outputs, inspect};

/// Two nodes with a session and no keys yet, which rekey every second.
fn pair(has_fast_aes: [bool; 2]) -> TestNetwork {
    let mut network = TestNetwork::with_links(2, &[(1, 2)]);
    for (node, has_fast_aes) in (1..).zip(has_fast_aes) {
        let encryption = Encryption::Required;
        let security = Security { encryption, label: None, rekey_after: SECOND, has_fast_aes };
        network.node(node).secure(&security, [node as u8; 32]).unwrap();
    }
    network.recorded = Some(Vec::new());
    network
}

/// The cipher that each recorded response has chosen.
fn choices(network: &TestNetwork) -> Vec<Cipher> {
    let choice = |(.., bytes): &(u32, u32, Vec<u8>)| match Step::of(&inspect::parse(bytes)?.1)? {
        Step::Response(response) => Some(response.cipher()),
        _ => None,
    };
    network.recorded.iter().flatten().filter_map(choice).collect()
}

#[test]
fn every_exchange_chooses_aes_only_if_both_ends_have_it() {
    for (has_fast_aes, expected) in [
        ([true, true], Cipher::Aes),
        ([true, false], Cipher::ChaCha),
        ([false, true], Cipher::ChaCha),
        ([false, false], Cipher::ChaCha),
    ] {
        let mut network = pair(has_fast_aes);
        let sent = stream(&mut network, SECOND * 3);

        let choices = choices(&network);
        assert!(choices.len() >= 4 && choices.iter().all(|it| *it == expected), "{choices:?}");
        for node in 1..=2 {
            assert_eq!(network.stored_count(node), sent);
            assert!(key_ids(&network, node).len() >= 4 && !is_readable(&network, node, "banana"));
        }
        assert_eq!(network.count(|c| c.dropped_tag + c.datagrams_lost), 0);
    }
}

#[test]
fn offer_cannot_be_removed_on_the_path() {
    let mut network = pair([true, true]);
    let mut out = Outputs::default();
    network.send(1, "banana");
    network.node(1).flush(&mut out);
    let (_, initiation) = out.datagrams().next().unwrap();

    // The flags are the last byte before the session's tag.
    let mut altered = initiation.to_vec();
    altered[initiation.len() - TAG_BYTES - 1] &= !2;
    let step = Step::of(&inspect::parse(&altered).unwrap().1);
    assert_matches!(step, Some(Step::Initiation { offers_aes: false, .. }));
    network.inject(2, 1, &altered);
    network.flush_all();
    assert_eq!((network.count(|c| c.dropped_tag), choices(&network)), (1, vec![]));

    network.inject(2, 1, initiation);
    network.run(SECOND / 2);
    assert_eq!((network.stored_count(2), choices(&network)), (1, vec![Cipher::Aes]));
}
