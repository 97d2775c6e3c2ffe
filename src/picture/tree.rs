//! Draws a message's infection tree on the links of its network.

use std::collections::BTreeSet;

use gossip_protocol::What;
use gossip_sim::analysis::trace::{Has, Span, Trace, TraceLink, TraceNode};

use super::look::{self, Colour, LinkLook, NodeLook, Sample};
use super::{Link, Node, Picture, Scene};

/// The most shades that the legend shows.
const SHADES_MAX: u32 = 9;

/// The maximum number of characters of the message shown below the title.
const TEXT_CHARS_MAX: usize = 60;

/// Draws a message's infection tree, with nodes shaded by hop count and the links of first copies
/// in bold. Nodes and links are shown in their state at the last delivery.
#[must_use]
pub(crate) fn tree(trace: &Trace, scene: &Scene) -> Picture {
    let hops = trace.nodes.iter().filter_map(TraceNode::arrival).map(|(_, hops)| hops);
    let hops_max = hops.max().unwrap_or(0);
    let end = trace.last_us();

    let nodes: Vec<Node> = trace
        .nodes
        .iter()
        .map(|node| Node { number: node.node.0, look: look(node, hops_max, end) })
        .collect();
    let links = links(trace);

    Picture {
        title: title(trace, scene, hops_max),
        remarks: vec![format!("“{}”", shortened(&trace.text))],
        legend: legend(&nodes, &links, hops_max),
        ring: scene.ring,
        nodes,
        links,
        frame: scene.planned.clone(),
        labels: scene.labels.clone(),
    }
}

/// Returns the overlay's links, followed by those that carried first copies.
pub(super) fn links(trace: &Trace) -> Vec<Link> {
    let tree_edges = tree_edges(trace);
    let is_tree_edge =
        |(u, v): (u32, u32)| tree_edges.contains(&(u, v)) || tree_edges.contains(&(v, u));
    let end = trace.last_us();

    // If a link carried several kinds of frame, the first match below decides its look.
    let crossed: BTreeSet<(u32, u32, What)> = trace
        .sent
        .iter()
        .map(|sent| {
            let (from, to) = (sent.from.0, sent.to.0);
            (from.min(to), from.max(to), sent.what)
        })
        .collect();
    let crossed = |link: &TraceLink| {
        let by = [
            (What::Prune, LinkLook::Pruned),
            (What::Text, LinkLook::Later),
            (What::Bare, LinkLook::Later),
            (What::Announcement, LinkLook::Announced),
        ];
        let found = by.into_iter().find(|(what, _)| crossed.contains(&(link.u.0, link.v.0, *what)));
        found.map_or(LinkLook::Pale, |(_, look)| look)
    };

    let other_link = |link: &TraceLink| {
        let look = match () {
            () if link.cut.iter().any(|span: &Span| span.holds(end)) => LinkLook::Cut,
            () if trace.is_link_then(link) => crossed(link),
            () => LinkLook::Gone,
        };
        Link { from: link.u.0, to: link.v.0, look }
    };

    let others =
        trace.links.iter().filter(|link| !is_tree_edge((link.u.0, link.v.0))).map(other_link);
    let tree = tree_edges.iter().map(|&(from, to)| Link { from, to, look: LinkLook::Tree });
    others.chain(tree).collect()
}

/// The edges of the infection tree: the sender and receiver of each first copy.
fn tree_edges(trace: &Trace) -> BTreeSet<(u32, u32)> {
    let known = |from: &u32| trace.nodes.iter().any(|node| node.node.0 == *from);
    let step = |node: &TraceNode| Some((node.from()?.0, node.node.0));
    trace.nodes.iter().filter_map(step).filter(|(from, _)| known(from)).collect()
}

/// The appearance of a node at `at_us`. `hops_max` is the hop count with the brightest shade.
fn look(node: &TraceNode, hops_max: u32, at_us: f64) -> NodeLook {
    let away = node.away.iter().find(|away| away.span.holds(at_us));
    match node.arrival() {
        Some((_, 0)) => NodeLook::Origin(Colour::shade(0, hops_max)),
        Some((_, hops)) if node.passed_on.is_some() => {
            NodeLook::PassedOn(Colour::shade(hops, hops_max))
        }
        Some((_, hops)) => NodeLook::Shade(Colour::shade(hops, hops_max)),
        None => match (away, node.has) {
            (Some(away), _) => NodeLook::Out(away.state),
            (None, Has::No) => NodeLook::Without,
            (None, _) => NodeLook::Unknown,
        },
    }
}

fn title(trace: &Trace, scene: &Scene, hops_max: u32) -> String {
    let figures = &trace.figures;
    let coverage = &figures.coverage;
    let hops = super::counted(hops_max as usize, "hop");
    let unknown = match trace.unknown() {
        0 => String::new(),
        unknown => format!(" ({unknown} unknown)"),
    };

    format!(
        "{}: {}, message {} at {} of {} nodes{unknown} after {hops} and {}",
        trace.network,
        scene.kind,
        trace.id,
        coverage.have,
        coverage.nodes,
        format_duration(trace.last_us())
    )
}

/// Formats a duration with the same precision as the CLI: `850 µs`, `1.3 ms`, `12.5 s`.
fn format_duration(us: f64) -> String {
    match us {
        us if us < 999.5 => format!("{us:.0} µs"),
        us if us < 999_950.0 => format!("{:.1} ms", us / 1e3),
        us => format!("{:.1} s", us / 1e6),
    }
}

fn shortened(text: &str) -> String {
    let mut short: String = text.chars().take(TEXT_CHARS_MAX).collect();
    if short.len() < text.len() {
        short.push('…');
    }
    short
}

fn legend(nodes: &[Node], links: &[Link], hops_max: u32) -> Vec<Vec<Sample>> {
    let count = hops_max.min(SHADES_MAX - 1);
    let hop = |at: u32| (at * hops_max).checked_div(count).unwrap_or(0);
    let shade = |at: u32| (Colour::shade(hop(at), hops_max), hop(at).to_string());
    let shades = Sample::Shades("hops".into(), (0..=count).map(shade).collect());

    let origin = nodes.iter().find(|node| matches!(node.look, NodeLook::Origin(_)));
    let origin =
        origin.map(|node| Sample::Node(node.look, format!("origin, node {}", node.number)));
    let mut samples: Vec<Sample> = origin.into_iter().collect();
    let passed_on = nodes.iter().find(|node| matches!(node.look, NodeLook::PassedOn(_)));
    samples.extend(passed_on.map(|node| Sample::Node(node.look, "relayed, no report".into())));
    let words = [(NodeLook::Without, "not received"), (NodeLook::Unknown, "unknown")];
    samples.extend(look::node_samples(nodes, &words));

    let words = [
        (LinkLook::Tree, "first copy"),
        (LinkLook::Later, "later copy"),
        (LinkLook::Announced, "announcement"),
        (LinkLook::Pruned, "pruned"),
        (LinkLook::Pale, "other link"),
        (LinkLook::Gone, "no longer in use"),
        (LinkLook::Cut, "cut by a fault"),
    ];
    samples.extend(look::link_samples(links, &words));

    let rows = std::iter::once(vec![shades]).chain(samples.chunks(5).map(<[Sample]>::to_vec));
    let border = "border: the colour of the node's number in the terminal";
    rows.chain([vec![Sample::Border(Colour::of_node(1), border.into())]]).collect()
}

#[cfg(test)]
mod tests {
    use gossip_protocol::NodeId;
    use gossip_sim::analysis::trace::testing::{ring, trace};
    use gossip_sim::analysis::trace::{Away, NodeState, TraceSent};

    use super::*;

    fn scene() -> Scene {
        Scene { kind: "circular".into(), ring: true, ..Scene::default() }
    }

    #[test]
    fn draws_the_tree_over_the_topology() {
        let picture = tree(&trace(ring(8, 1)), &scene());
        assert_eq!(
            picture.title,
            "default: circular, message 1.1 at 8 of 8 nodes after 4 hops and 400 µs"
        );
        assert!(picture.legend.iter().flatten().any(|it| matches!(it, Sample::Border(..))));
        assert_eq!(picture.links.len(), 8, "one link took no first copy");
        assert_eq!(picture.links.iter().filter(|link| link.look == LinkLook::Tree).count(), 7);
        assert_eq!(picture.nodes[0].look, NodeLook::Origin(Colour::shade(0, 4)));
        assert_eq!(picture.nodes[4].look, NodeLook::Shade(Colour::shade(4, 4)));
        assert!(picture.links.last().is_some_and(|link| link.look == LinkLook::Tree), "on top");
    }

    #[test]
    fn marks_unreached_nodes_and_truncates_text() {
        let mut trace = trace(ring(8, 1));
        trace.nodes[4].receipt = None;
        trace.nodes[4].has = Has::No;
        trace.text = "🍌".repeat(1000);
        let picture = tree(&trace, &scene());
        assert_eq!(picture.nodes[4].look, NodeLook::Without);
        assert_eq!(picture.remarks[0].chars().count(), TEXT_CHARS_MAX + 3);
        let samples: Vec<&Sample> = picture.legend.iter().flatten().collect();
        assert!(samples.contains(&&Sample::Node(NodeLook::Without, "not received".into())));
    }

    #[test]
    fn non_tree_links_show_their_traffic() {
        let mut trace = trace(ring(8, 1));
        for (what, look) in [
            (What::Graft, LinkLook::Pale),
            (What::Announcement, LinkLook::Announced),
            (What::Text, LinkLook::Later),
            (What::Prune, LinkLook::Pruned),
        ] {
            let sent =
                |(from, to)| TraceSent { from: NodeId(from), to: NodeId(to), what, count: 1 };
            // Link 2-1 is a tree edge and keeps its look; link 6-5 is not.
            trace.sent.extend([(2, 1), (6, 5)].map(sent));
            let picture = tree(&trace, &scene());
            assert_eq!(picture.links.iter().filter(|link| link.look == LinkLook::Tree).count(), 7);
            assert_eq!(picture.links[0].look, look, "{what:?}");
        }
    }

    /// Returns the looks of link 4-5 and of node 5, whose delivery is unknown.
    fn looks(cut: (f64, Option<f64>), away_from_us: Option<f64>) -> (LinkLook, NodeLook) {
        let mut trace = trace(ring(8, 1));
        let span = |(from_us, until_us)| Span { from_us, until_us };
        let away = |from| Away { state: NodeState::Paused, span: span((from, None)) };
        let five = &mut trace.nodes[4];
        (five.receipt, five.has) = (None, Has::Unknown);
        five.away.extend(away_from_us.map(away));
        trace.links.iter_mut().find(|link| link.u.0 == 4).unwrap().cut.push(span(cut));
        let picture = tree(&trace, &scene());
        let link = picture.links.iter().find(|link| link.from == 4 && link.to == 5).unwrap();
        (link.look, picture.nodes[4].look)
    }

    #[test]
    fn shows_faults_as_of_the_last_delivery() {
        // The last delivery is at 300.5 µs.
        assert_eq!(looks((400.0, None), Some(400.0)), (LinkLook::Pale, NodeLook::Unknown));
        assert_eq!(looks((-9.0, Some(300.0)), None), (LinkLook::Pale, NodeLook::Unknown));
        let paused = NodeLook::Out(NodeState::Paused);
        assert_eq!(looks((-9.0, Some(400.0)), Some(200.0)), (LinkLook::Cut, paused));
    }

    #[test]
    fn draws_an_undelivered_message() {
        let mut trace = trace(ring(2, 1));
        trace.nodes[1].receipt = None;
        trace.nodes[1].has = Has::No;
        assert_eq!(tree(&trace, &scene()).legend.len(), 3);
    }
}
