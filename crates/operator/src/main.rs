//! Entry point of the `dmq-operator` binary.

use std::process::ExitCode;

use clap::Parser;
use dmq_operator::args::Args;

fn main() -> ExitCode {
    dmq_operator::runtime::main(&Args::parse())
}
