//! What all passes share.

use std::sync::Arc;

use kube::Client;
use kube::runtime::events::{Recorder, Reporter};
use tokio::sync::mpsc;

use crate::act::applied::Applied;
use crate::key::Key;
use crate::nodes::Nodes;
use crate::places::Places;
use crate::process::backoff::Backoff;
use crate::process::failures::Failures;
use crate::process::metrics::Metrics;
use crate::process::ownership::Ownership;
use crate::settings::Settings;
use crate::streams::Streams;

/// Name of the operator in its Events.
const CONTROLLER: &str = "dmq-operator";

/// What all passes share.
pub struct Context {
    /// The Kubernetes API.
    pub client: Client,
    /// Defaults for fields that a spec leaves out.
    pub settings: Arc<Settings>,
    /// The REST interface of nodes.
    pub nodes: Arc<Nodes>,
    /// The events of the nodes.
    pub streams: Streams,
    /// The machines of the pods.
    pub places: Arc<Places>,
    /// The children that were applied last.
    pub applied: Applied,
    /// Publishes Events.
    pub recorder: Recorder,
    /// The metrics.
    pub metrics: Arc<Metrics>,
    /// The name of this operator in `status.operator`: namespace and name of its Lease.
    pub release: String,
    /// Objects that other operators act on.
    pub ownership: Ownership,
    /// The last failure of each object.
    pub failures: Failures,
    /// The pauses after failures.
    pub backoff: Backoff,
}

impl Context {
    /// A context, and the channel with the objects whose nodes sent an event. `instance` is the operator's pod, `release` the
    /// namespace and name of its Lease.
    pub fn new(
        client: Client,
        settings: Arc<Settings>,
        nodes: Arc<Nodes>,
        metrics: Arc<Metrics>,
        instance: &str,
        release: String,
    ) -> (Self, mpsc::Receiver<Key>) {
        let (streams, triggers) = Streams::new(Arc::clone(&nodes), metrics.streams());
        let context = Self {
            recorder: Recorder::new(client.clone(), reporter(instance)),
            client,
            settings,
            nodes,
            streams,
            places: Arc::default(),
            applied: Applied::default(),
            metrics,
            release,
            ownership: Ownership::default(),
            failures: Failures::default(),
            backoff: Backoff::default(),
        };
        (context, triggers)
    }

    /// Forgets an object that no longer exists.
    pub fn forget(&self, key: &Key) {
        self.leave(key);
        self.ownership.forget(key);
    }

    /// Forgets everything about an object except the operator that acts on it.
    pub fn leave(&self, key: &Key) {
        self.streams.forget(key);
        self.places.forget(key);
        self.applied.forget(key);
        self.metrics.forget(key);
        self.failures.forget(key);
        self.backoff.reset(key);
    }
}

impl std::fmt::Debug for Context {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Context").finish_non_exhaustive()
    }
}

/// The sender of Events.
pub fn reporter(instance: &str) -> Reporter {
    Reporter {
        controller: CONTROLLER.to_owned(),
        instance: Some(instance.to_owned()),
    }
}
