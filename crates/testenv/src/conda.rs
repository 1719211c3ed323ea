//! Programs from conda-forge, by `micromamba`.

use std::path::Path;
use std::process::Command;

use crate::process;

/// Installs the packages into a new folder. The programs are in its `bin`.
pub(crate) fn install(prefix: &Path, packages: &[&str]) -> anyhow::Result<()> {
    // A killed installation leaves a folder that `micromamba` refuses.
    let _ = std::fs::remove_dir_all(prefix);
    let mut command = Command::new("micromamba");
    command.args(["create", "--yes", "--quiet"]);
    command.args(["--override-channels", "--channel=conda-forge", "--prefix"]);
    command.arg(prefix).args(packages);
    process::run(command)
}
