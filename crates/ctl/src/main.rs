//! `dmqctl`, the command-line client. When invoked as `kubectl-dmq`, the same binary acts as a
//! `kubectl` plugin.
//!
//! Suggested reading order: `args` and `options`; `contexts`, `connect` and `address_check`, which
//! select the quorum; `commands`; `output` and `table`; `hints`; `plugin`.

mod address_check;
mod args;
mod checks;
mod commands;
mod connect;
mod contexts;
mod escape;
mod examples;
mod hints;
mod moves;
mod options;
mod output;
mod plugin;
mod provision;
mod signals;
mod sizes;
mod table;
mod units;

use std::path::PathBuf;
use std::process::ExitCode;

fn main() -> ExitCode {
    match run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) if error.is::<output::StdoutClosed>() => ExitCode::SUCCESS,
        Err(error) if error.is::<commands::check::Unhealthy>() => ExitCode::FAILURE,
        Err(error) => {
            output::print_stderr(&format!("error: {}", hints::explain(&error)));
            ExitCode::FAILURE
        }
    }
}

fn run() -> anyhow::Result<()> {
    let argv0 = PathBuf::from(std::env::args_os().next().unwrap_or_default());
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let result = if argv0.ends_with("kubectl-dmq") {
        runtime.block_on(examples::parse::<plugin::Args>().run())
    } else {
        runtime.block_on(examples::parse::<args::Args>().run())
    };
    // Do not wait for a DNS lookup that is still blocking a thread.
    runtime.shutdown_background();
    result
}
