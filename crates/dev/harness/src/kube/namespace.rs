//! A temporary namespace for one test.
#![allow(
    clippy::print_stderr,
    reason = "failed tests dump the contents of their namespace"
)]

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use super::tools::kubectl;

static NEXT: AtomicU32 = AtomicU32::new(0);

/// A namespace that is deleted on drop, unless `DMQ_TEST_KEEP=1` is set. Its contents are printed
/// first if the test has not called [`Self::passed`].
#[derive(Debug)]
pub struct Namespace {
    name: String,
    passed: AtomicBool,
}

impl Namespace {
    /// Creates a namespace whose name starts with `prefix`.
    pub fn new(prefix: &str) -> anyhow::Result<Self> {
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let name = format!("{prefix}-{}-{number}", std::process::id());
        kubectl(&["create", "namespace", &name])?;
        let passed = AtomicBool::new(false);
        Ok(Self { name, passed })
    }

    /// Marks the test as passed, which suppresses the diagnostics on drop.
    pub fn passed(&self) {
        self.passed.store(true, Ordering::Relaxed);
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    /// Prints the namespace's resources and events and the operator log, for debugging.
    pub fn describe(&self) {
        for arguments in [
            ["get", "dmqmc,sts,pods,pvc,svc,cm", "-o", "wide"],
            ["describe", "dmqmc", "--show-events=true", "--v=0"],
            ["get", "events", "--sort-by=.lastTimestamp", "-o=wide"],
        ] {
            let arguments = [&arguments[..], &["-n", &self.name]].concat();
            let text = kubectl(&arguments).unwrap_or_else(|error| format!("{error:#}"));
            eprintln!("--- kubectl {}\n{text}", arguments.join(" "));
        }
        eprintln!("--- operator log\n{}", super::Operator::log());
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        if !self.passed.load(Ordering::Relaxed) {
            self.describe();
        }
        if std::env::var_os("DMQ_TEST_KEEP").is_none() {
            // Ignore errors, since the cluster may already be gone.
            let _ = kubectl(&["delete", "namespace", &self.name, "--wait=false"]);
        }
    }
}
