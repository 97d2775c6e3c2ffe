//! Common command-line mistakes, and the advice given for each.

use serde_json::Value;

use crate::harness::{Lab, finish, path_to_program};

/// Command lines, and a part of the advice for each.
const MISTAKES: [(&[&str], &str); 44] = [
    (&["start"], "did you mean start-network"),
    (&["stop"], "did you mean stop-network"),
    (&["list"], "did you mean list-networks"),
    (&["show"], "did you mean show-network"),
    (&["send", "8", "banana"], "did you mean send-message"),
    (&["messages"], "did you mean get-messages"),
    (&["peers", "3"], "did you mean list-peers"),
    (&["sent-message", "8", "banana"], "did you mean send-message"),
    (&["show-messages", "3"], "did you mean follow-messages"),
    (&["strat-network"], "did you mean start-network"),
    (&["bananas"], "`gossip --help`"),
    (&["--version-please"], "`gossip --help`"),
    (&["send-message", "8", "ripe", "bananas"], "`gossip send-message 8 'ripe bananas'`"),
    (&["send-message", "banana", "8"], "`gossip send-message 8 banana"),
    (&["send-message"], "`gossip send-message 4 apple`"),
    (&["send-message", "8"], "`gossip send-message 4 apple`"),
    (&["send-message", "8", "-banana"], "`--`"),
    (&["send-message", "8", ""], "at least one character"),
    (&["get-messages"], "`gossip get-messages 8`"),
    (&["get-messages", "-3"], "remove the dash: 3"),
    (&["get-messages", "3", "new"], "`gossip help get-messages`"),
    (&["kill-node", "-3"], "remove the dash: 3"),
    (&["kill-node", "4", "5"], "`gossip kill-node 4,5`"),
    (&["kill-node", "6-4"], "`gossip help kill-node`"),
    (&["kill-node", "all"], "`gossip show-network"),
    (&["start-network", "-n", "-5"], "remove the dash: 5"),
    (&["start-network", "-n", "ten"], "`gossip help start-network`"),
    (&["start-network", "--nodes"], "`gossip start-network"),
    (&["start-network", "circle"], "did you mean circular"),
    (&["start-network", "RING", "32"], "--num-nodes"),
    (&["start-network", "--foregruond"], "did you mean --foreground"),
    (&["start-network", "--strategy", "fast"], "`gossip help start-network`"),
    (&["stop-network", "ring"], "`gossip stop-network --network ring`"),
    (&["trace-message"], "`gossip trace-message last`"),
    (&["trace-message", "8"], "`gossip help trace-message`"),
    (&["inject-faults", "--loss", "20"], "`gossip help inject-faults`"),
    (&["inject-faults", "--delay", "50"], "`gossip help inject-faults`"),
    (&["inject-faults"], "--loss"),
    (&["partition-network", "1-8"], "`gossip partition-network 1-8 9-16`"),
    (&["heal-network", "all"], "`gossip help heal-network`"),
    (&["wait-network"], "`gossip wait-network --quiet`"),
    (&["--network", "my net", "status"], "`gossip help status`"),
    (&["help", "me"], "`gossip --help`"),
    (&["completions", "tcsh"], "`gossip help completions`"),
];

#[test]
#[ignore = "slow"]
fn mistakes_get_advice() {
    let lab = Lab::new();
    lab.start("-n 2 --network only");
    for (words, advice) in MISTAKES {
        let line = words.join(" ");
        let error = lab.run_words(words).fails_usage(&line);
        let next = error.lines().last().unwrap();
        assert!(next.contains(advice), "{line}: {error}");
        // With `--json`, the same advice must be in the field `next`. The flag goes before the
        // first long option, or first if there is none.
        let index = words.iter().position(|word| word.starts_with("--")).unwrap_or(0);
        let run = lab.run_words([&words[..index], &["--json"], &words[index..]].concat());
        let document: Value = serde_json::from_str(&run.stderr).unwrap();
        assert_eq!((&document["exit_code"], run.code), (&2.into(), Some(2)), "{line}");
        assert!(document["next"].as_str().unwrap().contains(advice), "{line}: {document}");
    }
}

#[test]
fn only_listed_names_are_suggested() {
    let lab = Lab::new();
    let error = |line| lab.run(line).fails_usage(line);
    for line in ["start-network --topology circular -n 4", "start-network --topology=circular -n 4"]
    {
        assert!(error(line).contains("`gossip start-network circular`"), "{line}");
    }
    for line in ["start-network --loss 5%", "start-network --fanout 3", "bananas"] {
        let error = error(line);
        assert!(!error.contains("did you mean") && !error.contains("--plot"), "{error}");
    }
    assert!(!error("simulate --netwrok a").contains("--network"));
    assert!(error("status --netwrok a").contains("--network"));
    assert!(error("restructure").contains("rewire-network"));
}

#[test]
fn only_json_has_an_obvious_reason() {
    let lab = Lab::new();
    assert!(!lab.run("bananas").stderr.contains("why:"));
    let document: Value = serde_json::from_str(&lab.run("--json bananas").stderr).unwrap();
    assert_ne!(document["why"].as_str().unwrap(), "");
}

#[test]
fn invalid_value_explains_its_format() {
    let lab = Lab::new();
    let line = "run-node 1 --listen 127.0.0.1:7001 --key-file key --peer 2@localhost:7002";
    let error = lab.run(line).fails_usage(line);
    assert!(error.contains("'2@localhost:7002' for '--peer'"), "{error}");
    assert!(error.contains("NODE@IP:PORT") && !error.contains("integer"), "{error}");
}

#[test]
fn usage_errors_name_the_argument() {
    let lab = Lab::new();
    for (line, parts) in [
        ("status bananas", ["argument 'bananas'", "too many"]),
        ("status --bananas", ["option '--bananas'", "status"]),
        ("bananas", ["command 'bananas'", "--help"]),
        ("start-network -n ten", ["'ten' for '--num-nodes'", "integer"]),
        ("start-network --num-nodes", ["missing value for '--num-nodes'", "example"]),
        ("send-message 1 a --relays 17", ["'17' for '--relays'", "1 to 16"]),
        ("get-messages 1 --last 1 --last 2", ["--last", "more than once"]),
        ("status --json=yes", ["unexpected value 'yes'", "'--json'"]),
        ("completions tcsh", ["invalid value 'tcsh'", "bash, zsh"]),
        ("get-messages", ["missing required argument", "get-messages requires <"]),
    ] {
        let error = lab.run(line).fails_usage(line);
        assert!(parts.iter().all(|part| error.contains(part)), "{line}: {error}");
    }
}

#[test]
#[ignore = "needs Linux and script"]
fn hints_appear_only_on_a_terminal() {
    let lab = Lab::new();
    lab.start("circular -n 2");
    // `script` runs a command in a pseudo-terminal, where lines end with `\r\n`.
    let in_terminal = |line: &str| {
        let mut terminal = lab.tool("script");
        let line = format!("gossip {line}");
        terminal.env("PATH", path_to_program());
        terminal.args(["-qec", &line, "/dev/null"]).env("TERM", "xterm");
        finish(terminal.spawn().unwrap()).ok(&line)
    };
    let hint = "`gossip trace-message last`";
    // The message id is followed by the hint, between the escape codes for dim text and reset.
    let dimmed = in_terminal("send-message 1 a");
    assert!(dimmed.starts_with("1.1\r\n\x1b[2m") && dimmed.ends_with("\x1b[0m\r\n"), "{dimmed}");
    let plain = in_terminal("send-message 1 b --color never");
    assert!(plain.starts_with("1.2\r\n") && !plain.contains('\x1b'), "{plain}");
    assert!(dimmed.contains(hint) && plain.contains(hint), "{plain}");
    assert_eq!(in_terminal("send-message 1 c -q"), "1.3\r\n");
    assert_eq!(in_terminal("send-message 1 d --json"), "{\"format\":1,\"id\":\"1.4\"}\r\n");
    assert_eq!(lab.run("send-message 1 e").stderr, "");
    // `--color always` forces colour. The first command also marks all messages as read, so the
    // second prints a note that none is unread. `-q` suppresses that note.
    assert!(lab.ok("get-messages 1 --color always").contains("\x1b[1m1.1\x1b[0m"));
    assert!(!lab.run("get-messages 1 unread").stderr.is_empty());
    assert!(lab.run("get-messages 1 unread -q").stderr.is_empty());
}

#[test]
fn misplaced_words_lead_to_the_right_form() {
    let lab = Lab::new();
    for (line, advice) in [
        ("compare-strategies flood push", "--strategies flood,push`"),
        ("compare-strategies flood,push", "--strategies flood,push`"),
        ("compare-strategies tree push:fanout=2", "--strategies tree,push:fanout=2`"),
        ("compare-strategies random 4 flood push mesh", "--strategies flood,push,mesh`"),
        ("compare-strategies --strategy push", "--strategies?"),
        ("compare-strategies --seeds 3", "--runs?"),
        ("simulate push", "`--strategy push`"),
        ("simulate --runs 3", "--seeds?"),
        ("run-experiment a.toml --runs=3", "--seeds?"),
        ("simulate --topology random 5 -n 8", "`gossip simulate random 5`"),
        ("simulate --topology=random 5", "`gossip simulate random 5`"),
        ("simulate --topology -n 8", "`gossip simulate circular`"),
    ] {
        let error = lab.run(line).fails_usage(line);
        assert!(error.contains(advice), "{line}: {error}");
    }
    assert!(!lab.run("simulate tree:0").fails_usage("no children").contains("--strateg"));
}

#[test]
fn list_with_spaces_is_shown_with_commas() {
    let lab = Lab::new();
    for (line, advice) in [
        ("compare-strategies --strategies flood push", "--strategies flood,push"),
        ("compare-strategies --strategies flood, push", "--strategies flood,push"),
        ("compare-strategies random 4 --strat=flood tree", "--strategies flood,tree"),
        (
            "compare-strategies --strategies flood tree push mesh",
            "--strategies flood,tree,push,mesh",
        ),
        ("compare-strategies --strategies flood tree random 4", "--strategies flood,tree"),
        ("simulate --kill 3 5 random 4", "--kill 3,5"),
        ("simulate --kill 3 5-7", "--kill 3,5-7"),
        ("simulate --uplink 1Mbit 1Gbit", "--uplink 1Mbit,1Gbit"),
        ("simulate file:a.csv --columns 1 2", "--columns 1,2"),
        ("inject-faults --from 1 2 --loss 5%", "--from 1,2"),
        ("add-node --peers 1 2", "--peers 1,2"),
    ] {
        let error = lab.run(line).fails_usage(line);
        assert!(error.contains(advice) && !error.contains("--strategy "), "{line}: {error}");
    }
}

#[test]
fn unrelated_error_gets_no_advice_on_commas() {
    let lab = Lab::new();
    for line in ["simulate --kill 3 5 --json=yes", "simulate random 4 100 --kill 3 5"] {
        let error = lab.run(line).fails_usage(line);
        assert!(!error.contains("--kill 3,5"), "{line}: {error}");
    }
}

#[test]
fn list_item_read_as_topology_gets_a_warning() {
    let lab = Lab::new();
    let run =
        |words| lab.run(&format!("compare-strategies {words} -n 8 --runs 1 --seed 1 --csv -"));

    let doubtful = run("--strategies flood tree");
    let clear = run("tree --strategies flood");
    assert!(doubtful.stderr.contains("--strategies flood,tree"), "{doubtful:?}");
    assert_eq!(clear.stderr, "");
    assert_eq!(doubtful.ok("topology last"), clear.ok("topology first"));

    assert_eq!(run("--strategies flood random 4").stderr, "");
}

#[test]
fn count_as_topology_leads_to_num_nodes() {
    let lab = Lab::new();
    for command in [
        "start-network",
        "simulate",
        "compare-strategies",
        "open-playground",
        "aggregate-network sum --simulated",
    ] {
        for words in ["32", "32 circular", "random:3 32", "random 3 32"] {
            let line = format!("{command} {words}");
            let error = lab.run(&line).fails_usage(&line);
            assert!(error.contains("--num-nodes 32"), "{line}: {error}");
        }
    }
}

#[test]
fn missing_text_leads_to_stdin() {
    let error = Lab::new().run("send-message 4").fails_usage("no text");
    assert!(error.contains("`-`") && error.contains("stdin"), "{error}");
}
