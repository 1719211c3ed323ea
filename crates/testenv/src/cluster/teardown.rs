//! Removes clusters, on request or because their owner is gone.

use std::fs::{self, File};
use std::time::Duration;

use super::folder::{Cluster, clusters};
use super::owner::FILE;
use super::{kind, local, processes};
use crate::process::say;

/// How long the logs of a failed start are kept for a person to read.
const LOGS_KEPT: Duration = Duration::from_hours(24);

/// Ends the cluster and removes all of it. Without such a cluster, nothing happens.
pub fn down(name: &str) -> anyhow::Result<()> {
    let cluster = Cluster::of(name)?;
    if kind::made(&cluster) {
        kind::down(&cluster)
    } else {
        local::down(&cluster)
    }
}

/// Waits until the owner is gone, and ends the cluster unless the owner did.
pub(super) fn watch(name: &str) -> anyhow::Result<()> {
    File::open(Cluster::of(name)?.run.join(FILE))?.lock()?;
    end_abandoned();
    Ok(())
}

/// Ends the clusters whose owners are gone. A cluster that cannot be ended is named and fails nothing else.
pub(super) fn end_abandoned() {
    let folders = clusters().and_then(|folder| Ok(fs::read_dir(folder)?));
    for entry in folders.into_iter().flatten().flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        if !Cluster::of(&name).is_ok_and(|cluster| is_abandoned(&cluster)) {
            continue;
        }
        say(&format!(
            "the process that started cluster `{name}` is gone"
        ));
        if let Err(error) = down(&name) {
            say(&format!("cluster `{name}` is still there: {error:#}"));
        }
    }
}

/// Of a start that failed, only logs are left, which stay for a while.
fn is_abandoned(cluster: &Cluster) -> bool {
    let has_no_owner = File::open(cluster.run.join(FILE)).is_ok_and(|file| file.try_lock().is_ok());
    let changed = cluster.run.metadata().and_then(|folder| folder.modified());
    let is_old = || changed.is_ok_and(|at| at.elapsed().is_ok_and(|age| age > LOGS_KEPT));
    has_no_owner && (kind::made(cluster) || processes::any_runs(cluster) || is_old())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cluster_is_abandoned_once_its_owner_is_gone() {
        let folder = tempfile::tempdir().unwrap();
        let cluster = Cluster {
            name: "owned".to_owned(),
            run: folder.path().to_path_buf(),
        };
        assert!(!is_abandoned(&cluster), "it has no owner and lasts");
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
            "its logs are new, and nothing runs"
        );
    }
}
