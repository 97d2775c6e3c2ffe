//! Options, errors and output shared by the commands that run experiments.

mod clauses;
pub(crate) mod comparison_columns;
pub(crate) mod comparison_page;
pub(crate) mod comparison_table;
mod cost_plot;
pub(crate) mod coverage_plot;
pub(crate) mod description;
pub(crate) mod error;
pub(crate) mod fault_options;
pub(crate) mod folder_error;
mod grouping;
pub(crate) mod incidents;
mod markdown;
pub(crate) mod metric_format;
pub(crate) mod no_effect;
pub(crate) mod notices;
pub(crate) mod report;
pub(crate) mod results;
pub(crate) mod scenario_options;
pub(crate) mod setup;
mod sweep_plots;
mod terminal;
mod theory_notes;
pub(crate) mod versions;
pub(crate) mod workload;
mod workload_error;
mod workload_options;
