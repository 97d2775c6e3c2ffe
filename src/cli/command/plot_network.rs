//! `plot-network`, and the file that `start-network --plot` writes.

use std::path::{Path, PathBuf};

use clap::ValueEnum;
use gossip_protocol::{NodeId, PeerInfo};
use gossip_sim::analysis::spread::{Link, LinkState, NodeState, Overlay, Said};
use gossip_sim::topology::Kind;
use serde::Serialize;

use crate::api;
use crate::cli::render::{escape, fault_text, kind_json, links_text, word};
use crate::cli::{Error, Global, output};
use crate::network::query;
use crate::network::trace;
use crate::network::{NodeRecord, Record, StateDir};
use crate::picture::{self, Picture, Scene, dot};

mod graphviz;
mod message_pictures;
mod picture_file;

pub(crate) use message_pictures::Pictures;
pub(crate) use picture_file::PlotFile;

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip plot-network
  gossip plot-network overlay.svg
  gossip plot-network --format png
  gossip plot-network - | dot -Tpdf > overlay.pdf

The links are those in use now, as the nodes that answer see them. Links that the nodes made
themselves stand out, and so do nodes that are down or paused, partitions and other faults.
All formats but dot are drawn by Graphviz (`dot`).";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Where to write the picture, - for stdout [default: gossip-<network>.<format>]
    file: Option<PathBuf>,
    /// What to write [default: what FILE ends with, or dot]
    #[arg(long, value_enum)]
    format: Option<Format>,
}

/// What a picture is written as.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Format {
    /// Graphviz' own language
    #[value(alias = "gv")]
    Dot,
    /// A drawing for browsers
    Svg,
    /// A drawing in pixels
    Png,
    /// The same, with losses
    #[value(alias = "jpeg")]
    Jpg,
    /// The same, in few colours
    Gif,
    /// A drawing for printers
    Pdf,
    /// The same as PostScript
    Ps,
    /// The same to be put into documents
    Eps,
}

impl Format {
    /// The format that a file's extension names, or DOT.
    pub(crate) fn of(path: &Path) -> Self {
        Self::named(path).unwrap_or(Self::Dot)
    }

    fn named(path: &Path) -> Option<Self> {
        Self::from_str(path.extension()?.to_str()?, true).ok()
    }

    /// Warns if the extension of `path` suggests other contents.
    pub(crate) fn warn_if_misnamed(self, path: &Path) {
        if path.extension().is_some() && Self::named(path) != Some(self) {
            warn_misnamed(&word(&self), path);
        }
    }

    /// Fails where this machine cannot make such pictures.
    pub(crate) fn check(self) -> Result<(), Error> {
        if self == Self::Dot {
            Ok(())
        } else {
            graphviz::draw(&dot::empty_graph(), self).map(|_| ())
        }
    }

    /// The picture in this format.
    pub(crate) fn draw(self, picture: &Picture) -> Result<Vec<u8>, Error> {
        let text = dot::to_dot(picture);
        if self == Self::Dot { Ok(text.into_bytes()) } else { graphviz::draw(&text, self) }
    }
}

fn warn_misnamed(format: &str, path: &Path) {
    output::warn(&format!("writing {format} to {}, despite its extension", path.display()));
}

/// The error for a name that would say something else than what is in the file.
pub(crate) fn false_name(what: &str, path: &Path, endings: &str) -> Error {
    Error::misused(
        format!("cannot write {what} to {}", path.display()),
        "the ending of a file's name says what is in it, and this one says something else",
        format!("use a name that ends with one of these: {endings}"),
    )
}

/// The file that is written where none is named.
pub(crate) fn default_file(network: &str, format: Format) -> PathBuf {
    PathBuf::from(format!("gossip-{network}.{}", word(&format)))
}

/// Draws the overlay as it is now.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let file = args.file.as_deref();
    output::alone_on_stdout(("the picture", "FILE", file), ("JSON", "--json", global.json))?;
    let format = args.format.or(file.map(Format::of)).unwrap_or(Format::Dot);
    let path = args.file.clone().unwrap_or_else(|| default_file(&global.network, format));
    format.warn_if_misnamed(&path);
    format.check()?;
    let record = StateDir::from_env()?.load(&global.network)?;
    let file = PlotFile::open(&path, "the overlay")?;
    let (scene, faults) = (scene(&record), trace::faults(&record));
    let overlay = Overlay::of(&said(query::all(&record, query::peers)), &scene.planned, &faults);
    let remarks = record.faults.iter().map(|fault| format!("in force: {}", fault_text::one(fault)));
    let picture = picture::overlay(&record.name, &scene, &overlay, &faults, remarks.collect());
    file.write(&format.draw(&picture)?)?;
    if output::is_stdout(&path) {
        return Ok(());
    }
    let path = path.to_string_lossy();
    let document = document(&record, &overlay, &path, format);
    output::answer(global, &document, &text(&record, &overlay, &path))
}

/// What the nodes say of their links.
pub(crate) fn said(nodes: Vec<query::NodeAnswer<'_, Vec<PeerInfo>>>) -> Vec<Said> {
    let said = |node: query::NodeAnswer<'_, _>| Said {
        node: node.record.node,
        state: node.state,
        holding: None,
        peers: node.answer.unwrap_or_default(),
    };
    nodes.into_iter().map(said).collect()
}

/// What every picture of a network needs to know of it.
pub(crate) fn scene(record: &Record) -> Scene {
    let planned = |node: &NodeRecord| -> Vec<(u32, u32)> {
        node.peers.iter().map(|peer| (node.node.0, peer.0)).collect()
    };
    Scene {
        kind: links_text(record),
        // Whether it began as a ring, and was not rewired since.
        ring: record.kind == Some(Kind::Circular) && record.rewired.is_none(),
        planned: record.nodes.iter().flat_map(planned).collect(),
        labels: record.particulars.labels.clone(),
    }
}

/// One line: where the picture is, and what is remarkable in it.
fn text(record: &Record, overlay: &Overlay, file: &str) -> String {
    let links = |is: fn(&&Link) -> bool| overlay.shown().filter(is).count();
    let up = overlay.nodes.iter().filter(|(_, state)| *state == NodeState::Up).count();
    let mut facts = vec![format!("{up} of {} nodes up", overlay.nodes.len())];
    for (count, words) in [
        (links(|link| link.is_in_use()), "links in use"),
        (links(|link| link.is_made()), "of them made by the nodes"),
        (links(|link| link.state == LinkState::Cut), "cut"),
    ] {
        if count > 0 {
            facts.push(format!("{count} {words}"));
        }
    }
    let file = escape::lines(file);
    format!("the overlay of network {} is drawn in {file}: {}\n", record.name, facts.join(", "))
}

/// The same for programs, link by link.
fn document(record: &Record, overlay: &Overlay, file: &str, format: Format) -> api::NetworkDrawn {
    let node_json = |&(node, state): &(NodeId, NodeState)| api::NodeDrawn { node, state };
    let link_json = |link: &Link| api::LinkDrawn {
        nodes: [link.u, link.v],
        in_use: link.is_in_use(),
        made_by_nodes: link.is_made(),
        suspected: link.suspected,
        faulty: link.faulty,
        cut: link.state == LinkState::Cut,
    };
    api::NetworkDrawn {
        network: record.name.clone(),
        topology: kind_json(record),
        file: file.into(),
        file_format: word(&format),
        components: overlay.components(),
        faults: fault_text::json(&record.faults),
        nodes: overlay.nodes.iter().map(node_json).collect(),
        links: overlay.shown().map(link_json).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::super::networks::tests::record;
    use super::*;
    use crate::network::Rewiring;

    #[test]
    fn a_ring_that_was_rewired_is_called_so() {
        let rewired = Some(Rewiring { min_peers: 2, max_peers: 4, seed: 7 });
        assert_eq!(scene(&record()).kind, "circular");
        assert_eq!(scene(&Record { rewired, ..record() }).kind, "circular, rewired");
    }

    #[test]
    fn a_name_says_what_is_in_the_file() {
        let of = |name| Format::of(Path::new(name));
        for (name, format) in [
            ("a.svg", Format::Svg),
            ("a.b/c.PNG", Format::Png),
            ("a.jpeg", Format::Jpg),
            ("a.eps", Format::Eps),
        ] {
            assert_eq!(of(name), format);
        }
        for other in ["a.dot", "a.gv", "svg", "-", "/dev/stdout", ".svg", "a.txt", "a.svg.gz"] {
            assert_eq!(of(other), Format::Dot, "{other}");
        }
        assert_eq!(default_file("ring", Format::Png), Path::new("gossip-ring.png"));
    }
}
