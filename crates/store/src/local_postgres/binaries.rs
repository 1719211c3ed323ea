//! Locates the PostgreSQL server binaries.

use std::path::{Path, PathBuf};
use std::process::Command;

/// Debian installs each major version in a subdirectory of this path.
const DEBIAN: &str = "/usr/lib/postgresql";

/// The directory that contains `initdb` and `postgres`.
#[derive(Debug)]
pub(super) struct Binaries(PathBuf);

impl Binaries {
    /// Searches `$DMQ_TEST_POSTGRES_BIN`, then Debian's installed versions, then `$PATH`.
    pub(super) fn find() -> Option<Self> {
        let named = std::env::var_os("DMQ_TEST_POSTGRES_BIN").map(PathBuf::from);
        let candidates = named.into_iter().chain(debian()).chain(path());
        candidates
            .into_iter()
            .find(|directory| is_complete(directory))
            .map(Self)
    }

    /// Returns a command that runs one of the binaries.
    pub(super) fn command(&self, binary: &str) -> Command {
        Command::new(self.0.join(binary))
    }
}

fn is_complete(directory: &Path) -> bool {
    ["initdb", "postgres"]
        .iter()
        .all(|binary| directory.join(binary).is_file())
}

/// Returns the `bin` directories of Debian's installed versions, newest first.
fn debian() -> Vec<PathBuf> {
    let entries = std::fs::read_dir(DEBIAN).into_iter().flatten().flatten();
    let versions = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
    let mut versions: Vec<u32> = versions.collect();
    versions.sort_unstable_by(|a, b| b.cmp(a));
    versions
        .into_iter()
        .map(|version| Path::new(DEBIAN).join(version.to_string()).join("bin"))
        .collect()
}

fn path() -> Vec<PathBuf> {
    std::env::var_os("PATH").map_or_default(|path| std::env::split_paths(&path).collect())
}
