//! What this project's tests and benchmarks use of the program. Not a stable API.

pub use crate::api::json_schema;
pub use crate::cli::Cli;
pub use crate::network::{
    CONTROL_TIMEOUT, NodeRecord, ProcessId, RECORD_VERSION, Record, Settings, StateDir,
};

/// The pictures, which the tests draw without a network.
pub mod picture {
    pub use crate::picture::dot::to_dot;
    pub use crate::picture::{Annotations, Scene, page, topology};
}
