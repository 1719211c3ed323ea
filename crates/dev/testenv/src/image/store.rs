//! The cache of built images. File names include a content key, so several checkouts can share it.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use anyhow::Context as _;

use crate::workspace::cache;

/// How long a superseded image is kept, because another checkout may be about to load it.
const KEPT: Duration = Duration::from_hours(24);

/// An image archive on disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Archive {
    /// The reference that pods use: `registry/repository:tag`.
    pub reference: String,
    /// The OCI archive, accepted by `ctr images import`, `kind load image-archive` and
    /// `docker load`.
    pub path: PathBuf,
}

pub(super) struct Store {
    dir: PathBuf,
}

impl Store {
    pub(super) fn open() -> anyhow::Result<Self> {
        let dir = cache()?.join("images");
        fs::create_dir_all(&dir).with_context(|| format!("failed to create {}", dir.display()))?;
        Ok(Self { dir })
    }

    /// Returns the cached archive with this key, if any.
    pub(super) fn find(&self, reference: &str, key: &str) -> Option<Archive> {
        let archive = self.archive(reference, key);
        archive.path.is_file().then_some(archive)
    }

    /// Writes an image unless this key is already cached, and removes expired versions of it.
    pub(super) fn write(
        &self,
        reference: &str,
        key: &str,
        bytes: &[u8],
    ) -> anyhow::Result<Archive> {
        if let Some(archive) = self.find(reference, key) {
            return Ok(archive);
        }
        let archive = self.archive(reference, key);
        let file = tempfile::NamedTempFile::new_in(&self.dir)?;
        fs::write(file.path(), bytes)?;
        fs::set_permissions(file.path(), fs::Permissions::from_mode(0o644))?;
        file.persist(&archive.path)
            .with_context(|| format!("failed to write {}", archive.path.display()))?;
        for (written, path) in self.files()? {
            let old = written.elapsed().is_ok_and(|age| age > KEPT);
            if old && name(&path) == name(&archive.path) {
                // Best effort: a leftover file only wastes disk space.
                let _ = fs::remove_file(path);
            }
        }
        Ok(archive)
    }

    /// Returns the newest archive of each image.
    pub(super) fn newest(&self) -> anyhow::Result<Vec<Archive>> {
        let files = self.files()?.into_iter();
        let newest: BTreeMap<String, PathBuf> =
            files.map(|(_, path)| (name(&path), path)).collect();
        let archive = |(reference, path)| Archive { reference, path };
        Ok(newest.into_iter().map(archive).collect())
    }

    /// Lists all archives, oldest first.
    fn files(&self) -> anyhow::Result<Vec<(SystemTime, PathBuf)>> {
        let mut files = Vec::new();
        for entry in fs::read_dir(&self.dir)? {
            let path = entry?.path();
            // Another run may have just removed the file.
            let written = path.metadata().and_then(|file| file.modified());
            if let Ok(written) = written
                && path.extension().is_some_and(|extension| extension == "tar")
            {
                files.push((written, path));
            }
        }
        files.sort();
        Ok(files)
    }

    /// Maps a reference such as `ghcr.io/dmq-io/dmq-metadata:0.1.0` to
    /// `dmq-metadata_0.1.0-<key>.tar`.
    fn archive(&self, reference: &str, key: &str) -> Archive {
        let name = reference.rsplit('/').next().unwrap_or(reference);
        let key = key.get(..16).unwrap_or(key);
        let file = format!("{}-{key}.tar", name.replace(':', "_"));
        Archive {
            reference: reference.to_owned(),
            path: self.dir.join(file),
        }
    }
}

/// Returns an archive's file name without the key and extension.
fn name(path: &Path) -> String {
    let stem = path.file_stem().unwrap_or_default().to_string_lossy();
    let name = stem.rsplit_once('-').map(|(name, _)| name.to_owned());
    name.unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    const REFERENCE: &str = "ghcr.io/dmq-io/x:1";

    fn store(dir: &Path) -> Store {
        Store {
            dir: dir.to_path_buf(),
        }
    }

    fn make_old(path: &Path) {
        let file = fs::File::open(path).unwrap();
        file.set_modified(SystemTime::now() - 2 * KEPT).unwrap();
    }

    #[test]
    fn cached_image_is_not_rewritten() {
        let dir = tempfile::tempdir().unwrap();
        let store = store(dir.path());
        let first = store.write(REFERENCE, "a", b"a").unwrap();
        make_old(&first.path);
        let written = || first.path.metadata().unwrap().modified().unwrap();
        let before = written();
        assert_eq!(store.write(REFERENCE, "a", b"a").unwrap(), first);
        assert_eq!(written(), before);
        assert_ne!(store.write(REFERENCE, "b", b"b").unwrap(), first);
    }

    #[test]
    fn superseded_image_is_removed_after_a_day() {
        let dir = tempfile::tempdir().unwrap();
        let store = store(dir.path());
        let old = store.write(REFERENCE, "a", b"a").unwrap();
        let fresh = store.write(REFERENCE, "b", b"b").unwrap();
        let other = store.write("ghcr.io/dmq-io/x:1-next", "c", b"c").unwrap();
        make_old(&old.path);
        make_old(&other.path);
        let newest = store.write(REFERENCE, "d", b"d").unwrap();
        assert!(!old.path.exists());
        assert!(fresh.path.exists() && newest.path.exists() && other.path.exists());
    }

    #[test]
    fn latest_archive_of_each_image_is_selected() {
        let dir = tempfile::tempdir().unwrap();
        let store = store(dir.path());
        let newest = store.write(REFERENCE, "a", b"a").unwrap();
        let old = store.write(REFERENCE, "b", b"b").unwrap();
        make_old(&old.path);
        let other = store.write("ghcr.io/dmq-io/x:2-broken", "c", b"c").unwrap();
        let paths: Vec<PathBuf> = store
            .newest()
            .unwrap()
            .into_iter()
            .map(|it| it.path)
            .collect();
        assert_eq!(paths, [newest.path, other.path]);
    }
}
