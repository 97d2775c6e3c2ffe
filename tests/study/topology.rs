//! Topologies: generated shapes and files.

mod dialects;
mod file_limits;
mod file_options;
mod files;
mod formats;
mod imported;
mod right_or_refused;
mod round_trip;
mod shapes;
mod stored;
