//! A folder in memory for the files of test nodes. Each new node fills two log segments. Beside other suites, a virtual disk
//! then takes seconds for one sync, and the controller hands over.

use std::path::PathBuf;

use rustix::fs::StatVfsMountFlags;

const SHARED_MEMORY: &str = "/dev/shm";

/// Room for four quorums of five nodes and their databases, twice.
const FREE_BYTES_MIN: u64 = 6 << 30;

/// The folder, unless the machine has none that fits.
pub(super) fn folder() -> Option<PathBuf> {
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
    fn the_small_folder_of_a_container_and_a_read_only_folder_do_not_fit() {
        assert!(fits(FREE_BYTES_MIN, StatVfsMountFlags::NOSUID));
        assert!(!fits(64 << 20, StatVfsMountFlags::NOSUID));
        assert!(!fits(FREE_BYTES_MIN, StatVfsMountFlags::RDONLY));
    }
}
