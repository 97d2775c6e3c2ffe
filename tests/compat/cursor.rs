//! The program still reads the cursor files that earlier releases wrote.

use std::fs;

use crate::harness::Lab;

/// Written after messages 1.1, 1.2 and 2.1@2 of topic `fruit`.
const FORMAT_1: &str = include_str!("stored/cursor-1.json");

#[test]
fn reads_format_1() {
    let lab = Lab::new();
    lab.start("circular -n 2");
    for text in ["apple", "pear", "plum"] {
        lab.ok(&format!("send-message 1 --topic fruit {text}"));
    }
    let first_after = |cursor: &str| {
        fs::write(lab.directory().join("cursor"), cursor).unwrap();
        lab.json("follow-messages 1 --topic fruit --cursor cursor --from now -n 1")["text"].clone()
    };
    // The cursor's timestamps are older than this network's messages. That shows that it is from an
    // earlier network with the same message ids, so reading starts from the beginning.
    assert_eq!(first_after(FORMAT_1), "apple");
    // Move the hexadecimal timestamps into the future. Reading then resumes after message 1.2.
    assert_eq!(first_after(&FORMAT_1.replace(r#""stamp_time":"1"#, r#""stamp_time":"f"#)), "plum");
}
