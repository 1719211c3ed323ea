//! Raises and clears the alarms for failed reloads and expiring certificates. They are
//! informational: readiness and elections ignore them, so they never block the restart that would
//! fix them.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use dmq_files::tokens::TokenFile;
use dmq_replica::{AlarmKind, DriverInput};
use dmq_runtime::config::{Config, Reloads};
use dmq_runtime::metrics::Metrics;
use dmq_runtime::queue::Sender;
use dmq_runtime::tls::NodeTls;
use dmq_settings::table::{ADMIN_TOKEN_FILE, STORE_PASSWORD_FILE};
use rustls::pki_types::UnixTime;
use tokio::task::JoinHandle;

use super::components::Components;

/// How often the alarms are updated.
const INTERVAL: Duration = Duration::from_secs(1);

/// Spawns the task that updates the alarms, plus checks for the files that nothing else watches.
pub(super) fn spawn(config: &Config, components: &Components) -> Vec<JoinHandle<()>> {
    let reloads = || components.reloads.clone();
    let metrics = Arc::clone(&components.metrics);
    let updates = update(
        reloads(),
        components.tls.clone(),
        metrics,
        components.driver.clone(),
    );
    let mut tasks = vec![tokio::spawn(updates)];
    if let Some(file) = config.admin_token_file.clone() {
        tasks.push(tokio::spawn(check_token_file(file, reloads())));
    }
    if config.store_credentials.password_file.is_some() {
        let credentials = config.store_credentials.clone();
        let check = move || credentials.check_password_file();
        tasks.push(tokio::spawn(
            reloads().check(STORE_PASSWORD_FILE.path, check),
        ));
    }
    tasks
}

/// Reports an unusable file as a failed reload, and logs the file's warnings whenever they change.
async fn check_token_file(file: PathBuf, reloads: Reloads) {
    let name = format!("`{ADMIN_TOKEN_FILE}` ({})", file.display());
    let unusable = format!("cannot use {name}");
    let read = move || match TokenFile::read(&file) {
        Ok(tokens) => Ok(tokens.warnings()),
        Err(reason) => Err(format!("{unusable}: {reason}")),
    };
    let log = |warnings: &Vec<String>| {
        for warning in warnings {
            tracing::warn!("{name}: {warning}");
        }
        Ok(())
    };
    reloads.follow(ADMIN_TOKEN_FILE.path, read, log).await;
}

async fn update(
    reloads: Reloads,
    tls: NodeTls,
    metrics: Arc<Metrics>,
    driver: Sender<DriverInput>,
) {
    let mut raised: [Vec<String>; 2] = Default::default();
    loop {
        let mut errors: Vec<String> = Vec::new();
        for (setting, failure) in reloads.failures() {
            metrics.reloads.observe(setting, failure.is_some());
            errors.extend(failure);
        }
        let expiring = tls.expiring(UnixTime::now().as_secs());
        let found = [
            (AlarmKind::ReloadFailed, errors),
            (AlarmKind::CertificateExpiring, expiring),
        ];
        for ((kind, causes), before) in found.into_iter().zip(&mut raised) {
            if causes != *before {
                let detail = (!causes.is_empty()).then(|| causes.join(" | "));
                driver.push_always(DriverInput::Alarm(kind, detail));
                *before = causes;
            }
        }
        tokio::time::sleep(INTERVAL).await;
    }
}
