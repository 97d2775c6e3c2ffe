//! The time to read a topology file, and whether it grows linearly with the number of links.

use std::fmt::Write as _;

use gossip_sim::topology::file::{ImportOptions, import};

use super::costs::timed;
use crate::environment::Site;
use crate::report::{Outcome, Report, Rounds};

const FORMATS: [&str; 5] = ["csv", "dot", "gml", "graphml", "json"];
/// The reference file has this many times fewer links.
const SCALE: u32 = 10;
const LINKS_PER_NODE: u32 = 4;

/// Measures the time per link, with a smaller file as the reference. A ratio of 1 is linear.
pub(crate) fn measure(site: &Site, report: &mut Report) -> Outcome<()> {
    for format in FORMATS {
        let part = format!("import/{format}");
        for (links, name) in site.options.sizes(&part, &[2_000_000], &[200_000]) {
            let files = [links, links / SCALE].map(|links| file(format, links));
            let mut rounds = [const { Rounds::new() }; 2];
            for _ in 0..site.options.rounds_or(3, 1) {
                for (file, rounds) in files.iter().zip(&mut rounds) {
                    let options = ImportOptions::default();
                    let (seconds, imported) = timed(|| Ok(import(file.as_bytes(), "", &options)?))?;
                    rounds.push(vec![1e9 * seconds / imported.graph.edge_count() as f64]);
                }
            }
            let [large, small] = rounds;
            report.add(name, "ns/link", large, small);
        }
    }
    Ok(())
}

/// A ring with chords to scattered nodes, so that looking up a node rarely hits the cache.
fn file(format: &str, links: u32) -> String {
    let nodes = u64::from(links / LINKS_PER_NODE);
    let mut text = String::from(match format {
        "csv" => "source,target,weight\n",
        "dot" => "graph {\n",
        "gml" => "graph [\n",
        "graphml" => "<graphml><graph edgedefault='undirected'>\n",
        _ => "{\"links\": [\n",
    });
    for a in 0..nodes {
        for b in [a + 1, a * 7_919 + 3, a * 104_729 + 5, a * 1_299_709 + 7].map(|b| b % nodes) {
            let _ = match format {
                "csv" => writeln!(text, "{a},{b},0.5"),
                "dot" => writeln!(text, "{a} -- {b} [weight=0.5];"),
                "gml" => writeln!(text, "edge [ source {a} target {b} weight 0.5 ]"),
                "graphml" => writeln!(text, "<edge source='{a}' target='{b}'/>"),
                _ => writeln!(text, "{{\"source\": {a}, \"target\": {b}, \"weight\": 0.5}},"),
            };
        }
    }
    text + match format {
        "csv" => "",
        "dot" => "}",
        "gml" => "]",
        "graphml" => "</graph></graphml>",
        _ => "{\"source\": 0, \"target\": 1}]}",
    }
}
