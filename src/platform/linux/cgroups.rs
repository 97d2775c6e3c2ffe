//! Finds the control groups that limit this process.

use std::fs;
use std::path::{Path, PathBuf};

const ROOT: &str = "/sys/fs/cgroup";

/// The directories of the groups that this process is in for a controller such as `pids`, and of
/// their ancestors. In a container, some of them do not exist.
pub(super) fn directories(controller: &str) -> Vec<PathBuf> {
    let groups = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    groups.lines().flat_map(|line| lineage(line, controller).unwrap_or_default()).collect()
}

/// The number in a file. A limit that is not set is the word `max`, or has no file.
pub(super) fn number_in(path: &Path) -> Option<u64> {
    fs::read_to_string(path).ok()?.trim().parse().ok()
}

/// The directories for a line of `/proc/self/cgroup`, such as `0::/user.slice`, or `8:pids:/` in
/// version 1.
fn lineage(line: &str, controller: &str) -> Option<Vec<PathBuf>> {
    let mut fields = line.splitn(3, ':');
    let _hierarchy = fields.next()?;
    let controllers = fields.next().filter(|it| it.is_empty() || *it == controller)?;
    let group = Path::new(fields.next()?.trim_start_matches('/'));

    let root = Path::new(ROOT).join(controllers);
    Some(group.ancestors().map(|ancestor| root.join(ancestor)).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_a_group_and_its_ancestors() {
        let paths = |names: &[&str]| names.iter().map(|name| Path::new(ROOT).join(name)).collect();
        assert_eq!(lineage("0::/a/b", "pids"), Some(paths(&["a/b", "a", ""])));
        assert_eq!(lineage("4:memory:/a", "memory"), Some(paths(&["memory/a", "memory"])));
        assert_eq!(lineage("4:memory:/a", "pids"), None);
    }
}
