//! Installs packages from conda-forge with `micromamba`.

use std::path::Path;
use std::process::Command;

use crate::process;

/// Installs the packages into a fresh `prefix`. The binaries end up in `<prefix>/bin`.
pub(crate) fn install(prefix: &Path, packages: &[&str]) -> anyhow::Result<()> {
    // `micromamba` rejects the directory that an interrupted installation leaves behind.
    let _ = std::fs::remove_dir_all(prefix);
    let mut command = Command::new("micromamba");
    command.args(["create", "--yes", "--quiet"]);
    command.args(["--override-channels", "--channel=conda-forge", "--prefix"]);
    command.arg(prefix).args(packages);
    process::step("installing packages from conda-forge", command)
}
