//! The content and size of the help.

use crate::harness::{Lab, finish};

/// The names of all commands.
pub(crate) fn commands(lab: &Lab) -> Vec<String> {
    let help = lab.ok("--help");
    let (commands, _) = help.split_once("Help topics:\n").unwrap();
    let names = commands.lines().filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    names.map(str::to_owned).collect()
}

#[test]
fn short_help_fits_24_lines() {
    let help = Lab::new().ok("-h");
    assert!(help.lines().count() <= 24, "{help}");
    assert!(help.lines().all(|line| line.chars().count() <= 100), "{help}");
    assert_eq!(help.matches("\n  gossip ").count(), 6, "an example of each kind: {help}");
}

#[test]
#[ignore = "slow"]
fn command_help_fits_50_lines() {
    let lab = Lab::new();
    for command in commands(&lab) {
        let help = lab.ok(&format!("{command} -h"));
        assert!(help.lines().count() <= 50, "{command}: {} lines\n{help}", help.lines().count());
    }
}

#[test]
#[ignore = "slow"]
fn long_help_is_compact_and_lists_every_option() {
    let lab = Lab::new();
    for command in <gossip::internals::Cli as clap::CommandFactory>::command().get_subcommands() {
        let help = lab.ok(&format!("{command} --help"));
        assert!(help.lines().count() <= 125, "{command}: {} lines", help.lines().count());
        let listed = command.get_arguments().filter(|option| !option.is_hide_set());
        for long in listed.filter_map(clap::Arg::get_long) {
            assert!(help.contains(&format!(" --{long}")), "{command} --{long}");
        }
    }
}

#[test]
fn run_node_shows_advised_options_first() {
    let lab = Lab::new();
    let (short, long) = (lab.ok("run-node -h"), lab.ok("run-node --help"));
    for advised in ["--join <", "--partition-wait <", "--commit-interval <", "--limit <"] {
        assert!(short.contains(advised), "{advised}: {short}");
    }
    assert!(!short.contains("--seed") && long.contains("--seed <"), "{short}");
}

#[test]
fn help_command_shortens_nothing() {
    let lab = Lab::new();
    let examples = |line: &str| lab.ok(line).matches("\n  gossip simulate").count();
    assert!(examples("help simulate") > examples("simulate --help"));
}

#[test]
fn strategy_parameters_have_meanings() {
    let help = Lab::new().ok("help strategies");
    for name in gossip_sim::playground::strategy_names() {
        for meaning in name.parse::<gossip_protocol::StrategyChoice>().unwrap().meanings() {
            assert!(!meaning.is_empty() && help.contains(meaning), "{name}: {meaning}");
        }
    }
}

#[test]
#[ignore = "slow"]
fn help_fits_100_columns() {
    let lab = Lab::new();
    let pages = ["topologies", "strategies", "limits", "experiments"].map(str::to_owned);
    // The empty topic gives the top-level help.
    for topic in commands(&lab).into_iter().chain(pages).chain(["".into(), "help".into()]) {
        let help = lab.ok(&format!("help {topic}"));
        let long: Vec<&str> = help.lines().filter(|line| line.chars().count() > 100).collect();
        assert!(long.is_empty(), "{topic}: {long:#?}");
        // Only a blank line may have trailing whitespace.
        assert!(
            help.lines().all(|line| line.trim_end() == line || line.trim().is_empty()),
            "{topic}"
        );
    }
}

#[test]
fn help_topics_cover_shared_options() {
    let lab = Lab::new();
    for (page, part) in [
        ("limits", "  messages-max                100000      limit_messages_evicted\n"),
        ("limits", "  suspect-after               "),
        ("topologies", "  small-world[:K,BETA]\n"),
        ("strategies", "  push\n"),
        ("strategies", "      fanout from 1 to "),
        ("experiments", "  [[expect]]"),
    ] {
        assert!(lab.ok(&format!("help {page}")).contains(part), "{page}: {part}");
    }
    let error = lab.run("help bananas").fails_usage("no such page");
    assert!(error.contains("'bananas'"), "{error}");
}

#[test]
fn unused_global_options_are_hidden() {
    let lab = Lab::new();
    assert!(lab.ok("help kill-node").contains("--network"));
    assert!(!lab.ok("help simulate").contains("--network"));
    assert!(!lab.ok("help completions").contains("--json"));
    // A hidden option is still accepted.
    lab.ok("list-networks --network ring");
}

#[test]
fn help_says_where_the_manual_is() {
    let lab = Lab::new();
    assert!(lab.ok("--help").contains("docs/README.md"));
    let manual = "prefix/share/doc/gossip-network/manual";
    let script = format!(
        "mkdir -p prefix/bin {manual} && touch {manual}/index.html && \
         (ln \"$0\" prefix/bin || cp \"$0\" prefix/bin) && prefix/bin/gossip --help"
    );
    let shell = lab.tool("sh").args(["-c", &script, env!("CARGO_BIN_EXE_gossip")]).spawn();
    assert!(finish(shell.unwrap()).ok(&script).contains(&format!("/{manual}/index.html")));
}

#[test]
fn playground_help_names_its_own_default() {
    let topology = gossip_sim::playground::Run::introductory().topology.replace(':', " ");
    let help = Lab::new().ok("open-playground -h");
    let help = help.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(help.contains(&format!("[default: {topology}")), "{help}");
}
