//! Runs cert-manager and kstatus, which `cargo xtask` builds from `tests/cluster/addons`.
#![allow(clippy::print_stdout, reason = "test output says where the log is")]

use std::fs;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use anyhow::Context as _;
use serde_json::Value;
use tempfile::NamedTempFile;

use super::tools::{kubectl, success};
use super::wait::until;

/// Runs a command until stdin is closed, which also happens when the test is killed.
const SCRIPT: &str = "\"$@\" & cat >/dev/null; kill $!; wait";

/// What `cert-manager/main.go` logs once its controllers run.
const STARTED: &str = "all controllers started";

/// cert-manager's controllers for the CA and self-signed issuers, running outside the cluster.
/// There is no webhook, so a Certificate may last less than an hour.
///
/// Dropping this value stops the process and deletes the CRDs, and with them every Certificate and
/// Issuer. `DMQ_TEST_KEEP=1` keeps the CRDs and the log.
#[derive(Debug)]
pub struct CertManager {
    process: Child,
    crds: String,
    log: NamedTempFile,
}

impl CertManager {
    /// Applies the CRDs, and starts the controllers.
    pub fn start() -> anyhow::Result<Self> {
        let binary = binary("DMQ_TEST_CERT_MANAGER")?;
        let crds = Path::new(&binary).with_file_name("crds");
        let crds = crds.display().to_string();
        kubectl(&["apply", "--server-side", "-f", &crds])?;
        until("cert-manager's CRDs are established", || {
            kubectl(&["wait", "--for=condition=Established", "-f", &crds]).map(Some)
        })?;
        let log = NamedTempFile::with_prefix("cert-manager-log-")?;
        let process = Command::new("sh")
            .args(["-c", SCRIPT, "sh", &binary])
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(log.as_file().try_clone()?)
            .spawn()
            .context("failed to start cert-manager")?;
        let cert_manager = Self { process, crds, log };
        until("cert-manager has started", || {
            Ok(cert_manager.log().contains(STARTED).then_some(()))
        })
        .with_context(|| cert_manager.log())?;
        Ok(cert_manager)
    }

    /// Stops the process, as in an outage. The resources stay, and another instance can take over.
    pub fn stop(&mut self) {
        // `wait` closes stdin first.
        let _ = self.process.wait();
    }

    /// Returns everything that cert-manager has logged.
    pub fn log(&self) -> String {
        fs::read_to_string(&self.log).unwrap_or_else(|error| error.to_string())
    }
}

impl Drop for CertManager {
    fn drop(&mut self) {
        self.stop();
        if std::env::var_os("DMQ_TEST_KEEP").is_some() {
            self.log.disable_cleanup(true);
            println!("cert-manager's log is in {}", self.log.path().display());
        } else {
            // The next test on this cluster may expect cert-manager to be absent.
            let _ = kubectl(&["delete", "--timeout=4m", "-f", &self.crds]);
        }
    }
}

/// Returns the status that kstatus, and therefore Flux and Helm 4, compute for a resource, such as
/// `Current: Resource is Ready`.
pub fn kstatus(resource: &Value) -> anyhow::Result<String> {
    let binary = binary("DMQ_TEST_KSTATUS")?;
    success(&binary, &[], Some(&resource.to_string()))
}

fn binary(variable: &str) -> anyhow::Result<String> {
    std::env::var(variable).with_context(|| {
        format!(
            "{variable} is not set: use `cargo xtask test e2e`, or the variables that `cargo xtask \
             cluster up --with-addons` prints"
        )
    })
}
