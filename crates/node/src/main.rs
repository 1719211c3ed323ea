//! The server binary; everything is in the library.

use std::process::ExitCode;

use clap::Parser;

/// One thread frees what another one allocated, for every write. The allocator of glibc is slow at that.
#[cfg(feature = "jemalloc")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> ExitCode {
    dmq_node::run(dmq_node::cli::Cli::parse())
}
