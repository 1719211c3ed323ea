//! Entry point of `dmq-chaos`. Creates the namespaces, runs the test inside them and reports the
//! result. A run that was too slow to be valid is retried once.

use std::path::Path;
use std::process::ExitCode;

use anyhow::Context as _;

use super::environment::Environment;
use super::options::Options;
use super::report::print_line;
use super::runner;
use super::{audit, namespaces};

/// Exit code for a run that found no violations but had too little load to be valid.
const INVALID: u8 = 75;

/// Runs the test, retrying once if the first run is invalid.
pub fn main(options: &Options) -> anyhow::Result<ExitCode> {
    if let Some(dir) = namespaces::inside() {
        return inside(&dir, options);
    }
    print_line(&format!("$ {}", options.command()));
    for step in options.plan() {
        print_line(&format!("  {step}"));
    }
    let mut status = namespaces::run_inside()?;
    if status.code() == Some(i32::from(INVALID)) {
        print_line("retrying the run once");
        status = namespaces::run_inside()?;
    }
    if status.success() {
        return Ok(ExitCode::SUCCESS);
    }
    print_line(&format!("replay: {}", options.command()));
    Ok(ExitCode::FAILURE)
}

fn inside(dir: &Path, options: &Options) -> anyhow::Result<ExitCode> {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()?;
    runtime.block_on(execute(dir, options))
}

async fn execute(dir: &Path, options: &Options) -> anyhow::Result<ExitCode> {
    let mut env = Environment::build(
        &dir.join("environment"),
        options.nodes,
        options.store,
        options.seed,
    )
    .await
    .context("failed to set up the test environment")?;
    let outcome = runner::run(&mut env, options).await?;
    audit::write_history(dir, &outcome.history)?;
    if let Some(failure) = outcome.failure {
        return Err(failure.context(env.quorum.logs()));
    }
    let findings = audit::examine(&mut env, &outcome.history, outcome.log)
        .await
        .with_context(|| env.quorum.logs())?;
    print_line(&format!(
        "\n{}\n\n{}",
        findings.summary,
        outcome.report.table()
    ));
    if !findings.violations.is_empty() {
        let violations = findings.violations.join("\n");
        std::fs::write(dir.join("violations.txt"), &violations)?;
        print_line(&format!("VIOLATIONS:\n{violations}"));
        return Ok(ExitCode::FAILURE);
    }
    if let Some(why) = outcome.report.invalid(options.rate_min) {
        print_line(&format!("invalid run: {why}"));
        return Ok(ExitCode::from(INVALID));
    }
    Ok(ExitCode::SUCCESS)
}
