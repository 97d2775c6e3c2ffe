//! What a person sees on a terminal: colours, and lines that fit.

use crate::harness::Lab;

#[test]
fn a_node_has_one_colour_in_terminal_picture_and_page() {
    let lab = Lab::new();
    lab.start("circular -n 3");
    for line in ["send-message 1 apple", "wait-message last", "kill-node 3"] {
        lab.ok(line);
    }
    for line in ["show-network", "list-peers 1", "get-messages 2", "trace-message last"] {
        assert!(lab.ok(&format!("{line} --color always")).contains("38;5;166m2\x1b[0m"), "{line}");
        assert!(!lab.ok(line).contains('\x1b'), "{line}");
    }
    // Colour 166 of a terminal.
    let picture = lab.ok("plot-network -");
    assert!(picture.lines().any(|line| line.starts_with("  2 [") && line.contains("#d75f00")));
    assert!(lab.ok("trace-message last --html -").contains("\"colour\":\"#d75f00\""));
    assert!(lab.ok("show-network --color always").contains("\x1b[31mdown\x1b[0m"));
}
