#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    let _ = gossip_protocol::fuzzing::history_pages(data);
});
