//! `train`: builds the server that ships, by profile-guided optimisation. A first build counts its calls and branches while it
//! serves the benchmarks. The second build is optimised for these counts.
//!
//! The repository keeps no counts. They name functions by hashes, which change with every compiler and dependency.

mod toolchain;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, ensure};

use self::toolchain::Toolchain;
use crate::bench::{GENERATORS, PROFILE};
use crate::process::{self, say};
use crate::workspace::{self, SERVER_BINARY, TEST_PROFILE};

/// The measurements of `cargo xtask bench` that the server is trained with. `scale` adds starts, snapshots and fencing.
const LOADS: [&str; 2] = [
    "quorum --seconds 1 --rounds 1 --clients 1,32 --sides default,applied,tls",
    "scale --seconds 1 --topics 300",
];

/// Leaves the server in the folder `trained` of the build folder.
pub(crate) fn run() -> anyhow::Result<()> {
    let toolchain = Toolchain::find()?;
    let merger = toolchain.profdata()?;
    let generators = workspace::build(TEST_PROFILE, &[GENERATORS])?.join(GENERATORS);
    let folder = workspace::programs_of("trained")?;
    let (counts, profile) = (folder.join("counts"), folder.join("server.profdata"));

    let counting = build(&toolchain, "profile-generate", &counts)?;
    empty(&counts)?;
    for load in LOADS {
        say(&format!("Training with `bench {load}`."));
        process::output(load_command(&generators, load, &counting))?;
    }
    process::run(merge_command(&merger, &counts, &profile)?)?;

    let trained = folder.join(SERVER_BINARY);
    let built = build(&toolchain, "profile-use", &profile)?;
    fs::copy(built, &trained).with_context(|| format!("cannot write {}", trained.display()))?;
    say(&format!("The server is {}", trained.display()));
    Ok(())
}

/// Returns the path of the server.
fn build(toolchain: &Toolchain, option: &str, path: &Path) -> anyhow::Result<PathBuf> {
    process::run(build_command(&toolchain.host, option, path))?;
    let folder = workspace::programs_of(&toolchain.host)?;
    Ok(folder.join(PROFILE).join(SERVER_BINARY))
}

/// Both builds must differ in the option alone, or the compiler ignores the counts without a word. The package is built alone,
/// since a build of the workspace has crash points. A named target keeps the flags from build scripts and macros.
fn build_command(host: &str, option: &str, path: &Path) -> Command {
    let mut command = workspace::cargo(&["build", "--locked", "--profile", PROFILE]);
    command.args(["--target", host, "--package", "dmq-node"]);
    command.args(["--bin", SERVER_BINARY]);
    // This variable allows spaces in the path.
    let flags = format!(
        "-Ctarget-feature=+crt-static\x1f-C{option}={}",
        path.display()
    );
    command.env("CARGO_ENCODED_RUSTFLAGS", flags);
    command
}

/// A server adds its counts to those of an earlier training.
fn empty(folder: &Path) -> anyhow::Result<()> {
    let context = || format!("cannot empty {}", folder.display());
    if folder.exists() {
        fs::remove_dir_all(folder).with_context(context)?;
    }
    fs::create_dir_all(folder).with_context(context)
}

fn load_command(generators: &Path, load: &str, server: &Path) -> Command {
    let mut command = Command::new(generators);
    command.args(load.split(' ')).arg("--server").arg(server);
    // This variable would send the counts to another place.
    command.env_remove("LLVM_PROFILE_FILE");
    command
}

/// `--sparse` leaves out the functions that never ran, such as those for PostgreSQL. With a count of 0, the compiler would make
/// them small instead of fast.
fn merge_command(merger: &Path, counts: &Path, profile: &Path) -> anyhow::Result<Command> {
    ensure!(
        fs::read_dir(counts)?.next().is_some(),
        "the server wrote no counts to {}",
        counts.display()
    );
    let mut command = Command::new(merger);
    command.args(["merge", "--sparse", "--output"]);
    command.arg(profile).arg(counts);
    Ok(command)
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::bench::{self, Side};

    #[derive(Parser)]
    struct Generators {
        #[command(flatten)]
        options: bench::Options,
    }

    fn parsed(load: &str, server: &Path) -> Result<bench::Options, clap::Error> {
        let command = load_command(Path::new(GENERATORS), load, server);
        let words = std::iter::once(command.get_program()).chain(command.get_args());
        Generators::try_parse_from(words).map(|parsed| parsed.options)
    }

    /// The image of the compiler has neither Go for etcd nor PostgreSQL.
    #[test]
    fn the_loads_run_the_counting_server_and_need_no_other_program() {
        let server = std::env::current_exe().unwrap().canonicalize().unwrap();
        for load in LOADS {
            let options = parsed(load, &server).unwrap();
            assert_eq!(options.server.as_ref(), Some(&server));
            match options.command {
                bench::Command::Quorum(quorum) => {
                    let is_alone = |side: &Side| *side != Side::Etcd && !side.has_postgres();
                    assert!(quorum.sides.iter().all(is_alone), "{load}");
                }
                bench::Command::Scale(_) => {}
                _ => panic!("`{load}` kills its nodes, and so loses their counts"),
            }
        }
    }

    #[test]
    fn a_server_that_is_no_file_is_refused_by_its_name() {
        let folder = tempfile::tempdir().unwrap();
        for server in [folder.path().to_owned(), folder.path().join("missing")] {
            let refusal = parsed(LOADS[0], &server).unwrap_err().to_string();
            assert!(refusal.contains(server.to_str().unwrap()), "{refusal}");
        }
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

    #[test]
    fn a_training_without_new_counts_fails() {
        let folder = tempfile::tempdir().unwrap();
        let merge = || merge_command(Path::new("merger"), folder.path(), Path::new("profile"));
        fs::write(folder.path().join("earlier.profraw"), "counts").unwrap();
        merge().unwrap();

        empty(folder.path()).unwrap();

        let error = merge().unwrap_err().to_string();
        assert!(error.contains("wrote no counts"), "{error}");
    }
}
