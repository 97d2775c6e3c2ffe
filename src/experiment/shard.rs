//! Splitting an experiment's runs between machines.

use std::str::FromStr;

use super::error::Error;

/// Every `count`-th run, starting with the one at `index`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Shard {
    /// Counted from 0, and less than `count`. Users count from 1.
    pub(crate) index: u64,
    pub(crate) count: u64,
}

/// The text is not a valid `I/N`.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("expected I/N with I from 1 to N, such as 3/8 for the third of eight shards")]
pub(crate) struct ParseShardError;

impl FromStr for Shard {
    type Err = ParseShardError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (number, count) = text.split_once('/').ok_or(ParseShardError)?;
        match (number.parse::<u64>(), count.parse()) {
            (Ok(number @ 1..), Ok(count)) if number <= count => {
                Ok(Self { index: number - 1, count })
            }
            _ => Err(ParseShardError),
        }
    }
}

impl Shard {
    /// All runs.
    pub(crate) const ALL: Self = Self { index: 0, count: 1 };

    /// The shard that a Slurm job array or a Kubernetes indexed Job assigns to this process, or
    /// [`Self::ALL`] outside of one.
    pub(crate) fn from_env() -> Result<Self, Error> {
        // A non-numeric value becomes `u64::MAX`, which is rejected as a shard.
        Self::from_variables(|name| Some(std::env::var(name).ok()?.parse().unwrap_or(u64::MAX)))
    }

    fn from_variables(variable: impl Fn(&str) -> Option<u64>) -> Result<Self, Error> {
        let slurm = variable("SLURM_ARRAY_TASK_ID").map(|id| {
            let first = variable("SLURM_ARRAY_TASK_MIN").unwrap_or(0);
            let last = variable("SLURM_ARRAY_TASK_MAX");
            // The variables describe this submission. One with gaps (`--array=3,6`) or with a
            // single later task (`--array=3`) repeats some shards of an unknown number.
            let is_whole = |count: &u64| {
                last.is_none_or(|last| last.checked_sub(first) == count.checked_sub(1))
                    && (*count > 1 || first <= 1)
            };
            (id.saturating_sub(first), variable("SLURM_ARRAY_TASK_COUNT").filter(is_whole))
        });
        let kubernetes = || Some((variable("JOB_COMPLETION_INDEX")?, variable("JOB_COMPLETIONS")));

        match slurm.or_else(kubernetes) {
            None => Ok(Self::ALL),
            Some((index, Some(count))) if index < count && count < u64::MAX => {
                Ok(Self { index, count })
            }
            Some((index, count)) => Err(Error::ShardEnvironment { index, count }),
        }
    }

    /// The numbers of its runs, without regard to where the experiment ends.
    pub(super) fn numbers(self) -> impl Iterator<Item = u64> {
        std::iter::successors(Some(self.index), move |number| number.checked_add(self.count))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn job_schedulers_select_the_shard() {
        let shard = |variables: &[(&str, u64)]| {
            Shard::from_variables(|name| Some(variables.iter().find(|it| it.0 == name)?.1)).ok()
        };
        assert_eq!(shard(&[]), Some(Shard::ALL));
        let slurm = [
            ("SLURM_ARRAY_TASK_ID", 3),
            ("SLURM_ARRAY_TASK_MIN", 1),
            ("SLURM_ARRAY_TASK_COUNT", 8),
        ];
        assert_eq!(shard(&slurm), Some(Shard { index: 2, count: 8 }));
        let kubernetes = [("JOB_COMPLETION_INDEX", 0), ("JOB_COMPLETIONS", 4)];
        assert_eq!(shard(&kubernetes), Some(Shard { index: 0, count: 4 }));
        for index in [0, 1] {
            let mut not_a_number = kubernetes;
            not_a_number[index].1 = u64::MAX;
            assert_eq!(shard(&not_a_number), None, "{not_a_number:?}");
        }
        assert_eq!(shard(&kubernetes[..1]), None, "or every pod would execute all runs");
    }

    #[test]
    fn a_partial_slurm_array_selects_no_shard() {
        let shard = |id, tasks: &[u64]| {
            Shard::from_variables(|name| match name.strip_prefix("SLURM_ARRAY_TASK_")? {
                "ID" => Some(id),
                "MIN" => tasks.first().copied(),
                "MAX" => tasks.last().copied(),
                _ => Some(tasks.len() as u64),
            })
            .ok()
        };
        assert_eq!(shard(1, &[1]), Some(Shard::ALL));
        assert_eq!(shard(1, &[0, 1, 2]), Some(Shard { index: 1, count: 3 }));
        assert_eq!([shard(3, &[3]), shard(3, &[3, 6]), shard(6, &[3, 6])], [None; 3]);
    }

    #[test]
    fn shards_are_numbered_from_one() {
        assert_eq!("3/8".parse(), Ok(Shard { index: 2, count: 8 }));
        for text in ["0/8", "9/8", "3", "a/b", ""] {
            assert!(text.parse::<Shard>().is_err(), "{text:?}");
        }
    }
}
