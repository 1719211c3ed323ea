//! State shared by all reconciles.

mod applied;
mod backoff;
mod failures;
pub mod metrics;
mod ownership;
pub(crate) mod quiescent;

use std::sync::Arc;

use kube::Client;
use kube::runtime::events::{Recorder, Reporter};
use tokio::sync::mpsc;

use self::applied::AppliedManifests;
use self::backoff::Backoff;
use self::failures::Failures;
use self::metrics::Metrics;
use self::ownership::Ownership;
use self::quiescent::Quiescent;
use crate::key::Key;
use crate::member_client::MemberClient;
use crate::node_index::Placements;
use crate::settings::Settings;
use crate::streams::Streams;

/// The reporting controller in published Events.
const CONTROLLER: &str = "dmq-operator";

/// Clients, caches and per-resource state used by the quorum controller.
pub struct Context {
    pub client: Client,
    /// Defaults for fields that a spec omits.
    pub settings: Arc<Settings>,
    /// Client for the nodes' REST API.
    pub member_client: Arc<MemberClient>,
    /// Event streams from the nodes.
    pub streams: Streams,
    /// The Kubernetes nodes that each quorum runs on.
    pub places: Arc<Placements>,
    /// Cache of the last applied manifests.
    pub applied: AppliedManifests,
    /// Publishes Kubernetes Events.
    pub recorder: Recorder,
    pub metrics: Arc<Metrics>,
    /// Identifies this operator in `status.operator`: the namespace and name of its Lease.
    pub release: String,
    /// Tracks which operator manages each custom resource.
    pub ownership: Ownership,
    /// The last failure of each custom resource.
    pub failures: Failures,
    pub backoff: Backoff,
    /// The quorums that are at rest.
    pub quiescent: Quiescent,
}

impl Context {
    /// Creates a context and a channel that yields a resource's key whenever one of its nodes sends
    /// an event. `instance` is the operator's pod name, and `release` is the namespace and name of
    /// its Lease.
    pub fn new(
        client: Client,
        settings: Arc<Settings>,
        member_client: Arc<MemberClient>,
        metrics: Arc<Metrics>,
        instance: &str,
        release: String,
    ) -> (Self, mpsc::Receiver<Key>) {
        let (streams, triggers) = Streams::new(Arc::clone(&member_client), metrics.streams());
        let context = Self {
            recorder: Recorder::new(client.clone(), reporter(instance)),
            client,
            settings,
            member_client,
            streams,
            places: Arc::default(),
            applied: AppliedManifests::default(),
            metrics,
            release,
            ownership: Ownership::default(),
            failures: Failures::default(),
            backoff: Backoff::default(),
            quiescent: Quiescent::default(),
        };
        (context, triggers)
    }

    /// Drops all state for a deleted custom resource.
    pub fn forget(&self, key: &Key) {
        self.leave(key);
        self.ownership.forget(key);
    }

    /// Drops all state for a custom resource, except the record of which operator manages it.
    pub fn leave(&self, key: &Key) {
        self.streams.forget(key);
        self.places.forget(key);
        self.applied.forget(key);
        self.metrics.forget(key);
        self.failures.forget(key);
        self.backoff.reset(key);
        self.quiescent.forget(key);
    }
}

impl std::fmt::Debug for Context {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Context").finish_non_exhaustive()
    }
}

/// Returns the source to attribute Events to.
pub fn reporter(instance: &str) -> Reporter {
    Reporter {
        controller: CONTROLLER.to_owned(),
        instance: Some(instance.to_owned()),
    }
}
