//! Mistakes that newcomers make on the command line, and the three lines that answer each.

use serde_json::Value;

use crate::harness::{Lab, finish};

/// Command lines, and a part of the advice for each.
const MISTAKES: [(&[&str], &str); 44] = [
    (&["start"], "you may mean start-network"),
    (&["stop"], "you may mean stop-network"),
    (&["list"], "you may mean list-networks"),
    (&["show"], "you may mean show-network"),
    (&["send", "8", "banana"], "you may mean send-message"),
    (&["messages"], "you may mean get-messages"),
    (&["peers", "3"], "you may mean list-peers"),
    (&["sent-message", "8", "banana"], "you may mean send-message"),
    (&["show-messages", "3"], "you may mean get-messages"),
    (&["strat-network"], "you may mean start-network"),
    (&["bananas"], "`gossip --help` lists all commands"),
    (&["--version-please"], "`gossip --help` lists all commands and options"),
    (&["send-message", "8", "ripe", "bananas"], "`gossip send-message 8 \"ripe bananas\"`"),
    (&["send-message", "banana", "8"], "`gossip send-message 8 banana`"),
    (&["send-message"], "for example `gossip send-message 4 apple`"),
    (&["send-message", "8"], "for example `gossip send-message 4 apple`"),
    (&["send-message", "8", "-banana"], "put `--` before it"),
    (&["send-message", "8", ""], "at least one character"),
    (&["get-messages"], "for example `gossip get-messages 8`"),
    (&["get-messages", "-3"], "leave out the dash: 3"),
    (&["get-messages", "3", "new"], "`gossip help get-messages`"),
    (&["kill-node", "-3"], "leave out the dash: 3"),
    (&["kill-node", "4", "5"], "`gossip kill-node 4,5`"),
    (&["kill-node", "6-4"], "`gossip help kill-node`"),
    (&["kill-node", "all"], "`gossip help kill-node`"),
    (&["start-network", "-n", "-5"], "leave out the dash: 5"),
    (&["start-network", "-n", "ten"], "`gossip help start-network`"),
    (&["start-network", "--nodes"], "for example `gossip start-network"),
    (&["start-network", "circle"], "you may mean circular"),
    (&["start-network", "RING", "32"], "--num-nodes says how many"),
    (&["start-network", "--foregruond"], "you may mean --foreground"),
    (&["start-network", "--strategy", "fast"], "`gossip help start-network`"),
    (&["stop-network", "ring"], "`gossip stop-network --network ring`"),
    (&["trace-message"], "for example `gossip trace-message last`"),
    (&["trace-message", "8"], "`gossip help trace-message`"),
    (&["inject-faults", "--loss", "20"], "`gossip help inject-faults`"),
    (&["inject-faults", "--delay", "50"], "`gossip help inject-faults`"),
    (&["inject-faults"], "give at least one of --loss"),
    (&["partition-network", "1-8"], "for example `gossip partition-network 1-8 9-16`"),
    (&["heal-network", "all"], "`gossip help heal-network`"),
    (&["wait-network"], "for example `gossip wait-network --quiet`"),
    (&["--network", "my net", "status"], "`gossip help status`"),
    (&["help", "me"], "lists the commands and the pages"),
    (&["completions", "tcsh"], "`gossip help completions`"),
];

#[test]
fn mistakes_are_answered_in_three_lines_with_advice() {
    let lab = Lab::new();
    lab.start("-n 2 --network only");
    for (words, advice) in MISTAKES {
        let line = words.join(" ");
        let error = lab.run_words(words).misuses(&line);
        let next = error.lines().last().unwrap();
        assert!(next.contains(advice), "{line}: {error}");
        // The same for a program.
        let at = words.iter().position(|word| word.starts_with("--")).unwrap_or(0);
        let run = lab.run_words([&words[..at], &["--json"], &words[at..]].concat());
        let document: Value = serde_json::from_str(&run.stderr).unwrap();
        assert_eq!((&document["exit_code"], run.code), (&2.into(), Some(2)), "{line}");
        assert!(document["next"].as_str().unwrap().contains(advice), "{line}: {document}");
    }
}

#[test]
fn a_newcomer_is_told_what_may_come_next_and_nobody_else_is() {
    let lab = Lab::new();
    lab.start("circular -n 2");
    let in_terminal = |line: &str| {
        let mut terminal = lab.tool("script");
        let line = format!("{} {line}", env!("CARGO_BIN_EXE_gossip"));
        terminal.args(["-qec", &line, "/dev/null"]).env("TERM", "xterm");
        finish(terminal.spawn().unwrap()).ok(&line)
    };
    let hint = "`gossip trace-message last` shows how it spreads";
    assert_eq!(in_terminal("send-message 1 a"), format!("1.1\r\n\x1b[2m{hint}\x1b[0m\r\n"));
    assert_eq!(in_terminal("send-message 1 b --color never"), format!("1.2\r\n{hint}\r\n"));
    assert_eq!(in_terminal("send-message 1 c -q"), "1.3\r\n");
    assert_eq!(in_terminal("send-message 1 d --json"), "{\"format\":1,\"id\":\"1.4\"}\r\n");
    assert_eq!(lab.run("send-message 1 e").stderr, "");
    // Colours where they are asked for, and remarks where they are not unwanted.
    assert!(lab.ok("get-messages 1 --color always").contains("\x1b[1m1.1\x1b[0m"));
    assert!(!lab.run("get-messages 1 unread").stderr.is_empty());
    assert!(lab.run("get-messages 1 unread -q").stderr.is_empty());
}
