//! Reads the limits on processes and threads.

use std::path::Path;

use procfs::process::all_processes;
use procfs::{Current, LoadAverage};
use rustix::process::{Resource, getrlimit, getuid};

use super::Fields;
use super::cgroups::{self, number_in};
use crate::platform::TaskLimit;

/// The limits that apply to this process and can be read.
pub(crate) fn task_limits() -> Vec<TaskLimit> {
    user_limit().into_iter().chain(kernel_limits()).chain(cgroup_limits()).collect()
}

/// `ulimit -u`, which does not apply to root.
fn user_limit() -> Option<TaskLimit> {
    let uid = getuid();
    if uid.is_root() {
        return None;
    }
    let max = getrlimit(Resource::Nproc).current?;

    let processes = all_processes().ok()?.flatten();
    let statuses = processes.map(|process| Fields::read(&format!("/proc/{}/status", process.pid)));
    let ours = statuses.filter(|status| status.number("Uid") == Some(uid.as_raw().into()));
    let used = ours.filter_map(|status| status.number("Threads")).sum();
    Some(TaskLimit { name: "ulimit -u".to_owned(), max, used })
}

/// The limits on the whole machine. gVisor shows none.
fn kernel_limits() -> Vec<TaskLimit> {
    // Despite its name, `max` is the current number of processes and threads.
    let used = LoadAverage::current().map_or(0, |load| load.max.into());
    let limit = |name| {
        let max = number_in(Path::new(&format!("/proc/sys/kernel/{name}")))?;
        Some(TaskLimit { name: format!("kernel.{name}"), max, used })
    };
    ["pid_max", "threads-max"].into_iter().filter_map(limit).collect()
}

/// The limits of the control group that this process is in, and of its ancestors.
fn cgroup_limits() -> Vec<TaskLimit> {
    cgroups::directories("pids").iter().filter_map(|group| limit_of(group)).collect()
}

fn limit_of(group: &Path) -> Option<TaskLimit> {
    let file = group.join("pids.max");
    let max = number_in(&file)?;
    let used = number_in(&group.join("pids.current")).unwrap_or(0);
    Some(TaskLimit { name: file.display().to_string(), max, used })
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::network::test_support::TempDir;

    #[test]
    fn reads_kernel_limits() {
        let limits = kernel_limits();
        for name in ["pid_max", "threads-max"] {
            let is_read = limits.iter().any(|limit| limit.name.ends_with(name));
            assert_eq!(is_read, Path::new("/proc/sys/kernel").join(name).exists(), "{name}");
        }
        for TaskLimit { name, max, used } in limits {
            assert!(used >= 1 && used <= max, "{name}: {used} of {max}");
        }
    }

    #[test]
    fn reads_the_limit_of_a_group() {
        let group = TempDir::new();
        fs::write(group.path().join("pids.max"), "max\n").unwrap();
        assert!(limit_of(group.path()).is_none());

        fs::write(group.path().join("pids.max"), "100\n").unwrap();
        fs::write(group.path().join("pids.current"), "7\n").unwrap();
        let limit = limit_of(group.path()).unwrap();
        assert_eq!((limit.max, limit.used), (100, 7));
    }
}
