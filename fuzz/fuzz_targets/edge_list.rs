//! Decoding, format detection and the edge list reader. The first byte selects the options.

#![no_main]

mod topology;

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    let Some((first, file)) = data.split_first() else { return };
    let mut options = topology::lenient();
    match first % 16 {
        0 => options.header = Some(true),
        1 => options.header = Some(false),
        2 => options.columns = "3,2".parse().ok(),
        3 => options.columns = "a,b".parse().ok(),
        4 => options.encoding = "shift_jis".parse().ok(),
        5 => options.separator = "comma".parse().ok(),
        6 => options.separator = "arrow".parse().ok(),
        7 => options.separator = "mixed".parse().ok(),
        8 => options.largest_piece = false,
        _ => {}
    }
    topology::check(file, options);
});
