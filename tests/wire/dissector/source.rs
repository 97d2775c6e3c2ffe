//! Checks the dissector's frame table and constants against the Rust source.

use std::fs;
use std::path::Path;

fn read(path: &str) -> String {
    fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(path)).unwrap()
}

/// Converts a name to snake case: `ProbeFor` becomes `probe_for`.
fn snake_case(name: &str) -> String {
    let mut result = String::new();
    for letter in name.chars() {
        if letter.is_uppercase() && !result.is_empty() {
            result.push('_');
        }
        result.extend(letter.to_lowercase());
    }
    result
}

/// The number and name of each frame in `frame.rs`. The number comes from its doc comment.
fn rust_frames() -> Vec<(usize, String)> {
    let source = read("protocol/src/datagram/frame.rs");
    let (_, rest) = source.split_once("enum Frame<'a> {\n").unwrap();
    let (variants, _) = rest.split_once("\n}").unwrap();
    let mut frames = Vec::new();
    let mut number = None;
    for line in variants.lines().map(str::trim) {
        if let Some(comment) = line.strip_prefix("/// ") {
            let digits = comment.split(':').next().unwrap();
            number = number.or(digits.parse().ok());
        } else if !line.starts_with('#') {
            let name = line.split(|c: char| !c.is_alphanumeric()).next().unwrap();
            frames.push((number.take().unwrap(), snake_case(name)));
        }
    }
    frames
}

/// The number and name of each frame in the dissector.
fn lua_frames() -> Vec<(usize, String)> {
    let source = read("scripts/gossip.lua");
    let described = source.lines().filter_map(|line| {
        let (number, rest) = line.strip_prefix("  [")?.split_once("] = frame(\"")?;
        Some((number.parse().ok()?, rest.split('"').next()?.to_owned()))
    });
    described.collect()
}

#[test]
fn frames_match_rust_source() {
    let frames = rust_frames();
    assert_eq!(frames.len(), 24);
    assert!(frames.iter().enumerate().all(|(index, (number, _))| index == *number), "{frames:?}");
    assert_eq!(
        lua_frames(),
        frames,
        "scripts/gossip.lua and protocol/src/datagram/frame.rs differ"
    );
}

/// The name and value of each upper-case constant in the dissector.
fn lua_constants() -> Vec<(String, String)> {
    let source = read("scripts/gossip.lua");
    let mut constants = Vec::new();
    for line in source.lines().filter_map(|line| line.strip_prefix("local ")) {
        let Some((names, values)) = line.split_once(" = ") else { continue };
        if !names.chars().all(|c| c.is_ascii_uppercase() || "_, ".contains(c)) {
            continue;
        }
        // A comma inside brackets does not separate values.
        let (mut depth, mut split_values) = (0, vec![String::new()]);
        for c in values.chars() {
            depth += i32::from("({".contains(c)) - i32::from(")}".contains(c));
            match c {
                ',' if depth == 0 => split_values.push(String::new()),
                c => split_values.last_mut().unwrap().push(c),
            }
        }
        let names: Vec<&str> = names.split(", ").collect();
        assert_eq!(names.len(), split_values.len(), "{line}");
        let named = names.into_iter().zip(split_values);
        constants.extend(named.map(|(name, value)| (name.to_owned(), value.trim().to_owned())));
    }
    constants
}

/// Returns the entry of the Lua table `WIDTHS` for the varint encoding of `number`. It maps the
/// prefix byte to `width`, the number of bytes that follow the prefix.
fn width_entry(number: u64, width: usize) -> String {
    let bytes = gossip_protocol::codec::encode(&number);
    assert_eq!(bytes.len(), 1 + width);
    format!("[0x{:02x}] = {width}", bytes[0])
}

/// A private constant in a file of `protocol/src/datagram`, with its value.
fn private_constant(file: &str, name: &'static str) -> (&'static str, String) {
    let source = read(&format!("protocol/src/datagram/{file}"));
    let (_, rest) = source.split_once(&format!("const {name}: ")).unwrap();
    let (_, rest) = rest.split_once(" = ").unwrap();
    (name, rest.split(';').next().unwrap().replace('_', ""))
}

#[test]
fn constants_match_rust_source() {
    use gossip_protocol::{
        ABOUT_MAX, MAGIC, RELAYS_MAX, ROUND_MS_MAX, ROUND_MS_MIN, ROUNDS_MAX, TAG_BYTES, Timing,
        VERSION,
    };
    let [first, second] = MAGIC;
    let widths = [width_entry(251, 2), width_entry(1 << 16, 4), width_entry(1 << 32, 8)].join(", ");
    let expected = [
        ("MAGIC", format!("string.char(0x{first:02x}, 0x{second:02x})")),
        ("VERSION", VERSION.to_string()),
        ("TAG_BYTES", TAG_BYTES.to_string()),
        ("RELAYS_MAX", RELAYS_MAX.to_string()),
        ("ABOUT_MAX", ABOUT_MAX.to_string()),
        private_constant("extension.rs", "SIGNAL_DATA_BYTES_MAX"),
        private_constant("extension.rs", "DATES_MAX"),
        private_constant("members.rs", "PART_BYTES"),
        private_constant("members.rs", "BUCKETS_MAX"),
        ("ROUND_MS_MIN", ROUND_MS_MIN.to_string()),
        ("ROUND_MS_MAX", ROUND_MS_MAX.to_string()),
        ("ROUNDS_MAX", ROUNDS_MAX.to_string()),
        ("HEARD_LATELY_MS", Timing::default().suspect_after.as_millis().to_string()),
        private_constant("discovery.rs", "DISCOVER_BYTES"),
        private_constant("discovery.rs", "CONTACTS_MAX"),
        private_constant("extension.rs", "ROUTE_NODES_MAX"),
        private_constant("extension.rs", "QUERY_BYTES_MAX"),
        private_constant("extension.rs", "PAGE_BYTES"),
        private_constant("transfer.rs", "CHUNK_BYTES"),
        private_constant("transfer.rs", "COPY_PATH_BYTES_MAX"),
        private_constant("transfer.rs", "FETCH_RANGES_MAX"),
        ("MESSAGE_BYTES_MAX", gossip_protocol::MESSAGE_BYTES_MAX.to_string()),
        private_constant("annotation.rs", "ANNOTATION_BYTES_MAX"),
        ("TOPIC_BYTES_MAX", gossip_protocol::Topic::BYTES_MAX.to_string()),
        private_constant("parts.rs", "PARTS_MAX"),
        ("JOINED_BYTES_MAX", u16::MAX.to_string()),
        ("WIDTHS", format!("{{ {widths} }}")),
    ];
    // These constants only affect the display, and have no counterpart in Rust.
    let display_only =
        ["UNFINISHED_MAX", "SHOWN_CHARACTERS", "SHOWN_ELEMENTS", "INFO_BYTES", "SHOWN_IN_ORDER"];
    let shared = lua_constants().into_iter().filter(|(name, _)| !display_only.contains(&&**name));
    let expected: Vec<_> = expected.map(|(name, value)| (name.to_owned(), value)).into();
    assert_eq!(shared.collect::<Vec<_>>(), expected);
}

#[test]
fn kind_of_part_matches_rust_source() {
    let (_, kind) = private_constant("parts.rs", "PART");
    assert!(read("scripts/gossip.lua").contains(&format!("[{kind}] = extension_kind(\"part\"")));
}
