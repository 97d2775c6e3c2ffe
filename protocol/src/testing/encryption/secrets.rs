//! Tests that nodes without the key cannot trigger public-key operations, and that debug output
//! contains no keys.

use super::*;
use crate::datagram::sessions::noise::OPERATIONS;

/// An outsider replays the datagrams of two nodes, both unchanged and sealed with a wrong key.
/// `OPERATIONS`, the count of scalar multiplications, must not rise.
#[test]
fn outsiders_cause_no_public_key_work() {
    for mode in [Encryption::Transitional, Encryption::Required] {
        let mut network = line(&[mode; 2]);
        stream(&mut network, SECOND / 10);
        let recorded = network.recorded.take().unwrap();
        let before = OPERATIONS.get();
        assert!(before > 0, "the counter works");
        for (from, to, bytes) in &recorded {
            // Use a fresh counter, so that only the tag check can reject the datagram.
            let mut sealed = header::read(bytes).unwrap();
            if let header::Header::Opening { counter, .. }
            | header::Header::Session { counter, .. } = &mut sealed.header
            {
                *counter += 1_000;
            }
            let mut forged = Vec::new();
            header::write(&sealed.header, &mut forged);
            forged.extend(sealed.frames);
            header::seal(&mut forged, 0, &NEW_KEY.0);
            // From the real sender's address, and from an address that belongs to no node.
            for source in [*from, 66] {
                network.inject(*to, source, bytes);
                network.inject(*to, source, &forged);
            }
            network.flush_all();
        }
        assert_eq!(OPERATIONS.get(), before, "{mode:?}");

        // After a restart, the node has no session yet, and the same recording has no effect.
        network.kill(1);
        let incarnation = 2;
        network.start(2, incarnation, &[]);
        secure(&mut network, 2, mode, None);
        for (from, _, bytes) in recorded.iter().filter(|(_, to, _)| *to == 2) {
            network.inject(2, *from, bytes);
            network.flush_all();
        }
        assert_eq!(OPERATIONS.get(), before, "{mode:?}");
    }
}

/// Derived keys count too, so this looks for any array of 32 bytes, and any 64 hexadecimal digits.
#[test]
fn debug_output_contains_no_key() {
    let mut network = line(&[Encryption::Required; 2]);
    set_keys(&mut network, 1, &[KEY, NEW_KEY]);
    let keys = Keys::new([KEY, NEW_KEY]).unwrap();
    let mut shown = format!("{keys:?} {:?} {:?}", Security::default(), "07".parse::<Keys>());
    for _ in 0..200 {
        network.run(Duration::from_millis(1));
        let node = network.node(1);
        shown += &format!("{node:?} {:?}", node.security_status());
    }
    // Check that the output covers the keyring and a key exchange, where a key could leak.
    assert!(shown.contains("Keyring") && shown.contains("handshakes: 1"));
    let is_key = |list: &str| {
        list.split(", ").count() == 32 && list.split(", ").all(|byte| byte.parse::<u8>().is_ok())
    };
    assert_eq!(shown.split(['[', ']']).find(|list| is_key(list)), None);
    assert!(shown.split(|c: char| !c.is_ascii_hexdigit()).all(|digits| digits.len() < 64));
}
