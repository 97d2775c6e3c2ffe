//! The notes on how a latency table was read.

use gossip_sim::topology::file::Warning;

use crate::cli::render::count;
use crate::experiment::workload::{RegionSource, WorkloadSpec};

/// How the table of `--regions` was read, and the options that correct what was assumed.
pub(super) fn notes(workload: &WorkloadSpec) -> Vec<String> {
    let Some(RegionSource::Matrix { name, matrix, .. }) = &workload.regions else {
        return Vec::new();
    };

    let regions = count(matrix.names.len() as u64, "region");
    let reading = &matrix.reading;
    let mut notes = vec![format!("{name}: {regions}, {reading}")];

    // Which column holds the latencies.
    if let Some(column) = &reading.column {
        let source = format!("{name}: latencies from column {}", column.label);
        if let Some(ignored) = &column.ignored {
            notes.push(format!("{source}; ignored: {ignored}"));
        }
        if column.is_misnamed {
            notes.push(format!("warning: {source}, whose name suggests something else"));
        }
    }

    // Whether they are one-way or round-trip times.
    if reading.assumes_one_way() {
        notes.push(match reading.round_trip_line {
            Some(line) => format!(
                "warning: {name}: line {line} mentions round trips, but the times may be halved \
                 already; add --round-trip or --round-trip=no"
            ),
            None => {
                format!("{name}: if these are round-trip times, as from ping, add --round-trip")
            }
        });
    }

    // Which unit they have.
    if reading.seconds_line.is_some() {
        notes.push(format!(
            "warning: {name}: most latencies are below 1 ms; for seconds, add --latency-unit s"
        ));
    }
    if let Some(line) = reading.ambiguous_unit_line {
        notes.push(format!("warning: {name}: line {line}: {}", Warning::AmbiguousUnit));
    }

    notes
}
