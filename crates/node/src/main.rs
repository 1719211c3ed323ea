//! The server binary; everything is in the library.

#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod name_services;

use std::process::ExitCode;

use clap::Parser;

/// One thread frees what another one allocated, for every write. The allocator of glibc is slow at that.
#[cfg(feature = "jemalloc")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> ExitCode {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    if cfg!(target_feature = "crt-static") {
        name_services::use_built_in_sources();
    }
    dmq_node::run(dmq_node::cli::Cli::parse())
}
