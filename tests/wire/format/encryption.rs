//! The key exchange, encrypted datagrams and cluster labels, against the `snow` Noise library.

use gossip_protocol::Security;

use super::noise::{Handshake, MESSAGE_BYTES, Transport, documented};
use super::*;

// The headers of the two key exchange frames: frame kind, extension kind and length.
const INITIATION: &str = "17 0b 31";
const RESPONSE: &str = "17 0c 30";
const RESPONSE_WITH_AES: &str = "17 0c 31";

impl Fixture {
    /// Sets the encryption mode of a node that has not run yet. Unless the mode is `Off`, both
    /// neighbours initiate a key exchange, which their next datagram confirms.
    pub(super) fn secured(mut self, encryption: Encryption) -> Self {
        if encryption != Encryption::Off {
            self.set_security(encryption, None);
            [8, 10].into_iter().for_each(|node| self.initiate(node));
        }
        self
    }

    fn set_security(&mut self, encryption: Encryption, label: Option<&str>) {
        let mut security = Security::default();
        (security.encryption, security.label) = (encryption, label.map(String::from));
        let entropy = [1; 32];
        self.node.secure(&security, entropy).unwrap();
    }

    /// A node that requires encryption, and has the instructions for AES.
    fn with_aes() -> Self {
        let (mut fixture, mut security) = (Self::new(), Security::default());
        security.encryption = Encryption::Required;
        security.has_fast_aes = true;
        fixture.node.secure(&security, [1; 32]).unwrap();
        fixture
    }

    /// Runs a key exchange that the peer `node` initiates.
    fn initiate(&mut self, node: u32) {
        let mut handshake = Handshake::initiator(&self.peers[&node].session.key);
        let flags = [1]; // requires encryption
        let initiation = [&hex(documented(INITIATION))[..], &handshake.write(), &flags].concat();
        let sent = self.feed_clear(node, &initiation);
        let [(_, response)] = &sent[..] else { panic!("{sent:?}") };
        handshake.read(response.strip_prefix(&hex(documented(RESPONSE))[..]).unwrap());
        self.use_keys(node, handshake);
    }

    /// Makes the peer `node` encrypt with the keys of this completed key exchange.
    fn use_keys(&mut self, node: u32, handshake: Handshake) {
        self.use_transport(node, handshake.finish());
    }

    fn use_transport(&mut self, node: u32, transport: Transport) {
        self.peers.get_mut(&node).unwrap().session.transport = Some(Arc::new(transport));
    }

    /// Like [`Fixture::feed`], but unencrypted even after a key exchange.
    fn feed_clear(&mut self, from: u32, frames: &[u8]) -> Vec<Sent> {
        let peer = self.peers.get_mut(&from).unwrap();
        let bytes = peer.session.clear_datagram(from, peer.counter_to_node, frames);
        peer.counter_to_node += 1;
        self.feed_bytes(from, &bytes)
    }

    /// The form of each datagram that the node last sent.
    fn forms_sent(&self) -> Vec<u8> {
        self.out.datagrams().map(|(_, bytes)| bytes[FORM_OFFSET]).collect()
    }
}

#[test]
fn responds_to_key_exchange_and_relays() {
    let mut fixture = Fixture::new().secured(Encryption::Required).joined();
    assert_eq!(fixture.feed(8, RUMOR)[0], (addr(10), hex(RELAYED)));
    assert!(fixture.forms_sent().iter().all(|form| *form == FORM_ENCRYPTED));
    assert_eq!(fixture.node.security_status().key_exchanges, 2);
}

#[test]
fn initiates_and_confirms_key_exchange() {
    // Bit 0 of an initiation's flags says that its sender requires encryption.
    for (encryption, flags) in [(Encryption::Transitional, 0), (Encryption::Required, 1)] {
        let mut fixture = Fixture::new();
        fixture.set_security(encryption, None);
        let (_, initiation) = fixture.feed(8, PROBE).pop().unwrap();
        let body = initiation.strip_prefix(&hex(INITIATION)[..]).unwrap();
        assert_eq!(body[MESSAGE_BYTES..], [flags]);
        let mut handshake = Handshake::responder(&fixture.peers[&8].session.key);
        handshake.read(&body[..MESSAGE_BYTES]);
        let response = [&hex(RESPONSE)[..], &handshake.write()].concat();
        fixture.use_keys(8, handshake);
        // The node confirms the exchange with an encrypted datagram that has no frames.
        assert_eq!(fixture.feed_clear(8, &response), [(addr(8), Vec::new())]);
        assert_eq!(fixture.feed(8, PROBE), [(addr(8), hex(ANSWER))]);
        assert_eq!(fixture.forms_sent(), [FORM_ENCRYPTED]);
    }
}

/// Node 8 offers AES. Node 10 makes no offer, as on a processor without the instructions.
#[test]
fn chooses_aes_if_offered_and_relays_between_ciphers() {
    let mut fixture = Fixture::with_aes();
    let mut handshake = Handshake::initiator(&fixture.peers[&8].session.key);
    let flags = [3]; // requires encryption, and offers AES
    let initiation = [&hex(INITIATION)[..], &handshake.write(), &flags].concat();
    let (_, response) = fixture.feed_clear(8, &initiation).pop().unwrap();
    let prefix = hex(documented(RESPONSE_WITH_AES));
    handshake.read_choice_of_aes(response.strip_prefix(&prefix[..]).unwrap());
    fixture.use_transport(8, handshake.finish_with_aes());
    fixture.initiate(10);

    let mut fixture = fixture.joined();
    assert_eq!(fixture.feed(8, PROBE), [(addr(8), hex(ANSWER))]);
    assert_eq!(fixture.feed(8, RUMOR)[0], (addr(10), hex(RELAYED)));
}

/// Cuts a datagram of node 8 into pieces of 20 bytes, as the document says.
fn pieces(fixture: &Fixture, counter: u64, train: &[u8]) -> Vec<Vec<u8>> {
    let session = &fixture.peers[&8].session;
    let fields =
        [&hex(documented("67 c5 02 07"))[..], &[8], &session.id, &varint(counter)].concat();
    let mark = blake3::keyed_hash(&session.key, &fields);

    let piece = |(index, bytes): (u8, &[u8])| {
        let place = [vec![index], varint(train.len() as u64), varint(20 * u64::from(index))];
        [&fields[..], &mark.as_bytes()[..8], &place.concat(), bytes].concat()
    };
    (0..).zip(train.chunks(20)).map(piece).collect()
}

#[test]
fn joins_the_pieces_of_a_train_in_any_order() {
    let mut fixture = Fixture::new().secured(Encryption::Required).joined();
    let counter = fixture.peers[&8].counter_to_node;
    let train = fixture.datagram(8, &[RUMOR]);
    let [first, second, third] = &pieces(&fixture, counter, &train)[..] else { panic!() };

    for piece in [third, first, first] {
        assert_eq!(fixture.feed_bytes(8, piece), []);
    }
    assert_eq!(fixture.feed_bytes(8, second)[0], (addr(10), hex(RELAYED)));

    assert_eq!(fixture.feed_bytes(8, second), []);
    assert_eq!(fixture.node.counters().dropped_replayed, 1);
}

/// A responder without the instructions for AES answers without a choice.
#[test]
fn offers_aes_and_follows_the_response() {
    for chooses_aes in [true, false] {
        let mut fixture = Fixture::with_aes();
        let (_, initiation) = fixture.feed(8, PROBE).pop().unwrap();
        let body = initiation.strip_prefix(&hex(INITIATION)[..]).unwrap();
        assert_eq!(body[MESSAGE_BYTES..], [3]);

        let mut handshake = Handshake::responder(&fixture.peers[&8].session.key);
        handshake.read(&body[..MESSAGE_BYTES]);
        let (response, transport) = if chooses_aes {
            let message = handshake.write_choice_of_aes();
            ([&hex(RESPONSE_WITH_AES)[..], &message].concat(), handshake.finish_with_aes())
        } else {
            ([&hex(RESPONSE)[..], &handshake.write()].concat(), handshake.finish())
        };
        fixture.use_transport(8, transport);

        assert_eq!(fixture.feed_clear(8, &response), [(addr(8), Vec::new())]);
        assert_eq!(fixture.feed(8, PROBE), [(addr(8), hex(ANSWER))]);
    }
}

#[test]
fn old_keys_decrypt_after_rekey() {
    let mut fixture = Fixture::new().secured(Encryption::Required).joined();
    // After two minutes, the node initiates a new key exchange.
    fixture.now_ms = 120_000;
    let sent = fixture.feed(8, PROBE);
    let body = sent.iter().find_map(|(_, frames)| frames.strip_prefix(&hex(INITIATION)[..]));
    let mut handshake = Handshake::responder(&fixture.peers[&8].session.key);
    handshake.read(&body.unwrap()[..MESSAGE_BYTES]);
    let response = [&hex(RESPONSE)[..], &handshake.write()].concat();
    let under_old_keys = fixture.datagram(8, &[PROBE]);
    fixture.use_keys(8, handshake);
    fixture.feed_clear(8, &response);
    // The node takes the jump in time for a suspension, so it also catches up.
    let catching_up = hex("17 1b 0a fd00b08ef01b000000 00");
    let sent = fixture.feed_bytes(8, &under_old_keys);
    assert_eq!(sent, [(addr(8), hex(ANSWER)), (addr(8), catching_up)]);
    // The answer uses the new keys. Bytes 9 and 10 are the key id.
    let (_, answer) = fixture.out.datagrams().next().unwrap();
    assert_ne!(answer[9..11], under_old_keys[9..11]);
}

#[test]
fn required_encryption_rejects_clear_frames() {
    for (encryption, answers) in [(Encryption::Transitional, 1), (Encryption::Required, 0)] {
        let mut fixture = Fixture::new().secured(encryption).joined();
        assert_eq!(fixture.feed_clear(8, &hex(PROBE)).len(), answers);
        assert_eq!(fixture.node.security_status().dropped_clear, 1 - answers as u64);
    }
}

/// The Noise tag does not cover the header's bytes, so the node must reject any encoding of the
/// header other than the shortest.
#[test]
fn rejects_non_minimal_encrypted_header() {
    let mut fixture = Fixture::new().secured(Encryption::Required).joined();
    let good = fixture.datagram(8, &[PROBE]);
    // The offsets of the header's two varints: the sender and the counter.
    for index in [4, 11] {
        let longer = [&good[..index], &[0xfb, good[index], 0], &good[index + 1..]].concat();
        assert_eq!(fixture.feed_bytes(8, &longer), []);
    }
    assert_eq!(fixture.feed_bytes(8, &good), [(addr(8), hex(ANSWER))]);
}

/// A node with a cluster label ignores a hello tagged with the plain key, and answers one tagged
/// with the key derived from the label.
#[test]
fn label_derives_network_key() {
    let mut fixture = Fixture::new();
    fixture.set_security(Encryption::Off, Some("blue"));
    let unlabelled = reference_codec::hello((11, 1), (9, 0), [0x77; 16]);
    assert_eq!(fixture.feed_bytes(11, &unlabelled), []);
    let context = documented("gossip-network 2026 cluster label v1");
    let derived = blake3::derive_key(context, &[&key().0[..], b"blue"].concat());
    let hello =
        reference_codec::tagged(&derived, unlabelled[..unlabelled.len() - TAG_BYTES].to_vec());
    assert_eq!(fixture.feed_bytes(11, &hello).len(), 1);
}

#[test]
fn fingerprint_matches_specification() {
    let hash = blake3::derive_key(documented("gossip-network 2026 key fingerprint v1"), &key().0);
    assert_eq!(hex(&key().fingerprint()), hash[..8]);
}
