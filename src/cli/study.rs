//! Options and output shared by the commands that run experiments.

pub(crate) mod case;
pub(crate) mod comparison;
pub(crate) mod comparison_page;
pub(crate) mod conditions;
pub(crate) mod figure_text;
pub(crate) mod many_runs;
pub(crate) mod processes;
