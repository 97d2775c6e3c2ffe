//! Regions: groups of nodes whose latencies come from a matrix.

use std::sync::Arc;
use std::time::Duration;

/// The region of each node, and the one-way latency between each pair of regions.
///
/// ```
/// use std::time::Duration;
///
/// use gossip_sim::simulator::Regions;
///
/// let (near, far) = (Duration::from_millis(5), Duration::from_millis(80));
/// let regions = Regions::new(vec![vec![near, far], vec![far, near]], vec![0, 0, 1]);
/// assert_eq!((regions.latency(1, 2), regions.latency(1, 3)), (Some(near), Some(far)));
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Regions {
    latencies: Arc<[Vec<Duration>]>,
    node_regions: Vec<usize>,
}

impl Regions {
    /// `latencies[a][b]` is the latency from region `a` to region `b`. `node_regions` has the
    /// region of each node, node 1 first. Nodes beyond the end of that list are in no region, and
    /// use the network's default latency.
    ///
    /// # Panics
    ///
    /// If the matrix is not square, or a node's region has no row in it.
    #[must_use]
    pub fn new(latencies: impl Into<Arc<[Vec<Duration>]>>, node_regions: Vec<usize>) -> Self {
        let latencies = latencies.into();
        let count = latencies.len();
        assert!(latencies.iter().all(|row| row.len() == count), "the matrix must be square");
        assert!(node_regions.iter().all(|region| *region < count), "each region must have a row");
        Self { latencies, node_regions }
    }

    /// The matrix, by the sender's region and then the receiver's.
    #[must_use]
    pub fn latencies(&self) -> &[Vec<Duration>] {
        &self.latencies
    }

    /// The region of a node, if it has one.
    #[must_use]
    pub fn region_of(&self, node: u32) -> Option<usize> {
        self.node_regions.get((node as usize).checked_sub(1)?).copied()
    }

    /// The one-way latency between two nodes, if both have a region.
    #[must_use]
    pub fn latency(&self, from: u32, to: u32) -> Option<Duration> {
        Some(self.latencies[self.region_of(from)?][self.region_of(to)?])
    }
}
