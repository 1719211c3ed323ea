//! Development commands: `cargo xtask <command>`. `args` lists them, and each has a file of its own.
#![allow(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "a command line tool speaks through its standard streams"
)]

mod args;
mod chaos;
mod charts;
mod check;
mod ci;
mod fix;
mod fuzz;
mod generated;
mod mutants;
mod replay;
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
