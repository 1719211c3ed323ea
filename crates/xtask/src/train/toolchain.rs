//! The compiler, and the `llvm-profdata` that can read the counts of its programs.

use std::path::PathBuf;
use std::process::Command;

use anyhow::Context as _;

use crate::{conda, process, workspace};

const PROFDATA: &str = "llvm-profdata";

/// The compiler of this checkout.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Toolchain {
    /// The target of this machine.
    pub(super) host: String,
    /// The major version of LLVM. The format of the counts changes with it.
    llvm: String,
}

impl Toolchain {
    pub(super) fn find() -> anyhow::Result<Self> {
        let version = rustc("-vV")?;
        Self::parse(&version)
            .with_context(|| format!("cannot find the host or the LLVM version in:\n{version}"))
    }

    /// The program of the component `llvm-tools`, or else that of conda-forge.
    pub(super) fn profdata(&self) -> anyhow::Result<PathBuf> {
        let root = PathBuf::from(rustc("--print=sysroot")?.trim_end());
        let own = root.join(format!("lib/rustlib/{}/bin/{PROFDATA}", self.host));
        if own.is_file() {
            return Ok(own);
        }
        self.install_profdata()
            .context("the training needs llvm-profdata: run `rustup component add llvm-tools`")
    }

    fn parse(version: &str) -> Option<Self> {
        let value = |key| version.lines().find_map(|line| line.strip_prefix(key));
        Some(Self {
            host: value("host: ")?.to_owned(),
            llvm: value("LLVM version: ")?.split('.').next()?.to_owned(),
        })
    }

    fn install_profdata(&self) -> anyhow::Result<PathBuf> {
        let prefix = workspace::cache()?.join(format!("llvm-{}", self.llvm));
        let program = prefix.join("bin").join(PROFDATA);
        let mut probe = Command::new(&program);
        probe.args(["merge", "--help"]);
        if process::output(probe).is_err() {
            conda::install(&prefix, &[&format!("llvm-tools={}", self.llvm)])?;
        }
        Ok(program)
    }
}

/// Runs in the checkout, so that `rust-toolchain.toml` applies.
fn rustc(option: &str) -> anyhow::Result<String> {
    let mut command = Command::new(std::env::var_os("RUSTC").unwrap_or_else(|| "rustc".into()));
    command.arg(option).current_dir(workspace::root());
    process::output(command)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_version_names_host_and_llvm() {
        let version = "rustc 1.95.0\nhost: aarch64-unknown-linux-gnu\nrelease: 1.95.0\nLLVM version: 22.1.2\n";
        let toolchain = Toolchain {
            host: "aarch64-unknown-linux-gnu".to_owned(),
            llvm: "22".to_owned(),
        };
        assert_eq!(Toolchain::parse(version), Some(toolchain));
        assert_eq!(Toolchain::parse("rustc 1.95.0\n"), None);
        Toolchain::find().unwrap();
    }
}
