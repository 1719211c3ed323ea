//! The command line: which commands there are, and what each takes.

use clap::{Parser, Subcommand};

use crate::generated::{MESSAGES, OPENAPI, crds};
use crate::{bench, chaos, charts, check, ci, cluster, fix, fuzz, image, mutants, replay, suite};

/// Development commands of DMQ Metadata.
#[derive(Debug, Parser)]
#[command(name = "cargo xtask", bin_name = "cargo xtask")]
struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Checks format, clippy, layers, house rules and generated files. Never writes.
    Lint {
        /// Checks to run, all if none is named.
        checks: Vec<String>,
    },
    /// Writes what `lint` complains about, where a program can: format, clippy's suggestions, generated files.
    Fix,
    /// Runs the quick suites. Names run those suites in their long form, and `--all` runs every suite.
    Test(suite::Options),
    /// Runs the gate: `test`, then `lint` and the short form of every other suite.
    Ci(suite::Options),
    /// Prints the `OpenAPI` document of the server, or writes it to manifests/openapi.json.
    Openapi {
        /// Write the file instead of printing it.
        #[arg(long)]
        write: bool,
    },
    /// Prints the custom resource definition, or writes it to manifests/crds.
    Crds {
        /// Write the file instead of printing it.
        #[arg(long)]
        write: bool,
    },
    /// Prints the Rust code of the `.proto` files, or writes it to a file beside each.
    Messages {
        /// Write the files instead of printing them.
        #[arg(long)]
        write: bool,
    },
    /// Prints which files of the charts and manifests are generated, or writes them.
    Charts {
        /// Write the files.
        #[arg(long)]
        write: bool,
    },
    /// Runs the simulation of whole nodes, or one of its seeds again.
    Sim(replay::Options),
    /// Runs the random walker of the consensus core, or one of its seeds again.
    Walker(replay::Options),
    /// Runs real nodes under faults, and checks the histories of their clients.
    Chaos(chaos::Options),
    /// Runs the decoders' fuzzers, guided by coverage.
    Fuzz(fuzz::Options),
    /// Runs the mutation tests. A mutant that no test finds is a failure.
    Mutants(mutants::Options),
    /// Starts or ends a real Kubernetes on this machine, with our images on its nodes.
    #[command(subcommand)]
    Cluster(cluster::Command),
    /// Builds the container images that changed, and prints where their archives are.
    Images(image::Contents),
    /// Measures a quorum on this machine.
    Bench(bench::Options),
}

/// Parses the command line and does what it says.
pub(crate) fn run() -> anyhow::Result<()> {
    match Args::parse().command {
        Command::Lint { checks } => check::lint(&checks),
        Command::Fix => fix::fix(),
        Command::Test(options) => suite::test(&options),
        Command::Ci(options) => ci::ci(&options),
        Command::Openapi { write } => OPENAPI.run(write),
        Command::Crds { write } => crds(write),
        Command::Messages { write } => MESSAGES.iter().try_for_each(|it| it.run(write)),
        Command::Charts { write } => charts::charts(write),
        Command::Sim(options) => replay::run("sim", &options),
        Command::Walker(options) => replay::run("walker", &options),
        Command::Chaos(options) => chaos::chaos(&options),
        Command::Fuzz(options) => fuzz::run(&options),
        Command::Mutants(options) => mutants::mutants(&options),
        Command::Cluster(command) => cluster::run(command),
        Command::Images(contents) => image::list(contents),
        Command::Bench(options) => bench::run(&options),
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    #[test]
    fn arguments_are_consistent() {
        Args::command().debug_assert();
    }
}
