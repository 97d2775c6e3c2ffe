//! The words that name a topology: the same for every command that takes one.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use gossip_protocol::PartnerChoice;
use gossip_sim::topology::file::{self, Leave, Particulars};
use gossip_sim::topology::kind::{ALL, Entry, Parameter};
use gossip_sim::topology::{self, Graph, Kind};

use super::strategy_options;
use crate::api;
use crate::cli::render::{count, topology_json, topology_text};
use crate::cli::{Error, output};
use crate::picture::{self, Picture, Scene};

/// The longest file that is read.
const TOPOLOGY_BYTES_MAX: u64 = 1 << 30;

/// What a topology from a file begins with.
const FILE: &str = "file:";

/// The words, and what to take of a file.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct TopologyWords {
    /// Which nodes are linked, such as circular, tree:3 or file:PATH; `gossip help topologies` lists them all
    /// [default: random 3]
    #[arg(value_name = "TOPOLOGY", num_args = 0..=2)]
    topology: Vec<String>,
    /// Take links of a file that have one direction as links both ways
    #[arg(long)]
    undirected: bool,
    /// Of a file whose nodes are not all connected, take the largest piece
    #[arg(long)]
    largest_piece: bool,
}

/// A topology that was built or read.
#[derive(Debug)]
pub(crate) struct Chosen {
    /// Its kind, with the values that were found for what was left out.
    pub(crate) kind: Kind,
    pub(crate) graph: Graph,
    /// What else a file says.
    pub(crate) particulars: Particulars,
    /// Among whom nodes choose. Where that is everybody on a full topology, each watches some others only.
    pub(crate) partners: PartnerChoice,
    /// The links that nodes keep alive: all that the topology has, or some others.
    pub(crate) watched: Kind,
    /// The remarkable things about it, for people.
    pub(crate) notes: Vec<String>,
}

/// How many others a node of a full topology watches where copies go to everybody.
const WATCHED: u32 = 8;

/// The links that nodes keep alive. Where copies go to everybody, nobody needs all links of a full topology; where
/// nodes look for no others when one dies, a ring will do.
fn watched(kind: Kind, nodes: u32, partners: PartnerChoice, heals: bool) -> Kind {
    let is_whole =
        kind != Kind::Full || partners == PartnerChoice::Neighbours || nodes <= WATCHED + 1;
    match (is_whole, heals) {
        (true, _) => kind,
        (false, true) => Kind::Random { degree: Some(WATCHED) },
        (false, false) => Kind::Circular,
    }
}

impl TopologyWords {
    /// Has a word go before the others, if it names a topology and they don't. Says whether it does.
    pub(crate) fn begin_with(&mut self, word: &str) -> bool {
        let is_meant =
            is_topology(word) && !self.topology.first().is_some_and(|it| is_topology(it));
        if is_meant {
            self.topology.insert(0, word.into());
        }
        is_meant
    }

    /// Whether a file says which nodes are linked.
    pub(crate) fn is_file(&self) -> bool {
        self.topology.first().is_some_and(|word| word.starts_with(FILE))
    }

    /// The kind of topology; `verb` says what cannot be done where the words mean none.
    pub(crate) fn kind(&self, verb: &str) -> Result<Kind, Error> {
        let text = match &self.topology[..] {
            [] => return Ok(Kind::Random { degree: None }),
            [name] if name.starts_with(FILE) => return Ok(Kind::FromFile),
            [name] => name.clone(),
            // `random 3` is as good as `random:3`.
            [name, values @ ..] => {
                let between = if name.contains(':') { "," } else { ":" };
                format!("{name}{between}{}", values.join(","))
            }
        };
        text.parse().map_err(|error| Error::no_topology(verb, &self.topology.join(" "), &error))
    }

    /// Builds or reads the topology, and tells what is remarkable about that. `nodes` is how many were asked for, and
    /// how many there are where that was not said.
    pub(crate) fn chosen(
        &self,
        verb: &str,
        nodes: (Option<u32>, u32),
        spreading: &strategy_options::Switches,
        seed: u64,
    ) -> Result<Chosen, Error> {
        let chosen = self.found(verb, nodes, spreading, seed)?;
        chosen.notes.iter().for_each(|note| output::note(note));
        Ok(chosen)
    }

    /// The same, without a word.
    pub(crate) fn found(
        &self,
        verb: &str,
        (nodes, by_default): (Option<u32>, u32),
        spreading: &strategy_options::Switches,
        seed: u64,
    ) -> Result<Chosen, Error> {
        let kind = self.kind(verb)?;
        if let (Kind::FromFile, [word]) = (kind, &self.topology[..]) {
            let partners = spreading.partners(kind, 0);
            return self.read(Path::new(&word[FILE.len()..]), verb, (nodes, partners));
        }
        let nodes = nodes.unwrap_or(by_default);
        let partners = spreading.partners(kind, nodes);
        let watched = watched(kind, nodes, partners, spreading.heals());
        let (graph, adapted) = topology::build(watched, nodes, seed)?;
        let mut notes: Vec<String> = adapted.iter().map(ToString::to_string).collect();
        if watched != kind {
            let others = if spreading.heals() { WATCHED } else { 2 };
            notes.push(format!(
                "copies go to any node, and each node watches {others} others: these are the links"
            ));
        }
        let (kind, particulars) = (kind.for_nodes(nodes), Particulars::default());
        Ok(Chosen { kind, graph, particulars, partners, watched, notes })
    }

    fn read(
        &self,
        path: &Path,
        verb: &str,
        (nodes, partners): (Option<u32>, PartnerChoice),
    ) -> Result<Chosen, Error> {
        let is_stdin = path == Path::new("-");
        let shown = if is_stdin { "stdin".into() } else { path.display().to_string() };
        let text = text(path, is_stdin)
            .map_err(|error| Error::file("read a topology from", Path::new(&shown), &error))?;
        let leave = Leave { undirected: self.undirected, largest_piece: self.largest_piece };
        let name = path.file_name().map_or(shown.clone(), |name| name.to_string_lossy().into());
        let name = if is_stdin { "-".into() } else { name };
        let network =
            file::read(&text, &name, leave).map_err(|error| Error::unread(&shown, &error))?;
        let (graph, particulars) = (network.graph, network.particulars);
        let (kind, watched, notes) = (Kind::FromFile, Kind::FromFile, Vec::new());
        let mut chosen = Chosen { kind, graph, particulars, partners, watched, notes };
        let (found, links) = (chosen.nodes(), chosen.graph.edge_count() as u64);
        let (found_text, links) = (count(found, "node"), count(links, "link"));
        if let Some(nodes) = nodes.filter(|nodes| *nodes != found) {
            return Err(Error::misused(
                format!("cannot {verb} a network of {} from {shown}", count(nodes, "node")),
                format!("it has {found_text}"),
                "leave out --num-nodes",
            ));
        }
        chosen.notes.push(format!("{shown}: {}, {found_text}, {links}", network.format));
        chosen.notes.extend(network.told.iter().map(|told| format!("{shown}: {told}")));
        Ok(chosen)
    }
}

impl Chosen {
    pub(crate) fn nodes(&self) -> u32 {
        u32::try_from(self.graph.node_count()).unwrap_or(u32::MAX)
    }

    /// As one would type it.
    pub(crate) fn text(&self) -> String {
        topology_text(self.kind, &self.particulars)
    }

    /// The same for programs.
    pub(crate) fn json(&self) -> api::Topology {
        topology_json(self.kind, &self.particulars)
    }

    /// The links as another seed draws them; those of a file are always the same.
    pub(crate) fn drawn_from(&self, seed: u64) -> Result<Graph, Error> {
        match self.kind {
            Kind::FromFile => Ok(self.graph.clone()),
            _ => Ok(topology::build(self.watched, self.nodes(), seed)?.0),
        }
    }

    /// Its picture; `network` is whose it is.
    pub(crate) fn picture(&self, network: &str) -> Picture {
        picture::topology(&self.graph, &self.scene(), network)
    }

    /// The parts of it that pictures show.
    pub(crate) fn scene(&self) -> Scene {
        let ends = self.graph.edge_indices().filter_map(|link| self.graph.edge_endpoints(link));
        Scene {
            kind: self.text(),
            planned: ends.map(|(a, b)| (self.graph[a], self.graph[b])).collect(),
            labels: self.particulars.labels.clone(),
            ..self.kind.into()
        }
    }
}

/// The text of a file, or of stdin. Signs of other encodings than UTF-8 can only be in names, and are replaced.
fn text(path: &Path, is_stdin: bool) -> io::Result<String> {
    let mut bytes = Vec::new();
    let from: &mut dyn Read =
        if is_stdin { &mut io::stdin().lock() } else { &mut File::open(path)? };
    from.take(TOPOLOGY_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > TOPOLOGY_BYTES_MAX {
        let why = format!("it has more than {} MiB", TOPOLOGY_BYTES_MAX >> 20);
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, why));
    }
    Ok(match String::from_utf8(bytes) {
        Ok(text) => text,
        Err(other) => String::from_utf8_lossy(other.as_bytes()).into_owned(),
    })
}

/// Whether a word begins with the name of a topology.
fn is_topology(word: &str) -> bool {
    word.starts_with(FILE) || word.split(':').next().and_then(Entry::named).is_some()
}

/// All topologies, for the long help.
pub(crate) fn listing() -> String {
    let parameter = |parameter: &Parameter| {
        let (name, range) = (parameter.name, parameter.range_text());
        format!("      {name}: {range}; default {}\n", parameter.default_text())
    };
    let entry = |entry: &Entry| {
        let parameters: String = entry.parameters.iter().map(parameter).collect();
        format!("  {}\n      {}\n{parameters}", entry.usage(), entry.about)
    };
    let entries: String = ALL.iter().map(entry).collect();
    format!(
        "Topologies; what stands in brackets may be left out:\n{entries}  file:PATH\n      \
         the links that a file describes, an edge list, DOT, GML or GraphML; - is stdin\n"
    )
}
