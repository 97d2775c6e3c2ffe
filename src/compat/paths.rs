//! The Rust paths of release 577b404, whose items now live in the library crates.

pub use gossip_node::{control, runtime};
pub use gossip_protocol as protocol;
pub use gossip_protocol::codec;
pub use gossip_sim::analysis::trace as spread;
pub use gossip_sim::{simulator as sim, topology};

/// The metrics of a run. New code should use [`gossip_sim::analysis::summary`].
pub mod measurement {
    pub use gossip_sim::analysis::metrics::Message;
    pub use gossip_sim::analysis::summary::{
        Account, FIGURES, Figure, Measured, Unit, estimate, estimate_of_all, place,
    };
    pub use gossip_sim::analysis::{curve, theory};
}

/// Broadcast metrics. New code should use [`gossip_sim::analysis`].
pub mod metrics {
    pub use gossip_sim::analysis::metrics::{Delivery, Spread};
    pub use gossip_sim::analysis::statistics::{Estimate, student_errors};

    /// Convergence of aggregation. New code should use [`gossip_sim::analysis::convergence`].
    pub mod convergence {
        pub use gossip_sim::analysis::convergence::{Estimates, Held};
        pub use gossip_sim::analysis::theory::{PUSH_PULL, push_sum};
    }
}
