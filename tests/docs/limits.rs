//! Generates the reference tables of `docs/reference/limits.md` from `Limits` and `Timing`.

use std::time::Duration;

use gossip_protocol::{ConfigError, Limits, NodeOptions, Statistics, Timing};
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
    description: String,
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
        let Some((description, rest)) = docs.split_once(&format!(" Default: {default}.")) else {
            panic!("the docs of {field} must state `Default: {default}.`");
        };
        let counter = rest.strip_prefix(" Counter: `").and_then(|rest| rest.strip_suffix("`."));
        assert!(
            rest.is_empty() || Statistics::declared().any(|it| Some(it.name()) == counter),
            "the docs of {field} name no existing counter:{rest}"
        );
        let (counter, description) = (counter.map(str::to_owned), description.to_owned());
        Setting { field: field.clone(), default, counter, description }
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
        description:
            "How long [a new cluster waits](../embed/delivery.md#the-wait-of-a-new-cluster) for running \
                      members to find it. At most 1h."
                .into(),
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

#[test]
fn tables_are_up_to_date() {
    let (limits, timing) = (settings::<Limits>(), timings());
    // Descriptions refer to other options by field name, but the page is about the command line.
    let describe = |setting: &Setting| {
        limits.iter().chain(&timing).fold(setting.description.clone(), |text, other| {
            text.replace(&format!("`{}`", other.field), &format!("`{}`", other.name()))
        })
    };
    let limit_row = |limit: &Setting| {
        let minimum = format_value(&json!(minimum(&limit.field)));
        let counter = limit.counter.as_ref().map_or("none".into(), |name| format!("`{name}`"));
        let (name, default, description) = (limit.name(), &limit.default, describe(limit));
        format!("| `{name}` | {default} | {minimum} | {counter} | {description} |\n")
    };
    let timing_row = |setting: &Setting| {
        format!("| `{}` | {} | {} |\n", setting.name(), setting.default, describe(setting))
    };
    // Check the minimum that the text below states, with `late_tick` as an example of an interval.
    let too_short = Timing { late_tick: Duration::from_micros(999), ..Timing::default() };
    assert!(too_short.validate().is_err(), "the page states a minimum of 1ms");
    assert_eq!(Timing { late_tick: Duration::from_millis(1), ..too_short }.validate(), Ok(()));

    let tables = format!(
        "\n## Limits\n\n\
         Set with `--limit NAME=VALUE`. Minimums are for one node with otherwise default limits.\n\n\
         | Name | Default | Minimum | Counter | Description |\n|---|---|---|---|---|\n{}\
         \n## Intervals\n\n\
         Set with `--timing NAME=VALUE`. The minimum of every interval is 1ms, and a `-min` must not\n\
         exceed its `-max`. Typical ranges assume RTTs of up to a few tens of milliseconds.\n\n\
         | Name | Default | Description |\n|---|---|---|\n{}",
        limits.iter().map(limit_row).collect::<String>(),
        timing.iter().map(timing_row).collect::<String>(),
    );
    generated::assert_up_to_date("docs/reference/limits.md", &tables);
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
