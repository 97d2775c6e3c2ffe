//! Reads how much memory this process may still use.

use std::fs;
use std::path::Path;

use super::Fields;
use super::cgroups::{self, number_in};

/// The available memory and swap of the machine, or what a control group leaves of them.
pub(crate) fn available_memory_bytes() -> Option<u64> {
    let machine = Fields::read("/proc/meminfo");
    let swap_bytes = machine.number("SwapFree").unwrap_or(0) * 1_024;
    let of_machine = machine.number("MemAvailable").map(|kibibytes| kibibytes * 1_024 + swap_bytes);

    let groups = cgroups::directories("memory");
    let of_groups = groups.iter().filter_map(|group| available_in(group, swap_bytes));
    of_groups.chain(of_machine).min()
}

/// What a group of either version has left, if it has a limit. The machine has `swap_bytes` free.
fn available_in(group: &Path, swap_bytes: u64) -> Option<u64> {
    let left = |limit: &str, usage: &str, reclaimable: u64| {
        let used = number_in(&group.join(usage)).unwrap_or(0).saturating_sub(reclaimable);
        Some(number_in(&group.join(limit))?.saturating_sub(used))
    };

    // Above `memory.high`, the kernel throttles a process until it all but stops.
    let cached = cached_bytes(group, &["active_file", "inactive_file", "slab_reclaimable"]);
    let limits = ["memory.max", "memory.high"].into_iter();
    if let Some(memory) = limits.filter_map(|limit| left(limit, "memory.current", cached)).min() {
        let swap = left("memory.swap.max", "memory.swap.current", 0).unwrap_or(swap_bytes);
        return Some(memory.saturating_add(swap.min(swap_bytes)));
    }

    // Version 1 limits the sum of memory and swap. It does not say how much of the kernel's memory
    // is reclaimable, but caches of directory entries and inodes are most of it.
    let of_kernel = number_in(&group.join("memory.kmem.usage_in_bytes")).unwrap_or(0);
    let cached = cached_bytes(group, &["total_active_file", "total_inactive_file"]) + of_kernel;
    let memory = left("memory.limit_in_bytes", "memory.usage_in_bytes", cached)?;
    let both = left("memory.memsw.limit_in_bytes", "memory.memsw.usage_in_bytes", cached);
    Some(memory.saturating_add(swap_bytes).min(both.unwrap_or(u64::MAX)))
}

/// The group's caches, which count as used until the kernel needs the room.
fn cached_bytes(group: &Path, names: &[&str]) -> u64 {
    let statistics = fs::read_to_string(group.join("memory.stat")).unwrap_or_default();
    let pairs = statistics.lines().filter_map(|line| line.split_once(' '));
    let cached = pairs.filter(|(name, _)| names.contains(name));
    cached.filter_map(|(_, bytes)| bytes.parse::<u64>().ok()).sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::network::test_support::TempDir;

    fn available(files: &[(&str, &str)], swap_bytes: u64) -> Option<u64> {
        let group = TempDir::new();
        for (name, text) in files {
            fs::write(group.path().join(format!("memory.{name}")), format!("{text}\n")).unwrap();
        }
        available_in(group.path(), swap_bytes)
    }

    #[test]
    fn reads_version_2() {
        let stat = ("stat", "anon 100\nactive_file 50\ninactive_file 150");
        let limited = [("max", "1000"), ("current", "300"), stat, ("swap.max", "40")];
        assert_eq!(available(&limited, 0), Some(900));
        assert_eq!(available(&limited, 5_000), Some(940));
        assert_eq!(available(&[("max", "max"), ("current", "300")], 0), None);
    }

    #[test]
    fn kernel_caches_are_free() {
        let stat = ("stat", "slab_reclaimable 600\nslab_unreclaimable 50\nslab 650");
        assert_eq!(available(&[("max", "1000"), ("current", "700"), stat], 0), Some(900));

        let kernel = ("kmem.usage_in_bytes", "600");
        let old = [("limit_in_bytes", "1000"), ("usage_in_bytes", "700"), kernel];
        assert_eq!(available(&old, 0), Some(900));
    }

    #[test]
    fn lower_of_high_and_max_counts() {
        for (high, max, left) in [("500", "max", 400), ("500", "900", 400), ("900", "700", 600)] {
            assert_eq!(
                available(&[("high", high), ("max", max), ("current", "100")], 0),
                Some(left)
            );
        }
    }

    #[test]
    fn reads_version_1() {
        let limited = [
            ("limit_in_bytes", "1000"),
            ("usage_in_bytes", "300"),
            ("stat", "inactive_file 1\ntotal_inactive_file 200"),
            ("memsw.limit_in_bytes", "2000"),
            ("memsw.usage_in_bytes", "400"),
        ];
        assert_eq!(available(&limited, 0), Some(900));
        assert_eq!(available(&limited, 5_000), Some(1_800));
    }
}
