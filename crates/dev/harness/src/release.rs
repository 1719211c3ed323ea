//! The sources of releases.

use std::path::Path;
use std::process::Command;

use anyhow::ensure;

use crate::checkout;

/// A released commit.
#[derive(Debug, Clone, Copy)]
pub struct Release {
    commit: &'static str,
    /// The version that its chart and binaries report.
    pub version: &'static str,
}

impl Release {
    pub const NEWEST: Self = Self {
        commit: "350fe6e13769edac19118f409fc7fecd49b17890",
        version: "0.6.0",
    };

    /// Copies `path` of the release from the Git history to the same path in `directory`.
    pub fn extract(self, path: &str, directory: &Path) -> anyhow::Result<()> {
        let script = format!("git archive {} {path} | tar -x -C \"$0\"", self.commit);
        let mut shell = Command::new("sh");
        shell.args(["-c", &script]).arg(directory);
        let status = shell.current_dir(checkout()).status()?;
        ensure!(status.success(), "`{script}` failed");
        Ok(())
    }
}
