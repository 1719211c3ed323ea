//! The data directory of a benchmark run. It must be on a real disk, since writes to tmpfs are not
//! durable.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use tempfile::TempDir;

/// `f_type` of tmpfs, from linux/magic.h.
const TMPFS_MAGIC: u64 = 0x0102_1994;

/// Creates the directory shared by all systems in a run. It is removed on drop.
pub(crate) fn directory(chosen: Option<&Path>) -> anyhow::Result<TempDir> {
    let parent = chosen.map_or_else(default_parent, Path::to_path_buf);
    std::fs::create_dir_all(&parent).with_context(|| parent.display().to_string())?;
    ensure!(
        !in_memory(&parent),
        "{} is on tmpfs; use --dir to choose a directory on a real disk",
        parent.display()
    );
    empty(&parent)
}

/// Creates a temporary directory under `parent`. It is world-readable because PostgreSQL runs as an
/// unprivileged user.
pub(crate) fn empty(parent: &Path) -> anyhow::Result<TempDir> {
    let directory = tempfile::Builder::new()
        .prefix("dmq-bench-")
        .tempdir_in(parent)?;
    std::fs::set_permissions(directory.path(), Permissions::from_mode(0o755))?;
    Ok(directory)
}

/// Returns the system temp directory, or `target/bench` if that is on tmpfs. The temp directory is
/// preferred because the unprivileged PostgreSQL user can access it.
fn default_parent() -> PathBuf {
    let temporary = std::env::temp_dir();
    if in_memory(&temporary) {
        crate::workspace::root().join("target/bench")
    } else {
        temporary
    }
}

fn in_memory(path: &Path) -> bool {
    let kind = rustix::fs::statfs(path).map(|status| status.f_type);
    kind.is_ok_and(|kind| u64::try_from(kind) == Ok(TMPFS_MAGIC))
}
