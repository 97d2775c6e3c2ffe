//! Options, errors and output shared by the commands that run experiments.

pub(crate) mod comparison_columns;
pub(crate) mod comparison_page;
pub(crate) mod comparison_table;
pub(crate) mod error;
pub(crate) mod fault_options;
pub(crate) mod folder_error;
pub(crate) mod metric_format;
pub(crate) mod notices;
pub(crate) mod report;
pub(crate) mod results;
pub(crate) mod scenario_options;
pub(crate) mod setup;
mod terminal;
