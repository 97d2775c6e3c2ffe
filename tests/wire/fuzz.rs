//! Runs the fuzz targets of `fuzz/` on seeded random bytes, without libFuzzer.
//!
//! For a longer run, use `GOSSIP_FUZZ_INPUTS=10000000 cargo test --release --test wire fuzz:: -- --include-ignored`.
//! `GOSSIP_FUZZ_SEED` replays a failing input.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use gossip_node::control::{self, Request};
use gossip_protocol::{self as protocol, codec};
use rand::rngs::Xoshiro256PlusPlus;
use rand::{Rng, RngExt, SeedableRng};

/// Calls `run` with successive seeds until the target has processed `inputs` inputs. `run` returns
/// the number that it processed: 1, or the number of steps if the target runs a whole scenario.
/// `name` is the test's name, for the replay command.
fn fuzz(name: &str, inputs: u64, run: impl Fn(&mut Xoshiro256PlusPlus) -> u64) {
    let number = |name| std::env::var(name).ok().map(|text| text.parse::<u64>().unwrap());
    let inputs = number("GOSSIP_FUZZ_INPUTS").unwrap_or(inputs);
    let replay_seed = number("GOSSIP_FUZZ_SEED");
    let mut processed = 0;
    for seed in replay_seed.unwrap_or(0).. {
        let mut rng = Xoshiro256PlusPlus::seed_from_u64(seed);
        let outcome = catch_unwind(AssertUnwindSafe(|| run(&mut rng)));
        processed += outcome.unwrap_or_else(|panic| {
            eprintln!("replay: GOSSIP_FUZZ_SEED={seed} scripts/test fuzz::{name}");
            resume_unwind(panic)
        });
        if processed >= inputs || replay_seed.is_some() {
            break;
        }
    }
    eprintln!("{name}: {processed} inputs");
}

/// Up to `len_max` random bytes, biased towards the small values of kinds, counts and lengths.
fn bytes(rng: &mut Xoshiro256PlusPlus, len_max: usize) -> Vec<u8> {
    let mut bytes = vec![0; rng.random_range(0..=len_max)];
    rng.fill_bytes(&mut bytes);
    if rng.random_bool(0.5) {
        bytes.iter_mut().filter(|byte| **byte > 100).for_each(|byte| *byte %= 20);
    }
    bytes
}

#[test]
fn random_datagrams_never_panic() {
    fuzz("random_datagrams_never_panic", 200_000, |rng| {
        protocol::fuzzing::datagram(&bytes(rng, 200));
        1
    });
}

#[test]
#[ignore = "slow"]
fn random_control_frames_never_panic() {
    fuzz("random_control_frames_never_panic", 200_000, |rng| {
        let mut data = bytes(rng, 200);
        if rng.random_bool(0.3) {
            // A real request, with a byte changed.
            data =
                codec::encode(&Request::MarkShown(vec![gossip_protocol::MessageId::new(1, 2, 3)]));
            if rng.random() {
                // Clients that send binary payloads wrap each such request in the first variant of
                // another enum. Prepend that variant's index.
                data.insert(0, 0);
            }
            let index = rng.random_range(0..data.len());
            data[index] = rng.random();
        }
        control::fuzzing_frames::control(&data);
        1
    });
}

#[test]
#[ignore = "slow"]
fn node_invariants_hold() {
    fuzz("node_invariants_hold", 200_000, |rng| {
        let mut data = vec![0; rng.random_range(0..20_000)];
        rng.fill_bytes(&mut data);
        protocol::fuzzing::node(&data)
    });
}

#[test]
#[ignore = "slow"]
fn key_exchange_invariants_hold() {
    fuzz("key_exchange_invariants_hold", 50_000, |rng| {
        let mut data = vec![0; rng.random_range(0..2_000)];
        rng.fill_bytes(&mut data);
        protocol::fuzzing::key_exchange(&data)
    });
}

#[test]
#[ignore = "slow"]
fn parts_are_joined_intact_and_within_bounds() {
    fuzz("parts_are_joined_intact_and_within_bounds", 200_000, |rng| {
        let mut data = vec![0; rng.random_range(0..40_000)];
        rng.fill_bytes(&mut data);
        protocol::fuzzing::parts(&data)
    });
}

#[test]
#[ignore = "slow"]
fn trains_arrive_intact_or_are_repaired() {
    fuzz("trains_arrive_intact_or_are_repaired", 1_000, |rng| {
        let mut data = vec![0; rng.random_range(0..1_000)];
        rng.fill_bytes(&mut data);
        protocol::fuzzing::trains(&data)
    });
}

/// Each saved message counts as an input, so the test ends only if the pages reach the disk.
#[test]
#[ignore = "slow"]
fn history_pages_save_only_what_was_requested() {
    fuzz("history_pages_save_only_what_was_requested", 3_000, |rng| {
        let mut data = vec![0; rng.random_range(0..3_000)];
        rng.fill_bytes(&mut data);
        protocol::fuzzing::history_pages(&data)
    });
}
