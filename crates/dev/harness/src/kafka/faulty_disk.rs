//! Makes the disk of one process hang or slow down, with a preloaded library.
//!
//! Writes and syncs wait, while reads succeed, as they would from the page cache. Unlike with a
//! frozen file system, the process can still be killed, so an aborted test leaves nothing behind.

use std::fs::{self, File};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use crate::chaos::shell;

/// The offsets of the fields that follow the fault in the control file.
const HAS_WAITED_AT: u64 = 4;
const PREFIX_AT: u64 = 8;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DiskFault {
    /// No write returns.
    Hung,
    /// Only writes to Kafka's metadata log return, as if that had a disk of its own.
    HungExceptMetadata,
    /// The reverse: only writes to the metadata log hang.
    HungMetadata,
    /// Every write takes this much longer.
    Slow(Duration),
}

/// The library, and the file through which it is controlled.
#[derive(Debug)]
pub struct FaultyDisk {
    library: PathBuf,
    control: PathBuf,
}

impl FaultyDisk {
    /// Compiles the library in `dir`. Faults affect the files whose absolute paths start with
    /// `prefix`, which is compared as a string.
    pub fn new(dir: &Path, prefix: &Path) -> anyhow::Result<Self> {
        fs::create_dir_all(dir)?;
        let (library, control) = (dir.join("faulty-disk.so"), dir.join("faulty-disk.control"));
        let output = format!("-o{}", library.display());
        let arguments = [
            "-std=gnu23",
            "-shared",
            "-fPIC",
            &output,
            "-xc",
            "-",
            "-ldl",
        ];
        shell::feed("cc", &arguments, include_str!("faulty_disk.c"))?;
        fs::write(&control, 0_i32.to_ne_bytes())?;
        let disk = Self { library, control };
        disk.select(prefix)?;
        Ok(disk)
    }

    /// Replaces the prefix, and resets [`Self::has_delayed_a_write`]. No fault may be active.
    pub fn select(&self, prefix: &Path) -> anyhow::Result<()> {
        self.write(HAS_WAITED_AT, &0_i32.to_ne_bytes())?;
        self.write(PREFIX_AT, &[prefix.as_os_str().as_bytes(), b"\0"].concat())
    }

    /// Whether a fault has made a write wait.
    pub fn has_delayed_a_write(&self) -> anyhow::Result<bool> {
        let mut word = [0; 4];
        File::open(&self.control)?.read_exact_at(&mut word, HAS_WAITED_AT)?;
        Ok(i32::from_ne_bytes(word) != 0)
    }

    /// Sets the environment variables that make a command use this disk.
    pub fn attach(&self, command: &mut Command) {
        command
            .env("LD_PRELOAD", &self.library)
            .env("DMQ_DISK_CONTROL", &self.control);
    }

    /// Replaces the fault, even for writes that are already waiting.
    pub fn set(&self, fault: Option<DiskFault>) -> anyhow::Result<()> {
        let word: i32 = match fault {
            None => 0,
            Some(DiskFault::Hung) => -1,
            Some(DiskFault::HungExceptMetadata) => -2,
            Some(DiskFault::HungMetadata) => -3,
            Some(DiskFault::Slow(delay)) => delay.as_millis().try_into()?,
        };
        self.write(0, &word.to_ne_bytes())
    }

    fn write(&self, offset: u64, bytes: &[u8]) -> anyhow::Result<()> {
        // The process has mapped the file, and would crash if it were truncated.
        let file = File::options().write(true).open(&self.control)?;
        Ok(file.write_all_at(bytes, offset)?)
    }
}
