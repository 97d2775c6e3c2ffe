//! `gossip plot-network`.

use std::path::PathBuf;

use gossip_protocol::{NodeId, Query};
use gossip_sim::analysis::trace::{Link, LinkState, NodeState, Overlay};

use crate::api;
use crate::cli::cluster_view::{self, SurveyOptions};
use crate::cli::error::advice_on;
use crate::cli::output::{FileOutput, FlagOutput};
use crate::cli::plot::{self, Format, PlotFile, default_file};
use crate::cli::render::{cluster, escape, faults, kind_json, word};
use crate::cli::{Error, Global, output};
use crate::network::cluster::Cluster;
use crate::network::{Record, StateDir, trace};
use crate::picture;

pub(crate) const EXAMPLES: &str = "\
Examples:
  gossip plot-network
  gossip plot-network overlay.svg
  gossip plot-network --format png
  gossip plot-network - | dot -Tpdf > overlay.pdf

Draws the links currently in use, as reported by the nodes that respond. Highlights links that
the nodes created themselves, nodes that are down or paused, partitions and other faults. Every
format except dot requires Graphviz (`dot`).

In a cluster, it draws the nodes on all hosts with their names, and all links alike.";

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Output file, or - for stdout [default: gossip-<network>.<format>]
    file: Option<PathBuf>,
    /// Output format [default: the extension of FILE, or dot]
    #[arg(long, value_enum)]
    format: Option<Format>,
    #[command(flatten)]
    survey: SurveyOptions,
}

/// Draws the overlay as it is now.
pub(crate) fn run(global: &Global, args: &Args) -> Result<(), Error> {
    let file = args.file.as_deref();
    let target = FileOutput { what: "the picture", option: "FILE", path: file };
    output::alone_on_stdout(target, FlagOutput::json(global.json))?;

    let format = args.format.or(file.map(Format::of)).unwrap_or(Format::Dot);
    let path = args.file.clone().unwrap_or_else(|| default_file(&global.network, format));
    format.warn_if_misnamed(&path);
    format.check()?;

    let record = StateDir::from_env()?.load(&global.network)?;
    let file = PlotFile::open(&path, "the overlay")?;
    let cluster = Cluster::query(&record, Query::Members, args.survey.timeout);

    let scene = plot::cluster_scene(&record, &cluster);
    let faults = trace::faults(&record);
    let mut planned = plot::scene(&record).planned;
    let is_known = |node| record.find(node).is_ok() || cluster.get(node).is_some();
    planned.retain(|&(_, peer)| is_known(NodeId(peer)));
    let overlay = trace::overlay(&record, &cluster, &planned, &faults);

    let mut drawn = overlay.clone();
    if cluster.remote().next().is_some() {
        // The initial links of remote nodes are unknown, so no link is singled out as new.
        drawn.links.iter_mut().for_each(|link| link.planned |= link.used);
    }

    let remarks = record.faults.iter().map(|fault| format!("in force: {}", faults::one(fault)));
    let picture = picture::overlay(&record.name, &scene, &drawn, &faults, remarks.collect());
    file.write(&format.draw_annotated(&picture, &plot::annotations(&cluster))?)?;
    cluster_view::warn_if_partial(&cluster);

    if output::is_stdout(&path) {
        return Ok(());
    }
    let path = path.to_string_lossy();
    if args.file.is_none() && !global.json && (output::is_piped() || output::is_file()) {
        let advice = match format {
            Format::Dot => "`gossip plot-network -`".into(),
            _ => format!("`gossip plot-network - --format {}`", word(&format)),
        };
        let advice = advice_on(&advice, &global.network);
        output::note(&format!("the picture went to {path}; to write it to stdout, use {advice}"));
    }

    let document = document(&record, &cluster, &overlay, &path, format);
    output::answer(global, &document, &text(&record, &drawn, &path))
}

/// One line with the file name and the node and link counts.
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

/// The JSON document.
fn document(
    record: &Record,
    cluster: &Cluster,
    overlay: &Overlay,
    file: &str,
    format: Format,
) -> api::NetworkDrawn {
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
        faults: faults::json(&record.faults),
        nodes: overlay.nodes.iter().map(node_json).collect(),
        links: overlay.shown().map(link_json).collect(),
        cluster: cluster::json(cluster),
    }
}
