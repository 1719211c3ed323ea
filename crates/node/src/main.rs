//! Entry point of the server binary. All logic is in the library.

use std::process::ExitCode;

/// Every write allocates on one thread and frees on another, a pattern that is slow with glibc's
/// allocator.
#[cfg(feature = "jemalloc")]
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

fn main() -> ExitCode {
    dmq_node::run(dmq_node::cli::parse())
}
