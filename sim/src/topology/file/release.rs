//! The releases that read input files differently, or had other defaults.

/// The rules by which a run's inputs were read, oldest first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Release {
    /// Like the next, and ignored the bandwidths of hosts.
    V0_1_0,
    /// Ignored link latencies without a unit, and notes below a latency table.
    V0_1_1,
    /// Ignored link latencies in `m`, columns of units, and joined words such as `avgrtt`.
    V0_1_2,
    /// Preferred any other column to one such as `rtt_64_bytes`.
    V0_1_3,
    /// Releases 0.1.4 to 0.1.9. They knew only `latency` as the name of a link's latency, kept the
    /// zeros of a triangular table, and guessed where a file was ambiguous.
    V0_1_9,
    /// Took `latency` in a table of regions for one-way times, ignored unknown columns, and guessed
    /// the nodes of rows of any width.
    V0_2_0,
    /// This release.
    #[default]
    Current,
}

impl Release {
    /// The release that a run's version names, such as `0.1.2 or earlier`.
    #[must_use]
    pub fn of(version: Option<&str>) -> Self {
        match version.and_then(|text| text.split(' ').next()) {
            Some("0.1.0") => Self::V0_1_0,
            Some("0.1.1") => Self::V0_1_1,
            Some("0.1.2") => Self::V0_1_2,
            Some("0.1.3") => Self::V0_1_3,
            Some(version) if version.starts_with("0.1.") => Self::V0_1_9,
            Some("0.2.0") => Self::V0_2_0,
            _ => Self::Current,
        }
    }
}
