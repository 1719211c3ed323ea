//! The server binary; everything is in the library.

use std::process::ExitCode;

use clap::Parser;

/// One thread frees what another one allocated, for every write. The allocator of glibc is slow at that.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    dmq_node::run(dmq_node::cli::Cli::parse())
}
