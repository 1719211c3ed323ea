//! `dmq-chaos` runs a quorum in isolated Linux namespaces, injects faults and checks the client
//! histories. Build and run it with `cargo xtask chaos`.

use std::process::ExitCode;

use clap::Parser;
use dmq_harness::chaos::{self, Options};

/// Injects faults into a running quorum and checks the client histories.
#[derive(Debug, Parser)]
#[command(name = "dmq-chaos")]
struct Args {
    #[command(flatten)]
    options: Options,
}

fn main() -> ExitCode {
    let args = Args::parse();
    match chaos::main(&args.options) {
        Ok(code) => code,
        Err(error) => {
            chaos::print_line(&format!("error: {error:#}"));
            ExitCode::FAILURE
        }
    }
}
