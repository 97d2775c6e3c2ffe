//! Searches this process's memory for secrets that must have been erased.
//!
//! In test builds, the key exchange records each secret in `SECRETS`. `scrubbed` runs a closure and
//! then zeroes the given number of bytes of the stack that it used.

#[cfg(test)]
mod tests {
    use std::fs::{self, File};
    use std::hint::black_box;
    use std::ops::Range;
    use std::os::unix::fs::FileExt;

    use zeroize::Zeroizing;

    use super::super::*;
    use crate::Outputs;
    use crate::config::scrubbed;
    use crate::datagram::sessions::keyring::seed_entropy;
    use crate::datagram::sessions::noise::SECRETS;

    /// More stack than any call into a node uses.
    const STACK_BYTES: usize = 128 << 10;

    /// Returns the writable mappings that are not files: the heaps and the stacks.
    fn mappings() -> Vec<Range<u64>> {
        let range = |line: &str| {
            let fields: Vec<&str> = line.split_whitespace().collect();
            let (start, end) = fields[0].split_once('-').unwrap();
            let [start, end] = [start, end].map(|digits| u64::from_str_radix(digits, 16).unwrap());
            let (permissions, inode) = (fields[1], fields[4]);
            (permissions == "rw-p" && inode == "0").then_some(start..end)
        };
        fs::read_to_string("/proc/self/maps").unwrap().lines().filter_map(range).collect()
    }

    /// Counts the copies of either half of any recorded secret in these ranges. Secrets are
    /// recorded with their bits inverted, so that the search does not find the record itself.
    fn copies(ranges: impl IntoIterator<Item = Range<u64>>) -> usize {
        let secrets = SECRETS.with_borrow(|all| all.clone().unwrap());
        let mut inverted = secrets.as_flattened().as_chunks::<16>().0.to_vec();
        inverted.sort_unstable();
        let memory = File::open("/proc/self/mem").unwrap();
        let count = |range: Range<u64>| {
            let mut bytes = Zeroizing::new(vec![0; (range.end - range.start) as usize]);
            // Another test's thread may have unmapped the range.
            let _ = memory.read_exact_at(&mut bytes, range.start);
            let windows = bytes.windows(16).map(|it| <[u8; 16]>::try_from(it).unwrap());
            let is_secret = |it: &[u8; 16]| inverted.binary_search(&it.map(|byte| !byte)).is_ok();
            windows.filter(|it| *it != [0; 16]).filter(is_secret).count()
        };
        scrubbed::<{ 16 << 10 }, _>(|| ranges.into_iter().map(count).sum())
    }

    /// Runs `work`, and checks that it leaves no secret on the stack. `work` runs below 32 KiB of
    /// padding, so that the search's own stack frames do not overwrite what it left there.
    #[track_caller]
    fn assert_no_secret_left(work: impl FnOnce()) {
        #[inline(never)]
        fn run_deep_in_stack(work: impl FnOnce()) -> u64 {
            let padding = [0u8; 32 << 10];
            let top = black_box(&padding).as_ptr().addr() as u64;
            // This zeroes nothing, and only gives `work` a stack frame of its own.
            scrubbed::<0, _>(work);
            black_box(&padding);
            top
        }
        let top = run_deep_in_stack(work);
        assert_eq!(copies(Some(top - STACK_BYTES as u64..top)), 0);
    }

    /// Delivers the output of node `from` to the other node, and checks the stack after each call.
    /// `TestNetwork::run` is not used, because it would decrypt the datagrams on this stack.
    fn deliver(network: &mut TestNetwork, from: u32) {
        let mut out = Outputs::default();
        assert_no_secret_left(|| network.node(from).flush(&mut out));
        for (_, range) in out.datagrams.clone() {
            // `3 - from` is the other of nodes 1 and 2.
            assert_no_secret_left(|| network.inject(3 - from, from, &out.bytes[range]));
        }
    }

    /// The ciphers share a test, because each search copies the secrets that the other looks for.
    #[test]
    #[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
    fn no_secret_outlives_a_dead_peer() {
        for has_fast_aes in [false, true] {
            assert_erased_after_peer_dies(has_fast_aes);
        }
    }

    /// An AES schedule begins with its key, so the search finds schedules too.
    fn assert_erased_after_peer_dies(has_fast_aes: bool) {
        let mut network = TestNetwork::with_links(2, &[(1, 2)]);
        // Other tests may run in this process. A label and entropy that none of them uses keep
        // their secrets different from these.
        let label = Some("erasure".into());
        let security = Security {
            encryption: Encryption::Required,
            label,
            has_fast_aes,
            ..Security::default()
        };
        let entropy = |node: u32| [200 + node as u8; 32];
        let nonce = network.node(1).fx.config.start.nonce;
        // Record the first secret of each node, the seed that it derives from its entropy.
        let inverted_seed = |node| seed_entropy(&mut entropy(node), &nonce).0.0.map(|byte| !byte);
        SECRETS.set(Some(scrubbed::<STACK_BYTES, _>(|| vec![inverted_seed(1), inverted_seed(2)])));
        for node in [1, 2] {
            assert_no_secret_left(|| network.node(node).secure(&security, entropy(node)).unwrap());
        }
        // Use a long message, for which the cipher takes another code path.
        network.send(1, &"banana".repeat(150));
        // Two round trips complete the key exchange and deliver the message.
        for from in [1, 2, 1, 2] {
            deliver(&mut network, from);
        }
        assert_eq!(network.stored_count(2), 1);
        assert!(copies(mappings()) > 0, "the search finds the keys in use");

        // Drop node 2. `kill` would keep it in memory, with its keys.
        network.nodes[1] = None;
        // Unreplaced keys expire after 180 s: the rekeying interval plus one minute.
        for _ in 0..182 {
            network.now = network.now + SECOND;
            let (now, node) = (network.now(), network.node(1));
            node.tick(now);
            node.flush(&mut Outputs::default());
        }
        assert_eq!(copies(mappings()), 0);
        SECRETS.set(None);
    }
}
