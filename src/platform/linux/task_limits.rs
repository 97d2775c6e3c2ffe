//! Reads the limits on processes and threads.

use std::fs;
use std::path::{Path, PathBuf};

use procfs::process::all_processes;
use procfs::{Current, LoadAverage};
use rustix::process::{Resource, getrlimit, getuid};

use super::Fields;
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
    let groups = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    let directories = groups.lines().filter_map(cgroup_directory);
    directories.flat_map(|(root, directory)| limits_up_to(&root, &directory)).collect()
}

/// Returns the hierarchy's root and the control group's directory for a line of
/// `/proc/self/cgroup`, such as `0::/user.slice`, or `8:pids:/` in version 1.
fn cgroup_directory(line: &str) -> Option<(PathBuf, PathBuf)> {
    let mut fields = line.splitn(3, ':');
    let _hierarchy = fields.next()?;
    let controllers = fields.next()?;
    let path = fields.next()?;
    let root = match controllers {
        "" => PathBuf::from("/sys/fs/cgroup"),
        "pids" => PathBuf::from("/sys/fs/cgroup/pids"),
        _ => return None,
    };
    let directory = root.join(path.trim_start_matches('/'));
    Some((root, directory))
}

fn limits_up_to(root: &Path, directory: &Path) -> Vec<TaskLimit> {
    let within = directory.ancestors().take_while(|path| path.starts_with(root));
    let limits = within.filter_map(|path| {
        let file = path.join("pids.max");
        // Without a limit, the file contains `max` or is missing.
        let max = number_in(&file)?;
        let used = number_in(&path.join("pids.current")).unwrap_or(0);
        Some(TaskLimit { name: file.display().to_string(), max, used })
    });
    limits.collect()
}

fn number_in(path: &Path) -> Option<u64> {
    fs::read_to_string(path).ok()?.trim().parse().ok()
}

#[cfg(test)]
mod tests {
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
    fn reads_cgroup_limits_up_to_the_root() {
        assert_eq!(cgroup_directory("4:memory:/a"), None);
        let (root, directory) = cgroup_directory("0::/user.slice/me").unwrap();
        assert_eq!(directory, root.join("user.slice/me"));

        let temp = TempDir::new();
        let inner = temp.path().join("outer/inner");
        fs::create_dir_all(&inner).unwrap();
        fs::write(inner.join("pids.max"), "max\n").unwrap();
        fs::write(temp.path().join("outer/pids.max"), "100\n").unwrap();
        fs::write(temp.path().join("outer/pids.current"), "7\n").unwrap();
        let limits = limits_up_to(temp.path(), &inner);
        assert_eq!(limits.len(), 1);
        assert_eq!((limits[0].max, limits[0].used), (100, 7));
    }
}
