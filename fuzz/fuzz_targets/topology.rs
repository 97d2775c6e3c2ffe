//! What must hold for any topology file. Shared by the targets of all readers.

use gossip_sim::topology::file::{ImportOptions, import};

/// Options that let as many files as possible become graphs.
pub fn lenient() -> ImportOptions {
    let mut options = ImportOptions::default();
    (options.undirected, options.largest_piece) = (true, true);
    options
}

/// A file is either refused with a short message, or becomes a simple, connected graph.
pub fn check(file: &[u8], options: ImportOptions) {
    let imported = match import(file, "fuzz", &options) {
        Ok(imported) => imported,
        Err(error) => return assert!(error.to_string().chars().count() < 1000, "{error}"),
    };
    let graph = &imported.graph;
    let links: Vec<_> =
        graph.raw_edges().iter().map(|link| (link.source(), link.target())).collect();
    assert!(links.iter().all(|(a, b)| a < b) && links.is_sorted_by(|a, b| a < b));
    let mut is_reached = vec![false; graph.node_count()];
    let mut pending: Vec<_> = graph.node_indices().take(1).collect();
    while let Some(node) = pending.pop() {
        if !std::mem::replace(&mut is_reached[node.index()], true) {
            pending.extend(graph.neighbors(node));
        }
    }
    assert!(!is_reached.is_empty() && !is_reached.contains(&false));
    let labels = &imported.particulars.labels.0;
    assert!(labels.is_empty() || labels.len() == graph.node_count());
    assert!(!labels.iter().any(|label| label.contains(char::is_control)));
    for ((a, b), _) in &imported.particulars.links {
        assert!(links.binary_search(&((a.min(b) - 1).into(), (a.max(b) - 1).into())).is_ok());
    }
}
