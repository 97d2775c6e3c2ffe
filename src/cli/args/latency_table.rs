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
    if let Some(column) = &reading.column {
        let source = format!("{name}: latencies from column {}", column.label);
        notes.extend(column.ignored.iter().map(|ignored| format!("{source}; ignored: {ignored}")));
        notes.extend(
            column
                .is_misnamed
                .then(|| format!("warning: {source}, whose name suggests something else")),
        );
    }
    notes.extend(reading.assumes_one_way().then(|| match reading.round_trip_line {
        Some(line) => format!(
            "warning: {name}: line {line} mentions round trips, but the times may be halved \
             already; add --round-trip or --round-trip=no"
        ),
        None => format!("{name}: if these are round-trip times, as from ping, add --round-trip"),
    }));
    notes.extend(reading.seconds_line.map(|_| {
        format!("warning: {name}: most latencies are below 1 ms; for seconds, add --latency-unit s")
    }));
    let ambiguous = |line| format!("warning: {name}: line {line}: {}", Warning::AmbiguousUnit);
    notes.extend(reading.ambiguous_unit_line.map(ambiguous));
    notes
}
