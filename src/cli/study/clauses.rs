//! Describes each condition of a case, as it was run, in a clause of text.
//!
//! The scenario and its parts are destructured without `..`, so that a new field does not compile
//! until it is described here.

use std::collections::BTreeSet;
use std::num::NonZeroU64;
use std::time::Duration;

use gossip_protocol::{Effect, PartnerChoice, RoundPhase, Spreading, StrategyChoice};
use gossip_sim::simulator::experiment::script::Operation;
use gossip_sim::simulator::experiment::{Chosen, Churn, Experiment, Incident, Seeds, Until};
use gossip_sim::topology::file::link_traits::LinkTraits;

use super::incidents;
use super::workload::{self, range};
use crate::cli::Error;
use crate::cli::args::{node_options, strategy_options};
use crate::cli::limit_options::{kebab_case, shown};
use crate::cli::render::count;
use crate::cli::render::faults::{effect_text, percent};
use crate::cli::render::time::{exact, unrounded};
use crate::experiment::scenario::defaults;
use crate::experiment::spreading::{FULL_WATCHED_MAX, SpreadingSpec};
use crate::experiment::topology::TopologySpec;
use crate::experiment::workload::{
    Hosting, PACKET_PAYLOAD_BYTES, PUSHED_BYTES_MAX, WorkloadSpec, with_added,
};
use crate::experiment::{Backend, Case, Scenario};
use crate::settings::overrides::changed;

/// The size of a message without `--size`.
const TEXT_BYTES: usize = "message 1".len();

const CRASHED: &str = "crashed nodes keep being chosen";
const HANDSHAKES: &str = "unlike simulated nodes, processes need a handshake with a random partner \
    after their first 10 s, or 8 s without contact; it takes an RTT, and its loss loses the copy";
const HEAD_START: &str = "for a message sent as a round begins, strategies that pull start one round sooner; times \
     include this";

/// One condition.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Clause {
    pub(super) place: Place,
    /// The option that it merely restates. Empty if it says more than that option's value.
    pub(super) option: String,
    pub(super) text: String,
}

/// Where a clause goes: `Topology: Count Messages (Network) Strategy, Settings`, or on a `Line` of
/// its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Place {
    Topology,
    Count,
    Messages,
    Network,
    Strategy,
    Settings,
    Line,
}

/// The clauses of each case, for `runs` runs of it.
pub(super) fn of(cases: &[Case], runs: u32) -> Result<Vec<Vec<Clause>>, Error> {
    let strategies: Vec<StrategyChoice> = cases.iter().map(Case::strategy).collect();
    let strategies = || strategies.iter().copied();
    let rounds = range(strategies().filter_map(|it| it.round()), exact);
    let has_default = |partners| cases.iter().any(|case| case.default_partners() == Some(partners));
    let has_aligned = |pulls| {
        cases.iter().any(|Case { scenario: Scenario { strategy, spreading, .. }, .. }| {
            spreading.round_phase == RoundPhase::Aligned
                && strategy.round().is_some()
                && strategy.calls_at_rest() == pulls
        })
    };

    let study = Study {
        has_head_start: has_aligned(true) && has_aligned(false),
        mixes_partners: has_default(PartnerChoice::Neighbours)
            && has_default(PartnerChoice::Everybody),
        runs,
        is_single: runs == 1 && cases.len() == 1,
        floods: strategies().any(|it| it == StrategyChoice::default()),
        rounds: rounds.filter(|_| strategies().any(|it| Some(it) != strategies().next())),
    };

    let of_case = |case: &Case| -> Result<_, Error> {
        let experiment = case.experiment(case.first_seed)?;
        let mut writer =
            Writer { case, experiment: &experiment, study: &study, clauses: Vec::new() };
        if case.lacks_input() {
            writer.add(Place::Count, "messages", count(case.scenario.messages, "message"));
            let text = "conditions unknown: this release cannot read an input as all runs did";
            writer.add(Place::Line, "", text.to_owned());
        } else {
            writer.scenario()?;
        }
        Ok(writer.clauses)
    };
    cases.iter().map(of_case).collect()
}

/// What the wording of a case needs to know about all cases.
struct Study {
    runs: u32,
    /// Whether there is one run in all, whose random choices can then be stated.
    is_single: bool,
    floods: bool,
    /// Whether the cases have different [`Case::default_partners`].
    mixes_partners: bool,
    /// Whether only some of the strategies with aligned rounds pull.
    has_head_start: bool,
    /// The lengths of rounds, if the strategies have some and differ.
    rounds: Option<String>,
}

struct Writer<'a> {
    case: &'a Case,
    /// The first run of the case.
    experiment: &'a Experiment,
    study: &'a Study,
    clauses: Vec<Clause>,
}

impl Writer<'_> {
    /// Adds a clause, unless its text is absent or empty.
    fn add(&mut self, place: Place, option: &str, text: impl Into<Option<String>>) {
        let text = text.into().filter(|text| !text.is_empty());
        self.clauses.extend(text.map(|text| Clause { place, option: option.into(), text }));
    }

    fn scenario(&mut self) -> Result<(), Error> {
        let case = self.case;
        let study = self.study;
        let Scenario {
            topology,
            // The topology has the number of nodes.
            num_nodes: _,
            default_nodes: _,
            // The experiment has these with their defaults resolved.
            strategy: _,
            timeline: _,
            warm_up: _,
            messages,
            from,
            interval,
            relays,
            spreading,
            until,
            time_limit,
            graph_seed,
            noise_seed,
            workload,
        } = &case.scenario;
        self.topology(topology);

        self.add(Place::Count, "messages", count(*messages, "message"));
        let size = workload.size.map(|bytes| format!("of {}", workload::size(bytes)));
        self.add(Place::Messages, "size", size);
        self.add(Place::Messages, "from", from.map(|node| format!("from node {node}")));
        let has_intervals = *messages > 1 && workload.script.is_empty();
        let interval = has_intervals.then(|| format!("at {} intervals", exact(*interval)));
        self.add(Place::Messages, "interval", interval);
        self.warm_up(self.experiment.warm_up);
        let nodes = count(case.topology.nodes(), "node");
        self.add(Place::Messages, "num-nodes", format!("on {nodes}"));

        self.links();
        self.workload(workload);

        self.add(Place::Strategy, "strategy", format!("by {}", self.measured_strategies()));
        self.switches(spreading);
        self.partners_by_default()?;
        self.add(Place::Settings, "", study.rounds.as_ref().map(|it| format!("rounds of {it}")));
        self.add(Place::Line, "", study.has_head_start.then(|| HEAD_START.into()));

        let relays = (study.floods || *relays > 1).then(|| format!("relays limit {relays}"));
        self.add(Place::Settings, "relays", relays);
        let until = (*until == Until::Covered).then(|| "until covered".into());
        self.add(Place::Settings, "until", until);
        self.time_limit(*time_limit);

        let seeds = match (case.first_seed, u64::from(study.runs) - 1) {
            (first, 0) => format!("seed {first}"),
            (first, more) => format!("seeds {first} to {}", first + more),
        };
        self.add(Place::Settings, "", seeds);
        let derived = Seeds::drawn_from(case.first_seed);
        for (name, fixed, derived) in
            [("graph", graph_seed, derived.graph), ("noise", noise_seed, derived.noise)]
        {
            // Fixing the seed that a single run has anyway changes nothing.
            let fixed = fixed.filter(|seed| study.runs > 1 || *seed != derived);
            let text = fixed.map(|seed| format!("{name} seed {seed}"));
            self.add(Place::Settings, &format!("{name}-seed"), text);
        }

        self.events()
    }

    /// The strategies that the messages are sent with: a script may change the first one.
    fn measured_strategies(&self) -> String {
        let first = self.experiment.spreading.strategy;
        let mut current = first;
        let mut measured = Vec::new();
        for step in self.case.scenario.workload.script.iter() {
            match step.operation {
                Operation::SetStrategy { strategy } => current = strategy.0,
                Operation::Send { .. } => measured.push(current.to_string()),
                _ => {}
            }
        }

        measured.dedup();
        if measured.is_empty() { first.to_string() } else { measured.join(", then ") }
    }

    fn time_limit(&mut self, limit: Option<Duration>) {
        let limit = limit.filter(|it| *it != defaults::time_limit(&self.case.scenario));
        self.add(
            Place::Settings,
            "time-limit",
            limit.map(|it| format!("time limit {}", exact(it))),
        );

        let planned = self.experiment.messages;
        let sent = self.experiment.messages_within_limit();
        if sent == planned || !self.case.scenario.workload.script.is_empty() {
            return;
        }
        let text = match self.case.has_other_versions {
            true => format!("the time limit ends the run before all {planned} messages are sent"),
            false => format!(
                "only {sent} of {planned} messages are sent before the time limit, and the figures count those"
            ),
        };
        self.add(Place::Line, "", text);
    }

    fn topology(&mut self, spec: &TopologySpec) {
        self.add(Place::Topology, "topology", self.case.topology.text());
        // An encoding changes only the labels of nodes.
        let applies = |(option, _): &(&str, String)| spec.is_file() && *option != "encoding";
        for (option, value) in spec.file_options().into_iter().filter(applies) {
            self.add(Place::Topology, option, format!("--{option} {value}").trim_end().to_owned());
        }

        // The user has accounted for the columns of a table, but not for these.
        let dialect = self.case.topology.dialect().filter(|dialect| dialect.table.is_none());
        let unused = dialect.and_then(|dialect| dialect.ignored.as_ref());
        self.add(Place::Line, "", unused.map(|it| format!("unused attributes of the links: {it}")));
    }

    fn warm_up(&mut self, messages: u32) {
        let is_sent =
            messages > 0 && self.case.workload(self.experiment).sends_warm_up(self.experiment);
        self.add(Place::Messages, "warm-up", is_sent.then(|| "after a warm-up".into()));
        if self.case.has_other_versions {
            let text = (messages > 1).then(|| format!("the warm-up is set to {messages} messages"));
            self.add(Place::Line, "warm-up", text);
        } else if self.experiment.warms_up_each_sender() {
            let least = if messages > 1 {
                format!(", and has at least {messages} messages")
            } else {
                String::new()
            };
            self.add(
                Place::Line,
                "warm-up",
                format!("the warm-up comes from each measured sender{least}"),
            );
        } else if messages > 1 {
            let text = match is_sent {
                true => format!("the warm-up sends {messages} messages"),
                false => format!("the warm-up skips its {messages} messages"),
            };
            self.add(Place::Line, "warm-up", text);
        }
    }

    fn switches(&mut self, spec: &SpreadingSpec) {
        // The experiment has the overlay and the partners with their defaults resolved.
        let SpreadingSpec { repair, healing: _, partners: _, round_phase: rounds } = *spec;
        let Spreading { healing, partners, .. } = self.experiment.spreading;
        let default = Spreading::default();

        let has_handshakes = self.case.backend == Backend::Processes
            && partners == PartnerChoice::Everybody
            && !self.case.has_other_versions;
        self.add(Place::Line, "", has_handshakes.then(|| HANDSHAKES.into()));

        // The reader of a table of means may not expect repair.
        let is_stated = repair && !self.study.is_single;
        self.add(Place::Settings, "repair", is_stated.then(|| "repair on".into()));
        self.add(Place::Settings, "repair", (!repair).then(|| "repair off".into()));
        let overlay = if healing { "healing overlay" } else { "fixed overlay" };
        self.add(Place::Settings, "overlay", overlay.to_owned());
        for (option, one) in [
            ("partners", Spreading { partners, ..default }),
            ("round-phase", Spreading { rounds, ..default }),
        ] {
            let text = strategy_options::switches_text(&one);
            self.add(Place::Settings, option, text.trim_start_matches(", ").to_owned());
        }
    }

    /// Points out a default that could be mistaken for an effect of the network's size.
    fn partners_by_default(&mut self) -> Result<(), Error> {
        let scope = format!("on full above {FULL_WATCHED_MAX} nodes");
        if self.study.mixes_partners {
            let text =
                format!("the default of `--partners` changes {scope}; set it to compare sizes");
            self.add(Place::Line, "", text);
        }

        if self.case.default_partners() != Some(PartnerChoice::Everybody) {
            return Ok(());
        }
        let effect = |(_, incident): &(_, Incident)| match incident {
            _ if incident.chosen() == Some(&Chosen::Share(0.0)) => None,
            Incident::Kill(_) => Some(CRASHED),
            Incident::Remove(_) | Incident::Pause(_) | Incident::Partition(_) => {
                Some("unreachable nodes keep being chosen")
            }
            Incident::Add(_) => Some("added nodes are never chosen"),
            Incident::Rewire(_) => Some("rewiring changes no partner"),
            _ => None,
        };
        let mut effects: BTreeSet<_> = self.case.incidents()?.iter().filter_map(effect).collect();
        effects.extend(self.case.scenario.workload.churn().map(|_| CRASHED));

        for effect in effects {
            let text = format!(
                "{effect}: {scope}, partners default to all initial nodes; `--partners neighbours` \
                 follows the live links"
            );
            self.add(Place::Line, "", text);
        }
        Ok(())
    }

    /// The latency and the faults of links at the start.
    fn links(&mut self) {
        let case = self.case;
        let experiment = self.experiment;
        let Scenario { timeline, workload, .. } = &case.scenario;
        let latency = |link: &LinkTraits| link.latency;
        let in_file = self.file_property(latency, unrounded, "per hop");

        // Links that nodes make later have no latency in the file.
        let makes_links =
            |(_, event): &(_, Incident)| matches!(event, Incident::Add(_) | Incident::Rewire(_));
        let has_other_links = !case.topology.has_all_latencies()
            || timeline.has_delay()
            || workload.regions.is_some()
            || experiment.spreading.healing
            || experiment.incidents.iter().any(makes_links)
            || case.topology.partners == PartnerChoice::Everybody;

        let (option, hop) =
            match workload::regions(workload, with_added(experiment, case.topology.nodes())) {
                Some(regions) => ("", Some(format!("{regions} per hop"))),
                None if case.samples_hop_times => {
                    ("", Some("hop times measured on processes".into()))
                }
                None if experiment.latency.is_zero() && !timeline.has_delay() => ("", None),
                None => ("delay", Some(format!("{} per hop", unrounded(experiment.latency)))),
            };
        let otherwise = if in_file.is_some() { "otherwise " } else { "" };
        let hop = hop.filter(|_| has_other_links).map(|hop| format!("{otherwise}{hop}"));
        let processes = match in_file.is_some() || hop.is_some() {
            true => "plus the real hop time of processes",
            false => "processes",
        };

        self.add(Place::Network, "", in_file);
        self.add(Place::Network, option, hop);
        self.add(
            Place::Network,
            "",
            (case.backend == Backend::Processes).then(|| processes.into()),
        );

        let jitter = |link: &LinkTraits| Some(link.jitter).filter(|it| !it.is_zero());
        let loss = |link: &LinkTraits| Some(link.loss).filter(|it| *it > 0.0);
        let rate = |bits: NonZeroU64| workload::rate(Some(bits));
        self.add(Place::Network, "", self.file_property(jitter, exact, "jitter"));
        self.add(Place::Network, "", self.file_property(loss, percent, "lost"));
        self.add(Place::Network, "", self.file_property(|it| it.bandwidth, rate, "per link"));

        // A timeline sets neither the delay nor the bandwidth of an effect.
        let Effect { loss, jitter, duplicate, reorder, corrupt, delay: _, bandwidth: _ } =
            experiment.effect;
        let none = Effect::default();
        for (option, one) in [
            ("loss", Effect { loss, ..none }),
            ("jitter", Effect { jitter, ..none }),
            ("duplicate", Effect { duplicate, ..none }),
            ("reorder", Effect { reorder, ..none }),
            ("corrupt", Effect { corrupt, ..none }),
        ] {
            self.add(Place::Network, option, effect_text(&one));
        }
    }

    /// A property that the topology file gives to some links: `40.0 ms per hop from the file`.
    fn file_property<T: Copy + PartialOrd>(
        &self,
        property: impl Fn(&LinkTraits) -> Option<T>,
        write: impl Fn(T) -> String,
        meaning: &str,
    ) -> Option<String> {
        let values = || self.experiment.links.iter().filter_map(|(_, link)| property(link));
        let range = range(values(), write)?;
        let pairs = self.experiment.links.iter().filter(|((a, b), _)| a < b);
        let having = pairs.filter_map(|(_, link)| property(link)).count();
        let links = self.case.topology.graph.edge_count();
        let part =
            if having < links { format!(" on {having} of {links} links") } else { "".into() };
        Some(format!("{range} {meaning}{part} from the file"))
    }

    fn workload(&mut self, spec: &WorkloadSpec) {
        let WorkloadSpec {
            size,
            hosts: _,
            uplink,
            downlink,
            queue,
            // Stated with the links.
            regions: _,
            // The matrix has the reading that resulted from these.
            table_options: _,
            placement,
            // All three are in `spec.churn()`.
            churn_per_second: _,
            downtime: _,
            lead_in: _,
            settle,
            non_relaying,
            node_options,
            limits,
            timing,
            // Stated with the events.
            script: _,
        } = spec;

        let idle = (!settle.is_zero())
            .then(|| format!("the network first runs idle for {}", exact(*settle)));
        self.add(Place::Line, "settle", idle);

        self.hosting(spec);
        let hosts = || self.case.topology.hosts.iter().map(|(_, host)| host);
        let up = workload::bandwidths("uplink", uplink, hosts().map(|host| host.up));
        let down = workload::bandwidths("downlink", downlink, hosts().map(|host| host.down));
        for (option, classes, summary) in [("uplink", uplink, up), ("downlink", downlink, down)] {
            self.add(Place::Network, if classes.is_some() { option } else { "" }, summary);
            let several = classes.as_ref().filter(|classes| classes.iter().len() > 1);
            let each = several.map(|it| workload::classes(option, it, |it| workload::rate(*it)));
            self.add(Place::Line, option, each);
        }

        self.add(Place::Network, "queue", queue.map(|it| format!("queues of {}", exact(it))));

        let reading = spec.matrix().map(|matrix| format!("latency table: {}", matrix.reading));
        self.add(Place::Line, "", reading);
        let placement = placement.as_ref().filter(|_| spec.regions.is_some());
        let placement = placement.map(|it| workload::classes("placement", it, String::clone));
        self.add(Place::Line, "placement", placement);

        let churn = spec.churn().map(|Churn { rate_per_second, downtime, .. }| {
            let rate = percent(rate_per_second);
            let period = Churn::period(self.experiment);
            format!("churn {rate}/s for {} with {} downtime", exact(period), exact(downtime))
        });
        self.add(Place::Network, "", churn);
        let lead_in = spec.churn().map(|churn| match churn.lead_in {
            Duration::ZERO => "churn begins at the first message, with all nodes up".into(),
            time => format!("churn is in its steady state, after a lead-in of {}", exact(time)),
        });
        self.add(Place::Line, "lead-in", lead_in);
        let idle = non_relaying.as_ref().map(|it| format!("{} non-relaying", workload::nodes(it)));
        self.add(Place::Network, "non-relaying", idle);

        for text in node_options::text(node_options) {
            self.add(Place::Network, text.split(' ').next().unwrap_or_default(), text.clone());
        }
        for (option, fields) in [("limit", changed(limits)), ("timing", changed(timing))] {
            for (name, value) in fields {
                self.add(
                    Place::Network,
                    option,
                    format!("{}={}", kebab_case(&name), shown(&value)),
                );
            }
        }

        self.transfer(size.unwrap_or(TEXT_BYTES), limits.short_text_bytes_max);
    }

    /// Where simulated nodes run, unless that is the default or follows from a bandwidth.
    fn hosting(&mut self, spec: &WorkloadSpec) {
        let is_free = spec.bandwidth_source(&self.case.topology).is_none();
        let unusual = spec.hosts.filter(|hosts| is_free && *hosts != spec.default_hosting());
        let text = unusual.map(|hosts| match hosts {
            Hosting::Separate => "separate hosts".to_owned(),
            Hosting::Shared => "on loopback".to_owned(),
        });
        self.add(Place::Network, "hosts", text);
    }

    /// How payloads of this size travel, unless each copy simply carries one.
    fn transfer(&mut self, bytes: usize, short_bytes_max: usize) {
        let Case { scenario: Scenario { strategy, workload, .. }, topology, .. } = self.case;
        let is_on_hosts = self.case.backend == Backend::Simulator
            && workload.hosting(topology) == Hosting::Separate;
        let subject = match bytes {
            _ if self.case.has_other_versions => return,
            _ if bytes > short_bytes_max => format!("payloads above {short_bytes_max} B"),
            _ if bytes > PACKET_PAYLOAD_BYTES && is_on_hosts => {
                "payloads that do not fit one packet".into()
            }
            _ => return,
        };

        let how = match bytes <= PUSHED_BYTES_MAX {
            true if strategy.pushes_payloads() => {
                "are pushed whole, so one lost packet loses a copy"
            }
            true if *strategy == StrategyChoice::default() => {
                "are pushed by their origin; relays announce them, and each node fetches them once"
            }
            true if strategy.name() == "tree"
                && strategy.to_string().contains("roots=separate") =>
            {
                "are pushed along their sender's tree, once it has formed"
            }
            // Its origin pushes them if it acknowledges as a flood does.
            true if !strategy.is_built_in() => {
                "are announced and fetched, unless their origin pushes them"
            }
            _ => "are announced, and each node fetches them once",
        };

        let mut events = self.experiment.incidents.iter();
        let changes = events.any(|(_, event)| matches!(event, Incident::SetStrategy(_)))
            || workload
                .script
                .iter()
                .any(|step| matches!(step.operation, Operation::SetStrategy { .. }));
        let scope = if changes { "until the strategy changes, " } else { "" };
        self.add(Place::Line, "", format!("{scope}{subject} {how}"));
    }

    /// The events: as they happened if that is the same in all runs, and otherwise as scheduled.
    fn events(&mut self) -> Result<(), Error> {
        let case = self.case;
        let experiment = self.experiment;
        let is_random = |(_, it): &(_, Incident)| matches!(it.chosen(), Some(Chosen::Share(_)));
        let are_alike =
            case.scenario.workload.churn().is_none() && !experiment.incidents.iter().any(is_random);
        let faults = (self.study.is_single || are_alike)
            .then(|| case.faults(case.first_seed))
            .transpose()?;
        let events = faults.as_ref().map_or(&experiment.incidents, |faults| &faults.events);

        let has_own_latencies = experiment.links.iter().any(|(_, link)| link.latency.is_some());
        let mut latency = experiment.latency;
        let is_void = |incident: &Incident| incident.chosen() == Some(&Chosen::Nodes(Vec::new()));
        for (after, incident) in events.iter().filter(|(_, incident)| !is_void(incident)) {
            let text = incidents::text(*after, incident, &mut latency, has_own_latencies);
            self.add(Place::Line, incidents::option(incident).unwrap_or_default(), text);
        }

        let script = &case.scenario.workload.script;
        let nodes: Vec<u32> =
            (1..=case.topology.nodes()).take_while(|_| !script.is_empty()).collect();
        for step in script.iter() {
            let text = format!("at {} ms: {}", step.at_ms, step.operation.command(&nodes));
            self.add(Place::Line, "", text.replace(['\n', '\r'], " "));
        }

        let crashes = faults.filter(|_| case.scenario.workload.churn().is_some());
        self.add(
            Place::Line,
            "",
            crashes.map(|it| format!("crashes through churn: {}", it.crashes)),
        );
        Ok(())
    }
}
