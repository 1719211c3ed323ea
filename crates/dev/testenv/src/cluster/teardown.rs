//! Deletes clusters, either on request or after their owner has exited.

use std::fs::{self, File};
use std::time::Duration;

use super::directory::{Cluster, clusters};
use super::owner::FILE;
use super::{kind, local, processes};
use crate::process::say;

/// How long the logs of a failed start are kept for debugging.
const LOGS_KEPT: Duration = Duration::from_hours(24);

/// Stops the cluster and deletes all its data. Succeeds if the cluster does not exist.
pub fn down(name: &str) -> anyhow::Result<()> {
    let cluster = Cluster::of(name)?;
    if kind::made(&cluster) {
        kind::down(&cluster)
    } else {
        local::down(&cluster)
    }
}

/// Waits for the owner to exit, then deletes the cluster if it still exists.
pub(super) fn watch(name: &str) -> anyhow::Result<()> {
    File::open(Cluster::of(name)?.run.join(FILE))?.lock()?;
    remove_abandoned();
    Ok(())
}

/// Deletes all clusters whose owner has exited. Failures are printed and otherwise ignored.
pub(super) fn remove_abandoned() {
    let dirs = clusters().and_then(|folder| Ok(fs::read_dir(folder)?));
    for entry in dirs.into_iter().flatten().flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        if !Cluster::of(&name).is_ok_and(|cluster| is_abandoned(&cluster)) {
            continue;
        }
        say(&format!(
            "deleting cluster `{name}`: the process that started it has exited"
        ));
        if let Err(error) = down(&name) {
            say(&format!("failed to delete cluster `{name}`: {error:#}"));
        }
    }
}

/// Returns whether the cluster's owner has exited. A failed start leaves only logs, which are kept
/// for [`LOGS_KEPT`].
fn is_abandoned(cluster: &Cluster) -> bool {
    let has_no_owner = File::open(cluster.run.join(FILE)).is_ok_and(|file| file.try_lock().is_ok());
    let changed = cluster.run.metadata().and_then(|folder| folder.modified());
    let is_old = || changed.is_ok_and(|at| at.elapsed().is_ok_and(|age| age > LOGS_KEPT));
    has_no_owner && (kind::made(cluster) || processes::any_running(cluster) || is_old())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cluster_is_abandoned_after_its_owner_exits() {
        let folder = tempfile::tempdir().unwrap();
        let cluster = Cluster {
            name: "owned".to_owned(),
            run: folder.path().to_path_buf(),
        };
        assert!(
            !is_abandoned(&cluster),
            "unowned clusters are never abandoned"
        );
        let owner = File::create(cluster.run.join(FILE)).unwrap();
        owner.lock().unwrap();
        let long_ago = std::time::SystemTime::now() - 2 * LOGS_KEPT;
        let run = File::open(&cluster.run).unwrap();
        run.set_modified(long_ago).unwrap();
        assert!(!is_abandoned(&cluster));
        drop(owner);
        assert!(is_abandoned(&cluster));
        run.set_modified(std::time::SystemTime::now()).unwrap();
        assert!(
            !is_abandoned(&cluster),
            "recent logs of a stopped cluster should be kept"
        );
    }
}
