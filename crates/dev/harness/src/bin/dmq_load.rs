//! `dmq-load` is the load generator that the Kubernetes tests run in a pod. It exits on SIGTERM.

use std::process::ExitCode;
use std::sync::Arc;

use clap::Parser;
use dmq_harness::load::{self, Options};
use tokio::signal::unix::{SignalKind, signal};

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    match run(Options::parse()).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            drop(std::io::Write::write_fmt(
                &mut std::io::stderr().lock(),
                format_args!("dmq-load: {error:#}\n"),
            ));
            ExitCode::FAILURE
        }
    }
}

/// Installs the signal handlers first, because PID 1 in a container has no default handlers.
async fn run(options: Options) -> anyhow::Result<()> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let stop = async {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
    };
    load::run(&options, Arc::default(), std::io::stdout(), stop).await
}
