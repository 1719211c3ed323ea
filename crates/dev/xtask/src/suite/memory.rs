//! Finds a tmpfs directory for test nodes. Each new node preallocates two log segments. While other
//! suites are running, that can make a sync on a virtual disk take seconds, and the controller then
//! transfers leadership.

use std::path::PathBuf;

use rustix::fs::StatVfsMountFlags;

const SHARED_MEMORY: &str = "/dev/shm";

/// Twice the space needed by four five-node quorums and their databases.
const FREE_BYTES_MIN: u64 = 6 << 30;

/// Returns the tmpfs directory, if it is writable and has enough free space.
pub(super) fn directory() -> Option<PathBuf> {
    let status = rustix::fs::statvfs(SHARED_MEMORY).ok()?;
    let free_bytes = status.f_bavail.saturating_mul(status.f_frsize);
    fits(free_bytes, status.f_flag).then(|| SHARED_MEMORY.into())
}

fn fits(free_bytes: u64, flags: StatVfsMountFlags) -> bool {
    free_bytes >= FREE_BYTES_MIN && !flags.contains(StatVfsMountFlags::RDONLY)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_or_read_only_tmpfs_is_not_used() {
        assert!(fits(FREE_BYTES_MIN, StatVfsMountFlags::NOSUID));
        assert!(!fits(64 << 20, StatVfsMountFlags::NOSUID));
        assert!(!fits(FREE_BYTES_MIN, StatVfsMountFlags::RDONLY));
    }
}
