//! Describes stored runs by their inputs as their own release read them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use gossip_sim::topology::file::{Release, Warning};

use super::case::{Case, Run};
use super::topology::{BuiltTopology, Note};
use super::workload::{LatencyMatrix, RegionSource, TableOptions};

/// Gives each case the inputs that its `runs` had. If those differ among the runs, or cannot be
/// reconstructed, the case [lacks that input](Case::lacks_input). No case may run afterwards.
pub(super) fn restore(cases: &mut [Case], runs: &[Run]) {
    let mut releases = vec![BTreeSet::new(); cases.len()];
    for run in runs {
        cases[run.planned.case].has_other_versions |= run.version != Run::THIS_VERSION;
        releases[run.planned.case].insert(Release::of(run.version.as_deref()));
    }

    // Thousands of cases may share one table, which its address identifies.
    let mut readings = BTreeMap::new();
    let mut topologies = BTreeMap::new();
    let mut earlier = BTreeMap::new();
    for (case, releases) in cases.iter_mut().zip(releases) {
        if let [release] = Vec::from_iter(releases.iter().copied())[..]
            && release < Release::Current
        {
            // The entry keeps the original alive, so that its address is not used again.
            let read = || (Arc::clone(&case.topology), read_as(case, release));
            let (_, old) =
                earlier.entry((Arc::as_ptr(&case.topology), release)).or_insert_with(read);
            case.topology = Arc::clone(old.as_ref().unwrap_or(&case.topology));
        }

        let has_old_runs = releases.first().is_some_and(|first| *first <= Release::V0_1_9);
        let lacked_latencies = has_old_runs && case.topology.has_new_latencies();
        // Up to 0.1.9, these options applied only to a table.
        let ignored_options =
            has_old_runs && case.scenario.link_options() != TableOptions::default();
        if ignored_options
            || releases.iter().any(|release| was_read_differently(&case.topology, *release))
            || (lacked_latencies && releases.last() > Some(&Release::V0_1_9))
        {
            case.topology = Arc::new(BuiltTopology::unknown(&case.scenario.spreading));
        } else if lacked_latencies {
            let read = || (Arc::clone(&case.topology), Arc::new(case.topology.without_latencies()));
            let (_, old) = topologies.entry(Arc::as_ptr(&case.topology)).or_insert_with(read);
            case.topology = Arc::clone(old);
        }

        let workload = &mut case.scenario.workload;
        let Some(RegionSource::Matrix { name, matrix, bytes }) = workload.regions.clone() else {
            continue;
        };
        let mut matrices = releases.into_iter().map(|release| {
            let options = TableOptions { release, ..workload.table_options.clone() };
            let read = || match release {
                Release::Current => Some(Arc::clone(&matrix)),
                _ => LatencyMatrix::decode(&bytes, &options).ok().map(Arc::new),
            };
            readings.entry((bytes.as_ptr(), release)).or_insert_with(read).clone()
        });

        let Some(first) = matrices.next() else { continue };
        let common = first.filter(|first| {
            matrices.all(|other| other.is_some_and(|other| other.latencies == first.latencies))
        });
        workload.regions = Some(match common {
            Some(matrix) => RegionSource::Matrix { name, matrix, bytes },
            None => RegionSource::File(name),
        });
    }
}

/// The topology file of a case as `release` read it, if that differs from today's reading.
fn read_as(Case { scenario, topology, .. }: &Case, release: Release) -> Option<Arc<BuiltTopology>> {
    let contents = topology.contents.as_ref()?;
    let path = Path::new(&topology.particulars.file);
    let options = TableOptions { release, ..scenario.link_options() };
    let read =
        scenario.topology.parse(path, contents, scenario.num_nodes, &scenario.spreading, &options);
    read.ok().map(Arc::new)
}

fn was_read_differently(topology: &BuiltTopology, release: Release) -> bool {
    topology.notes.iter().any(|note| match note {
        Note::Read { dialect, .. } => dialect.since == Release::Current && release < dialect.since,
        Note::Warning { warning: Warning::HostBandwidths(_), .. } => release == Release::V0_1_0,
        Note::Warning { warning: Warning::BareTimes, .. } => {
            release <= Release::V0_1_1 && !topology.has_new_latencies()
        }
        Note::Warning { warning: Warning::AmbiguousUnit, .. } => release == Release::V0_1_2,
        _ => false,
    })
}
