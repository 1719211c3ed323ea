//! Decides which operator manages a custom resource, so that two Helm releases do not keep undoing
//! each other's changes.
//!
//! `status.operator` names the Lease of the managing operator and is set by the first status write.
//! If two operators race, the API server rejects one write. Other operators ignore the resource
//! while that Lease is being renewed, and one of them takes over when renewals stop.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use dmq_crd::DmqMetadataCluster;
use k8s_openapi::api::coordination::v1::Lease;
use kube::{Api, Client, ResourceExt as _};

use crate::error::{Error, ErrorContext as _};
use crate::key::Key;

/// How long to wait after a Lease expires before taking over. During an upgrade, this lets the same
/// release's next pod acquire it.
const GRACE: Duration = Duration::from_secs(30);

/// Tracks which operator is known to manage each custom resource.
#[derive(Debug, Default)]
pub(crate) struct Ownership {
    /// The other operator that each resource was last seen to name.
    others: Mutex<HashMap<Key, String>>,
    leases: Mutex<HashMap<String, LeaseVersion>>,
}

/// The latest version of a Lease and when this operator first saw it. The Lease's own timestamps
/// are ignored because of clock skew.
#[derive(Debug)]
struct LeaseVersion {
    version: Option<String>,
    since: Instant,
}

/// Another operator that manages a custom resource.
#[derive(Debug, PartialEq)]
pub(crate) struct OtherOperator {
    /// The namespace and name of its Lease.
    pub(crate) name: String,
    /// Whether it has just been detected.
    pub(crate) is_new: bool,
}

impl Ownership {
    /// Returns the other operator that manages this resource, or `None` if this one should.
    /// `release` identifies this operator.
    pub(crate) async fn other(
        &self,
        client: &Client,
        release: &str,
        key: &Key,
        cluster: &DmqMetadataCluster,
    ) -> Result<Option<OtherOperator>, Error> {
        let status = cluster.status.as_ref();
        let named = status.and_then(|status| status.operator.as_deref());
        let now = Instant::now();
        let Some(name) = named.filter(|name| *name != release) else {
            self.forget(key);
            return Ok(None);
        };
        let Some((namespace, lease)) = name.split_once('/') else {
            return Ok(None);
        };
        let leases: Api<Lease> = Api::namespaced(client.clone(), namespace);
        let found = leases.get_opt(lease).await;
        let found = found.doing(format!("reading Lease {name} of the managing operator"))?;
        Ok(self
            .is_renewed(name, found.as_ref(), now)
            .then(|| self.record_other(key, name)))
    }

    pub(super) fn forget(&self, key: &Key) {
        let mut others = self.others.lock().unwrap_or_else(PoisonError::into_inner);
        others.remove(key);
    }

    fn record_other(&self, key: &Key, name: &str) -> OtherOperator {
        let mut others = self.others.lock().unwrap_or_else(PoisonError::into_inner);
        let before = others.insert(key.clone(), name.to_owned());
        OtherOperator {
            name: name.to_owned(),
            is_new: before.as_deref() != Some(name),
        }
    }

    /// Whether the Lease has changed within its duration plus [`GRACE`].
    fn is_renewed(&self, name: &str, lease: Option<&Lease>, now: Instant) -> bool {
        let mut leases = self.leases.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(lease) = lease else {
            leases.remove(name);
            return false;
        };
        let version = lease.resource_version();
        let since = leases
            .get(name)
            .filter(|last| last.version == version)
            .map_or(now, |last| last.since);
        leases.insert(name.to_owned(), LeaseVersion { version, since });
        let spec = lease.spec.as_ref();
        let seconds = spec.and_then(|spec| spec.lease_duration_seconds);
        let duration =
            Duration::from_secs(seconds.unwrap_or_default().try_into().unwrap_or_default());
        now < since + duration + GRACE
    }
}

#[cfg(test)]
mod tests;
