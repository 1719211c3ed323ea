//! `train`: builds the server that ships, by profile-guided optimisation. A first build counts its calls and branches while it
//! serves the benchmarks. The second build is optimised for these counts.
//!
//! The repository keeps no counts. They name functions by hashes, which change with every compiler and dependency.

mod loads;
mod toolchain;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context as _;

use self::loads::Training;
use self::toolchain::Toolchain;
use crate::bench::{GENERATORS, PROFILE, SERVER_FEATURES};
use crate::process::{self, say};
use crate::workspace::{self, SERVER_BINARY, TEST_PROFILE};

/// Leaves the server in the folder `trained` of the build folder.
pub(crate) fn run() -> anyhow::Result<()> {
    let toolchain = Toolchain::find()?;
    let merger = toolchain.profdata()?;
    let folder = workspace::programs_of("trained")?;
    empty(&folder)?;
    let (counts, profile) = (folder.join("counts"), folder.join("server.profdata"));

    let training = Training {
        // The speed of the clients does not matter here, and this build is quick.
        generators: workspace::build(TEST_PROFILE, &[GENERATORS])?.join(GENERATORS),
        server: build(&toolchain, "profile-generate", &counts)?,
    };
    training.run(&counts)?;
    merge(&merger, &counts, &profile)?;

    let trained = folder.join(SERVER_BINARY);
    let built = build(&toolchain, "profile-use", &profile)?;
    fs::copy(built, &trained).with_context(|| format!("cannot write {}", trained.display()))?;
    say(&format!("The server is {}", trained.display()));
    Ok(())
}

/// Removes old counts, because a server would add to them. The old server goes too, so a failed training leaves none.
fn empty(folder: &Path) -> anyhow::Result<()> {
    let context = || format!("cannot empty {}", folder.display());
    if folder.exists() {
        fs::remove_dir_all(folder).with_context(context)?;
    }
    fs::create_dir_all(folder).with_context(context)
}

/// Returns the path of the server.
fn build(toolchain: &Toolchain, option: &str, path: &Path) -> anyhow::Result<PathBuf> {
    process::run(build_command(&toolchain.host, option, path))?;
    let folder = workspace::programs_of(&toolchain.host)?;
    Ok(folder.join(PROFILE).join(SERVER_BINARY))
}

/// The two builds may differ only in the option, or the compiler silently ignores the counts. The package is built alone,
/// since a build of the workspace has crash points. With `--target`, the flags do not apply to build scripts and macros.
fn build_command(host: &str, option: &str, path: &Path) -> Command {
    let mut command = workspace::cargo(&["build", "--locked", "--profile", PROFILE]);
    command.args(["--target", host, "--package", "dmq-node"]);
    command.args(["--bin", SERVER_BINARY, SERVER_FEATURES]);
    // This variable replaces `RUSTFLAGS`, and allows spaces in the path.
    let flags = format!(
        "-Ctarget-feature=+crt-static\x1f-C{option}={}",
        path.display()
    );
    command.env("CARGO_ENCODED_RUSTFLAGS", flags);
    command
}

/// `--sparse` leaves out the functions that never ran, such as those for PostgreSQL. With a count of 0, the compiler would make
/// them small instead of fast.
fn merge(merger: &Path, counts: &Path, profile: &Path) -> anyhow::Result<()> {
    let mut command = Command::new(merger);
    command.args(["merge", "--sparse", "--output"]);
    command.arg(profile).arg(counts);
    process::run(command)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_server_that_ships_has_jemalloc() {
        let command = build_command("host", "profile-use", Path::new("a.profdata"));
        let mut arguments = command.get_args();
        assert!(arguments.any(|argument| argument == "--features=dmq-node/jemalloc"));
    }

    #[test]
    fn a_path_with_a_space_stays_one_flag() {
        let command = build_command("host", "profile-use", Path::new("/my code/a.profdata"));
        let mut variables = command.get_envs();
        let flags = variables.find(|(name, _)| *name == "CARGO_ENCODED_RUSTFLAGS");
        let flags = flags.unwrap().1.unwrap().to_str().unwrap();
        let last = flags.split('\x1f').next_back();
        assert_eq!(last, Some("-Cprofile-use=/my code/a.profdata"));
    }
}
