//! A node's disk. Each is a separate loop-mounted file system, so it can be filled without
//! affecting the others.

use std::fs::File;
use std::path::{Path, PathBuf};

use rustix::fs::{FallocateFlags, fallocate, statvfs};

use super::shell;

/// The image file is sparse, so unwritten blocks use no space on the host.
const VOLUME_BYTES: u64 = 2 << 30;

/// A mounted file system. It is unmounted when the run's mount namespace is destroyed.
#[derive(Debug)]
pub(super) struct Volume {
    mount: PathBuf,
}

impl Volume {
    /// Creates and mounts an empty file system under `dir`.
    pub(super) fn make(dir: &Path, name: &str) -> anyhow::Result<Self> {
        let (image, mount) = (dir.join(format!("{name}.img")), dir.join(name));
        File::create(&image)?.set_len(VOLUME_BYTES)?;
        let image = image.display().to_string();
        shell::run("mkfs.ext4", &["-q", "-m", "0", &image])?;
        std::fs::create_dir(&mount)?;
        shell::run(
            "mount",
            &["-o", "loop", &image, &mount.display().to_string()],
        )?;
        Ok(Self { mount })
    }

    /// Returns the mount point.
    pub(super) fn path(&self) -> &Path {
        &self.mount
    }

    /// Allocates all remaining space.
    pub(super) fn fill(&self) -> anyhow::Result<()> {
        let file = File::create(self.filler())?;
        let mut offset = 0;
        // The reported free space is not exact, so keep halving the allocation until nothing fits.
        let mut piece = free_bytes(&self.mount)?;
        while piece >= 4096 {
            match fallocate(&file, FallocateFlags::empty(), offset, piece) {
                Ok(()) => offset += piece,
                Err(rustix::io::Errno::NOSPC) => piece /= 2,
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    /// Releases the space allocated by [`Self::fill`].
    pub(super) fn free(&self) -> anyhow::Result<()> {
        Ok(std::fs::remove_file(self.filler())?)
    }

    fn filler(&self) -> PathBuf {
        self.mount.join("filler")
    }
}

fn free_bytes(path: &Path) -> anyhow::Result<u64> {
    let stats = statvfs(path)?;
    Ok(stats.f_bavail * stats.f_frsize)
}
