//! `merge-results`.

pub(crate) use super::run_experiment::{
    MERGE_EXAMPLES as EXAMPLES, MergeArgs as Args, merge as run,
};
