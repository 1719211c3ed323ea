//! `cargo xtask fuzz` runs coverage-guided fuzzing of the decoders with libFuzzer.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, bail, ensure};
use clap::Args;

use crate::apt;
use crate::process::{self, End, OutputMode, Timeouts};
use crate::workspace::{LONG_PROFILE, TEST_PROFILE, artifacts, cargo, root};

/// Coverage instrumentation for libFuzzer. Unlike the sanitizers, it works on stable Rust.
const RUSTFLAGS: &str = "-Cpasses=sancov-module \
    -Cllvm-args=-sanitizer-coverage-level=4 \
    -Cllvm-args=-sanitizer-coverage-inline-8bit-counters \
    -Cllvm-args=-sanitizer-coverage-pc-table \
    -Cllvm-args=-sanitizer-coverage-trace-compares";
const PACKAGE_DIRECTORY: &str = "crates/dev/fuzz";

/// Options for fuzzing.
#[derive(Debug, Args)]
pub(crate) struct Options {
    /// Fuzz only this target. An unknown name lists the available targets.
    #[arg(long)]
    target: Option<String>,
    /// Total duration in minutes, split across the targets.
    #[arg(long, default_value_t = 3)]
    minutes: usize,
    /// Seed for libFuzzer. By default it picks a random one.
    #[arg(long)]
    seed: Option<u32>,
    /// Replay this file in the regular test build instead of fuzzing.
    #[arg(long, requires = "target", conflicts_with_all = ["seed", "grow"])]
    input: Option<PathBuf>,
    /// Add inputs that increase coverage to the corpus.
    #[arg(long)]
    grow: bool,
}

/// Fuzzes the targets one after another, and stops at the first failure.
pub(crate) fn run(options: &Options) -> anyhow::Result<()> {
    let targets = targets(options.target.as_deref())?;
    if let (Some(target), Some(input)) = (&options.target, &options.input) {
        return replay(target, input);
    }
    let binary = build()?;
    let seconds = (60 * options.minutes / targets.len()).max(1);
    targets
        .iter()
        .try_for_each(|target| fuzz(&binary, target, seconds, options))
}

/// Returns the selected targets. Each subdirectory of the corpus corresponds to one target.
fn targets(wanted: Option<&str>) -> anyhow::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(root().join(PACKAGE_DIRECTORY).join("corpus"))? {
        let entry = entry?;
        if entry.path().is_dir() {
            names.push(entry.file_name().to_string_lossy().into_owned());
        }
    }
    names.sort();
    let known = names.join(", ");
    names.retain(|name| wanted.is_none_or(|wanted| wanted == name));
    ensure!(!names.is_empty(), "unknown target; choose from {known}");
    Ok(names)
}

fn replay(target: &str, input: &Path) -> anyhow::Result<()> {
    ensure!(input.is_file(), "{} is not a file", input.display());
    let mut command = cargo(&["test", "--workspace", "--profile", TEST_PROFILE]);
    command
        .args(["--test", "fuzz_decoders", "--", "--nocapture"])
        .arg("corpus_and_seeds_pass_every_check")
        .env("DMQ_FUZZ_TARGET", target)
        .env("DMQ_FUZZ_INPUT", std::path::absolute(input)?);
    process::run(command)
}

fn build() -> anyhow::Result<PathBuf> {
    apt::provide(&[("c++", "g++")])?;
    let mut command = cargo(&["build", "--package=dmq-fuzz", "--features=libfuzzer"]);
    // With an explicit target, build scripts and macros are not instrumented, and the ordinary
    // build keeps its directory.
    command
        .args(["--profile", LONG_PROFILE, "--target=host-tuple"])
        .env("RUSTFLAGS", RUSTFLAGS);
    let built = artifacts(command, "the fuzz targets")?;
    let binary = built.into_iter().find_map(|artifact| artifact.executable);
    Ok(binary
        .context("cargo did not build a fuzzer binary")?
        .into())
}

fn fuzz(binary: &Path, target: &str, seconds: usize, options: &Options) -> anyhow::Result<()> {
    let package = root().join(PACKAGE_DIRECTORY);
    let corpus = package.join("corpus").join(target);
    let (seeds, found) = (tempfile::tempdir()?, tempfile::tempdir()?);
    let libfuzzer = || {
        let mut command = Command::new(binary);
        command
            .current_dir(&package)
            .env("DMQ_FUZZ_TARGET", target)
            .env("DMQ_FUZZ_SEEDS", seeds.path())
            // The targets ignore input beyond this length.
            .args(["-max_len=16384", "-timeout=60"])
            .arg(format!("-artifact_prefix={}/", corpus.display()));
        command
    };

    // libFuzzer writes new inputs to the first directory.
    let mut search = libfuzzer();
    search
        .arg(format!("-max_total_time={seconds}"))
        .args(options.seed.map(|seed| format!("-seed={seed}")))
        .args([found.path(), seeds.path(), corpus.as_path()]);
    let mut saved = None;
    let (title, shown) = (format!("fuzzing {target}"), OutputMode::Streamed);
    let end = process::stream(&title, search, Timeouts::NONE, shown, &mut |line| {
        if let Some((_, file)) = line.split_once("Test unit written to ") {
            saved = Some(file.to_owned());
        }
    })?;
    if !matches!(end, End::Exited(status) if status.success()) {
        let file = saved
            .with_context(|| format!("fuzz target {target} failed without saving an input"))?;
        bail!(
            "fuzz target {target} failed; replay it with\n  \
             cargo xtask fuzz --target {target} --input {file}"
        );
    }

    if options.grow {
        // Keep only inputs that add edges, ignoring hit counts, so that the corpus stays small.
        let mut merge = libfuzzer();
        merge
            .args(["-merge=1", "-use_counters=0"])
            .args([corpus.as_path(), found.path()]);
        process::run(merge)?;
    }
    Ok(())
}
