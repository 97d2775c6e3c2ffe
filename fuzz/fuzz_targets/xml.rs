//! The reader of GraphML, GEXF and XGMML. The first byte selects the root element.

#![no_main]

mod topology;

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    let Some((first, body)) = data.split_first() else { return };
    let root = ["graphml", "gexf", "graph"][usize::from(*first) % 3];
    let (start, end) = (format!("<{root}>"), format!("</{root}>"));
    topology::check(&[start.as_bytes(), body, end.as_bytes()].concat(), topology::lenient());
});
