//! Generates the table of `docs/reference/options.md` from the definition of `run-node`.

use clap::{Arg, CommandFactory};
use gossip::internals::Cli;

use crate::generated;

/// The sections that explain an option, relative to `docs/`.
const GUIDES: [(&str, &str); 27] = [
    ("advertise", "operate/deployment.md#port-mapping"),
    ("api", "embed/http-api.md"),
    ("api-token-file", "embed/http-api.md#tokens"),
    ("batch", "internals/protocol.md#batching"),
    ("cluster", "operate/security.md#cluster-labels"),
    ("commit-interval", "operate/storage.md#commit-interval"),
    ("history-bytes-max", "operate/storage.md#history"),
    ("data-dir", "operate/storage.md"),
    ("encrypt", "operate/security.md#encryption"),
    ("events", "operate/troubleshooting.md#logs"),
    ("gap-timeout", "embed/reading.md#gaps"),
    ("handover-timeout", "embed/sending.md#stopping-a-node"),
    ("join", "operate/deployment.md#join-a-cluster"),
    ("key-file", "operate/security.md#rotating-the-key"),
    ("limit", "reference/limits.md#limits-and-timings-that-you-can-set"),
    ("log-level", "operate/troubleshooting.md#logs"),
    ("member-table", "embed/values-and-members.md#members"),
    ("metrics", "reference/metrics.md"),
    ("min-members", "embed/reading.md#cut-off-and-caught-up"),
    ("offload", "reference/limits.md#datagram-size"),
    ("partition-wait", "embed/reading.md#waiting-through-a-partition"),
    ("retention-age", "embed/sending.md#retention"),
    ("slow-peers", "embed/sending.md#when-a-send-waits"),
    ("spool-bytes-max", "embed/reading.md#slow-followers"),
    ("strategy", "operate/deployment.md#choosing-a-strategy"),
    ("tag", "embed/values-and-members.md#tags"),
    ("timing", "reference/limits.md#limits-and-timings-that-you-can-set"),
];

/// The option as it is typed, with a link to its guide.
fn usage(option: &Arg) -> String {
    let value = option.get_value_names().map_or("", |names| names[0].as_str());
    let usage = match option.get_long() {
        Some(name) if option.is_require_equals_set() => format!("`--{name}[={value}]`"),
        Some(name) => format!("`--{name} {value}`"),
        None => format!("`{value}`"),
    };

    match GUIDES.iter().find(|(name, _)| option.get_long() == Some(name)) {
        Some((_, guide)) => format!("[{usage}](../{guide})"),
        None => usage,
    }
}

fn row(option: &Arg) -> String {
    let help = option.get_long_help().or(option.get_help()).unwrap().to_string();
    let help = help.replace("\n\n", ". ");
    let help = help.split(". Also set by ").next().unwrap();
    let (before, rest) = help.split_once(" [default: ").unwrap_or((help, "none]"));
    let (stated, after) = rest.split_once(']').unwrap();
    let meaning = format!("{before}{after}");
    let default = match option.get_default_values() {
        [value] => value.to_str().unwrap(),
        _ if option.is_required_set() => "required",
        _ => stated,
    };

    let variable = format!("`{}`", option.get_env().unwrap().display());
    let cells = [&usage(option), &variable, default, &meaning].map(|it| it.replace('|', "\\|"));
    format!("| {} |\n", cells.join(" | "))
}

#[test]
fn options_page_is_up_to_date() {
    let program = Cli::command();
    let options: Vec<&Arg> = program.find_subcommand("run-node").unwrap().get_arguments().collect();
    for (name, _) in GUIDES {
        assert!(options.iter().any(|option| option.get_long() == Some(name)), "{name}");
    }

    let rows: String = options.into_iter().map(row).collect();
    let table = format!("\n| Option | Variable | Default | Meaning |\n|---|---|---|---|\n{rows}");
    generated::assert_up_to_date("docs/reference/options.md", &table);
}
