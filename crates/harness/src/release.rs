//! The sources of the latest release.

use std::path::Path;
use std::process::Command;

use anyhow::ensure;

use crate::checkout;

const LATEST_COMMIT: &str = "5e58af1d3ce8d3a9ebba512cd7d7749ffecee057";
/// The version that the latest release's chart and binaries report.
pub const LATEST_VERSION: &str = "0.2.0";

/// Copies `path` of the latest release from the Git history to the same path in `directory`.
pub fn extract_latest(path: &str, directory: &Path) -> anyhow::Result<()> {
    let script = format!("git archive {LATEST_COMMIT} {path} | tar -x -C \"$0\"");
    let mut shell = Command::new("sh");
    shell.args(["-c", &script]).arg(directory);
    let status = shell.current_dir(checkout()).status()?;
    ensure!(status.success(), "`{script}` failed");
    Ok(())
}
