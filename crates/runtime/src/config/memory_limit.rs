//! Detects the process's memory limit from its cgroup, its rlimits and the machine's RAM.

use std::fmt;
use std::path::Path;
use std::sync::LazyLock;

use rustix::process::{Resource, getrlimit};

const MIB: u64 = 1 << 20;
/// Resident memory of an empty node, including the binary and headroom for connections.
const RESIDENT_BASE: u64 = 48 * MIB;
/// Address space used by the binary. With glibc's allocator, each of about 16 threads also reserves
/// a 64 MiB arena.
const ADDRESS_SPACE_BASE: u64 = if cfg!(feature = "jemalloc") {
    32 * MIB
} else {
    1_056 * MIB
};

/// A memory limit in bytes, tagged with its source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MemoryLimit {
    Ram(u64),
    Cgroup(u64),
    /// Set by `ulimit -d`.
    Data(u64),
    /// Set by `ulimit -v`.
    AddressSpace(u64),
}

impl MemoryLimit {
    /// Returns the tightest limit. It is detected once, at startup.
    pub(super) fn of_process() -> Option<Self> {
        static LIMIT: LazyLock<Option<MemoryLimit>> = LazyLock::new(|| {
            let read = |path: &Path| std::fs::read_to_string(path).ok();
            let limits = [
                ram(&read).map(MemoryLimit::Ram),
                cgroup(&read).map(MemoryLimit::Cgroup),
                getrlimit(Resource::Data).current.map(MemoryLimit::Data),
                getrlimit(Resource::As)
                    .current
                    .map(MemoryLimit::AddressSpace),
            ];
            limits
                .into_iter()
                .flatten()
                .min_by_key(|limit| limit.available())
        });
        *LIMIT
    }

    /// Returns the bytes left after subtracting the overhead of an empty node.
    pub(super) fn available(self) -> u64 {
        match self {
            Self::Ram(bytes) | Self::Cgroup(bytes) => bytes.saturating_sub(RESIDENT_BASE),
            Self::Data(bytes) => available_in_mappings(bytes),
            Self::AddressSpace(bytes) => {
                available_in_mappings(bytes.saturating_sub(ADDRESS_SPACE_BASE))
            }
        }
    }
}

impl fmt::Display for MemoryLimit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (source, bytes) = match self {
            Self::Ram(bytes) => ("RAM", bytes),
            Self::Cgroup(bytes) => ("cgroup", bytes),
            Self::Data(bytes) => ("RLIMIT_DATA", bytes),
            Self::AddressSpace(bytes) => ("RLIMIT_AS", bytes),
        };
        write!(f, "{} MiB ({source})", bytes / MIB)
    }
}

/// Returns the usable part of an rlimit, which also counts mapped but unused memory: each thread's
/// stack and arena, and about a fifth of the heap. The thread count grows with the number of CPUs,
/// up to eight.
fn available_in_mappings(bytes: u64) -> u64 {
    let cpus = std::thread::available_parallelism().map_or(1, usize::from);
    let base = (104 + 8 * cpus.min(8) as u64) * MIB;
    bytes.saturating_sub(base) / 5 * 4
}

fn ram(read: &impl Fn(&Path) -> Option<String>) -> Option<u64> {
    let info = read(Path::new("/proc/meminfo"))?;
    let total = info
        .lines()
        .find_map(|line| line.strip_prefix("MemTotal:"))?;
    let kib: u64 = total.split_whitespace().next()?.parse().ok()?;
    kib.checked_mul(1_024)
}

/// Returns the lowest limit of the process's cgroup (v1 or v2) and its ancestors. A container
/// without a cgroup namespace sees the host's path but has its own cgroup mounted at the root,
/// which is checked as the last ancestor.
fn cgroup(read: &impl Fn(&Path) -> Option<String>) -> Option<u64> {
    let limit_of = |line: &str| {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        let (mount, file) = if controllers.is_empty() {
            ("/sys/fs/cgroup", "memory.max")
        } else if controllers.split(',').any(|name| name == "memory") {
            ("/sys/fs/cgroup/memory", "memory.limit_in_bytes")
        } else {
            return None;
        };
        let groups = Path::new(path.trim_start_matches('/')).ancestors();
        groups
            .filter_map(|group| read(&Path::new(mount).join(group).join(file)))
            .filter_map(|limit| limit.trim().parse::<u64>().ok())
            .min()
    };
    let groups = read(Path::new("/proc/self/cgroup"))?;
    groups.lines().filter_map(limit_of).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn files(files: &[(&str, &str)]) -> impl Fn(&Path) -> Option<String> {
        move |path: &Path| {
            let file = files.iter().find(|(name, _)| Path::new(name) == path);
            file.map(|(_, content)| (*content).to_owned())
        }
    }

    #[test]
    fn cgroup_v2_limit_is_the_lowest_among_the_ancestors() {
        let read = files(&[
            ("/proc/self/cgroup", "0::/pods/pod/node\n"),
            ("/sys/fs/cgroup/pods/pod/node/memory.max", "max\n"),
            ("/sys/fs/cgroup/pods/pod/memory.max", "1000\n"),
            ("/sys/fs/cgroup/pods/memory.max", "2000\n"),
        ]);
        assert_eq!(cgroup(&read), Some(1_000));
    }

    #[test]
    fn cgroup_v1_limit_is_found_at_the_root_of_a_container() {
        let read = files(&[
            ("/proc/self/cgroup", "5:cpu:/\n4:memory:/docker/1\n0::/\n"),
            ("/sys/fs/cgroup/memory/memory.limit_in_bytes", "3000\n"),
        ]);
        assert_eq!(cgroup(&read), Some(3_000));
    }

    #[test]
    fn missing_or_unlimited_cgroup_gives_no_limit() {
        assert_eq!(cgroup(&files(&[])), None);
        let read = files(&[
            ("/proc/self/cgroup", "nonsense\n0::/\n"),
            ("/sys/fs/cgroup/memory.max", "max\n"),
        ]);
        assert_eq!(cgroup(&read), None);
    }

    #[test]
    fn ram_is_read_in_kibibytes() {
        let read = files(&[("/proc/meminfo", "MemTotal:   2048 kB\nMemFree: 1 kB\n")]);
        assert_eq!(ram(&read), Some(2 * MIB));
    }

    #[test]
    fn rlimit_leaves_less_usable_memory_than_an_equal_cgroup_limit() {
        let limits = [
            MemoryLimit::AddressSpace,
            MemoryLimit::Data,
            MemoryLimit::Cgroup,
        ];
        let available = limits.map(|limit| limit(2_048 * MIB).available());
        assert!(0 < available[0] && available[0] < available[1] && available[1] < available[2]);
    }
}
