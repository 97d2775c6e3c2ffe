//! The infection tree as text.
//!
//! A chain of nodes that each infected one other shares a line, and so do the leaves of one parent.
//! Without `--full`, lines are truncated to the width, and the tree to the depth that fits on a
//! screen.

use gossip_sim::analysis::trace::{Branch, Trace, Tree};
use gossip_sim::topology::file::Labels;

use super::columns::{display_width, elided};
use super::time::{TimeZone, span_of_us};
use super::{Style, escape};
use crate::network::cluster::Names;

/// The maximum height of a tree, chosen so that 256 nodes fit on a page.
const LINES_MAX: usize = 48;
/// A chain of at least this many nodes is followed by its hop count.
const LONG_RUN: usize = 3;

/// Display options for traces.
#[derive(Clone, Debug)]
pub(crate) struct View {
    pub(crate) zone: TimeZone,
    pub(crate) style: Style,
    /// The line width, in columns.
    pub(crate) width: usize,
    /// Show the whole tree.
    pub(crate) full: bool,
    /// The nodes' labels in a topology file.
    pub(crate) labels: Labels,
    /// The nodes' names in a cluster.
    pub(crate) names: Names,
}

/// Formats the tree, with its root on the first line.
pub(crate) fn text(trace: &Trace, view: &View) -> String {
    let drawn = Drawn::of(trace.tree(), view);
    if view.full {
        return drawn.to_depth(usize::MAX, usize::MAX).0;
    }

    // Use the greatest depth that fits. If even the first level is too long, truncate it.
    let mut deepest = None;
    for depth in 1.. {
        let (text, is_whole) = drawn.to_depth(depth, usize::MAX);
        if text.lines().count() > LINES_MAX {
            break;
        }
        deepest = Some(text);
        if is_whole {
            break;
        }
    }
    deepest.unwrap_or_else(|| drawn.to_depth(1, LINES_MAX).0)
}

struct Drawn<'a> {
    tree: Tree,
    /// For each node, the size of its subtree and the time of the subtree's last delivery.
    below: Vec<(usize, f64)>,
    view: &'a View,
}

impl<'a> Drawn<'a> {
    fn of(tree: Tree, view: &'a View) -> Self {
        let own = |branch: &Branch| (1, branch.after_us.unwrap_or(0.0));
        let mut below: Vec<(usize, f64)> = tree.branches.iter().map(own).collect();
        // Parents come before their children.
        for (at, branch) in tree.branches.iter().enumerate().rev() {
            for child in &branch.children {
                let (nodes, latest) = below[*child];
                below[at] = (below[at].0 + nodes, below[at].1.max(latest));
            }
        }
        Self { tree, below, view }
    }

    /// Formats the tree down to `depth`, with at most `lines_max` chains below any node. Also
    /// returns whether the whole tree is shown.
    fn to_depth(&self, depth: usize, lines_max: usize) -> (String, bool) {
        let mut text = format!("{}\n", self.node(&self.tree.branches[0]));
        let is_whole = self.write_below(0, depth, lines_max, "", &mut text);
        (text, is_whole)
    }

    /// Returns the chain from a node to the next branch or leaf.
    fn run(&self, from: usize) -> Vec<usize> {
        let next = |at: &usize| match self.tree.branches[*at].children.as_slice() {
            [only] => Some(*only),
            _ => None,
        };
        std::iter::successors(Some(from), next).collect()
    }

    /// Writes the lines below a node: one per chain in order of delivery, and one for all its
    /// leaves. Returns whether nothing was omitted.
    fn write_below(
        &self,
        at: usize,
        depth: usize,
        lines_max: usize,
        before: &str,
        text: &mut String,
    ) -> bool {
        let branches = &self.tree.branches;
        let is_leaf = |at: &usize| branches[*at].children.is_empty();
        let (leaves, mut heads): (Vec<usize>, Vec<usize>) =
            branches[at].children.iter().copied().partition(is_leaf);
        let rest = heads.split_off(heads.len().min(lines_max));
        let mut is_whole = rest.is_empty();

        let mut lines = heads.len() + usize::from(!is_whole) + usize::from(!leaves.is_empty());
        let mut next_line = || {
            lines -= 1;
            if lines == 0 { ("└─ ", "   ") } else { ("├─ ", "│  ") }
        };
        let room = self.view.width.saturating_sub(display_width(before) + 3);

        for head in heads {
            let (fork, bar) = next_line();
            let run = self.run(head);
            let end = run[run.len() - 1];
            let more = &branches[end].children;
            let cut = depth <= 1 && !more.is_empty();

            let mut ending = String::new();
            if run.len() >= LONG_RUN {
                ending = format!("  ({} hops)", branches[end].hops);
            }
            if cut {
                ending = format!("{ending}  {}", self.summary(more));
                is_whole = false;
            }

            let run = self.listed(&run, " ➜ ", &ending, room);
            text.push_str(&format!("{before}{fork}{run}\n"));
            if !cut && !more.is_empty() {
                let before = format!("{before}{bar}");
                is_whole &= self.write_below(end, depth - 1, lines_max, &before, text);
            }
        }

        if !rest.is_empty() {
            text.push_str(&format!("{before}{}{}\n", next_line().0, self.summary(&rest)));
        }
        if !leaves.is_empty() {
            let leaves = self.listed(&leaves, ", ", "", room);
            text.push_str(&format!("{before}{}{leaves}\n", next_line().0));
        }
        is_whole
    }

    /// Summarises the omitted subtrees.
    fn summary(&self, heads: &[usize]) -> String {
        let nodes: usize = heads.iter().map(|at| self.below[*at].0).sum();
        let latest = heads.iter().map(|at| self.below[*at].1).fold(0.0, f64::max);
        let words = match nodes {
            1 => format!("… 1 more node below, {}", after(latest)),
            nodes => format!("… {nodes} more nodes below, the last {}", after(latest)),
        };
        self.view.style.dim(&words)
    }

    /// Formats several nodes on one line, eliding the middle if they do not fit.
    fn listed(&self, nodes: &[usize], joiner: &str, ending: &str, room: usize) -> String {
        let nodes: Vec<String> =
            nodes.iter().map(|at| self.node(&self.tree.branches[*at])).collect();
        let room =
            if self.view.full { usize::MAX } else { room.saturating_sub(display_width(ending)) };
        elided(&nodes, joiner, room, |count| self.view.style.dim(&format!("… {count} more …")))
            + ending
    }

    fn node(&self, branch: &Branch) -> String {
        node(branch, self.view)
    }
}

/// `12 +412 µs`, `12 Vienna +412 µs`; the root has no time.
fn node(branch: &Branch, View { labels, names, style, .. }: &View) -> String {
    let label = labels.of(branch.node.0).or(names.get(&branch.node).map(String::as_str));
    let label = label.map(|label| format!(" {}", escape::text(label)));
    let number = style.node(branch.node) + &label.unwrap_or_default();
    match branch.after_us {
        Some(_) if branch.hops == 0 => number,
        None => format!("{number} {}", style.dim("(no report)")),
        Some(us) if branch.repaired => {
            format!("{number} {}", style.dim(&format!("{}, repaired", after(us))))
        }
        Some(us) => format!("{number} {}", style.dim(&after(us))),
    }
}

fn after(us: f64) -> String {
    format!("+{}", span_of_us(us))
}

#[cfg(test)]
mod tests {
    use gossip_sim::analysis::trace::Said;

    use super::super::trace::tests::{held, ring, trace, view};
    use super::*;

    #[test]
    fn long_chain_is_truncated_to_the_width() {
        let shown = text(&trace(ring(256)), &view(80));
        assert_eq!(
            shown,
            "1\n\
             ├─ 2 +100 µs ➜ 3 +200 µs ➜ 4 +300 µs ➜ … 124 more … ➜ 129 +12.8 ms  (128 hops)\n\
             └─ 256 +100 µs ➜ 255 +200 µs ➜ … 124 more … ➜ 130 +12.7 ms  (127 hops)\n"
        );
        assert!(shown.lines().all(|line| line.chars().count() <= 80));
        let whole = text(&trace(ring(256)), &View { full: true, ..view(80) });
        assert!((1..=256).all(|node| whole.contains(&format!("{node} +")) || node == 1));
        assert_eq!(whole.lines().count(), 3);
    }

    /// Every node infects two.
    fn binary(nodes: u32) -> Vec<Said> {
        let path = |node: u32| {
            let mut path: Vec<u32> =
                std::iter::successors(Some(node), |node| (*node > 1).then_some(node / 2)).collect();
            path.reverse();
            path
        };
        (1..=nodes).map(|node| held(&path(node), &[])).collect()
    }

    #[test]
    fn small_tree_is_complete() {
        let shown = text(&trace(binary(7)), &view(80));
        assert_eq!(
            shown,
            "1\n\
             ├─ 2 +100 µs\n\
             │  └─ 4 +200 µs, 5 +200 µs\n\
             └─ 3 +100 µs\n   \
                └─ 6 +200 µs, 7 +200 µs\n"
        );
    }

    #[test]
    fn shows_node_names() {
        let labels = Labels(vec!["Vienna".into(), "Graz".into()]);
        let shown = text(&trace(binary(3)), &View { labels, ..view(80) });
        assert_eq!(shown, "1 Vienna\n└─ 2 Graz +100 µs, 3 +100 µs\n");
    }

    #[test]
    fn wide_names_are_measured_in_columns() {
        let labels = Labels(vec!["東京都千代田区".into(); 32]);
        let shown = text(&trace(ring(32)), &View { labels, ..view(100) });
        assert!(shown.lines().all(|line| display_width(line) <= 100), "{shown}");
    }

    #[test]
    fn deep_subtrees_are_summarised() {
        for nodes in [255, 256, 1_000] {
            let shown = text(&trace(binary(nodes)), &view(80));
            let lines = shown.lines().count();
            assert!((16..=LINES_MAX).contains(&lines), "{nodes}: {shown}");
            assert!(shown.contains("more nodes below, the last +"), "{shown}");
            let whole = text(&trace(binary(nodes)), &View { full: true, ..view(80) });
            let words = whole.split([' ', '\n']).filter(|word| word.parse::<u32>().is_ok());
            // Each number is followed by a time, whose number has a sign.
            assert_eq!(words.filter(|word| !word.starts_with('+')).count(), nodes as usize);
        }
    }

    #[test]
    fn hub_is_truncated_to_the_line_limit() {
        let mut said = vec![held(&[1], &[])];
        for node in 2..=100 {
            said.push(held(&[1, node], &[]));
            said.push(held(&[1, node, node + 200], &[]));
            said.push(held(&[1, node, node + 400], &[]));
        }
        let shown = text(&trace(said), &view(80));
        assert!(shown.lines().count() <= LINES_MAX + 3, "{shown}");
        assert!(shown.contains("└─ … 153 more nodes below"), "{shown}");
    }
}
