//! The text and the JSON that `simulate` prints of one run.

use std::time::Duration;

use gossip_protocol::{Counters, StrategyChoice};
use gossip_sim::simulator::experiment::{Course, Ending, Experiment, Outcome, REACHED, Until};

use super::incident_text;
use crate::api;
use crate::cli::Error;
use crate::cli::args::strategy_options;
use crate::cli::args::topology_choice::Chosen;
use crate::cli::render::columns::{self, table};
use crate::cli::render::fault_text::effect_text;
use crate::cli::render::time_text::{self, micros};
use crate::cli::render::{count, percent};
use crate::cli::study::case::{Case, World};

/// The most lines of a curve, or messages, that are shown to people.
const LINES_MAX: u32 = 20;
/// A bar of this length means every node.
const BAR: f64 = 40.0;
/// The shares of deliveries whose times are told.
const SHARES: [(&str, f64); 4] = [("p50", 0.5), ("p90", 0.9), ("p99", 0.99), ("max", 1.0)];

/// The network and its conditions.
#[derive(Debug)]
pub(crate) struct Setting<'a> {
    pub(crate) chosen: &'a Chosen,
    /// The seeds, in words: `seed 7`.
    pub(crate) seeds: String,
    pub(crate) experiment: Experiment,
    pub(crate) world: World,
}

impl<'a> Setting<'a> {
    /// That of a case, in the run of a seed.
    pub(crate) fn of(case: &'a Case, seed: u64, seeds: String) -> Result<Self, Error> {
        let Case { conditions, strategy, chosen, hop_times, world, .. } = case;
        let mut experiment = conditions.experiment(*strategy, chosen, seed)?;
        experiment.hop_times.clone_from(hop_times);
        // Processes hold nothing back unless they are told to.
        if *world == World::Processes && !conditions.timeline.has_delay() {
            experiment.latency = Duration::ZERO;
        }
        Ok(Self { chosen, seeds, experiment, world: *world })
    }

    /// For people.
    pub(crate) fn headline(&self) -> String {
        let Self { seeds, experiment, .. } = self;
        let relays = match experiment.spreading.strategy == StrategyChoice::default() {
            true => format!(", relays limit {}", experiment.relays),
            // No other strategy heeds it.
            false => String::new(),
        };
        let spreading = strategy_options::text(&experiment.spreading);
        format!("{} by {spreading}{relays}, {seeds}", self.messages())
    }

    /// The same where several strategies have it in common.
    pub(crate) fn common_headline(&self) -> String {
        let switches = strategy_options::switches_text(&self.experiment.spreading);
        format!("{}{switches}, {}", self.messages(), self.seeds)
    }

    /// How many messages on how many nodes, and how fast their links are.
    fn messages(&self) -> String {
        let Self { chosen, experiment, .. } = self;
        let latency = time_text::span(experiment.latency);
        let hop = match self.world {
            World::Processes if experiment.latency.is_zero() => "processes".into(),
            World::Processes => format!("processes, {latency} more a hop"),
            World::Simulated if experiment.hop_times.is_empty() => format!("{latency} a hop"),
            World::Simulated => "hops as measured".into(),
        };
        let effect = effect_text(&experiment.effect);
        let warm_up = match experiment.warm_up {
            0 if experiment.skips_greetings() => " without first greetings".into(),
            0 => String::new(),
            _ => " after a warm-up".into(),
        };
        format!(
            "{}: {}{}{warm_up} on {} ({})",
            chosen.text(),
            count(experiment.messages, "message"),
            experiment.from.map_or(String::new(), |node| format!(" from node {node}")),
            count(chosen.nodes(), "node"),
            if effect.is_empty() { hop } else { format!("{hop}, {effect}") },
        )
    }

    /// For programs.
    pub(crate) fn json(&self) -> api::Conditions {
        let Self { chosen, experiment, .. } = self;
        api::Conditions {
            topology: chosen.json(),
            node_count: chosen.nodes(),
            message_count: experiment.messages,
            warm_up: experiment.warm_up,
            from: experiment.from,
            interval_us: micros(experiment.interval),
            relays: experiment.relays,
            spreading: strategy_options::json(&experiment.spreading),
            delay_us: micros(experiment.latency),
            jitter_us: micros(experiment.effect.jitter),
            loss: experiment.effect.loss,
            until: if experiment.until == Until::Covered { "covered" } else { "quiet" },
            greetings_left_out: experiment.skips_greetings(),
            time_limit_us: micros(experiment.within),
        }
    }
}

/// For people.
pub(crate) fn text(setting: &Setting, outcome: &Outcome) -> String {
    let Outcome { spread, counters, .. } = outcome;
    let latency = SHARES.map(|(name, share)| {
        format!("{name} {}", spread.latency(share).map_or("-".into(), time_text::span))
    });
    let redundancy = spread.relative_message_redundancy(payloads(counters));
    let datagrams = count(counters.control_datagrams_sent, "datagram");
    let (repairs, bytes) = (counters.repairs_sent, copy_bytes(counters));
    let start = if setting.experiment.skips_greetings() { ", without the start" } else { "" };
    let rows = [
        ("coverage", coverage(outcome).map_or("-".into(), percent)),
        ("latency", latency.join(", ")),
        ("last delivery hop", spread.last_delivery_hop().to_string()),
        ("relative message redundancy", redundancy.map_or("-".into(), |it| format!("{it:.3}"))),
        ("copies sent", format!("{}, {repairs} of them by repair", copies(counters))),
        ("  with the text", payloads(counters).to_string()),
        ("bytes of the copies", bytes.to_string()),
        ("control traffic", format!("{datagrams}, {} bytes{start}", counters.control_bytes_sent)),
    ];
    let rows: String = rows.map(|(name, value)| format!("{name:<27}  {value}\n")).concat();
    let unsent = match outcome.unsent {
        0 => String::new(),
        _ => format!(
            "not sent, as it ended before or no node was up: {}\n",
            count(outcome.unsent, "message")
        ),
    };
    let (courses, ending) = (courses(outcome), ending(outcome));
    let incidents = incident_text::text(&outcome.incidents);
    format!("{}\n{incidents}\n{courses}{unsent}\n{rows}{ending}\n", setting.headline())
}

/// For programs: what was measured of all messages, and the curve of each.
pub(crate) fn json(setting: &Setting, seed: u64, outcome: &Outcome) -> api::Simulated {
    let Outcome { spread, counters, .. } = outcome;
    let latency = SHARES.map(|(name, share)| (name.to_owned(), spread.latency(share).map(micros)));
    api::Simulated {
        seed,
        graph_seed: setting.experiment.seeds.graph,
        noise_seed: setting.experiment.seeds.noise,
        incidents: incident_text::json(&outcome.incidents),
        everywhere_after_us: outcome.everywhere_after.map(micros),
        ended: match outcome.ending {
            Ending::Quiet => "quiet",
            Ending::Covered => "covered",
            Ending::TimeLimit => "time_limit",
            Ending::Interrupted => "interrupted",
        },
        quiet: outcome.is_quiet,
        last_copy_us: outcome.last_copy_after.map(micros),
        unsent: outcome.unsent,
        elapsed_us: micros(outcome.elapsed),
        coverage: coverage(outcome),
        latency_percentiles_us: latency.into(),
        last_delivery_hop: spread.last_delivery_hop(),
        relative_message_redundancy: spread.relative_message_redundancy(payloads(counters)),
        copies: copies(counters),
        repairs: counters.repairs_sent,
        with_text: payloads(counters),
        bytes: copy_bytes(counters),
        control: api::Traffic {
            datagrams: counters.control_datagrams_sent,
            bytes: counters.control_bytes_sent,
        },
        spreads: outcome.messages.iter().map(course_json).collect(),
    }
}

fn course_json(course: &Course) -> api::Spread {
    let point =
        |(at, share): &(Duration, f64)| api::Step { after_us: micros(*at), coverage: *share };
    let time_to = REACHED.iter().zip(course.time_to).map(|(share, time)| {
        let name = format!("p{:.0}", share * 100.0);
        (name, time.map(micros))
    });
    api::Spread {
        id: course.id.to_string(),
        origin: course.id.origin.node,
        sent_after_us: micros(course.sent_after),
        reached: course.reached,
        node_count: course.nodes,
        time_to_us: time_to.collect(),
        last_delivery_hop: course.last_delivery_hop,
        coverage_over_time: course.coverage_over_time.iter().map(point).collect(),
    }
}

/// The curve of a single message, a line for each change; of several, a line for each message. All times
/// count from the sending of that message.
fn courses(outcome: &Outcome) -> String {
    if outcome.messages.len() <= 1 {
        // The two columns before it take up to 20.
        let bar = BAR.min(columns::room().saturating_sub(20) as f64);
        let point = |(after, coverage): (Duration, f64)| {
            [time_text::span(after), percent(coverage), "█".repeat((coverage * bar) as usize)]
        };
        let points = outcome.spread.coverage_over_time(LINES_MAX);
        return table([">after", ">coverage", ""], points.into_iter().map(point).collect());
    }
    let row = |course: &Course| {
        let [half, most, nearly, all] =
            course.time_to.map(|time| time.map_or("-".into(), time_text::span));
        let coverage = course.reached as f64 / course.nodes as f64;
        [
            course.id.to_string(),
            time_text::span(course.sent_after),
            half,
            most,
            nearly,
            all,
            percent(coverage),
            course.last_delivery_hop.to_string(),
        ]
    };
    let headings = [
        ">message",
        ">sent after",
        ">to 50 %",
        ">to 90 %",
        ">to 99 %",
        ">to 100 %",
        ">coverage",
        ">hops",
    ];
    let shown = outcome.messages.iter().take(LINES_MAX as usize).map(row).collect();
    let text = table(headings, shown);
    match outcome.messages.len().saturating_sub(LINES_MAX as usize) {
        0 => text,
        more => format!("{text}… {more} more; --json has all\n"),
    }
}

/// Why it ended, and until when costs were counted.
fn ending(outcome: &Outcome) -> String {
    let elapsed = time_text::span(outcome.elapsed);
    let end = match outcome.ending {
        Ending::Quiet => outcome.last_copy_after.map_or("no copy came in".into(), |after| {
            format!("the last copy came in after {}", time_text::span(after))
        }),
        Ending::Covered => format!("ended after {elapsed}, when that was so"),
        Ending::TimeLimit => format!("ended by its time limit after {elapsed}"),
        Ending::Interrupted => format!("interrupted after {elapsed}"),
    };
    // A node may have died without a message.
    let who = if outcome.incidents.is_empty() { "every node" } else { "every living node" };
    let Some(after) = outcome.everywhere_after else {
        return format!("{end}: not {who} has every message");
    };
    let rest = if outcome.is_quiet { "" } else { ", with copies still under way" };
    format!("{who} had every message within {}; {end}{rest}", time_text::span(after))
}

/// The share of nodes that have the messages; `None` where none was sent.
pub(crate) fn coverage(outcome: &Outcome) -> Option<f64> {
    (!outcome.messages.is_empty()).then(|| outcome.spread.coverage())
}

/// The copies that held the text. The others went to whoever had sent it before.
pub(crate) fn payloads(counters: &Counters) -> u64 {
    counters.rumor_payloads_sent + counters.repairs_sent
}

/// The copies sent, by the strategy and by repair.
pub(crate) fn copies(counters: &Counters) -> u64 {
    counters.rumors_sent + counters.repairs_sent
}

/// Their bytes, as frames.
pub(crate) fn copy_bytes(counters: &Counters) -> u64 {
    counters.rumor_bytes_sent + counters.repair_bytes_sent
}

#[cfg(test)]
mod tests {
    use gossip_protocol::{Effect, PartnerChoice, Spreading};
    use gossip_sim::topology::file::Particulars;
    use gossip_sim::topology::{self, Kind};
    use serde_json::{Value, json};

    use super::*;

    fn run(experiment: &Experiment, nodes: u32) -> (String, Value) {
        let kind = Kind::Random { degree: Some(3) };
        let (graph, _) = topology::build(kind, nodes, 1).unwrap();
        let outcome = experiment.run(&graph).unwrap();
        let chosen = &Chosen {
            kind,
            graph,
            particulars: Particulars::default(),
            partners: PartnerChoice::default(),
            watched: kind,
            notes: Vec::new(),
        };
        let setting = Setting {
            chosen,
            seeds: "seed 1".into(),
            experiment: experiment.clone(),
            world: World::Simulated,
        };
        (text(&setting, &outcome), json(&setting, 1, &outcome))
    }

    /// The conditions and the run, as they stand in one document.
    fn json(setting: &Setting, seed: u64, outcome: &Outcome) -> Value {
        let parts = [json!(setting.json()), json!(super::json(setting, seed, outcome))];
        parts.iter().flat_map(|part| part.as_object().unwrap().clone()).collect()
    }

    #[test]
    fn a_curve_has_a_line_for_each_change() {
        let (text, json) = run(&Experiment::default(), 64);
        assert!(
            text.starts_with("random 3: 1 message on 64 nodes (1.0 ms a hop) by flood, "),
            "{text}"
        );
        let hops = json["last_delivery_hop"].as_u64().unwrap();
        let lines: Vec<&str> = text.lines().skip(3).take_while(|line| !line.is_empty()).collect();
        assert_eq!(lines.len() as u64, hops + 1, "{text}");
        assert!(lines[0].trim_start().starts_with("0 µs     1.6 %"), "{text}");
        assert!(lines[lines.len() - 1].ends_with(&format!("100 %  {}", "█".repeat(40))), "{text}");
        let points = json["spreads"][0]["coverage_over_time"].as_array().unwrap();
        assert_eq!(points.len(), lines.len());
        assert_eq!(points[0]["coverage"], 1.0 / 64.0);
        let all =
            format!("every node had every message within {hops}.0 ms; the last copy came in ");
        assert!(text.contains(&all), "{text}");
        let (text, _) = run(&Experiment::default(), 4);
        assert!(
            text.contains("relative message redundancy  2.000\n"),
            "9 of 12 copies with the text: {text}"
        );
    }

    #[test]
    fn messages_are_told_apart_and_conditions_named() {
        let effect = Effect { loss: 0.1, jitter: Duration::from_millis(2), ..Effect::default() };
        let experiment = Experiment { messages: 25, effect, ..Experiment::default() };
        let (text, json) = run(&experiment, 16);
        assert!(text.contains("(1.0 ms a hop, 10% lost, up to 2ms jitter)"), "{text}");
        assert!(text.contains("\n… 5 more; --json has all\n"), "{text}");
        assert_eq!((&json["loss"], &json["jitter_us"]), (&json!(0.1), &json!(2_000)));
        assert_eq!((&json["delay_us"], &json["interval_us"]), (&json!(1_000), &json!(10_000)));
        assert_eq!(json["topology"], json!({ "kind": "random", "degree": 3 }));
        let spreads = json["spreads"].as_array().unwrap();
        let sent: Vec<_> =
            spreads.iter().map(|one| one["sent_after_us"].as_u64().unwrap()).collect();
        assert_eq!(sent, (0..25).map(|number| number * 10_000).collect::<Vec<_>>());
        // Each begins with its origin, whatever the others have come to by then.
        assert!(spreads.iter().all(|one| one["coverage_over_time"][0]["coverage"] == 1.0 / 16.0));
    }

    #[test]
    fn each_message_has_its_times_counted_from_its_own_sending() {
        let late = Duration::from_secs(1);
        let experiment =
            Experiment { messages: 3, from: Some(5), interval: late, ..Experiment::default() };
        let (text, json) = run(&experiment, 64);
        assert!(text.starts_with("random 3: 3 messages from node 5 on 64 nodes "), "{text}");
        assert!(text.lines().skip(3).take(3).all(|line| line.contains("     100 %  ")), "{text}");
        // From one node, over the same links: one like the other.
        let times = |at: usize| &json["spreads"][at]["time_to_us"];
        assert!(times(0)["p50"].as_u64() < times(0)["p100"].as_u64());
        assert_eq!((times(0), times(0)), (times(1), times(2)));
        assert!(times(0)["p100"].as_u64().unwrap() < 20_000, "{json}");
    }

    #[test]
    fn a_run_that_is_cut_short_says_so() {
        let short = Experiment { within: Duration::from_millis(3), ..Experiment::default() };
        let (text, json) = run(&short, 1_000);
        assert!(text.ends_with("not every node has every message\n"), "{text}");
        assert_eq!((&json["everywhere_after_us"], &json["quiet"]), (&Value::Null, &json!(false)));
        assert_eq!(json["ended"], "time_limit");
        assert_eq!(json["spreads"][0]["time_to_us"]["p100"], Value::Null);
    }

    #[test]
    fn a_run_until_covered_ends_earlier_and_says_so() {
        let until = Until::Covered;
        let (text, covered) = run(&Experiment { until, ..Experiment::default() }, 64);
        let end = "when that was so, with copies still under way\n";
        assert!(text.ends_with(end), "{text}");
        let (_, quiet) = run(&Experiment::default(), 64);
        assert_eq!((&covered["ended"], &quiet["ended"]), (&json!("covered"), &json!("quiet")));
        assert!(text.contains("without the start") && covered["greetings_left_out"] == true);
        assert_eq!(covered["everywhere_after_us"], covered["elapsed_us"]);
        assert_eq!(covered["everywhere_after_us"], quiet["everywhere_after_us"]);
        assert!(covered["elapsed_us"].as_u64() < quiet["elapsed_us"].as_u64());
        // Where it never is, it ends when nothing moves any more.
        let spreading = Spreading {
            strategy: "push:fanout=1".parse().unwrap(),
            repair: false,
            ..Spreading::default()
        };
        let (text, _) = run(&Experiment { until, spreading, ..Experiment::default() }, 64);
        assert!(text.contains("\nthe last copy came in after "), "{text}");
    }
}
