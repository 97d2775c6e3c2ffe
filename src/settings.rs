//! What users can set on a node, and the syntax of those values.
//!
//! Flags, `GOSSIP_*` variables and experiment files share these definitions, so each setting is
//! parsed and bounded in one place. Nothing here knows the command line or a file format.

pub(crate) mod node_options;
pub(crate) mod overrides;
pub(crate) mod value;
