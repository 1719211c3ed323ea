//! Checks: effects of a command that are allowed, but probably unintended.
//!
//! A script cannot respond to a prompt, so a check only warns unless the command
//! runs on a terminal or has `--strict`.

pub(crate) mod harm;
pub(crate) mod stakes;

use std::io::{self, IsTerminal as _, Write as _};

use anyhow::ensure;

use crate::output::{print_stderr, suppress_notice};

/// The options of every command that has checks.
#[derive(clap::Args, Clone, Copy, Default)]
#[group(id = "checks")]
pub(crate) struct Flags {
    /// Proceed without asking if a check warns.
    #[arg(long, short = 'y', conflicts_with = "strict")]
    yes: bool,
    /// Fail without changing anything if a check warns.
    #[arg(long)]
    strict: bool,
}

impl Flags {
    /// Prints the checks of a dry run. Fails if the real run would.
    pub(crate) fn preview(self, checks: &[String]) -> anyhow::Result<()> {
        for check in checks {
            print_stderr(&format!("warning: {check}"));
        }
        ensure!(
            checks.is_empty() || !self.strict,
            "--strict rejects the warnings above"
        );
        Ok(())
    }

    /// Prints the checks, and fails unless the command may proceed.
    pub(crate) async fn confirm(self, checks: &[String]) -> anyhow::Result<()> {
        self.preview(checks)?;
        if checks.is_empty() || !self.asks() {
            return Ok(());
        }
        suppress_notice();
        let _ = write!(io::stderr(), "Proceed? [y/N] ");
        // Standard input blocks, and `kubectl dmq` must still react to Ctrl-C.
        let answer = tokio::task::spawn_blocking(|| io::stdin().lines().next()).await?;
        let answer = answer.transpose()?.unwrap_or_default().to_lowercase();
        ensure!(matches!(answer.trim(), "y" | "yes"), "not confirmed");
        Ok(())
    }

    /// Previews the checks in a dry run, and confirms them otherwise.
    pub(crate) async fn review(self, checks: &[String], is_dry_run: bool) -> anyhow::Result<()> {
        if is_dry_run {
            return self.preview(checks);
        }
        self.confirm(checks).await
    }

    /// Whether a check that was never confirmed must stop the command.
    pub(crate) fn is_enforced(self) -> bool {
        self.strict || self.asks()
    }

    fn asks(self) -> bool {
        !self.yes && io::stdin().is_terminal() && io::stderr().is_terminal()
    }
}
