//! Finds a Go toolchain for a module.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context as _;

use crate::{apt, process};

/// Returns the first `go` that has or can download the version in the module's `go.mod`, trying
/// `PATH` and then `/usr/local/go`. Installs Debian's package if neither exists.
pub(crate) fn go(module: &Path) -> anyhow::Result<PathBuf> {
    let usual = PathBuf::from("/usr/local/go/bin");
    if !usual.join("go").is_file() {
        apt::provide(&[("go", "golang-go")])?;
    }
    let dirs = apt::find("go").into_iter().chain([usual]);
    let found: Vec<PathBuf> = dirs
        .map(|dir| dir.join("go"))
        .filter(|go| go.is_file())
        .collect();
    let fits = |go: &&PathBuf| {
        let mut version = Command::new(go);
        version.args(["env", "GOVERSION"]).current_dir(module);
        process::output(version).is_ok()
    };
    let chosen = found.iter().find(fits).or(found.first());
    chosen.cloned().context("no Go toolchain found")
}
