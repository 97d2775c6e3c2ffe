//! Graph metrics (degrees, diameter and mean path length) as text and JSON.

use gossip_sim::topology::measure::Figures;

use crate::api;
use crate::cli::render::count;

/// Formats `degrees 2 to 4 (mean 3.27), diameter 9, mean path 3.67`. Estimates are labelled.
pub(crate) fn line(figures: &Figures) -> String {
    let &Figures { nodes, degree_min, degree_max, diameter, mean_path, sample, .. } = figures;
    let degrees = if degree_min == degree_max {
        format!("degree {degree_min}")
    } else {
        format!("degrees {degree_min} to {degree_max} (mean {:.2})", figures.degree_mean())
    };
    match sample {
        None => format!("{degrees}, diameter {diameter}, mean path {mean_path:.2}"),
        Some(sample) => format!(
            "{degrees}; estimates from {sample} of {nodes} nodes: diameter {diameter} or more, \
             mean path {mean_path:.2}"
        ),
    }
}

/// Converts the metrics to JSON.
pub(crate) fn document(figures: &Figures) -> api::Graph {
    api::Graph {
        link_count: figures.links,
        degree_min: figures.degree_min,
        degree_mean: figures.degree_mean(),
        degree_max: figures.degree_max,
        diameter: figures.diameter,
        mean_path: figures.mean_path,
        measured_from: figures.sample.unwrap_or(figures.nodes),
    }
}

/// Inserts the link count and the metrics after the first line of `text`.
pub(crate) fn below_headline(text: &str, figures: &Figures) -> String {
    let (headline, rest) = text.split_once('\n').unwrap_or((text, ""));
    let links = count(figures.links as u64, "link");
    format!("{headline}\n{links}, {}\n{rest}", line(figures))
}

#[cfg(test)]
mod tests {
    use gossip_sim::topology::{Kind, build};

    use super::*;

    #[test]
    fn estimates_are_labelled() {
        let of = |kind, nodes| line(&Figures::of(&build(kind, nodes, 1).unwrap().0));
        let grid = Kind::Grid { dimensions: 2 };
        assert_eq!(of(grid, 30), "degrees 2 to 4 (mean 3.27), diameter 9, mean path 3.67");
        assert_eq!(of(Kind::Circular, 32), "degree 2, diameter 16, mean path 8.26");
        let estimated = of(Kind::Circular, 20_000);
        let diameter = "estimates from 83 of 20000 nodes: diameter 10000 or more, mean path ";
        assert!(estimated.contains(diameter), "{estimated}");
    }

    #[test]
    fn metrics_follow_the_headline() {
        let figures = Figures::of(&build(Kind::Line, 2, 1).unwrap().0);
        let text = below_headline("headline\n\ntable\n", &figures);
        assert_eq!(text, "headline\n1 link, degree 1, diameter 1, mean path 1.00\n\ntable\n");
    }
}
