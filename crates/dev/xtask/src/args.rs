//! Defines the command line and dispatches to the subcommands.

use std::path::PathBuf;

use clap::{Parser, Subcommand};

use crate::generated::{MESSAGES, OPENAPI, crds};
use crate::{
    bench, chaos, charts, check, ci, cluster, dist, fix, fuzz, image, mutants, replay, site, suite,
};

/// Development commands for DMQ Metadata.
#[derive(Debug, Parser)]
#[command(name = "cargo xtask", bin_name = "cargo xtask")]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run the operator and a three-node quorum from this checkout, on a Kubernetes cluster of
    /// their own.
    Demo(cluster::demo::Options),
    /// Check formatting, Clippy lints, crate layering, repository conventions, generated files,
    /// other platforms, workflows and dependencies.
    Lint {
        /// Checks to run. Defaults to all of them.
        checks: Vec<String>,
    },
    /// Fix what `lint` reports where possible: format, apply Clippy's suggestions, regenerate
    /// files.
    Fix,
    /// Run the quick suites, or the long form of the named suites, or every suite with `--all`.
    Test(suite::Options),
    /// Run the pre-merge checks that follow `cargo test`: `lint` and the short form of every suite.
    Ci(suite::Options),
    /// Print the server's OpenAPI document, or write it to manifests/openapi.json.
    Openapi {
        /// Write the file instead of printing it.
        #[arg(long)]
        write: bool,
    },
    /// Print the CRDs, or write them to manifests/crds.
    Crds {
        /// Write the files instead of printing them.
        #[arg(long)]
        write: bool,
    },
    /// Print the Rust code generated from the `.proto` files, or write it next to them.
    Messages {
        /// Write the files instead of printing them.
        #[arg(long)]
        write: bool,
    },
    /// List the generated files in the charts and manifests, or regenerate them.
    Charts {
        /// Regenerate the files instead of listing them.
        #[arg(long)]
        write: bool,
    },
    /// Build the manual as a searchable website.
    Site {
        /// A new directory for the site. Defaults to `site` in the target directory.
        #[arg(long)]
        output: Option<PathBuf>,
    },
    /// Run the full-node simulation, or replay one of its seeds.
    Sim(replay::Options),
    /// Run random walks through the Raft core, or replay one of their seeds.
    Walker(replay::Options),
    /// Run real nodes under fault injection and check the client histories.
    Chaos(chaos::Options),
    /// Run coverage-guided fuzzing of the decoders.
    Fuzz(fuzz::Options),
    /// Run the mutation tests. Fails if a mutant survives.
    Mutants(mutants::Options),
    /// Start or stop a local Kubernetes cluster with the project's images preloaded.
    #[command(subcommand)]
    Cluster(cluster::Command),
    /// Build any container images that are out of date, and print the paths of their archives.
    Images(image::Contents),
    /// Build, package and push a release.
    #[command(subcommand)]
    Dist(dist::Command),
    /// Benchmark a local quorum.
    Bench(bench::Options),
}

/// Parses the command line and runs the selected command.
pub(crate) fn run() -> anyhow::Result<()> {
    match Args::parse().command {
        Command::Demo(options) => cluster::demo::run(&options),
        Command::Lint { checks } => check::lint(&checks),
        Command::Fix => fix::fix(),
        Command::Test(options) => suite::test(&options),
        Command::Ci(options) => ci::ci(&options),
        Command::Openapi { write } => OPENAPI.run(write),
        Command::Crds { write } => crds(write),
        Command::Messages { write } => MESSAGES.iter().try_for_each(|it| it.run(write)),
        Command::Charts { write } => charts::charts(write),
        Command::Site { output } => site::site(output),
        Command::Sim(options) => replay::run("sim", &options),
        Command::Walker(options) => replay::run("walker", &options),
        Command::Chaos(options) => chaos::chaos(&options),
        Command::Fuzz(options) => fuzz::run(&options),
        Command::Mutants(options) => mutants::mutants(&options),
        Command::Cluster(command) => cluster::run(command),
        Command::Images(contents) => image::list(contents),
        Command::Dist(command) => dist::run(&command),
        Command::Bench(options) => bench::run(&options),
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    #[test]
    fn cli_definition_is_valid() {
        Args::command().debug_assert();
    }

    #[test]
    fn commands_in_the_workflows_are_valid() {
        let mut checked = 0;
        for (file, text) in crate::workspace::texts(&[".github/workflows"]).unwrap() {
            let lines = text.lines().filter(|line| !line.trim().starts_with('#'));
            for (_, arguments) in lines.filter_map(|line| line.split_once("cargo xtask ")) {
                let words = std::iter::once("xtask").chain(arguments.split_whitespace());
                let parsed = Args::try_parse_from(words);
                assert!(parsed.is_ok(), "{file}: {arguments}: {parsed:?}");
                checked += 1;
            }
        }
        assert!(checked > 0);
    }
}
