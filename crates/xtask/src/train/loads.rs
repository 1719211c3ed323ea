//! The loads that the counting server runs. A node writes its counts at its exit, so a killed node loses them.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{bail, ensure};

use crate::process::{self, End, Shown, say};

/// Measurements of `cargo xtask bench`. The last nodes of `scale` add a start, snapshots and fencing.
const LOADS: [&str; 2] = [
    "quorum --seconds 1 --rounds 1 --clients 1,32 --sides default,applied,tls",
    "scale --seconds 1 --topics 300",
];
/// An election on a busy machine can fail a load.
const ATTEMPTS: u32 = 3;
/// A load takes less than two minutes on two cores.
const LIMIT: Duration = Duration::from_mins(20);

/// The programs of a training.
pub(super) struct Training {
    pub(super) generators: PathBuf,
    pub(super) server: PathBuf,
}

impl Training {
    /// Runs all loads. Each load has a folder of its own in `counts`.
    pub(super) fn run(&self, counts: &Path) -> anyhow::Result<()> {
        say("The training begins. Its figures are low, because the server counts.");
        for (number, load) in LOADS.into_iter().enumerate() {
            let folder = counts.join(number.to_string());
            fs::create_dir_all(&folder)?;
            self.run_load(load, &folder)?;
            ensure!(
                fs::read_dir(&folder)?.next().is_some(),
                "the server wrote no counts during `bench {load}`"
            );
        }
        Ok(())
    }

    fn run_load(&self, load: &str, folder: &Path) -> anyhow::Result<()> {
        for attempt in 1..=ATTEMPTS {
            let command = self.command(load, folder);
            match process::stream(command, Some(LIMIT), Shown::AtOnce, &mut |_| ())? {
                End::Exited(status) if status.success() => return Ok(()),
                End::Exited(_) => say(&format!("Attempt {attempt} of {ATTEMPTS} failed.")),
                End::TimedOut => bail!("`bench {load}` took more than {} s", LIMIT.as_secs()),
            }
        }
        bail!("`bench {load}` failed {ATTEMPTS} times")
    }

    fn command(&self, load: &str, folder: &Path) -> Command {
        let mut command = Command::new(&self.generators);
        command.args(load.split(' '));
        command.arg("--server").arg(&self.server);
        // With `%m`, all nodes add their counts to one file.
        command.env("LLVM_PROFILE_FILE", folder.join("%m.profraw"));
        command
    }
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
        let training = Training {
            generators: "generators".into(),
            server: server.into(),
        };
        let command = training.command(load, Path::new("counts"));
        let words = std::iter::once(command.get_program()).chain(command.get_args());
        Generators::try_parse_from(words).map(|parsed| parsed.options)
    }

    /// Trains with a shell script for the load generators. The script's `$1` is the name of the load.
    fn train_with(script: &str) -> anyhow::Result<()> {
        let folder = tempfile::tempdir()?;
        let generators = folder.path().join("generators");
        // Another process writes the script: a parallel test could inherit an open file of this process, and block the start.
        let mut write = Command::new("sh");
        write.args(["-c", r#"printf '#!/bin/sh\n%s' "$1" > "$0"; chmod +x "$0""#]);
        write.arg(&generators).arg(script);
        process::output(write)?;
        let server = "server".into();
        Training { generators, server }.run(&folder.path().join("counts"))
    }

    /// The Docker build image has neither Go for etcd nor PostgreSQL.
    #[test]
    fn the_loads_run_the_counting_server_and_need_no_other_program() {
        let server = std::env::current_exe().unwrap().canonicalize().unwrap();
        for load in LOADS {
            let options = parsed(load, &server).unwrap();
            assert_eq!(options.server.as_ref(), Some(&server));
            if let bench::Command::Quorum(quorum) = options.command {
                let is_alone = |side: &Side| *side != Side::Etcd && !side.has_postgres();
                assert!(quorum.sides.iter().all(is_alone), "{load}");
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
    fn a_load_without_counts_fails_the_training() {
        let script = r#"[ "$1" = scale ] || touch "$LLVM_PROFILE_FILE""#;
        let error = train_with(script).unwrap_err().to_string();
        assert!(error.contains("no counts during `bench scale"), "{error}");
    }

    #[test]
    fn a_failed_load_runs_again_but_not_for_ever() {
        let fails_once =
            r#"[ -e "$LLVM_PROFILE_FILE" ] || { touch "$LLVM_PROFILE_FILE"; exit 1; }"#;
        train_with(fails_once).unwrap();
        let error = train_with("exit 1").unwrap_err().to_string();
        assert!(error.contains("failed 3 times"), "{error}");
    }
}
