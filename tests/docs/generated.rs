//! Documents that are made from the program: compared with it, or written anew where `GOSSIP_WRITE_DOCS` is set.

use std::path::Path;
use std::{env, fs};

/// People write what stands above this line of a page. A file without it is generated as a whole.
const MARK: &str =
    "<!-- The rest is generated: GOSSIP_WRITE_DOCS=1 cargo test --test docs up_to_date -->\n";

#[track_caller]
pub(crate) fn holds(file: &str, generated: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(file);
    let found = fs::read_to_string(&path).unwrap_or_default();
    let head = found.find(MARK).map_or("", |at| &found[..at + MARK.len()]);
    let wanted = format!("{head}{generated}");
    if env::var_os("GOSSIP_WRITE_DOCS").is_some() {
        return fs::write(path, wanted).unwrap();
    }
    assert!(
        found == wanted,
        "{file} is out of date: `GOSSIP_WRITE_DOCS=1 cargo test --test docs up_to_date` writes it"
    );
}
