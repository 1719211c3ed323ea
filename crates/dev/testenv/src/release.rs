//! Builds the binaries of earlier releases for upgrade tests. Each one is built from the git
//! history and then cached.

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

/// A released commit. `tests/golden` contains data written by it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Release {
    /// Its number in `tests/golden` and in the names of tests.
    pub number: u8,
    commit: &'static str,
    /// The environment variable that passes the server's path to tests.
    pub variable: &'static str,
    /// What the tests run. These share one build and one directory.
    binaries: &'static [Binary],
}

impl Release {
    /// Feature level 1, SQL schema 1.
    pub const FIRST: Self = Self {
        number: 1,
        commit: "da8d0f1bc5be0fac5c4ca42c0386872d6f0a7fa0",
        variable: "DMQ_RELEASE_1_BIN",
        binaries: &[SERVER],
    };

    /// Feature levels 2 to 5, SQL schema 2, backups.
    pub const SECOND: Self = Self {
        number: 2,
        commit: "9d81c967e34a49cb6d46eaebc9fe3b4543dcb7bf",
        variable: "DMQ_RELEASE_2_BIN",
        binaries: &[SERVER],
    };

    /// Version 0.2.0: feature level 6, SQL schema 3, the Kafka listener.
    pub const THIRD: Self = Self {
        number: 3,
        commit: "5e58af1d3ce8d3a9ebba512cd7d7749ffecee057",
        variable: "DMQ_RELEASE_3_BIN",
        binaries: &[SERVER],
    };

    /// Version 0.3.0: feature level 7.
    pub const FOURTH: Self = Self {
        number: 4,
        commit: "36068d650d37f80e243364846ab229b135dde04b",
        variable: "DMQ_RELEASE_4_BIN",
        binaries: &[SERVER, CTL],
    };

    /// Version 0.4.0: feature level 8, the `dmq-kafka` chart.
    pub const FIFTH: Self = Self {
        number: 5,
        commit: "653c733df272ccefe15cd46d43de4d72a73479c9",
        variable: "DMQ_RELEASE_5_BIN",
        binaries: &[SERVER, CTL],
    };

    /// Version 0.5.0: feature level 9, SQL schema 4, the event history.
    pub const SIXTH: Self = Self {
        number: 6,
        commit: "009653bb6dc6092a5448e3a9006156ba297f8abe",
        variable: "DMQ_RELEASE_6_BIN",
        binaries: &[SERVER, CTL],
    };

    /// Version 0.6.0: feature level 10, SQL schema 5, delegation tokens.
    pub const NEWEST: Self = Self {
        number: 7,
        commit: "350fe6e13769edac19118f409fc7fecd49b17890",
        variable: "DMQ_RELEASE_7_BIN",
        binaries: &[SERVER, CTL, OPERATOR],
    };

    /// Returns the path of the release's server, building the release if it is not cached.
    pub fn server(self) -> anyhow::Result<PathBuf> {
        self.binary(SERVER)
    }

    /// Returns the path of the release's operator, which only the newest release builds.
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
        if !self.binaries.iter().all(is_cached) {
            let sources = directory.join("sources");
            self.extract(&root(), &sources)?;
            // Without `rustup`, the host's only toolchain has to do.
            if apt::find("rustup").is_some() {
                let mut install = in_release("rustup", &sources);
                install.args(["toolchain", "install", "--no-self-update"]);
                process::step("installing the release's Rust toolchain", install)?;
            }
            let title = format!("building release {}", self.short_commit());
            process::step(&title, build(&sources, self.binaries))?;
            for (_, name) in self.binaries {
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
fn build(sources: &Path, binaries: &[Binary]) -> Command {
    let mut build = in_release("cargo", sources);
    // The `crash-points` feature lets tests use small log segments.
    build.args(["build", "--locked", "--features=dmq-log/crash-points"]);
    for (package, _) in binaries {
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
        let error = Release::THIRD.extract(checkout.path(), &sources);
        let message = error.unwrap_err().to_string();
        assert!(message.contains("5e58af1"), "{message}");
        assert!(message.contains("git fetch --unshallow"), "{message}");
        assert!(!sources.exists());
    }
}
