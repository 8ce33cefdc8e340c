//! How much memory this process may use, and how large a store fits into it.

use std::fs;
use std::path::Path;

use raft_core::replica::ReplicaConfig;
use rustix::process::{Resource, getrlimit};

/// The memory that is assumed on a system that does not report any.
const UNKNOWN_BYTES: u64 = 1 << 30;
/// The memory for everything but the store, with all buffers full: the program, the log cache, uncommitted entries, the changes for
/// watches, requests in progress, and the sessions with their copy in a snapshot.
const RESERVE_BYTES: u64 = 256 << 20;
/// A node that receives a snapshot holds two stores. The third covers the old values that snapshots, backups and lists retain, and
/// fragmentation.
const COPIES: u64 = 3;

/// The lowest of the limits of this process, and of half the machine's memory, which other processes need too.
pub(crate) fn available_bytes() -> u64 {
    let read = |file| fs::read_to_string(file).unwrap_or_default();
    let machine = physical_bytes(&read("/proc/meminfo")).map_or(UNKNOWN_BYTES, |bytes| bytes / 2);
    let cgroup = cgroup_bytes(Path::new("/sys/fs/cgroup"), &read("/proc/self/cgroup"));
    let rlimits = [Resource::Data, Resource::As].map(|resource| getrlimit(resource).current);
    rlimits.into_iter().chain([cgroup]).flatten().fold(machine, u64::min)
}

/// The largest store for a process with this much memory. A small process has smaller buffers, and reserves only a share.
pub(crate) fn store_bytes_max(memory_bytes: u64) -> u64 {
    ((memory_bytes - RESERVE_BYTES.min(memory_bytes / 8 * 5)) / COPIES).max(1 << 20)
}

/// Lowers the limits of the log cache and the sessions for a small process. A session with one response takes about 1 KiB.
pub(crate) fn fit_into(memory_bytes: u64, config: &mut ReplicaConfig) {
    config.raft.cache_bytes_max = config.raft.cache_bytes_max.min(memory_bytes / 32);
    // Release 0.1 always ran with the defaults, so its entries must be applied with them.
    config.early_session_limits = Some((config.sessions_max, config.session_bytes_max));
    config.sessions_max = (config.sessions_max as u64).min(memory_bytes / (8 << 10)) as usize;
    config.session_bytes_max = config.session_bytes_max.min(memory_bytes / 32);
}

fn physical_bytes(meminfo: &str) -> Option<u64> {
    let total = meminfo.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    total.split_whitespace().next()?.parse::<u64>().ok()?.checked_mul(1 << 10)
}

/// The lowest memory limit of the control groups in `memberships`, and of their ancestors. In a container, the group's own folder
/// may be mounted in the place of an ancestor.
fn cgroup_bytes(root: &Path, memberships: &str) -> Option<u64> {
    let mut files = Vec::new();
    for line in memberships.lines() {
        let (mount, names, group) = match line.splitn(3, ':').collect::<Vec<_>>()[..] {
            [_, "", group] => (root.to_owned(), &["memory.max", "memory.high"][..], group),
            [_, controllers, group] if controllers.split(',').any(|name| name == "memory") => {
                (root.join("memory"), &["memory.limit_in_bytes"][..], group)
            }
            _ => continue,
        };
        for folder in Path::new(group.trim_start_matches('/')).ancestors() {
            files.extend(names.iter().map(|name| mount.join(folder).join(name)));
        }
    }
    // A group without a limit says "max".
    files.iter().filter_map(|file| fs::read_to_string(file).ok()?.trim().parse().ok()).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_small_node_applies_entries_of_0_1_with_the_limits_of_that_release() {
        let mut config = ReplicaConfig::default();
        fit_into(128 << 20, &mut config);
        assert_eq!((config.sessions_max, config.session_bytes_max), (16_384, 4 << 20));
        assert_eq!(config.early_session_limits, Some((65_536, 64 << 20)));
    }

    #[test]
    fn the_lowest_limit_of_a_group_and_its_ancestors_counts() {
        let root = tempfile::tempdir().unwrap();
        for (file, text) in [
            ("system/kv/memory.max", "max\n"),
            ("system/kv/memory.high", "900\n"),
            ("system/memory.max", "700\n"),
            ("other/memory.max", "max\n"),
            ("memory/memory.limit_in_bytes", "500\n"),
        ] {
            let file = root.path().join(file);
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, text).unwrap();
        }
        assert_eq!(cgroup_bytes(root.path(), "0::/system/kv\n"), Some(700));
        assert_eq!(cgroup_bytes(root.path(), "0::/other\n"), None);
        assert_eq!(cgroup_bytes(root.path(), "5:cpu:/system\n4:memory:/docker/not-mounted\n"), Some(500));
        assert_eq!(cgroup_bytes(root.path(), ""), None);
    }

    #[test]
    fn the_store_gets_a_third_of_what_the_reserve_leaves() {
        assert_eq!(physical_bytes("MemTotal:       2048 kB\nMemFree: 1 kB\n"), Some(2 << 20));
        assert_eq!([128, 256, 1_024].map(|mib| store_bytes_max(mib << 20) >> 20), [16, 32, 256]);
    }
}
