//! Terminal output: colours and line widths.

use crate::harness::{Lab, finish, path_to_program};
use crate::help::commands;

/// Runs a script in a terminal of this width, and returns what it shows.
fn in_terminal(lab: &Lab, width: usize, script: &str) -> String {
    // The `script` program runs a command in a pseudo-terminal.
    let mut terminal = lab.tool("script");
    terminal.args(["-qec", &format!("set -e; stty cols {width}; {script}"), "/dev/null"]);
    terminal.env("PATH", path_to_program()).env("NO_COLOR", "1");
    finish(terminal.spawn().unwrap()).ok(script)
}

/// Returns the lines of a script's output that are too long for a terminal of this width.
fn overlong_lines(lab: &Lab, width: usize, script: &str) -> Vec<String> {
    let shown = in_terminal(lab, width, script);
    shown.lines().filter(|line| line.chars().count() > width).map(str::to_owned).collect()
}

#[test]
#[ignore = "needs Linux and script"]
fn help_fits_40_and_80_columns() {
    let lab = Lab::new();
    // The empty topic, `''`, gives the top-level help.
    let topics = commands(&lab).join(" ") + " topologies strategies limits experiments ''";
    for width in [40, 80] {
        let mut long = overlong_lines(
            &lab,
            width,
            &format!("gossip -h; for it in {topics}; do gossip help $it; done"),
        );
        // A single word and clap's usage line cannot be wrapped.
        long.retain(|line| line.trim().contains(' ') && !line.starts_with("Usage: "));
        assert!(long.is_empty(), "{width}: {long:#?}");
    }
}

#[test]
#[ignore = "needs Linux and script"]
fn results_fit_40_columns() {
    let lab = Lab::new();
    lab.start("-n 8");
    let lines = [
        "send-message 1 apple",
        "wait-message last",
        "status",
        "list-networks",
        "show-network",
        "list-peers 1",
        "trace-message last",
        "simulate -n 50",
        "compare-strategies -n 20 --strategies flood,tree --runs 2",
    ];
    let long = overlong_lines(&lab, 40, &lines.map(|line| format!("gossip -q {line}")).join("; "));
    assert!(long.is_empty(), "{long:#?}");
}

#[test]
#[ignore = "needs Linux and script"]
fn every_part_of_a_split_table_names_both_axes() {
    let lab = Lab::new();
    let study = "topology = [\"random 3\", \"random 6\"]\nloss = [\"0%\", \"20%\"]\n\
                 num-nodes = 20\nrepair = \"off\"\nseeds = 2\n";
    std::fs::write(lab.directory().join("study.toml"), study).unwrap();

    let parts = |width| {
        let script = format!("gossip -q run-experiment study.toml --out {width}");
        let shown = in_terminal(&lab, width, &script);
        let headings = Vec::from_iter(shown.lines().filter(|it| it.starts_with("topology ")));
        assert!(headings.iter().all(|it| it.split_whitespace().nth(1) == Some("loss")), "{shown}");
        headings.len()
    };
    assert!(parts(60) > parts(300));
}

#[test]
#[ignore = "needs Linux and script"]
fn paths_are_shortened_only_for_a_terminal() {
    let lab = Lab::new();
    lab.start("line -n 10 --overlay fixed");
    lab.ok("send-message 1 apple");
    lab.ok("wait-message last");
    for (rest, overlong) in [("", 0), ("--all-paths", 1), ("| cat", 1)] {
        let long = overlong_lines(&lab, 40, &format!("gossip get-messages 10 {rest}"));
        assert_eq!(long.len(), overlong, "{rest}: {long:?}");
    }
}

#[test]
fn node_colours_match_across_outputs() {
    let lab = Lab::new();
    lab.start("circular -n 3");
    for line in ["send-message 1 apple", "wait-message last", "kill-node 3"] {
        lab.ok(line);
    }
    // Node 2 has colour 166 of the 256-colour palette.
    for line in ["show-network", "list-peers 1", "get-messages 2", "trace-message last --full"] {
        assert!(lab.ok(&format!("{line} --color always")).contains("38;5;166m2\x1b[0m"), "{line}");
        assert!(!lab.ok(line).contains('\x1b'), "{line}");
    }
    // #d75f00 is terminal colour 166.
    let picture = lab.ok("plot-network -");
    assert!(picture.lines().any(|line| line.starts_with("  2 [") && line.contains("#d75f00")));
    assert!(lab.ok("trace-message last --html -").contains("\"colour\":\"#d75f00\""));
    assert!(lab.ok("show-network --color always").contains("\x1b[31mdown\x1b[0m"));
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "needs script"]
fn errors_and_hints_wrap_around_commands() {
    let lab = Lab::new();
    let start = format!("gossip start-network line -n 2 --ports-origin {}", lab.ports_origin());
    let script = format!("gossip get-messages 1 || {start}; {start} > /dev/null || true");
    assert_eq!(overlong_lines(&lab, 40, &script), [""; 0]);
    let long = overlong_lines(&lab, 40, "gossip start-network --topology small-world || true");
    assert_eq!(long.concat().trim(), "`gossip start-network small-world`");
}

#[test]
#[ignore = "needs Linux and script"]
fn spinner_does_not_share_the_terminal_with_lines() {
    let lab = Lab::new();
    lab.start("line -n 2");
    // The second line comes after the delay with which a spinner appears.
    let lines = "(echo a; sleep 2; echo b)";

    for (script, has_spinner) in [
        (format!("{lines} | script -qec 'gossip send-message 1 - > ids' /dev/null"), false),
        (format!("script -qec '{lines} | gossip send-message 1 -' /dev/null"), false),
        (format!("script -qec '{lines} | gossip send-message 1 - > ids' /dev/null"), true),
    ] {
        let mut shell = lab.tool("sh");
        shell.args(["-c", &script]).env("PATH", path_to_program()).env("TERM", "xterm");
        let shown = finish(shell.spawn().unwrap()).ok(&script);

        // Only a spinner erases its line.
        assert_eq!(shown.contains("\x1b[2K"), has_spinner, "{script}: {shown:?}");
    }
}
