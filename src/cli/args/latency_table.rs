//! The notes on how a latency table was read.

use crate::cli::render::count;
use crate::experiment::workload::{RegionSource, WorkloadSpec};

/// How the table of `--regions` was read.
pub(super) fn notes(workload: &WorkloadSpec) -> Vec<String> {
    let Some(RegionSource::Matrix { name, matrix, .. }) = &workload.regions else {
        return Vec::new();
    };

    let regions = count(matrix.names.len() as u64, "region");
    let reading = &matrix.reading;
    let mut notes = vec![format!("{name}: {regions}, {reading}")];

    if let Some(column) = &reading.column
        && let Some(ignored) = &column.ignored
    {
        notes.push(format!("{name}: latencies from column {}; ignored: {ignored}", column.label));
    }
    notes
}
