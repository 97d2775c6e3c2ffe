//! Reads topology files in memory, and describes the result compactly.

use std::io::Write;

use flate2::Compression;
use flate2::write::GzEncoder;
use gossip_sim::topology::file::{ImportError, ImportOptions, Imported, import};

/// Imports a file's contents with the default options.
pub(super) fn try_read(file: impl AsRef<[u8]>) -> Result<Imported, ImportError> {
    import(file.as_ref(), "file", &ImportOptions::default())
}

/// Imports a file's contents with the options that `set` changes.
pub(super) fn read_with(
    file: impl AsRef<[u8]>,
    set: impl FnOnce(&mut ImportOptions),
) -> Result<Imported, ImportError> {
    let mut options = ImportOptions::default();
    set(&mut options);
    import(file.as_ref(), "file", &options)
}

/// Imports a file that must be valid.
#[track_caller]
pub(super) fn read(file: impl AsRef<[u8]>) -> Imported {
    let text = String::from_utf8_lossy(file.as_ref());
    try_read(&file).unwrap_or_else(|error| panic!("{error}:\n{text}"))
}

/// Imports a file that must be rejected, and returns the error.
#[track_caller]
pub(super) fn import_error(file: impl AsRef<[u8]>) -> ImportError {
    let text = String::from_utf8_lossy(file.as_ref());
    try_read(&file).map(|it| links(&it)).expect_err(&text)
}

/// A node's label, or else its number.
pub(super) fn name(imported: &Imported, node: u32) -> String {
    imported.particulars.labels.of(node).map_or(node.to_string(), String::from)
}

/// The links in order of node number, such as `a-b a-c`.
pub(super) fn links(imported: &Imported) -> String {
    let graph = &imported.graph;
    let ends = graph.raw_edges().iter().map(|link| [link.source(), link.target()]);
    let link = |ends: [_; 2]| ends.map(|end| name(imported, graph[end])).join("-");
    ends.map(link).collect::<Vec<_>>().join(" ")
}

/// The latencies in microseconds of the links that have one.
pub(super) fn latencies(imported: &Imported) -> Vec<u128> {
    imported
        .particulars
        .links
        .iter()
        .filter_map(|(_, properties)| Some(properties.latency?.as_micros()))
        .collect()
}

pub(super) fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

/// Encodes `text` with `u16::to_le_bytes` or `u16::to_be_bytes`.
pub(super) fn utf16(text: &str, to_bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(to_bytes).collect()
}
