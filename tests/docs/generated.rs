//! Checks generated documentation, or rewrites it if `GOSSIP_WRITE_DOCS` is set.

use std::path::Path;
use std::{env, fs};

/// Separates a page's hand-written start from the generated rest. A file without this mark is
/// entirely generated.
const MARK: &str =
    "<!-- The rest is generated: GOSSIP_WRITE_DOCS=1 cargo test --test docs up_to_date -->\n";

/// Asserts that the generated part of `file` equals `generated`.
#[track_caller]
pub(crate) fn assert_up_to_date(file: &str, generated: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(file);
    let found = fs::read_to_string(&path).unwrap_or_default();
    let head = found.find(MARK).map_or("", |offset| &found[..offset + MARK.len()]);
    let wanted = format!("{head}{generated}");
    if env::var_os("GOSSIP_WRITE_DOCS").is_some() {
        return fs::write(path, wanted).unwrap();
    }
    assert!(
        found == wanted,
        "{file} is out of date; run `GOSSIP_WRITE_DOCS=1 cargo test --test docs up_to_date`"
    );
}
