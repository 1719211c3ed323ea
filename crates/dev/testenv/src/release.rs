//! Builds the binaries of the previous release for upgrade tests, from the git history, and caches
//! them.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context as _;

use crate::workspace::{SERVER_BINARY, cache, root};
use crate::{apt, process};

/// A package and the name of its binary.
type Binary = (&'static str, &'static str);

const SERVER: Binary = ("dmq-node", SERVER_BINARY);
const CTL: Binary = ("dmq-ctl", "dmqctl");
const OPERATOR: Binary = ("dmq-operator", "dmq-operator");
/// What the tests run. These share one build and one directory.
const BINARIES: [Binary; 3] = [SERVER, CTL, OPERATOR];

/// A released commit. `tests/golden` contains data written by it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Release {
    commit: &'static str,
    /// The environment variable that passes the server's path to tests.
    pub variable: &'static str,
}

impl Release {
    /// Version 0.6.0: feature level 10, SQL schema 5, delegation tokens.
    pub const NEWEST: Self = Self {
        commit: "350fe6e13769edac19118f409fc7fecd49b17890",
        variable: "DMQ_RELEASE_7_BIN",
    };

    /// Returns the path of the release's server, building the release if it is not cached.
    pub fn server(self) -> anyhow::Result<PathBuf> {
        self.binary(SERVER)
    }

    /// Returns the path of the release's operator.
    pub fn operator(self) -> anyhow::Result<PathBuf> {
        self.binary(OPERATOR)
    }

    fn binary(self, (_, wanted): Binary) -> anyhow::Result<PathBuf> {
        let directory = cache()?.join("releases").join(self.short_commit());
        fs::create_dir_all(&directory)?;
        // Another run may be building the same release.
        let lock = fs::File::open(&directory)?;
        lock.lock()?;
        let is_cached = |(_, name): &Binary| directory.join(name).is_file();
        if !BINARIES.iter().all(is_cached) {
            let sources = directory.join("sources");
            self.extract(&root(), &sources)?;
            // Without `rustup`, the host's only toolchain has to do.
            if apt::find("rustup").is_some() {
                let mut install = in_release("rustup", &sources);
                install.args(["toolchain", "install", "--no-self-update"]);
                process::step("installing the release's Rust toolchain", install)?;
            }
            let title = format!("building release {}", self.short_commit());
            process::step(&title, build(&sources))?;
            for (_, name) in BINARIES {
                fs::rename(
                    sources.join("target/debug").join(name),
                    directory.join(name),
                )?;
            }
            fs::remove_dir_all(&sources)?;
        }
        Ok(directory.join(wanted))
    }

    /// Returns whether this checkout contains the release's commit. Shallow clones and source
    /// archives do not.
    pub fn is_in_history(self) -> bool {
        let mut git = Command::new("git");
        git.args(["cat-file", "-e", self.commit])
            .current_dir(root());
        process::output(git).is_ok()
    }

    fn short_commit(self) -> &'static str {
        &self.commit[..7]
    }

    fn extract(self, checkout: &Path, sources: &Path) -> anyhow::Result<()> {
        let archive = tempfile::NamedTempFile::new()?;
        let mut git = Command::new("git");
        git.args(["archive", self.commit, "--output"]);
        git.arg(archive.path()).current_dir(checkout);
        process::output(git).with_context(|| {
            format!(
                "building release {} requires the git history; run `git fetch --unshallow` or \
                 use a full clone",
                self.short_commit()
            )
        })?;
        Ok(tar::Archive::new(archive).unpack(sources)?)
    }
}

/// Returns the build command. It does not optimise, because upgrade tests mostly wait for disks and
/// elections.
fn build(sources: &Path) -> Command {
    let mut build = in_release("cargo", sources);
    // The `crash-points` feature lets tests use small log segments.
    build.args(["build", "--locked", "--features=dmq-log/crash-points"]);
    for (package, _) in BINARIES {
        build.args(["--package", package]);
    }
    build.args([
        "--config=profile.dev.opt-level=0",
        "--config=profile.dev.package.'*'.opt-level=0",
        "--config=profile.dev.debug=false",
        "--config=profile.dev.incremental=false",
    ]);
    // The release's profile optimises some crates by name, which only these flags override.
    build.env("RUSTFLAGS", "-Copt-level=0 -Ccodegen-units=16");
    build.env("CARGO_TARGET_DIR", sources.join("target"));
    build
}

/// Returns a command for which `rustup` selects the release's own toolchain. Another one could
/// change what the release does, for example through its version of Unicode.
fn in_release(program: &str, sources: &Path) -> Command {
    let mut command = Command::new(program);
    command.current_dir(sources);
    for variable in ["CARGO", "RUSTC", "RUSTUP_TOOLCHAIN"] {
        command.env_remove(variable);
    }
    command
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_history_error_suggests_a_fix() {
        let checkout = tempfile::tempdir().unwrap();
        let sources = checkout.path().join("sources");
        let error = Release::NEWEST.extract(checkout.path(), &sources);
        let message = error.unwrap_err().to_string();
        assert!(message.contains("350fe6e"), "{message}");
        assert!(message.contains("git fetch --unshallow"), "{message}");
        assert!(!sources.exists());
    }
}
