//! Generates the last tables of `docs/reference/limits.md` from constants and `gossip help limits`,
//! and checks that help against the docs of `Limits` and `Timing`.

use std::time::Duration;

use gossip_node::discovery::SEEDS_MAX;
use gossip_protocol::members::{TAG_BYTES_MAX, TAGS_MAX};
use gossip_protocol::{
    ClusterOptions, ConfigError, Limits, NodeOptions, RELAYS_MAX, Security, Statistics, Timing,
    Topic,
};
use schemars::{JsonSchema, schema_for};
use serde::Serialize;
use serde_json::{Value, json};

use crate::generated;
use crate::harness::Lab;

/// One option of `--limit` or `--timing`.
struct Setting {
    /// The name of the Rust field.
    field: String,
    default: String,
    /// The counter that records how often the limit was hit, if there is one.
    counter: Option<String>,
}

impl Setting {
    /// The option's name on the command line.
    fn name(&self) -> String {
        self.field.replace('_', "-")
    }
}

/// Formats an integer with thousands separators, or a duration as the command line accepts it.
fn format_value(value: &Value) -> String {
    if let Some(number) = value.as_u64() {
        let digits = number.to_string();
        let groups = digits.as_bytes().rchunks(3).rev().map(String::from_utf8_lossy);
        return groups.collect::<Vec<_>>().join(",");
    }
    match serde_json::from_value::<Duration>(value.clone()).unwrap().as_millis() {
        ms if ms.is_multiple_of(1_000) => format!("{}s", ms / 1_000),
        ms => format!("{ms}ms"),
    }
}

/// Reads the fields of `T` from its schema. Each field's doc comment must end with
/// `Default: VALUE.`, stating the actual default, optionally followed by `Counter:` and the name of
/// an existing counter.
fn settings<T: Default + JsonSchema + Serialize>() -> Vec<Setting> {
    let (schema, defaults) = (schema_for!(T).to_value(), json!(T::default()));
    let setting = |(field, default): (&String, &Value)| {
        let docs = schema["properties"][field]["description"].as_str().unwrap();
        let docs = docs.split_whitespace().collect::<Vec<_>>().join(" ");
        let default = format_value(default);
        let Some((_, rest)) = docs.split_once(&format!(" Default: {default}.")) else {
            panic!("the docs of {field} must state `Default: {default}.`");
        };
        let counter = rest.strip_prefix(" Counter: `").and_then(|rest| rest.strip_suffix("`."));
        assert!(
            rest.is_empty() || Statistics::declared().any(|it| Some(it.name()) == counter),
            "the docs of {field} name no existing counter:{rest}"
        );
        Setting { field: field.clone(), default, counter: counter.map(str::to_owned) }
    };
    defaults.as_object().unwrap().iter().map(setting).collect()
}

/// One option of `--timing` is a field of `NodeOptions`.
fn timings() -> Vec<Setting> {
    let mut timings = settings::<Timing>();
    timings.push(Setting {
        field: "discovery_time".into(),
        default: format_value(&json!(NodeOptions::default().discovery_time)),
        counter: None,
    });
    timings
}

/// The smallest value of a limit that a single node accepts, with all others at their defaults.
fn minimum(field: &str) -> u64 {
    let mut limits = json!(Limits::default());
    // Try the value 1. If that is too small, the error gives the minimum.
    limits[field] = json!(1);
    match serde_json::from_value::<Limits>(limits).unwrap().validate() {
        Ok(()) => 1,
        Err(ConfigError::TooSmall { least, .. }) => least,
        Err(error) => panic!("{error}"),
    }
}

/// The names and meanings under a heading of `gossip help limits`.
fn section(help: &str, heading: &str) -> Vec<(String, String)> {
    let lines = help.lines().skip_while(|line| !line.starts_with(&format!("{heading} (")));
    let mut rows: Vec<(String, String)> = Vec::new();
    for line in lines.skip(1).take_while(|line| !line.is_empty()) {
        match line.strip_prefix("     ") {
            Some(words) => rows.last_mut().unwrap().1.push_str(words),
            None => rows.push((line.split_whitespace().next().unwrap().into(), String::new())),
        }
    }
    assert!(!rows.is_empty(), "{heading}");
    rows
}

fn inputs_table() -> String {
    let tag_kib = TAG_BYTES_MAX / 1_024;
    let rows = [
        ("Topic", format!("{} bytes", Topic::BYTES_MAX)),
        ("Node name", format!("{} bytes", ClusterOptions::NAME_BYTES_MAX)),
        ("Cluster label", format!("{} bytes", Security::LABEL_BYTES_MAX)),
        ("Tags of a node", format!("{TAGS_MAX}, with {tag_kib} KiB in all")),
        ("`--join` options", SEEDS_MAX.to_string()),
        ("`--relays`", RELAYS_MAX.to_string()),
    ];
    let rows: String = rows.iter().map(|(input, max)| format!("| {input} | {max} |\n")).collect();
    format!("| Input | Maximum |\n|---|---|\n{rows}")
}

#[test]
fn tables_are_up_to_date() {
    let help = Lab::new().ok("help limits");
    let all: Vec<Setting> = settings::<Limits>().into_iter().chain(timings()).collect();
    let find = |name: &str| all.iter().find(|setting| setting.name() == name).unwrap();

    let limit_row = |(name, meaning): (String, String)| {
        let Setting { field, default, counter } = find(&name);
        let minimum = format_value(&json!(minimum(field)));
        let counter = counter.as_ref().map(|name| format!(" (`{name}`)")).unwrap_or_default();
        format!("| `{name}` | {default} | {minimum} |{meaning}{counter} |\n")
    };
    let timing_row = |(name, meaning): (String, String)| {
        format!("| `{name}` | {} |{meaning} |\n", find(&name).default)
    };
    let tables = |limits: &str, timings: &str| {
        format!(
            "| `--limit` | Default | Minimum | What it limits, and what happens at it |\n\
             |---|---|---|---|\n{}\n\
             | `--timing` | Default | Meaning |\n|---|---|---|\n{}",
            section(&help, limits).into_iter().map(limit_row).collect::<String>(),
            section(&help, timings).into_iter().map(timing_row).collect::<String>(),
        )
    };

    // Check the minimum that the text below states, with `late_tick` as an example of an interval.
    let too_short = Timing { late_tick: Duration::from_micros(999), ..Timing::default() };
    assert!(too_short.validate().is_err(), "the page states a minimum of 1ms");
    assert_eq!(Timing { late_tick: Duration::from_millis(1), ..too_short }.validate(), Ok(()));

    let text = format!(
        "\n### Inputs\n\nA larger value is refused.\n\n{}\n\
         ## Limits and timings that you can set\n\n\
         A time takes a unit (`us`, `ms`, `s`, `min`, `h` or `d`), and is at least 1ms. A value below its\n\
         minimum is raised, with a warning. The minimums shown are those of a single node.\n\n{}\n\
         ## Protocol tuning\n\n\
         These are for experiments, and a cluster should not need them. The API documentation of `Limits`\n\
         and `Timing` gives the trade-off and typical range of each.\n\n{}",
        inputs_table(),
        tables("Limits", "Timings"),
        tables("Tuning limits", "Tuning timings"),
    );
    generated::assert_up_to_date("docs/reference/limits.md", &text);
}

#[test]
fn help_lists_every_option() {
    let help = Lab::new().ok("help limits");
    for setting in settings::<Limits>().into_iter().chain(timings()) {
        let mut expected = vec![setting.name(), setting.default.replace(',', "")];
        expected.extend(setting.counter);
        assert!(
            help.lines()
                .any(|line| line.split_whitespace().eq(expected.iter().map(String::as_str))),
            "{expected:?}"
        );
    }
}
