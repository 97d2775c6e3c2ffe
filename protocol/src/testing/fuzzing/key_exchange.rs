//! The fuzz target for the handshake, the key exchange and key rotation: two nodes, and a network
//! that loses, repeats, reorders, alters and forges what they send.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::config::{Config, Encryption, Key, Keys, Security};
use crate::datagram::codec;
use crate::datagram::frame::Frame;
use crate::datagram::header::{self, TAG_BYTES};
use crate::datagram::outbox::Outputs;
use crate::datagram::sessions::exchange::{INITIATION, RESPONSE};
use crate::effects::Effects;
use crate::ids::{MessageId, NodeId, PeerAddr, Start};
use crate::inspect;
use crate::node::Node;
use crate::report::Event;
use crate::testing::input::{Input, addr};
use crate::time::{Monotonic, Now, Wall};

/// The network keys before and after a rotation.
const KEYS: [Key; 2] = [Key([7; 32]), Key([8; 32])];
const PAYLOAD: &[u8] = b"a secret payload";
/// The most datagrams that are kept in flight, and the most that are recorded for replays.
const KEPT_MAX: usize = 32;
/// The deadline for recovery. It exceeds both the probe interval and the time for which a node
/// keeps using session keys that its peer has lost.
const RECOVERS_WITHIN: Duration = Duration::from_secs(120);

/// Lets `data` decide what happens between two nodes. Neither may panic, repeat a nonce or deliver
/// twice. A node that requires encryption must neither send nor accept clear text. Afterwards they
/// must exchange a message if their modes allow it. Returns the number of steps.
pub fn key_exchange(data: &[u8]) -> u64 {
    run(data).0
}

/// Runs the [`key_exchange`] target. Returns the number of steps, and the final state.
fn run(data: &[u8]) -> (u64, Pair) {
    let input = &mut Input(data);
    let (mut pair, mut steps) = (Pair::new(input), 1);
    while !input.0.is_empty() {
        pair.step(input);
        steps += 1;
    }
    pair.recover();
    (steps, pair)
}

/// One end of the link: a node, and what it has delivered since it started.
struct End {
    node: Node,
    encryption: Encryption,
    delivered: BTreeSet<MessageId>,
}

/// The index of a datagram's receiver, and its bytes.
type Datagram = (usize, Vec<u8>);

/// The two nodes and the network between them.
struct Pair {
    /// The peer of the end at `index` is at `1 - index`.
    ends: [End; 2],
    now: Now,
    /// The highest incarnation that either node has used.
    last_incarnation: u64,
    in_flight: Vec<Datagram>,
    recorded: Vec<Datagram>,
    /// Every pair of key and nonce that was used for encryption.
    nonces: BTreeSet<([u8; 32], u64)>,
}

/// The number and address of the end at `index`.
fn peer(index: usize) -> PeerAddr {
    PeerAddr { node: NodeId(index as u32 + 1), addr: addr(index as u8 + 1) }
}

impl End {
    /// Starts a node. Every start gets the same entropy, as it would from a faulty driver.
    fn start(input: &mut Input<'_>, index: usize, incarnation: u64, now: Now) -> Self {
        let nonce = (u128::from(incarnation) << 8 | index as u128).to_le_bytes();
        let mut config = Config::new(peer(index).node, Start { incarnation, nonce }, KEYS[0], 1);
        config.neighbours = vec![peer(1 - index)];
        // If both nodes have this launch id, they begin with a session and need no handshake.
        config.launch = (incarnation == 1 && input.flag()).then_some([5; 16]);
        let mode = input.below(8);
        let encryption = match mode {
            0..5 => Encryption::Required,
            5..7 => Encryption::Transitional,
            _ => Encryption::Off,
        };
        // Either mode that encrypts comes with and without AES.
        let has_fast_aes = !matches!(mode, 0 | 5);
        let rekey_after = Duration::from_secs([1, 3, 120][usize::from(input.below(3))]);
        let mut node = Node::new(&config, now);
        node.secure(&Security { encryption, label: None, rekey_after, has_fast_aes }, [0; 32])
            .expect("the options are valid");
        Self { node, encryption, delivered: BTreeSet::new() }
    }
}

impl Pair {
    fn new(input: &mut Input<'_>) -> Self {
        let now = Now { monotonic: Monotonic(1_000_000_000), wall: Wall(1) };
        let ends = [0, 1].map(|index| End::start(input, index, 1, now));
        let (in_flight, recorded, nonces) = Default::default();
        Self { ends, now, last_incarnation: 1, in_flight, recorded, nonces }
    }

    /// Performs one action. The width of each range of the input byte is the weight of that action.
    fn step(&mut self, input: &mut Input<'_>) {
        let index = usize::from(input.flag());
        match input.byte() {
            0..70 => self.deliver_all(),
            // Take any datagram out of flight, and deliver it three times in four.
            70..110 if !self.in_flight.is_empty() => {
                let position = usize::from(input.byte()) % self.in_flight.len();
                let (to, bytes) = self.in_flight.remove(position);
                if input.below(4) > 0 {
                    self.receive(to, peer(1 - to), &bytes);
                }
            }
            110..140 => self.wait(Duration::from_millis(u64::from(input.byte()) * 4)),
            140..143 => self.wait(Duration::from_secs(input.byte().into())),
            143..170 => _ = self.ends[index].node.send_anyway(self.now, PAYLOAD, 1),
            170..210 => self.replay(input),
            210..245 => self.forge(input),
            // Give a node the key list of any stage of a rotation.
            245..253 => {
                let [old, new] = KEYS;
                let lists = [&[old][..], &[old, new], &[new, old], &[new]];
                self.set_keys(index, lists[usize::from(input.below(4))]);
            }
            // Restart a node.
            253.. => {
                self.last_incarnation += 1;
                self.ends[index] = End::start(input, index, self.last_incarnation, self.now);
            }
            _ => {}
        }
        (0..2).for_each(|index| self.flush(index));
    }

    fn set_keys(&mut self, index: usize, keys: &[Key]) {
        let keys = Keys::new(keys.iter().copied()).expect("one or two keys");
        self.ends[index].node.set_keys(self.now, &keys);
    }

    fn wait(&mut self, time: Duration) {
        self.now.monotonic = self.now.monotonic + time;
        for index in 0..2 {
            self.ends[index].node.tick(self.now);
            self.flush(index);
        }
    }

    fn deliver_all(&mut self) {
        for (to, bytes) in std::mem::take(&mut self.in_flight) {
            self.receive(to, peer(1 - to), &bytes);
        }
    }

    /// Picks one of the recorded datagrams.
    fn recording(&self, input: &mut Input<'_>) -> Option<Datagram> {
        self.recorded.get(usize::from(input.byte()) % self.recorded.len().max(1)).cloned()
    }

    /// Repeats a recorded datagram. It may be altered, tagged again with a network key, reflected
    /// to its sender, or sent from another address.
    fn replay(&mut self, input: &mut Input<'_>) {
        let Some((to, mut bytes)) = self.recording(input) else { return };
        mutate(input, &mut bytes);
        if input.below(4) == 3 {
            bytes.truncate(bytes.len().saturating_sub(TAG_BYTES));
            header::seal(&mut bytes, 0, &KEYS[usize::from(input.flag())].0);
        }
        let to = if input.below(8) == 7 { 1 - to } else { to };
        // Index 2 is a third address, which belongs to neither end.
        let from = if input.below(8) == 7 { 2 } else { 1 - to };
        self.receive(to, peer(from), &bytes);
    }

    /// Sends a recorded or invented step of a key exchange with a valid tag and a fresh counter.
    fn forge(&mut self, input: &mut Input<'_>) {
        let steps =
            self.recorded.iter().filter_map(|(_, bytes)| match inspect::parse(bytes)?.1[..] {
                [Frame::Extension { kind: kind @ (INITIATION | RESPONSE), body }] => {
                    Some((kind, body.to_vec()))
                }
                _ => None,
            });
        let recorded = steps.rev().nth(input.below(4).into());
        // Until a real step has been recorded, invent an initiation from input bytes.
        let (kind, mut body) = recorded.unwrap_or_else(|| (INITIATION, input.bytes(49).to_vec()));
        mutate(input, &mut body);
        let other_kind = if kind == INITIATION { RESPONSE } else { INITIATION };
        let kind = if input.below(8) == 7 { other_kind } else { kind };
        let mut frames = codec::encode(&Frame::Extension { kind, body: &body });
        if input.below(8) == 7 {
            codec::encode_into(&Frame::Probe { on_behalf_of: None }, &mut frames);
        }
        let to = usize::from(input.flag());
        let Effects { sessions, config, .. } = &mut self.ends[1 - to].node.fx;
        if let Some(bytes) = sessions.forge(config, peer(to).node, &frames) {
            self.receive(to, peer(1 - to), &bytes);
        }
    }

    fn receive(&mut self, to: usize, from: PeerAddr, bytes: &[u8]) {
        let End { node, encryption, .. } = &mut self.ends[to];
        node.receive(self.now, from.addr, bytes);
        let must_refuse = *encryption == Encryption::Required && inspect::has_clear_text(bytes);
        assert!(!(must_refuse && node.last_datagram_was_in_session()), "clear text was accepted");
        self.flush(to);
    }

    /// Collects a node's output, and checks it.
    fn flush(&mut self, index: usize) {
        let (End { node, encryption, delivered }, to) = (&mut self.ends[index], peer(1 - index));
        let mut out = Outputs::default();
        node.flush(&mut out);
        node.audit().expect("the audit passes");
        for event in &out.events {
            if let Event::Delivered { id, payload, .. } = event {
                assert!(**payload == *PAYLOAD && delivered.insert(*id), "{id} again, or altered");
            }
        }
        for (addr, bytes) in out.datagrams() {
            if inspect::is_encrypted(bytes) {
                let revealed = node.reveal(to.node, bytes).expect("the sender has the key");
                assert!(self.nonces.insert((revealed.key, revealed.nonce)), "a nonce was reused");
            }
            let is_readable = inspect::has_clear_text(bytes)
                || bytes.windows(PAYLOAD.len()).any(|part| part == PAYLOAD);
            assert!(!(is_readable && *encryption == Encryption::Required), "clear text was sent");
            // Datagrams to any address but the peer's are lost.
            let lists = [&mut self.in_flight, &mut self.recorded];
            for list in lists.into_iter().filter(|_| addr == to.addr) {
                list.push((1 - index, bytes.to_vec()));
                list.drain(..list.len().saturating_sub(KEPT_MAX));
            }
        }
    }

    /// Ends all faults, and waits for a message to get through in each direction.
    fn recover(&mut self) {
        let modes = self.ends.each_ref().map(|end| end.encryption);
        // These two modes cannot communicate, so there is nothing to wait for.
        if modes.contains(&Encryption::Required) && modes.contains(&Encryption::Off) {
            return;
        }
        (0..2).for_each(|index| self.set_keys(index, &KEYS));
        let sent = [0, 1].map(|index| {
            self.ends[index].node.send_anyway(self.now, PAYLOAD, 1).expect("a valid message")
        });
        let end = self.now.monotonic + RECOVERS_WITHIN;
        while !(0..2).all(|index| self.ends[1 - index].delivered.contains(&sent[index])) {
            assert!(self.now.monotonic < end, "the link does not recover");
            self.wait(Duration::from_millis(100));
            // Each delivery may cause a reply, so deliver several times.
            (0..8).for_each(|_| self.deliver_all());
        }
    }
}

/// Corrupts `bytes` in about half of the calls.
fn mutate(input: &mut Input<'_>, bytes: &mut Vec<u8>) {
    let index = usize::from(input.byte()) % bytes.len().max(1);
    match input.below(10) {
        _ if bytes.is_empty() => {}
        5 => bytes[index] ^= 1 << input.below(8),
        6 => bytes[index] = input.byte(),
        7 => bytes.truncate(index),
        8 => bytes.insert(index, input.byte()),
        // A key exchange message begins with a 32-byte public key. All zeros is a low-order point,
        // which gives a predictable shared secret.
        9 => bytes.iter_mut().take(32).for_each(|byte| *byte = 0),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::Xoshiro256PlusPlus;
    use rand::{Rng, RngExt, SeedableRng};

    use super::*;

    /// Regression: with the input from this seed, a message waited for the probe that asks which
    /// extensions the peer supports. The backoff of that probe had grown without limit.
    #[test]
    fn link_recovers_after_long_outage() {
        let mut rng = Xoshiro256PlusPlus::seed_from_u64(997);
        let mut data = vec![0; rng.random_range(0..2_000)];
        rng.fill_bytes(&mut data);
        run(&data);
    }

    /// Guards the fuzzer's coverage: ten random inputs must use over 100 encryption keys in total.
    #[test]
    #[ignore = "slow"]
    fn random_input_reaches_rekeying() {
        let keys_used = |seed| {
            let mut data = vec![0; 2_000];
            Xoshiro256PlusPlus::seed_from_u64(seed).fill_bytes(&mut data);
            run(&data).1.nonces.iter().map(|(key, _)| key).collect::<BTreeSet<_>>().len()
        };
        assert!((0..10).map(keys_used).sum::<usize>() > 100);
    }
}
