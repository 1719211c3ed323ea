//! Builds statically linked binaries, so that the images need no other files.
//!
//! Static linking only affects the link step, so test images reuse the crates compiled for the
//! tests and only relink the binaries.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::Context as _;

use crate::process::output;
use crate::workspace::{
    TEST_PROFILE, artifacts, build_command, build_static, lock_binaries, write_wrapper,
};

/// The `RUSTC_WRAPPER` script that links binaries statically.
const WRAPPER: &str = include_str!("rustc-static.sh");

/// Maximum number of build attempts. Another build may replace a binary before it is read.
const ATTEMPTS: usize = 3;

/// Builds the release binaries as the Dockerfile does, and returns their contents by name.
pub(super) fn build_release() -> anyhow::Result<BTreeMap<String, Vec<u8>>> {
    let read = |(name, path)| {
        let binary = fs::read(path)?;
        anyhow::ensure!(is_static(&binary), "{name} is not statically linked");
        Ok((name, binary))
    };
    build_static(&[])?.into_iter().map(read).collect()
}

/// Builds the named binaries with the test profile, and returns their contents by name.
pub(super) fn build(names: &[&str]) -> anyhow::Result<BTreeMap<String, Vec<u8>>> {
    let wrapper = write_wrapper("rustc-static.sh", WRAPPER)?;
    let _lock = lock_binaries()?;
    for attempt in 0..ATTEMPTS {
        let mut command = build_command(TEST_PROFILE, names);
        command.env("RUSTC_WRAPPER", &wrapper);
        let mut binaries = BTreeMap::new();
        let what = match attempt {
            0 => "the binaries for the images",
            _ => "the binaries again, to link them statically",
        };
        for artifact in artifacts(command, what)? {
            let Some(path) = artifact.executable.filter(|_| artifact.target.is_bin()) else {
                continue;
            };
            let binary = fs::read(&path).with_context(|| format!("failed to read {path}"))?;
            if is_static(&binary) {
                binaries.insert(artifact.target.name, binary);
            } else {
                // The tests or another cargo process linked it dynamically, so force a relink.
                remove_with_hard_links(path.as_std_path())?;
            }
        }
        if names.iter().all(|name| binaries.contains_key(*name)) {
            return Ok(binaries);
        }
    }
    anyhow::bail!("cargo did not link {names:?} statically, which the images require")
}

/// Returns whether this host can link static Linux binaries. Some distributions, such as Fedora, do
/// not install a static C library by default.
pub(crate) fn links_statically() -> bool {
    let probe = || {
        let dir = tempfile::tempdir()?;
        let (source, binary) = (dir.path().join("probe.rs"), dir.path().join("probe"));
        fs::write(&source, "fn main() {}")?;
        let mut rustc = Command::new("rustc");
        rustc.args(["-Ctarget-feature=+crt-static", "-o"]);
        rustc.arg(&binary).arg(source);
        output(rustc)?;
        anyhow::Ok(is_static(&fs::read(binary)?))
    };
    cfg!(target_os = "linux") && probe().unwrap_or(false)
}

/// Returns whether an ELF binary is static. A dynamic one has its loader's path, such as
/// `/lib64/ld-linux-x86-64.so.2`, near the start of the file.
pub fn is_static(binary: &[u8]) -> bool {
    let head = &binary[..binary.len().min(4096)];
    head.starts_with(b"\x7fELF") && !head.windows(4).any(|name| name == b"/ld-")
}

/// Removes a binary and the hard link in cargo's build directory, so that cargo relinks it.
fn remove_with_hard_links(path: &Path) -> anyhow::Result<()> {
    let dir = path
        .parent()
        .context("the binary has no parent directory")?;
    let mut find = Command::new("find");
    find.arg(dir).args(["-ignore_readdir_race", "-samefile"]);
    find.arg(path).arg("-delete");
    output(find).map(drop)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn static_binaries_are_distinguished_from_dynamic_ones() {
        let mut binary = fs::read(std::env::current_exe().unwrap()).unwrap();
        assert!(!is_static(&binary), "test binaries are dynamically linked");
        let at = binary.windows(4).position(|name| name == b"/ld-").unwrap();
        binary[at] = 0;
        assert!(is_static(&binary));
        assert!(!is_static(b"#!/bin/sh"));
    }
}
