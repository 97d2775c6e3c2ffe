//! The GML reader.

#![no_main]

mod topology;

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    topology::check(&[b"graph [", data].concat(), topology::lenient());
});
