//! Builds the binaries of a release, and checks that each one can run where it will be used.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, bail, ensure};

use super::{IMAGES, VERSION};
use crate::workspace::{artifacts, build_static, cargo};
use crate::{image, process};

/// The OCI name and the ELF machine number of each architecture that we release for.
pub(super) const ARCHITECTURES: [(&str, u16); 2] = [("amd64", 62), ("arm64", 183)];

/// The binaries that users run outside containers.
pub(super) const STANDALONE: [&str; 2] = ["dmq-metadata", "dmqctl"];

/// The standalone binaries must run on glibc 2.34, the version in RHEL 9.
const GLIBC_MINOR: u32 = 34;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Linking {
    /// For the images, which contain no libraries.
    Static,
    /// For the archives. To resolve a host name, glibc loads the libraries that the machine's
    /// `/etc/nsswitch.conf` lists, and that can crash a static binary.
    Dynamic,
}

/// Returns the path of a binary in the directory that `dist build` writes.
pub(super) fn path(dir: &Path, architecture: &str, linking: Linking, name: &str) -> PathBuf {
    let linking = match linking {
        Linking::Static => "static",
        Linking::Dynamic => "dynamic",
    };
    dir.join(architecture).join(linking).join(name)
}

pub(super) fn build(output: &Path) -> anyhow::Result<()> {
    let architecture = image::architecture();
    for (linking, built) in [
        (Linking::Static, build_static(&[])?),
        (Linking::Dynamic, build_dynamic()?),
    ] {
        for (name, binary) in built {
            check_version(&binary, &name)?;
            let copy = path(output, architecture, linking, &name);
            fs::create_dir_all(copy.with_file_name(""))?;
            fs::copy(binary, copy)?;
        }
    }
    verify_all(output, architecture)
}

fn build_dynamic() -> anyhow::Result<BTreeMap<String, PathBuf>> {
    let mut build = cargo(&["build", "--locked", "--profile=production"]);
    build.args(["--package=dmq-node", "--package=dmq-ctl"]);
    build.arg("--features=dmq-node/jemalloc");
    // A developer's flags, such as `target-cpu`, must not end up in a release.
    build.env_remove("RUSTFLAGS");
    build.env_remove("CARGO_ENCODED_RUSTFLAGS");
    let built = artifacts(build, "the standalone binaries")?.into_iter();
    let binaries = built.filter_map(|it| Some((it.target.name, it.executable?.into())));
    Ok(binaries.collect())
}

/// Runs the binary, which only the machine that built it is sure to be able to do.
fn check_version(binary: &Path, name: &str) -> anyhow::Result<()> {
    let mut command = Command::new(binary);
    command.arg("--version");
    let printed = process::output(command)?;
    let printed = printed.trim();
    ensure!(
        printed == format!("{name} {VERSION}"),
        "`{name} --version` printed `{printed}`, but the workspace version is {VERSION}"
    );
    Ok(())
}

/// Checks that `dir` has every binary for one architecture, and that each is fit for release.
pub(super) fn verify_all(dir: &Path, architecture: &str) -> anyhow::Result<()> {
    let in_images = IMAGES.into_iter().flat_map(|(_, names)| names);
    let in_images = in_images.map(|name| (Linking::Static, *name));
    for (linking, name) in in_images.chain(STANDALONE.map(|name| (Linking::Dynamic, name))) {
        let file = path(dir, architecture, linking, name);
        let shown = file.display();
        let binary = fs::read(&file).with_context(|| {
            format!(
                "failed to read {shown}, which `cargo xtask dist build` writes on {architecture}"
            )
        })?;
        verify(&binary, architecture, linking)
            .with_context(|| format!("cannot release {shown}"))?;
    }
    Ok(())
}

fn verify(binary: &[u8], architecture: &str, linking: Linking) -> anyhow::Result<()> {
    ensure!(
        architecture_of(binary) == Some(architecture),
        "it is not a Linux binary for {architecture}"
    );
    match (linking, image::is_static(binary)) {
        (Linking::Static, true) => Ok(()),
        (Linking::Static, false) => bail!("it is linked dynamically, but images have no libraries"),
        (Linking::Dynamic, true) => {
            bail!(
                "it is linked statically, so resolving a host name can crash it outside its image"
            )
        }
        (Linking::Dynamic, false) => {
            let minor = required_glibc_minor(binary);
            ensure!(
                minor <= GLIBC_MINOR,
                "it requires glibc 2.{minor}, but must run on 2.{GLIBC_MINOR}; build it on \
                 Debian 12"
            );
            Ok(())
        }
    }
}

fn architecture_of(binary: &[u8]) -> Option<&'static str> {
    let machine = binary.strip_prefix(b"\x7fELF")?.get(14..16)?;
    let mut known = ARCHITECTURES.into_iter();
    let (name, _) = known.find(|(_, number)| machine == number.to_le_bytes())?;
    Some(name)
}

/// Finds the newest symbol version, such as `GLIBC_2.34`, among the binary's strings.
fn required_glibc_minor(binary: &[u8]) -> u32 {
    let minor = |string: &[u8]| -> Option<u32> {
        let version = str::from_utf8(string.strip_prefix(b"GLIBC_2.")?).ok()?;
        version.split('.').next()?.parse().ok()
    };
    let strings = binary.split(|byte| *byte == 0);
    strings.filter_map(minor).max().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    const STATIC: &str = "";
    const DYNAMIC: &str = "/lib64/ld-linux.so\0GLIBC_2.2.5\0GLIBC_2.34\0GLIBC_2.9\0GLIBC_PRIVATE\0";

    fn elf(machine: u8, strings: &str) -> Vec<u8> {
        let mut binary = b"\x7fELF".to_vec();
        binary.resize(64, 0);
        binary[18] = machine;
        binary.extend(strings.bytes());
        binary
    }

    fn rejection(binary: &[u8], linking: Linking) -> String {
        verify(binary, "amd64", linking).unwrap_err().to_string()
    }

    #[test]
    fn images_accept_only_static_binaries_and_archives_only_dynamic_ones() {
        verify(&elf(62, STATIC), "amd64", Linking::Static).unwrap();
        verify(&elf(183, DYNAMIC), "arm64", Linking::Dynamic).unwrap();
        assert!(rejection(&elf(62, DYNAMIC), Linking::Static).contains("linked dynamically"));
        assert!(rejection(&elf(62, STATIC), Linking::Dynamic).contains("linked statically"));
    }

    #[test]
    fn binary_that_requires_a_newer_glibc_is_rejected() {
        let binary = elf(62, &format!("{DYNAMIC}GLIBC_2.39\0"));
        assert!(rejection(&binary, Linking::Dynamic).contains("requires glibc 2.39"));
    }

    #[test]
    fn foreign_or_truncated_binary_is_rejected() {
        let (foreign, native) = (elf(183, STATIC), elf(62, STATIC));
        let truncated = (0..20).map(|length| &native[..length]);
        for binary in truncated.chain([foreign.as_slice()]) {
            assert!(rejection(binary, Linking::Static).contains("not a Linux binary for amd64"));
        }
    }

    #[test]
    fn real_binary_reveals_its_architecture_and_glibc_version() {
        let binary = fs::read("/bin/sh").unwrap();
        assert_eq!(architecture_of(&binary), Some(image::architecture()));
        assert!(required_glibc_minor(&binary) > 0);
    }
}
