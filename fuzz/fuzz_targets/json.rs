//! The node-link JSON reader.

#![no_main]

mod topology;

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    topology::check(&[b"{\"", data].concat(), topology::lenient());
});
