//! `dmq-bench` runs comparative benchmarks on the local machine and prints the results as Markdown
//! tables. Start it with `cargo xtask bench`, which builds it and a production build of the server.
#![allow(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "a command-line tool prints its results"
)]

mod cell;
mod cpu;
mod disk;
mod dmq;
mod etcd;
mod failover;
mod grpc;
mod http;
mod import;
mod kafka;
mod load;
mod processes;
mod quorum;
mod scale;
mod schedule;
mod table;
mod tls;
mod workload;

use std::process::ExitCode;
use std::time::Duration;

use clap::Parser;
use dmq_harness::local::poll_until;
use dmq_testenv::{apt, process, workspace};
use dmq_xtask::bench::{Command, Options};

/// Benchmarks a quorum on this machine.
#[derive(Debug, Parser)]
#[command(name = "cargo xtask bench", bin_name = "cargo xtask bench")]
struct Args {
    #[command(flatten)]
    options: Options,
}

fn main() -> ExitCode {
    match run(Args::parse().options) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run(Options { server, command }: Options) -> anyhow::Result<()> {
    if let Some(binary) = server {
        dmq::use_server(binary);
    }
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let tasks = tokio::task::LocalSet::new();
    match command {
        Command::Quorum(options) => tasks.block_on(&runtime, quorum::run(options)),
        Command::Failover(options) => tasks.block_on(&runtime, failover::run(options)),
        Command::Scale(options) => tasks.block_on(&runtime, scale::run(options)),
        Command::Kafka(options) => tasks.block_on(&runtime, kafka::run(options)),
        Command::Import(options) => tasks.block_on(&runtime, import::run(options)),
    }
}

/// Polls `probe` often enough to time a step, and for long enough for a million partitions.
async fn wait_for<T>(
    what: &str,
    probe: impl AsyncFnMut() -> anyhow::Result<Option<T>>,
) -> anyhow::Result<T> {
    poll_until(
        what,
        Duration::from_millis(5),
        Duration::from_mins(5),
        probe,
    )
    .await
}
