//! Finds the memory that this process can get.

#![allow(clippy::disallowed_methods, reason = "/proc and /sys hold no files of a member")]

use std::fs::read_to_string;
use std::path::Path;
use std::sync::LazyLock;

use super::options::ValueOptions;

const GROUPS: &str = "/sys/fs/cgroup";

/// The least of the machine's memory and the limits of the process's control groups, in bytes.
pub(super) static MEMORY: LazyLock<u64> =
    LazyLock::new(|| own_group_limit().into_iter().chain(physical()).min().unwrap_or(u64::MAX));

/// The memory limit for a process in a container that has one. The kernel ends a process at the
/// container's limit, and a memory limit may be exceeded by a quarter, so it is four fifths of
/// that.
#[must_use]
pub fn container_memory_limit() -> Option<u64> {
    // A host asks at the start of each of its members.
    static LIMIT: LazyLock<Option<u64>> =
        LazyLock::new(|| within_container(own_group_limit()?, physical()));
    *LIMIT
}

fn within_container(container: u64, physical: Option<u64>) -> Option<u64> {
    // Version 1 of control groups writes "no limit" as a number near 2^63.
    let binds = physical.is_none_or(|physical| container < physical);
    binds.then_some((container / 5 * 4).max(ValueOptions::MIN_MEMORY_LIMIT))
}

fn physical() -> Option<u64> {
    let info = read_to_string("/proc/meminfo").ok()?;
    let kibibytes = info.strip_prefix("MemTotal:")?.split_whitespace().next()?;
    Some(kibibytes.parse::<u64>().ok()? << 10)
}

fn own_group_limit() -> Option<u64> {
    let groups = read_to_string("/proc/self/cgroup").ok()?;
    groups.lines().filter_map(|line| group_limit(Path::new(GROUPS), line)).min()
}

/// The lowest limit of a group and its ancestors. `line` is `ID:CONTROLLERS:PATH`, see cgroups(7).
fn group_limit(groups: &Path, line: &str) -> Option<u64> {
    let (controllers, group) = line.split_once(':')?.1.split_once(":/")?;
    let (root, file) = match controllers {
        "" => (groups.to_owned(), "memory.max"),
        "memory" => (groups.join("memory"), "memory.limit_in_bytes"),
        _ => return None,
    };
    let limit = |group| read_to_string(root.join(group).join(file)).ok()?.trim().parse().ok();
    Path::new(group).ancestors().filter_map(limit).min()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    const GIB: u64 = 1 << 30;

    #[test]
    fn the_lowest_limit_of_a_group_and_its_ancestors_counts() {
        let groups = tempfile::tempdir().unwrap();
        for (file, limit) in [
            ("pod/memory.max", "1073741824\n"),
            ("pod/container/memory.max", "max\n"),
            ("free/memory.max", "max\n"),
            ("memory/memory.limit_in_bytes", "2147483648\n"),
        ] {
            let path = groups.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, limit).unwrap();
        }

        assert_eq!(group_limit(groups.path(), "0::/pod/container"), Some(GIB));
        assert_eq!(group_limit(groups.path(), "0::/free"), None);
        assert_eq!(group_limit(groups.path(), "4:memory:/mounted/at/the/root"), Some(2 * GIB));
        assert_eq!(group_limit(groups.path(), "3:cpu:/pod"), None);
    }

    #[test]
    fn a_container_leaves_a_quarter_above_the_memory_limit() {
        assert_eq!(within_container(5 * GIB, Some(16 * GIB)), Some(4 * GIB));
        assert_eq!(within_container(70 << 20, Some(16 * GIB)), Some(64 << 20));
        assert_eq!(within_container(9_223_372_036_854_771_712, Some(16 * GIB)), None);
    }
}
