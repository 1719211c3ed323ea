//! Development commands, run as `cargo xtask <command>`. The `args` module lists them all.
#![allow(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "command-line tools print to stdout and stderr"
)]

mod args;
mod chaos;
mod charts;
mod check;
mod ci;
mod dist;
mod fix;
mod fuzz;
mod generated;
mod mutants;
mod replay;
mod site;
mod suite;
mod workers;

use dmq_testenv::{apt, cluster, image, process, release, s3, workspace};
use dmq_xtask::bench;

fn main() -> std::process::ExitCode {
    match args::run() {
        Ok(()) => std::process::ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:#}");
            std::process::ExitCode::FAILURE
        }
    }
}
