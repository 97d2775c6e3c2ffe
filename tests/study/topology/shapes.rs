//! Generated topologies: structure, errors, reproducibility, and their Graphviz pictures. The
//! generators' internals have unit tests beside the code.
//!
//! `build` returns a graph and a list of `Adapted` notices, which say how it departed from the
//! request, such as by lowering the degree.

mod pictures;

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write as _;
use std::process::{Command, Stdio};

use crate::harness::finish;
use gossip::internals::picture;
use gossip_sim::topology::kind::ALL;
use gossip_sim::topology::{Adapted, Error, Graph, Kind, build, measure, neighbours, sample};

/// A random graph in which every node has `degree` links.
fn random(degree: u32) -> Kind {
    Kind::Random { degree: Some(degree) }
}

/// The default topology: a random graph of degree 3, adjusted if the number of nodes requires it.
const DEFAULT: Kind = Kind::Random { degree: None };

/// Builds a graph, and checks it with [`assert_valid`].
fn built(kind: Kind, nodes: u32, seed: u64) -> Graph {
    let (graph, _) = build(kind, nodes, seed).unwrap();
    assert_valid(&graph, nodes, &format!("{kind}, {nodes} nodes, seed {seed}"));
    graph
}

/// The eccentricity of node 1, which is its distance to the farthest node, or `None` if the graph
/// is disconnected.
fn eccentricity(graph: &Graph) -> Option<u32> {
    measure::distances(graph, 1).into_iter().try_fold(0, |farthest, hops| Some(farthest.max(hops?)))
}

/// Asserts that the nodes are numbered from 1, and that the graph is connected and has no
/// self-loops or duplicate links.
fn assert_valid(graph: &Graph, nodes: u32, case: &str) {
    let numbers: Vec<u32> = graph.node_weights().copied().collect();
    assert_eq!(numbers, (1..=nodes).collect::<Vec<u32>>(), "{case}: numbers");
    let links = links(graph);
    assert!(links.iter().all(|(a, b)| a < b), "{case}: a node is linked to itself");
    assert!(links.is_sorted_by(|a, b| a < b), "{case}: two nodes are linked twice");
    let degree_sum: usize = (1..=nodes).map(|node| neighbours(graph, node).len()).sum();
    assert_eq!(degree_sum, 2 * links.len(), "{case}: the sum of degrees");
    assert!(eccentricity(graph).is_some(), "{case}: not connected");
}

/// The node numbers at the ends of each link, in the order in which the graph stores the links.
fn links(graph: &Graph) -> Vec<(u32, u32)> {
    let ends = graph.edge_indices().map(|link| graph.edge_endpoints(link).unwrap());
    ends.map(|(a, b)| (graph[a], graph[b])).collect()
}

fn degrees(graph: &Graph) -> Vec<usize> {
    graph.node_weights().map(|&node| neighbours(graph, node).len()).collect()
}

mod structure {
    use super::*;

    #[test]
    fn ring_links_consecutive_nodes() {
        assert_eq!(links(&built(Kind::Circular, 1, 0)), []);
        assert_eq!(links(&built(Kind::Circular, 2, 0)), [(1, 2)]);
        for nodes in [3, 4, 32, 1000] {
            let ring = built(Kind::Circular, nodes, 0);
            assert!(degrees(&ring).iter().all(|&degree| degree == 2));
            assert_eq!(eccentricity(&ring), Some(nodes / 2));
        }
        assert_eq!(neighbours(&built(Kind::Circular, 32, 0), 1), [2, 32]);
    }

    #[test]
    #[ignore = "slow"]
    fn random_graphs_are_regular_and_connected() {
        // Every possible degree with up to 14 nodes, and a selection of larger graphs.
        let small = (2..=14).flat_map(|nodes| (1..nodes).map(move |degree| (nodes, degree)));
        // The sum of degrees must be even, and degree 1 can connect only two nodes.
        let possible =
            small.filter(|(nodes, degree)| nodes * degree % 2 == 0 && (*degree > 1 || *nodes == 2));
        let large = [(64, 2), (64, 3), (64, 31), (64, 32), (64, 62), (64, 63), (65, 32), (65, 34)]
            .into_iter()
            .chain([(200, 5), (200, 17), (200, 100), (1000, 2), (1000, 3), (1000, 5)]);
        for (nodes, degree) in possible.chain(large) {
            for seed in 0..30 {
                let graph = built(random(degree), nodes, seed);
                assert!(
                    degrees(&graph).iter().all(|&d| d == degree as usize),
                    "degree {degree}, {nodes} nodes, seed {seed}: not regular"
                );
            }
        }
    }

    #[test]
    #[ignore = "slow"]
    fn builds_large_random_graphs() {
        for (nodes, degree) in [(10_000, 4), (100_000, 4), (100_000, 2), (1000, 499), (400, 399)] {
            let graph = built(random(degree), nodes, 1);
            assert!(degrees(&graph).iter().all(|&d| d == degree as usize));
        }
    }

    #[test]
    fn degree_2_gives_one_ring() {
        for seed in 0..200 {
            // `built` asserts that the graph is connected, so it is a single ring.
            let ring = built(random(2), 40, seed);
            assert_eq!(eccentricity(&ring), Some(20));
        }
    }

    #[test]
    fn rings_are_uniformly_distributed() {
        // There are 5!/2 = 60 rings of six nodes. 6,000 seeds give 100 of each, with a standard
        // deviation of 10.
        let mut seen: BTreeMap<Vec<(u32, u32)>, u32> = BTreeMap::new();
        for seed in 0..6000 {
            *seen.entry(links(&built(random(2), 6, seed))).or_default() += 1;
        }
        assert_eq!(seen.len(), 60);
        assert!(seen.values().all(|times| (50..=150).contains(times)), "{:?}", seen.values());
    }

    #[test]
    fn every_small_cubic_graph_occurs() {
        // A cubic graph has degree 3. There are 70 on six numbered nodes: 60 prisms and 10 complete
        // bipartite graphs.
        let seen: BTreeSet<_> = (0..3000).map(|seed| links(&built(random(3), 6, seed))).collect();
        assert_eq!(seen.len(), 70);
    }

    #[test]
    fn default_degree_adapts_to_size() {
        let degrees_and_notices = |nodes| {
            let (graph, adapted) = build(DEFAULT, nodes, 9).unwrap();
            assert_valid(&graph, nodes, "default");
            let mut degrees = degrees(&graph);
            degrees.sort_unstable();
            (degrees, adapted)
        };
        assert_eq!(degrees_and_notices(1), (vec![0], vec![Adapted::Degree { degree: 0 }]));
        assert_eq!(degrees_and_notices(2), (vec![1; 2], vec![Adapted::Degree { degree: 1 }]));
        assert_eq!(degrees_and_notices(3), (vec![2; 3], vec![Adapted::Degree { degree: 2 }]));
        assert_eq!(degrees_and_notices(4), (vec![3; 4], vec![]));
        assert_eq!(degrees_and_notices(16), (vec![3; 16], vec![]));
    }

    /// An odd number of nodes cannot all have degree 3, so one node gets a fourth link.
    #[test]
    fn odd_size_reports_extra_link() {
        let mut nodes_with_extra_link = BTreeSet::new();
        for nodes in [5, 7, 9, 33] {
            for seed in 0..50 {
                let (graph, adapted) = build(DEFAULT, nodes, seed).unwrap();
                assert_valid(&graph, nodes, "default, odd");
                let [Adapted::OneMore { node }] = adapted[..] else { panic!("{adapted:?}") };
                let expected: Vec<usize> =
                    (1..=nodes).map(|other| if other == node { 4 } else { 3 }).collect();
                assert_eq!(degrees(&graph), expected, "{nodes} nodes, seed {seed}");
                nodes_with_extra_link.insert((nodes, node));
            }
        }
        assert!(
            (1..=5).all(|node| nodes_with_extra_link.contains(&(5, node))),
            "any node may get the extra link"
        );
    }

    /// For each size, a topology must either give a valid graph, which `built` checks, or be
    /// refused because of that size. Each topology must support at least five of the sizes.
    #[test]
    #[ignore = "slow"]
    fn every_kind_and_size_is_valid() {
        for entry in &ALL {
            let kind: Kind = entry.name.parse().unwrap();
            let sizes = (1..=40).chain([64, 100, 343, 1024]);
            let supported = sizes.filter(|nodes| match build(kind, *nodes, 1) {
                Ok(_) => (0..5).all(|seed| built(kind, *nodes, seed).node_count() > 0),
                Err(error) => {
                    let is_size_error =
                        matches!(error, Error::NoGrid { .. } | Error::TooFew { .. });
                    assert!(is_size_error, "{kind}, {nodes} nodes: {error}");
                    false
                }
            });
            assert!(supported.count() >= 5, "{kind}");
        }
    }

    /// A disconnected random graph is generated again, which `DrawnAnew` reports. After 1,000
    /// attempts, `build` fails with `Apart`.
    #[test]
    fn retries_are_reported() {
        // Each node is isolated with probability (1 - 0.1)^29 = 5 %, so most first draws are
        // disconnected, but not all.
        let sparse = Kind::ErdosRenyi { probability: Some(0.1) };
        let is_reported = |seed: &u64| {
            let (graph, adapted) = build(sparse, 30, *seed).unwrap();
            assert_valid(&graph, 30, "sparse");
            matches!(adapted[..], [Adapted::DrawnAnew { .. }])
        };
        assert!((10..20).contains(&(0..20).filter(is_reported).count()));
        let too_sparse = Kind::ErdosRenyi { probability: Some(0.001) };
        let refused = build(too_sparse, 30, 1).map(|_| ()).unwrap_err();
        assert_eq!(refused, Error::Apart { kind: too_sparse, nodes: 30, draws: 1_000 });
    }

    #[test]
    fn imperfect_grid_adds_random_links() {
        let grid = links(&built(Kind::Grid { dimensions: 2 }, 36, 1));
        let imperfect = links(&built(Kind::ImperfectGrid { dimensions: 2 }, 36, 1));
        assert!(grid.iter().all(|link| imperfect.contains(link)));
        // About one extra link for each pair of nodes.
        let extra_links = imperfect.len() - grid.len();
        assert!((18..=20).contains(&extra_links), "{extra_links}");
    }

    #[test]
    fn powerlaw_has_hubs_and_minimum_degree() {
        assert_eq!(links(&built(Kind::POWERLAW, 4, 0)).len(), 6);
        // The mean degree is 6. With 1,000 nodes, the largest hub had 65 to 159 links over 100
        // seeds.
        for seed in 0..20 {
            let graph = built(Kind::POWERLAW, 1000, seed);
            let mut degrees = degrees(&graph);
            degrees.sort_unstable();
            // The first 4 nodes have 6 links among them, and each of the other 996 adds 3.
            assert_eq!(links(&graph).len(), 3 * 1000 - 6);
            assert!(degrees[0] == 3 && degrees[500] <= 5, "seed {seed}: most nodes have few");
            assert!(degrees[999] >= 50, "seed {seed}: the largest hub has {}", degrees[999]);
        }
    }
}

mod seeds {
    use super::*;

    const KINDS: [Kind; 7] = [
        Kind::POWERLAW,
        DEFAULT,
        Kind::Random { degree: Some(4) },
        Kind::ErdosRenyi { probability: None },
        Kind::SmallWorld { nearest: 4, rewired: 0.1 },
        Kind::Geometric { radius: None },
        Kind::Islands { islands: 2 },
    ];

    #[test]
    fn same_seed_gives_same_graph() {
        for kind in KINDS {
            for nodes in [6, 33, 300] {
                assert_eq!(links(&built(kind, nodes, 7)), links(&built(kind, nodes, 7)));
            }
        }
    }

    #[test]
    fn different_seeds_give_different_graphs() {
        for kind in KINDS {
            let graphs: BTreeSet<_> = (0..50).map(|seed| links(&built(kind, 33, seed))).collect();
            assert_eq!(graphs.len(), 50, "{kind}");
        }
    }

    /// If a generator changes, a recorded seed gives a different network. Such a change belongs in
    /// the changelog.
    #[test]
    fn seeded_graphs_are_stable() {
        let link_list = |kind, nodes| {
            let links = links(&built(kind, nodes, 1));
            links.iter().map(|(a, b)| format!("{a}-{b}")).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(link_list(random(3), 8), "1-2 1-3 1-6 2-4 2-7 3-5 3-6 4-5 4-8 5-7 6-8 7-8");
        assert_eq!(
            link_list(Kind::POWERLAW, 7),
            "1-2 1-3 1-4 1-6 2-3 2-4 2-5 2-6 2-7 3-4 3-5 3-7 4-5 4-6 5-7"
        );
        assert_eq!(link_list(DEFAULT, 5), "1-2 1-4 1-5 2-3 2-5 3-4 3-5 4-5");
        for (name, nodes, links) in [
            ("erdos-renyi", 8, "1-6 2-3 2-4 2-5 2-7 3-4 3-5 4-7 4-8 5-7 5-8 6-7 6-8 7-8"),
            (
                "small-world:4,0.5",
                8,
                "1-2 1-6 1-7 1-8 2-3 2-4 2-6 2-8 3-6 3-7 4-5 4-8 5-6 5-7 5-8 7-8",
            ),
            ("geometric", 8, "1-3 1-4 1-5 2-3 2-4 3-4 3-5 3-6 3-7 4-6 4-7 5-6 5-7 6-7 6-8 7-8"),
            ("islands:2", 9, "1-2 1-3 1-4 1-8 2-3 2-4 3-4 5-6 5-8 5-9 6-7 6-9 7-8 7-9 8-9"),
            (
                "imperfect-grid",
                9,
                "1-2 1-4 1-7 2-3 2-4 2-5 3-6 3-9 4-5 4-7 5-6 5-7 5-8 6-8 6-9 7-8 8-9",
            ),
        ] {
            assert_eq!(link_list(name.parse().unwrap(), nodes), links, "{name}");
        }
        // The 4 random contacts of node 5 among 1,000 nodes, with seed 1.
        assert_eq!(sample(1000, 5, 4, 1), [434, 219, 886, 591]);
    }
}

/// `docs/study/topologies.md` lists the same topologies and parameters as the help.
#[test]
fn docs_describe_every_topology() {
    let document = include_str!("../../../docs/study/topologies.md");
    // Skip the rows of the document's other table, which lists options.
    let is_topology = |line: &&str| line.starts_with("| `") && !line.starts_with("| `--");
    let rows: Vec<&str> = document.lines().filter(is_topology).collect();
    assert_eq!(rows.len(), ALL.len(), "{rows:?}");
    for entry in &ALL {
        // The topology's name follows the three characters that start the row, and ends at its
        // parameters or at the closing backtick.
        let is_its_row = |row: &&&str| row[3..].split(['[', '`', ':']).next() == Some(entry.name);
        let row = rows.iter().find(is_its_row).expect(entry.name);
        let about = entry.about.replace("; retried until connected", "");
        assert!(row.contains(&about), "{row} does not say: {about}");
        for parameter in entry.parameters {
            let (min, max) = parameter.range;
            let range = match parameter.default {
                Some(_) => format!("{} {min} to {max}", parameter.name),
                None if parameter.is_whole => format!("{} from {min}", parameter.name),
                None => format!("{} up to {max}", parameter.name),
            };
            let default = parameter.default_text();
            // The row needs to state only the default value, without the remark that may follow it.
            let default = default.split([',']).next().unwrap().split(" for ").next().unwrap();
            assert!(row.contains(&range) && row.contains(default), "{row}: {range}, {default}");
        }
    }
}

mod errors {
    use super::*;

    fn error(kind: Kind, nodes: u32) -> Error {
        build(kind, nodes, 1).map(|_| ()).unwrap_err()
    }

    #[test]
    fn impossible_topologies_give_typed_errors() {
        assert_eq!(error(random(0), 8), Error::NoLinks);
        assert_eq!(error(random(1), 3), Error::OnlyPairs { nodes: 3 });
        assert_eq!(error(random(1), 8), Error::OnlyPairs { nodes: 8 });
        assert_eq!(error(random(1), 1), Error::DegreeTooHigh { degree: 1, nodes: 1 });
        assert_eq!(error(random(8), 8), Error::DegreeTooHigh { degree: 8, nodes: 8 });
        assert_eq!(error(random(9), 8), Error::DegreeTooHigh { degree: 9, nodes: 8 });
        assert_eq!(error(random(3), 5), Error::OddEnds { degree: 3, nodes: 5 });
        let powerlaw = Error::TooFew { kind: Kind::POWERLAW, nodes: 3, least: 4 };
        assert_eq!(error(Kind::POWERLAW, 3), powerlaw);
        let odd = Kind::SmallWorld { nearest: 3, rewired: 0.1 };
        assert_eq!(error(odd, 16), Error::OddNearest { nearest: 3 });
        // The nearest sizes that do form a grid, each with its side lengths.
        let near = vec![(30, vec![5, 6]), (32, vec![4, 8])];
        let grid = Kind::Grid { dimensions: 2 };
        assert_eq!(error(grid, 31), Error::NoGrid { kind: grid, nodes: 31, near });
        assert_eq!(error(random(60_000), 65_000), Error::TooManyLinks { links: 1_950_000_000 });
        for kind in [Kind::Circular, Kind::POWERLAW, DEFAULT, random(0), random(3)] {
            assert_eq!(error(kind, 0), Error::NoNodes);
        }
    }

    #[test]
    fn boundary_cases_are_built() {
        assert_eq!(links(&built(random(1), 2, 1)), [(1, 2)]);
        assert_eq!(links(&built(random(7), 8, 1)).len(), 28);
        assert_eq!(links(&built(random(2), 3, 1)).len(), 3);
        assert_eq!(links(&built(Kind::POWERLAW, 4, 1)).len(), 6);
    }

    #[test]
    fn error_messages_state_their_values() {
        let cases = [
            (Error::NoNodes, "node"),
            (Error::NoLinks, "degree 0"),
            (Error::OnlyPairs { nodes: 8 }, "degree 1"),
            (Error::DegreeTooHigh { degree: 9, nodes: 8 }, "at most 7"),
            (Error::OddEnds { degree: 3, nodes: 5 }, "5 × 3"),
            (Error::TooFew { kind: Kind::POWERLAW, nodes: 3, least: 4 }, "4 nodes"),
            (Error::TooManyLinks { links: 30_000_000 }, "20000000"),
        ];
        for (error, value) in cases {
            let message = error.to_string();
            assert!(message.contains(value), "{message}");
            // The CLI prints the message after `why:`, so it starts in lower case and has no full
            // stop.
            assert!(
                message.starts_with(char::is_lowercase) && !message.ends_with('.'),
                "{message}"
            );
        }
    }
}

/// `sample(nodes, node, count, seed)` chooses `count` random nodes other than `node`, which that
/// node uses as its contacts.
mod samples {
    use super::*;

    #[test]
    fn samples_are_distinct_other_nodes() {
        for node in 1..=100 {
            let drawn = sample(100, node, 16, 3);
            let distinct: BTreeSet<u32> = drawn.iter().copied().collect();
            assert_eq!(distinct.len(), 16);
            assert!(distinct.iter().all(|other| (1..=100).contains(other) && *other != node));
            assert_eq!(drawn, sample(100, node, 16, 3), "same arguments, same sample");
            assert_ne!(drawn, sample(100, node, 16, 4), "another seed, another sample");
        }
    }

    #[test]
    fn small_network_is_sampled_completely() {
        assert!(sample(1, 1, 16, 3).is_empty());
        let mut drawn = sample(9, 4, 16, 3);
        drawn.sort_unstable();
        assert_eq!(drawn, [1, 2, 3, 5, 6, 7, 8, 9]);
    }

    #[test]
    fn samples_are_uniformly_distributed() {
        // 1,000 nodes draw 16 each: every node is drawn 16 times on average, with a standard
        // deviation of 4.
        let mut draw_counts = [0; 1000];
        for node in 1..=1000 {
            for other in sample(1000, node, 16, 5) {
                draw_counts[other as usize - 1] += 1;
            }
        }
        assert!(draw_counts.iter().all(|count| (2..=40).contains(count)), "{draw_counts:?}");
    }
}
