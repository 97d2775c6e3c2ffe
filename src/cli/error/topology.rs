//! Errors for topologies that cannot be built. Most are usage errors, since the parameters come
//! from the command line.

use gossip_sim::topology::Error as E;
use gossip_sim::topology::file::decode::DecodeError;
use gossip_sim::topology::file::latency_name::{ROUND_TRIP_WORDS, has_word, words};
use gossip_sim::topology::file::link_traits::Property;
use gossip_sim::topology::file::{
    Ambiguity, FileFormat, Gap, GraphError, ImportError, Limit, PropertyError, UnusedColumn,
};
use gossip_sim::topology::kind::{ALL, Entry, KindError};
use gossip_sim::topology::{self, Bounds, DEGREE_DEFAULT, NoBounds};

use super::super::render::count;
use super::{Error, Kind};
use crate::cli::args::strategy_options;
use crate::cli::render::shell;
use crate::experiment::error::FileReading;

impl Error {
    /// `words` is not a valid topology. `verb` names the action that failed.
    pub(in crate::cli) fn invalid_topology(verb: &str, words: &str, error: &KindError) -> Self {
        let next = match (error.meant(), likely(words)) {
            (None, Some(name)) => {
                format!("did you mean {name}? `gossip help topologies` lists them all")
            }
            (None, None) => {
                let names: Vec<&str> = ALL.iter().map(|entry| entry.name).collect();
                format!("use one of {}, or file:PATH", names.join(", "))
            }
            (Some(entry), _) if entry.parameters.is_empty() => {
                format!("use {}; --num-nodes sets the number of nodes", entry.name)
            }
            (Some(entry), _) => {
                let default = |parameter: &topology::kind::Parameter| {
                    format!("{} defaults to {}", parameter.name, parameter.default_text())
                };
                let defaults: Vec<String> = entry.parameters.iter().map(default).collect();
                format!(
                    "use {}, or omit the part in brackets: {}",
                    entry.usage(),
                    defaults.join(", ")
                )
            }
        };

        // The advice for a topology without parameters already names --num-nodes.
        let has_no_parameters = error.meant().is_some_and(|entry| entry.parameters.is_empty());
        let as_count = words.rsplit(' ').find_map(count_advice).filter(|_| !has_no_parameters);
        let next = match strategy_advice(words.split(' ')).or(as_count) {
            Some(advice) => format!("{advice}; for a topology, {next}"),
            None => next,
        };
        let what = format!("cannot {verb} a network with topology `{words}`");
        Self::usage(what, error.to_string(), next)
    }
}

/// Says where the number of nodes goes, if `word`, which stands in place of a topology, may be that.
pub(super) fn count_advice(word: &str) -> Option<String> {
    let nodes = word.parse::<u32>().ok().filter(|nodes| *nodes > 1)?;
    Some(format!("for {nodes} nodes, use `--num-nodes {nodes}`"))
}

/// Says where strategies go, if some of `words`, which stand in place of a topology, name them.
pub(super) fn strategy_advice<'a>(words: impl Iterator<Item = &'a str>) -> Option<String> {
    let names = strategy_options::names();
    let is_strategy =
        |word: &&str| names.split(',').any(|name| word.split([':', ',']).next() == Some(name));
    let strategies: Vec<&str> = words.filter(is_strategy).collect();
    // `tree` is also a topology.
    strategies.iter().find(|word| word.split(':').next().and_then(Entry::named).is_none())?;
    let list = strategies.join(",");
    let quoted = shell::word(&list);
    let compare = format!("`gossip compare-strategies --strategies {quoted}`");
    Some(match strategy_options::strategy(&list) {
        Ok(_) => format!(
            "for a strategy, use {compare}, or `--strategy {quoted}` in commands that run only one"
        ),
        Err(_) => format!("for strategies, use {compare}"),
    })
}

/// How many leading letters a mistyped name must share with a topology for it to be suggested.
const COMMON_LETTERS_MIN: usize = 3;

/// Returns the topology whose name starts like `word`.
fn likely(word: &str) -> Option<&'static str> {
    let beginning = word.get(..COMMON_LETTERS_MIN)?.to_lowercase();
    ALL.iter().map(|entry| entry.name).find(|name| name.starts_with(&beginning))
}

impl Error {
    /// A topology file is invalid.
    pub(in crate::cli) fn invalid_topology_file(
        name: &str,
        error: &ImportError,
        reading: Option<&FileReading>,
    ) -> Self {
        let what = format!("cannot read a topology from {name}");
        let read = reading.map(|reading| format!("read as {}, ", reading.text()));
        let why = read.unwrap_or_default() + &error.to_string();
        let is_apart = matches!(error, ImportError::Graph(GraphError::Pieces(_)));
        let next = reading.filter(|_| is_apart).and_then(FileReading::advice);
        Self::usage(what, why, next.unwrap_or_else(|| file_advice(error)))
    }

    /// What to do about a topology file or a latency table that is not text.
    pub(in crate::cli) fn decoding_advice(error: &DecodeError) -> String {
        let encoding = |example| {
            format!(
                "save the file as UTF-8, or name its encoding, such as {}",
                option("encoding", example)
            )
        };
        match error {
            DecodeError::Encoding { .. } => encoding("windows-1252"),
            DecodeError::Binary => encoding("utf-16le"),
            DecodeError::Gzip(_) => "download or compress the file again".into(),
            DecodeError::TooLarge(_) => "use a smaller file".into(),
            _ => "save or unpack it as a text file, such as CSV".into(),
        }
    }
}

impl FileReading {
    /// The format, and of an edge list the separator, the columns and the first link.
    fn text(&self) -> String {
        let format = self.dialect.format;
        let Some(table) = &self.dialect.table else { return format.to_string() };
        let [source, target] = &table.first_link;
        let details = self.dialect.details().join(", ");
        format!("an {format} ({details}, first link `{source}` to `{target}`)")
    }

    /// How to correct or confirm the reading, if it is doubtful.
    fn advice(&self) -> Option<String> {
        let table = self.dialect.table.as_ref().filter(|_| self.is_doubtful)?;
        let [source, target] = &table.first_link;
        let separators = [(';', " semicolon"), ('|', " pipe"), (',', " comma"), (' ', " space")];
        let within = separators.iter().find(|(c, _)| source.contains(*c) || target.contains(*c));
        let value = within.map_or("", |(_, value)| value);
        Some(format!(
            "if `{source}` and `{target}` are not two nodes, set --separator{value} or --columns; \
             otherwise add --largest-piece --separator {} --columns {},{}",
            table.separator, table.ends[0], table.ends[1]
        ))
    }
}

const CONVERT: &str = "convert it to an edge list, DOT, GML, GraphML or node-link JSON";

fn file_advice(error: &ImportError) -> String {
    match error {
        ImportError::Graph(GraphError::Empty) => "use a file with at least one link".into(),
        ImportError::Graph(GraphError::Directed(_)) => {
            "add --undirected to treat the links as bidirectional".into()
        }
        ImportError::Graph(GraphError::Pieces(_)) => {
            "add --largest-piece to use the largest connected component".into()
        }
        ImportError::Limit(Limit::StreamBytes) => {
            "use a smaller graph, or save it uncompressed as a UTF-8 file".into()
        }
        ImportError::Limit(Limit::RowBytes) => {
            format!("check the file for an unclosed quote, or {CONVERT}")
        }
        ImportError::Limit(Limit::Depth | Limit::Subgraphs | Limit::Keys) => {
            "simplify the file, or export just its links".into()
        }
        ImportError::Limit(_) | ImportError::Graph(GraphError::TooManyLinks) => {
            "use a smaller graph".into()
        }
        ImportError::Syntax { format: FileFormat::EdgeList, .. } => {
            "fix that line, or set the dialect with --separator, --columns or --header".into()
        }
        ImportError::Syntax { format: FileFormat::NodeLinkJson, .. } => format!(
            "fix that line; if links have other keys than source and target, name them, such as {}; \
             if the file is an edge list, add --columns 1,2",
            option("columns", "node1_pub,node2_pub")
        ),
        ImportError::Syntax { .. } => {
            format!("fix that line; if the file is an edge list, add {}", option("columns", "1,2"))
        }
        ImportError::Ambiguous { cause, .. } => ambiguity_advice(cause),
        ImportError::NoColumn { .. } => "correct --columns, or set --separator".into(),
        ImportError::Graph(GraphError::SeveralGraphs) => "keep one graph in the file".into(),
        ImportError::Graph(GraphError::DuplicateId(_)) => "give each node an id of its own".into(),
        ImportError::Graph(GraphError::CommentLikeNames) => {
            "put such names in double quotes, and remove the comments between the links".into()
        }
        ImportError::Spelling { nodes, .. } => format!(
            "correct the name or, if it is a node of its own, add --num-nodes {nodes} (in an \
             experiment: num-nodes = {nodes})"
        ),
        ImportError::Decode(error) => Error::decoding_advice(error),
        ImportError::Property(error) => property_advice(error),
        ImportError::Gap(gap) => gap_advice(gap),
        _ => CONVERT.into(),
    }
}

fn property_advice(error: &PropertyError) -> String {
    match error {
        PropertyError::Invalid(Property::Latency, _) => {
            "correct that value: a bare 0 may be a failed measurement, so write 0ms; if the numbers \
             are microseconds, name the column `latency_us`"
                .into()
        }
        PropertyError::Conflict(..) => {
            "keep one value for each direction, or in an undirected graph for each link".into()
        }
        PropertyError::SeveralLatencies(names) => {
            let name = &names[0];
            let is_round_trip = has_word(&words(name), &ROUND_TRIP_WORDS);
            let property = if is_round_trip { "rtt" } else { "latency" };
            let choice = option("map-column", &format!("{name}={property},*=unused"));
            format!("keep only one, or choose it, such as with {choice}")
        }
        PropertyError::NoValues(_) => "correct --map-column or --latency-column".into(),
        PropertyError::DecimalMarks => "use one decimal mark, and no thousands separator".into(),
        PropertyError::Unit(_) => format!(
            "put the unit in the name, as in `latency_s` or `latency_ms`, or in a study without \
             --regions add --latency-unit ms, --latency-unit us or {}",
            option("latency-unit", "s")
        ),
        PropertyError::RoundTrip(_) => "name round trips `rtt`, or in a study without --regions \
            add --round-trip or --round-trip=no (in an experiment: round-trip = true or false)"
            .into(),
        _ => "correct that value".into(),
    }
}

fn gap_advice(gap: &Gap) -> String {
    let without_limit = || format!("run without it by adding {}", option("uplink", "unlimited"));
    match gap {
        Gap::Latency { .. } => format!(
            "give every link a latency, or set one for the others, such as {}",
            option("delay", "10ms")
        ),
        Gap::BandwidthUnit(_) => format!(
            "give the unit, such as with {}, or {}",
            option("map-column", "bandwidth=bandwidth_mbps"),
            without_limit()
        ),
        Gap::Lookalike { property, .. } => {
            let (name, value) = match property {
                Property::Latency => ("delay", "1ms"),
                Property::Jitter => ("jitter", "0ms"),
                Property::Loss => ("loss", "0%"),
                Property::Bandwidth => ("uplink", "unlimited"),
            };
            format!(
                "if links have it, apply it with --map-column NAME={}; or run without it by adding {}",
                with_unit(*property, ""),
                option(name, value)
            )
        }
        Gap::Columns(columns) => columns_advice(columns),
        Gap::HostBandwidth { is_up, .. } => format!(
            "correct that value, or replace all of them, such as with {}",
            option(if *is_up { "uplink" } else { "downlink" }, "100Mbit")
        ),
    }
}

/// The most columns that the advice maps one by one.
const MAPPED_MAX: usize = 8;

/// Shows `--map-column`, filled in with what the names suggest.
fn columns_advice(columns: &[UnusedColumn]) -> String {
    let key = |column: &UnusedColumn| {
        let is_usable =
            !column.name.contains([',', '…', '*']) && column.name.parse::<f64>().is_err();
        if is_usable { column.name.clone() } else { column.number.to_string() }
    };

    let mut mapped = Vec::new();
    let mut entries = Vec::new();
    for column in columns.iter().take(MAPPED_MAX) {
        let property = column.resembles.filter(|property| !mapped.contains(property));
        mapped.extend(property);
        let meaning = property.map_or("unused".into(), |it| with_unit(it, &column.name));
        entries.push(format!("{}={meaning}", key(column)));
    }
    entries.extend((columns.len() > MAPPED_MAX).then(|| "*=unused".into()));

    format!(
        "say what each holds, such as with {}; a column may be latency_ms, rtt_s, jitter_us, \
         packet_loss, packet_loss_pct, bandwidth_mbps or unused; --latency-column also chooses the \
         latencies, and --delay sets them if there are none",
        option("map-column", &entries.join(","))
    )
}

/// The name of a property in `--map-column`, with the unit that ends `column` or else a common one.
fn with_unit(property: Property, column: &str) -> String {
    let column = words(&column.replace('%', " pct")).to_lowercase();
    let named = column.rsplit(' ').next().filter(|unit| property.has_unit(unit));
    match named.or(match property {
        Property::Latency | Property::Jitter => Some("ms"),
        Property::Bandwidth => Some("mbps"),
        Property::Loss => None,
    }) {
        Some(unit) => format!("{}_{unit}", property.name()),
        None => property.name().into(),
    }
}

fn ambiguity_advice(cause: &Ambiguity) -> String {
    let first_two = option("columns", "1,2");
    match cause {
        Ambiguity::Separator(one, other) => {
            format!("add --separator {other} or {}", option("separator", one.name()))
        }
        Ambiguity::Counts(_) => {
            format!("add --header no for a link, or {} to skip it", option("header", "yes"))
        }
        Ambiguity::Header(_) => format!("add --header no or {}", option("header", "yes")),
        Ambiguity::RowNumbers => {
            format!("add --columns 1,2 for nodes, or {} for row numbers", option("columns", "2,3"))
        }
        Ambiguity::Resembles(_) | Ambiguity::Shape(_) => format!(
            "if each row is one link, name its columns, such as {first_two}; pass a matrix of \
             latencies to --regions; or else {CONVERT}"
        ),
        Ambiguity::ExtraColumns(_) => {
            format!(
                "put such values in double quotes, or name the node columns, such as {first_two}"
            )
        }
        // The middle one may say how the others are related.
        Ambiguity::Columns(names) if names.len() == 3 => format!(
            "add --columns 1,2, --columns 2,3 or {}, or set the --separator",
            option("columns", "1,3")
        ),
        _ => {
            format!("name them or give their numbers, such as {first_two}, or set the --separator")
        }
    }
}

/// An option as a flag and as the key of an experiment file.
fn option(name: &str, value: &str) -> String {
    format!("--{name} {} (in an experiment: {name} = {value:?})", shell::word(value))
}

impl From<E> for Error {
    fn from(error: E) -> Self {
        let random = |degree: u32, nodes: u32| {
            format!("cannot build a random topology of degree {degree} with {nodes} nodes")
        };
        let of = |kind: topology::Kind, nodes: u32| {
            format!("cannot build the topology {kind} with {}", count(nodes, "node"))
        };
        let raise_degree = || format!("use a degree of 2 or more; {DEGREE_DEFAULT} is the default");

        let (what, next) = match error {
            E::NoNodes => ("cannot start a network of 0 nodes".into(), "raise --num-nodes".into()),
            E::NoLinks => ("cannot build a random topology of degree 0".into(), raise_degree()),
            E::OnlyPairs { nodes } => (random(1, nodes), raise_degree()),
            E::DegreeTooHigh { degree, nodes } => {
                let next = match nodes.saturating_sub(1) {
                    0 => "raise --num-nodes, or omit the degree".into(),
                    // Degree 1 connects only two nodes; with more, it leaves disconnected pairs.
                    others @ (1 | 2) => format!("use degree {others}, or raise --num-nodes"),
                    others => format!("use a degree from 2 to {others}, or raise --num-nodes"),
                };
                (random(degree, nodes), next)
            }
            E::OddEnds { degree, nodes } => (
                random(degree, nodes),
                "make the degree or --num-nodes even, or omit the degree".into(),
            ),
            E::TooFew { kind, nodes, least } => {
                (of(kind, nodes), format!("use --num-nodes={least} or more"))
            }
            E::NoGrid { kind, nodes, ref near } => (of(kind, nodes), sizes(kind, near)),
            E::IsRead => ("cannot build a topology".into(), "specify the file as file:PATH".into()),
            E::OddNearest { nearest } => (
                format!("cannot build a small-world topology with {nearest} nearest neighbours"),
                format!("use {} or {}", nearest - 1, nearest + 1),
            ),
            E::Apart { kind, nodes, .. } => (of(kind, nodes), denser(kind)),
            E::Bounds { bounds, nodes, why } => return of_bounds(bounds, nodes, why),
            E::TooManyLinks { links } => (
                format!("cannot build a topology of {links} links"),
                "lower --num-nodes or the degree".into(),
            ),
        };

        Self::usage(what, error.to_string(), next)
    }
}

/// `use --num-nodes=30 (5 × 6) or 32 (4 × 8)`.
fn sizes(kind: topology::Kind, near: &[(u32, Vec<u32>)]) -> String {
    let size = |(nodes, sides): &(u32, Vec<u32>)| match kind {
        topology::Kind::Hypercube => nodes.to_string(),
        _ => format!("{nodes} ({})", topology::listed(sides)),
    };
    let sizes: Vec<String> = near.iter().map(size).collect();
    format!("use --num-nodes={}", sizes.join(" or "))
}

/// Returns the advice that makes a disconnected topology connected.
fn denser(kind: topology::Kind) -> String {
    match kind {
        topology::Kind::ErdosRenyi { .. } => "raise P, or omit it to use a suitable default".into(),
        topology::Kind::Geometric { .. } => "raise R, or omit it to use a suitable default".into(),
        _ => "raise K, or lower BETA".into(),
    }
}

/// Errors that depend on how many nodes are up are failures rather than usage errors.
fn of_bounds(Bounds { min, max }: Bounds, nodes: u32, why: NoBounds) -> Error {
    let peers = if min == max { count(min, "peer") } else { format!("{min} to {max} peers") };
    let others = nodes.saturating_sub(1);
    let (kind, why, next) = match why {
        NoBounds::NoLinks => (
            Kind::Usage,
            "a node without peers would receive no messages".into(),
            "raise --min-peers".into(),
        ),
        NoBounds::Crossed => (
            Kind::Usage,
            format!("the minimum ({min}) exceeds the maximum ({max})"),
            "lower --min-peers or raise --max-peers".into(),
        ),
        NoBounds::TooHigh => (
            Kind::Failed,
            format!("{nodes} nodes are up, so a node has at most {others} others to link to"),
            format!("lower --min-peers to {others}, or start more nodes: `gossip add-node`"),
        ),
        NoBounds::OnlyPairs => (
            Kind::Failed,
            format!("{nodes} nodes are up, and would form disconnected pairs"),
            "raise --max-peers to 2 or more".into(),
        ),
        NoBounds::OddEnds => (
            Kind::Failed,
            format!("each link has two ends, and {nodes} × {min} ends is an odd number"),
            "raise --max-peers by one".into(),
        ),
    };
    Error { kind, ..Error::failed(format!("cannot give each node {peers}"), why, next) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn valid_grid_sizes_are_suggested() {
        let grid = topology::Kind::Grid { dimensions: 2 };
        let error = topology::build(grid, 31, 1).map(|_| ()).unwrap_err();
        let Error { what, why, next, .. } = error.into();
        assert!(what.contains("grid:2") && what.contains("31 nodes"), "{what}");
        assert!(why.contains("31") && why.contains("at least 2"), "{why}");
        assert!(next.contains("--num-nodes=30 (5 × 6) or 32 (4 × 8)"), "{next}");
        let error = topology::build(topology::Kind::Hypercube, 1000, 1).map(|_| ()).unwrap_err();
        assert!(Error::from(error).to_string().ends_with("next: use --num-nodes=512 or 1024"));
    }

    #[test]
    fn every_error_has_advice() {
        let text = |error: E| Error::from(error).to_string();
        let Error { what, why, next, .. } = E::DegreeTooHigh { degree: 9, nodes: 8 }.into();
        assert!(what.contains("degree 9") && what.contains("8 nodes"), "{what}");
        assert!(why.contains("at most 7"), "{why}");
        assert!(next.contains("2 to 7") && next.contains("--num-nodes"), "{next}");
        assert!(
            text(E::DegreeTooHigh { degree: 3, nodes: 3 })
                .ends_with("next: use degree 2, or raise --num-nodes")
        );
        for error in [
            E::NoNodes,
            E::NoLinks,
            E::OnlyPairs { nodes: 4 },
            E::DegreeTooHigh { degree: 1, nodes: 1 },
            E::DegreeTooHigh { degree: 2, nodes: 2 },
            E::OddEnds { degree: 3, nodes: 5 },
            E::TooFew { kind: topology::Kind::POWERLAW, nodes: 3, least: 4 },
            E::IsRead,
            E::OddNearest { nearest: 3 },
            E::Apart { kind: topology::Kind::Geometric { radius: Some(0.1) }, nodes: 9, draws: 7 },
            E::TooManyLinks { links: 1 << 40 },
        ] {
            assert_eq!(text(error).lines().count(), 3);
        }
        for (min, max, nodes, why) in [
            (0, 3, 8, NoBounds::NoLinks),
            (4, 3, 8, NoBounds::Crossed),
            (8, 9, 8, NoBounds::TooHigh),
            (1, 1, 8, NoBounds::OnlyPairs),
            (3, 3, 9, NoBounds::OddEnds),
        ] {
            let text = text(E::Bounds { bounds: Bounds { min, max }, nodes, why });
            assert_eq!(text.lines().count(), 3, "{text}");
        }
    }
}
