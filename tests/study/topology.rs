//! Topologies: generated shapes and files.

mod files;
mod shapes;
