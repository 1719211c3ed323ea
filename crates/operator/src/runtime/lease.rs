//! Leader election. Only the replica that holds the Lease reconciles.
//!
//! `kube-lease-manager` acquires and renews the Lease, but it hides failed renewals, and its
//! standbys do not notice when the Lease is released. This module therefore also watches the Lease
//! directly.

use std::time::Duration;

use anyhow::Context as _;
use futures::{Stream, StreamExt as _};
use k8s_openapi::api::coordination::v1::Lease as Object;
use kube::runtime::WatchStreamExt as _;
use kube::runtime::watcher::{self, watch_object};
use kube::{Api, Client};
use kube_lease_manager::{LeaseManager, LeaseManagerBuilder, LeaseParams};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, sleep_until, timeout};

const RETRY_DELAY: Duration = Duration::from_secs(1);
const RELEASE_TIMEOUT: Duration = Duration::from_secs(3);

/// Identifies the Lease and this replica.
#[derive(Clone, Debug)]
pub(super) struct Settings {
    pub(super) name: String,
    pub(super) namespace: String,
    pub(super) identity: String,
    pub(super) duration: Duration,
}

/// A Lease that this replica holds.
pub(super) struct Lease {
    settings: Settings,
    client: Client,
    holds: watch::Receiver<bool>,
    renewing: JoinHandle<kube_lease_manager::Result<LeaseManager>>,
}

/// Waits until this replica holds the Lease.
pub(super) async fn acquire(client: &Client, settings: &Settings) -> Lease {
    loop {
        match wait(client, settings).await {
            Ok(Some(lease)) => return lease,
            Ok(None) => tracing::debug!("lease was released; trying to acquire it"),
            Err(error) => {
                tracing::warn!(error = format!("{error:#}"), "failed to acquire the lease");
                sleep(RETRY_DELAY).await;
            }
        }
    }
}

/// Waits for the Lease. Returns `None` when another replica releases it, because a fresh manager
/// acquires it faster.
async fn wait(client: &Client, settings: &Settings) -> anyhow::Result<Option<Lease>> {
    let manager = manager(client, settings).await?;
    let (mut holds, renewing) = manager.watch().await;
    let mut renewals = Box::pin(renewals(client, settings));
    let mut was_taken = false;
    loop {
        tokio::select! {
            changed = holds.changed() => {
                changed.context("the lease manager exited")?;
                if *holds.borrow_and_update() {
                    let (settings, client) = (settings.clone(), client.clone());
                    return Ok(Some(Lease { settings, client, holds, renewing }));
                }
            }
            Some(object) = renewals.next() => {
                let holder = object.as_ref().ok().and_then(holder);
                if was_taken && holder.is_none() && object.is_ok() {
                    // Abort, because a graceful stop would release the Lease, which the next
                    // manager may hold by then.
                    renewing.abort();
                    return Ok(None);
                }
                was_taken |= holder.is_some_and(|holder| holder != settings.identity);
            }
        }
    }
}

async fn manager(client: &Client, settings: &Settings) -> anyhow::Result<LeaseManager> {
    let seconds = settings.duration.as_secs();
    let parameters = LeaseParams::new(&settings.identity, seconds, seconds - seconds / 3)
        .with_field_manager(format!("dmq-operator-{}", settings.identity));
    LeaseManagerBuilder::new(client.clone(), &settings.name)
        .with_namespace(&settings.namespace)
        .with_parameters(parameters)
        .build()
        .await
        .with_context(|| {
            format!(
                "failed to set up Lease {}/{}",
                settings.namespace, settings.name
            )
        })
}

impl Lease {
    /// Completes with the reason once this replica has lost the Lease or can no longer be sure that
    /// it holds it.
    pub(super) async fn lost(&mut self) -> String {
        let mut renewals = Box::pin(renewals(&self.client, &self.settings));
        let limit = renewal_limit(self.settings.duration);
        let mut until = Instant::now() + limit;
        let mut renewed = None;
        loop {
            tokio::select! {
                changed = self.holds.changed() => {
                    if changed.is_err() || !*self.holds.borrow_and_update() {
                        return "the lease manager reported the loss".to_owned();
                    }
                }
                Some(object) = renewals.next() => {
                    let Ok(object) = object else { continue };
                    let holder = holder(&object).unwrap_or_default();
                    if holder != self.settings.identity {
                        return format!("the lease is held by '{holder}'");
                    }
                    // A reconnecting watch replays the current Lease, so only a new timestamp
                    // counts as a renewal.
                    let at = object.spec.and_then(|spec| spec.renew_time);
                    if at != renewed {
                        renewed = at;
                        until = Instant::now() + limit;
                    }
                }
                () = sleep_until(until) => {
                    return format!("no renewal observed for {limit:?}");
                }
            }
        }
    }

    /// Releases the Lease, so that a standby can take over immediately.
    pub(super) async fn release(self) {
        drop(self.holds);
        match timeout(RELEASE_TIMEOUT, self.renewing).await {
            Ok(Ok(Ok(_))) => tracing::info!("released the lease"),
            Ok(Ok(Err(error))) => tracing::warn!(%error, "failed to release the lease"),
            Ok(Err(error)) => tracing::warn!(%error, "failed to release the lease"),
            Err(_) => tracing::warn!("timed out releasing the lease"),
        }
    }
}

/// Watches the Lease for changes.
fn renewals(
    client: &Client,
    settings: &Settings,
) -> impl Stream<Item = Result<Object, watcher::Error>> + Send + use<> {
    let api: Api<Object> = Api::namespaced(client.clone(), &settings.namespace);
    watch_object(api, &settings.name)
        .default_backoff()
        .map(|object| object.map(Option::unwrap_or_default))
}

/// Returns how long the holder keeps running without a renewal. This spans two renewal attempts,
/// and ends well before another replica can take over, to allow for watch latency and clock skew.
fn renewal_limit(duration: Duration) -> Duration {
    duration * 2 / 3
}

/// Returns the Lease's holder, treating an empty string as no holder.
pub(super) fn holder(lease: &Object) -> Option<&str> {
    let holder = lease.spec.as_ref()?.holder_identity.as_deref()?;
    (!holder.is_empty()).then_some(holder)
}

#[cfg(test)]
mod tests;
