//! The output of a single simulated run.

use std::time::Duration;

use gossip_protocol::{TrafficCounters, Volume};
use gossip_sim::analysis::accounting::{Accounting, Detection};
use gossip_sim::analysis::metrics::Cost;
use gossip_sim::analysis::misses::Cause;
use gossip_sim::analysis::run_metrics::{Unit, metric};
use gossip_sim::analysis::summary::Measured;
use gossip_sim::simulator::experiment::{Course, Ending, Outcome, REACHED, Running};

use crate::api;
use crate::cli::render::columns::{self, table};
use crate::cli::render::time::{self, micros};
use crate::cli::render::{count, percent};
use crate::cli::study::setup::Setup;
use crate::cli::study::{description, incidents, metric_format};

/// The most curve points, or messages, that the text shows.
const LINES_MAX: u32 = 20;
/// The length of the bar at 100% coverage.
const BAR: f64 = 40.0;
/// The latency percentiles that are reported.
const PERCENTILES: [(&str, f64); 4] = [("p50", 0.5), ("p90", 0.9), ("p99", 0.99), ("max", 1.0)];

/// The traffic, the repairs and the misses of a run.
#[derive(Debug)]
pub(super) struct Sent {
    accounting: Accounting,
    warm_up: Volume,
}

impl Sent {
    pub(super) fn of(running: &Running) -> Self {
        Self { accounting: running.accounting(), warm_up: running.warm_up_traffic() }
    }

    /// Whether all nodes went down before they had every message.
    pub(super) fn is_extinct(&self) -> bool {
        self.accounting.is_extinct
    }

    /// Whether the run ended while a message was still on its way to a node.
    pub(super) fn is_unfinished(&self) -> bool {
        self.accounting.misses.is_some_and(|misses| misses.count(Cause::Pending) > 0)
    }

    fn total(&self) -> Volume {
        self.warm_up + self.accounting.traffic.total()
    }

    /// The datagrams and bytes that each message caused, if known.
    fn per_message(&self, outcome: &Outcome) -> [Option<f64>; 2] {
        let Volume { datagrams, bytes, .. } = self.accounting.traffic.for_messages();
        [datagrams, bytes].map(|total| self.accounting.per_message(total, outcome.messages.len()))
    }

    /// The fraction of nodes reached, or `None` if no message was sent or no node is left.
    fn coverage(&self, outcome: &Outcome) -> Option<f64> {
        let is_known = !outcome.messages.is_empty() && !self.accounting.is_extinct;
        is_known.then(|| outcome.spread.coverage())
    }

    /// The number of misses for each cause.
    fn misses(&self) -> impl Iterator<Item = (Cause, u64)> {
        let misses = self.accounting.misses.unwrap_or_default();
        Cause::ALL.iter().map(move |cause| (*cause, misses.count(*cause)))
    }

    /// The row of the coverage, and those that explain it unless they are zero.
    fn coverage_rows(&self, outcome: &Outcome) -> Vec<(String, String)> {
        let coverage = match self.coverage(outcome) {
            None if self.accounting.is_extinct => "unknown, because no node is left".into(),
            coverage => coverage.map_or("-".into(), percent),
        };
        let mut rows = vec![("coverage".to_owned(), coverage)];
        let misses = self.misses().filter(|(_, misses)| *misses > 0);
        rows.extend(misses.filter_map(|(cause, misses)| {
            let figure = metric(&format!("missed_{}", cause.name()))?;
            Some((figure.title.to_owned(), format!("{misses} of {}", outcome.spread.nodes)))
        }));
        let drops = self.accounting.queue_drops.filter(|drops| *drops > 0);
        rows.extend(drops.map(|drops| ("queue drops".to_owned(), count(drops, "datagram"))));
        rows
    }

    /// The rows on failure detection, if a node crashed or a live node was accused.
    fn detection_rows(&self) -> impl Iterator<Item = (&'static str, String)> {
        let detection = self.accounting.detection.filter(|it| *it != Detection::default());
        detection.into_iter().flat_map(|it| {
            [
                ("first detection", it.first.map_or("-".into(), time::span)),
                ("last detection", it.last.map_or("-".into(), time::span)),
                ("false suspicions", it.false_suspicions.to_string()),
                ("false deaths", it.false_deaths.to_string()),
                ("undetected crashes", it.undetected_crashes.to_string()),
            ]
        })
    }

    /// A table of all traffic, by purpose.
    fn text(&self, outcome: &Outcome) -> String {
        let TrafficCounters { payload, signals, repair, idle, .. } = self.accounting.traffic;
        let parts = [
            ("payload".to_owned(), payload),
            ("signals, acknowledgements".to_owned(), signals),
            ("repair".to_owned(), repair),
            ("idle".to_owned(), idle),
        ];
        let warm_up = (self.warm_up.datagrams > 0).then(|| ("warm-up".to_owned(), self.warm_up));
        let volumes = parts.into_iter().chain(warm_up).chain([("total".to_owned(), self.total())]);

        let row =
            |(name, it): (String, Volume)| [name, it.datagrams.to_string(), it.bytes.to_string()];
        let [datagrams, bytes] =
            self.per_message(outcome).map(|mean| mean.map_or("-".into(), |it| format!("{it:.0}")));
        let rows = volumes.map(row).chain([["per message, without idle".into(), datagrams, bytes]]);
        table(["traffic", ">datagrams", ">bytes"], rows.collect())
    }
}

/// The aligned rounds until the last delivery of a single message.
fn rounds(setup: &Setup, outcome: &Outcome) -> Option<u64> {
    let spreading = &setup.experiment.spreading;
    // The deliveries of several messages are not worth copying.
    spreading.strategy.round().filter(|_| outcome.messages.len() == 1)?;
    let measured = Measured::of(outcome.clone().into(), spreading);
    measured.value("rounds").map(|rounds| rounds as u64)
}

/// The run as text.
pub(super) fn text(setup: &Setup, outcome: &Outcome, sent: &Sent) -> String {
    let spread = &outcome.spread;
    let cost = Cost::of(&outcome.counters);
    let latency = PERCENTILES.map(|(name, fraction)| {
        format!("{name} {}", spread.latency(fraction).map_or("-".into(), time::span))
    });
    let redundancy = spread.relative_message_redundancy(cost.payloads);
    let repaired = sent.accounting.repaired_share.map(|it| metric_format::value(Unit::Share, it));

    let rounds = rounds(setup, outcome).map(|rounds| ("rounds", rounds.to_string()));

    let rows = [
        ("last delivery hop", spread.last_delivery_hop().to_string()),
        ("relative message redundancy", redundancy.map_or("-".into(), |it| format!("{it:.3}"))),
        ("copies sent", format!("{}, {} of them by repair", cost.copies, cost.repairs)),
        ("  with payload", cost.payloads.to_string()),
        ("delivered by repair", repaired.unwrap_or("-".into())),
    ];
    let rows = [("latency", latency.join(", "))].into_iter().chain(rounds).chain(rows);
    let rows = rows.chain(sent.detection_rows());
    let rows = sent.coverage_rows(outcome).into_iter().chain(rows.map(|it| (it.0.into(), it.1)));
    let rows =
        rows.map(|(name, value)| format!("{name:<27}  {value}\n")).collect::<Vec<_>>().concat();

    let unsent = match outcome.unsent {
        0 => String::new(),
        _ => format!(
            "not sent, because the run ended first or no node was up: {}\n",
            count(outcome.unsent, "message")
        ),
    };
    let curves = curves(outcome);
    let ending = ending(outcome, sent);
    let traffic = sent.text(outcome);
    let remark: String =
        description::remarks(&sent.accounting).into_iter().map(|line| line + "\n").collect();

    format!("{}\n\n{curves}{unsent}\n{rows}\n{traffic}\n{remark}{ending}\n", setup.text())
}

/// The run as JSON: the totals, and the coverage curve of each message.
pub(super) fn json(setup: &Setup, seed: u64, outcome: &Outcome, sent: &Sent) -> api::Simulated {
    let Outcome { spread, counters, .. } = outcome;
    let cost = Cost::of(counters);
    let traffic = sent.accounting.traffic;
    let [datagrams_per_message, bytes_per_message] = sent.per_message(outcome);
    let latency =
        PERCENTILES.map(|(name, fraction)| (name.to_owned(), spread.latency(fraction).map(micros)));
    let detection = sent.accounting.detection.unwrap_or_default();

    api::Simulated {
        seed,
        graph_seed: setup.experiment.seeds.graph,
        noise_seed: setup.experiment.seeds.noise,
        incidents: incidents::json(&outcome.incidents),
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
        coverage: sent.coverage(outcome),
        latency_percentiles_us: latency.into(),
        last_delivery_round: rounds(setup, outcome),
        last_delivery_hop: spread.last_delivery_hop(),
        relative_message_redundancy: spread.relative_message_redundancy(cost.payloads),
        copies: cost.copies,
        repairs: cost.repairs,
        with_text: cost.payloads,
        bytes: cost.bytes,
        control: api::Traffic {
            datagrams: counters.control_datagrams_sent,
            bytes: counters.control_bytes_sent,
        },
        repaired_share: sent.accounting.repaired_share,
        datagrams_per_message,
        bytes_per_message,
        traffic: api::RunTraffic {
            total: sent.total(),
            in_warm_up: sent.warm_up,
            for_payload: traffic.payload,
            for_signals: traffic.signals,
            for_repair: traffic.repair,
            idle: traffic.idle,
        },
        queue_drops: sent.accounting.queue_drops.unwrap_or(0),
        missed: sent.misses().map(|(cause, misses)| (cause.name(), misses)).collect(),
        first_detection_us: detection.first.map(micros),
        last_detection_us: detection.last.map(micros),
        false_suspicions: detection.false_suspicions,
        false_deaths: detection.false_deaths,
        undetected_crashes: detection.undetected_crashes,
        off_topology_share: sent.accounting.off_topology_share,
        spreads: outcome.messages.iter().map(message_json).collect(),
    }
}

fn message_json(message: &Course) -> api::Spread {
    let point =
        |(at, fraction): &(Duration, f64)| api::Step { after_us: micros(*at), coverage: *fraction };
    let time_to = REACHED.iter().zip(message.time_to).map(|(fraction, time)| {
        let name = format!("p{:.0}", fraction * 100.0);
        (name, time.map(micros))
    });
    api::Spread {
        id: message.id.to_string(),
        origin: message.id.origin.node,
        sent_after_us: micros(message.sent_after),
        reached: message.reached,
        node_count: message.nodes,
        time_to_us: time_to.collect(),
        last_delivery_hop: message.last_delivery_hop,
        coverage_over_time: message.coverage_over_time.iter().map(point).collect(),
    }
}

/// The coverage curve of a single message, or one line for each of several. Times count from the
/// sending of each message.
fn curves(outcome: &Outcome) -> String {
    if outcome.messages.len() <= 1 {
        // The two preceding columns take up to 20 characters.
        let bar = BAR.min(columns::max_width().saturating_sub(20) as f64);
        let point = |(after, coverage): (Duration, f64)| {
            [time::span(after), percent(coverage), "█".repeat((coverage * bar) as usize)]
        };
        let points = outcome.spread.coverage_over_time(LINES_MAX);
        return table([">after", ">coverage", ""], points.into_iter().map(point).collect());
    }

    let row = |message: &Course| {
        let [half, most, nearly, all] =
            message.time_to.map(|time| time.map_or("-".into(), time::span));
        let coverage = message.reached as f64 / message.nodes as f64;
        [
            message.id.to_string(),
            time::span(message.sent_after),
            half,
            most,
            nearly,
            all,
            percent(coverage),
            message.last_delivery_hop.to_string(),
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

/// Why and when the run ended. Costs are counted until then.
fn ending(outcome: &Outcome, sent: &Sent) -> String {
    let elapsed = time::span(outcome.elapsed);
    let end = match outcome.ending {
        Ending::Quiet => outcome.last_copy_after.map_or("no copy arrived".into(), |after| {
            format!("the last copy arrived after {}", time::span(after))
        }),
        Ending::Covered => format!("stopped at full coverage after {elapsed}"),
        Ending::TimeLimit => format!("reached the time limit after {elapsed}"),
        Ending::Interrupted => format!("interrupted after {elapsed}"),
    };

    if sent.accounting.is_extinct {
        return format!("{end}: all nodes went down before they had every message");
    }

    // A node may have crashed before it got a message.
    let who = if outcome.incidents.is_empty() { "every node" } else { "every live node" };
    let Some(after) = outcome.everywhere_after else {
        return format!("{end}: not {who} has every message");
    };

    let rest = if outcome.is_quiet { "" } else { ", with copies still in flight" };
    // The time counts from the start of the run. It is a latency only if a message took that long.
    let when = match outcome.spread.latency(1.0).unwrap_or_default() == after {
        true => format!("within {}", time::span(after)),
        false => format!("by {} into the run", time::span(after)),
    };
    format!("{who} had every message {when}; {end}{rest}")
}

#[cfg(test)]
mod tests {
    use gossip_protocol::{Effect, PartnerChoice, Spreading};
    use gossip_sim::simulator::experiment::{Experiment, Until};
    use gossip_sim::topology::file::Particulars;
    use gossip_sim::topology::{self, Kind};
    use serde_json::{Value, json};

    use super::*;
    use crate::experiment::topology::BuiltTopology;

    fn run(experiment: &Experiment, nodes: u32) -> (String, Value) {
        let kind = Kind::Random { degree: Some(3) };
        let (graph, _) = topology::build(kind, nodes, 1).unwrap();
        let mut running = experiment.begin(&graph);
        let ending = std::iter::repeat_with(|| running.go_on().unwrap()).flatten().next().unwrap();
        let (outcome, sent) = (running.outcome(ending), Sent::of(&running));
        let topology = &BuiltTopology {
            contents: None,
            kind,
            graph,
            particulars: Particulars::default(),
            hosts: Vec::new(),
            partners: PartnerChoice::default(),
            watched: kind,
            notes: Vec::new(),
        };
        let setup = Setup {
            topology,
            experiment: experiment.clone(),
            workload: &Default::default(),
            backend: crate::experiment::Backend::Simulator,
            description: vec!["conditions".into()],
        };
        (text(&setup, &outcome, &sent), json(&setup, 1, &outcome, &sent))
    }

    /// The setup and the run, merged as in the real document.
    fn json(setup: &Setup, seed: u64, outcome: &Outcome, sent: &Sent) -> Value {
        let parts = [json!(setup.json()), json!(super::json(setup, seed, outcome, sent))];
        parts.iter().flat_map(|part| part.as_object().unwrap().clone()).collect()
    }

    #[test]
    fn a_curve_has_a_line_for_each_change() {
        let (text, json) = run(&Experiment::default(), 64);
        let hops = json["last_delivery_hop"].as_u64().unwrap();
        let lines: Vec<&str> = text.lines().skip(3).take_while(|line| !line.is_empty()).collect();
        assert_eq!(lines.len() as u64, hops + 1, "{text}");
        assert!(lines[0].trim_start().starts_with("0 µs     1.6 %"), "{text}");
        assert!(lines[lines.len() - 1].ends_with(&format!("100 %  {}", "█".repeat(40))), "{text}");
        let points = json["spreads"][0]["coverage_over_time"].as_array().unwrap();
        assert_eq!(points.len(), lines.len());
        assert_eq!(points[0]["coverage"], 1.0 / 64.0);
        let all =
            format!("every node had every message within {hops}.0 ms; the last copy arrived ");
        assert!(text.contains(&all), "{text}");
        let (text, _) = run(&Experiment::default(), 4);
        assert!(
            text.contains("relative message redundancy  2.000\n"),
            "9 of 12 copies with payload: {text}"
        );
    }

    #[test]
    fn lists_each_message_and_the_conditions() {
        let effect = Effect { loss: 0.1, jitter: Duration::from_millis(2), ..Effect::default() };
        let experiment = Experiment { messages: 25, effect, ..Experiment::default() };
        let (text, json) = run(&experiment, 16);
        assert!(text.contains("\n… 5 more; --json has all\n"), "{text}");
        assert_eq!((&json["loss"], &json["jitter_us"]), (&json!(0.1), &json!(2_000)));
        assert_eq!((&json["delay_us"], &json["interval_us"]), (&json!(1_000), &json!(10_000)));
        assert_eq!(json["topology"], json!({ "kind": "random", "degree": 3 }));
        let spreads = json["spreads"].as_array().unwrap();
        let sent: Vec<_> =
            spreads.iter().map(|one| one["sent_after_us"].as_u64().unwrap()).collect();
        assert_eq!(sent, (0..25).map(|number| number * 10_000).collect::<Vec<_>>());
        // Each curve starts with its origin alone, regardless of other messages.
        assert!(spreads.iter().all(|one| one["coverage_over_time"][0]["coverage"] == 1.0 / 16.0));
    }

    #[test]
    fn times_are_relative_to_each_send() {
        let late = Duration::from_secs(1);
        let experiment =
            Experiment { messages: 3, from: Some(5), interval: late, ..Experiment::default() };
        let (text, json) = run(&experiment, 64);
        assert!(text.lines().skip(3).take(3).all(|line| line.contains("     100 %  ")), "{text}");
        // The same origin and links give the same times.
        let times = |at: usize| &json["spreads"][at]["time_to_us"];
        assert!(times(0)["p50"].as_u64() < times(0)["p100"].as_u64());
        assert_eq!((times(0), times(0)), (times(1), times(2)));
        assert!(times(0)["p100"].as_u64().unwrap() < 20_000, "{json}");
    }

    #[test]
    fn reports_an_incomplete_run() {
        let short = Experiment { within: Duration::from_millis(3), ..Experiment::default() };
        let (text, json) = run(&short, 1_000);
        assert!(text.ends_with("not every node has every message\n"), "{text}");
        assert_eq!((&json["everywhere_after_us"], &json["quiet"]), (&Value::Null, &json!(false)));
        assert_eq!(json["ended"], "time_limit");
        assert_eq!(json["spreads"][0]["time_to_us"]["p100"], Value::Null);
    }

    #[test]
    fn until_covered_ends_the_run_earlier() {
        let until = Until::Covered;
        let (text, covered) = run(&Experiment { until, ..Experiment::default() }, 64);
        let end = " ms, with copies still in flight\n";
        assert!(text.contains("stopped at full coverage") && text.ends_with(end), "{text}");
        let (_, quiet) = run(&Experiment::default(), 64);
        assert_eq!((&covered["ended"], &quiet["ended"]), (&json!("covered"), &json!("quiet")));
        assert!(covered["greetings_left_out"] == true);
        assert_eq!(covered["everywhere_after_us"], covered["elapsed_us"]);
        assert_eq!(covered["everywhere_after_us"], quiet["everywhere_after_us"]);
        assert!(covered["elapsed_us"].as_u64() < quiet["elapsed_us"].as_u64());
        // If coverage is never complete, the run ends when the network is quiet.
        let spreading = Spreading {
            strategy: "push:fanout=1".parse().unwrap(),
            repair: false,
            ..Spreading::default()
        };
        let (text, _) = run(&Experiment { until, spreading, ..Experiment::default() }, 64);
        assert!(text.contains("\nthe last copy arrived after "), "{text}");
    }
}
