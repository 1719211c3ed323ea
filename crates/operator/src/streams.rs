//! Keeps an event stream open to each node. Every state change triggers a reconcile immediately.

mod follow;

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use dmq_crd::DmqMetadataCluster;
use futures::Stream;
use futures::stream::unfold;
use kube::core::DeserializeGuard;
use kube::runtime::reflector::ObjectRef;
use prometheus_client::metrics::gauge::Gauge;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use crate::access::Access;
use crate::key::Key;
use crate::member_client::MemberClient;

/// Capacity of the trigger channel. When it is full, the streams block instead of dropping
/// triggers.
const TRIGGERS_MAX: usize = 256;

/// A pod whose event stream is followed. A recreated pod has a new UID and gets a new stream.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct FollowedPod {
    pub pod_uid: String,
    /// The node's REST URL.
    pub url: String,
    pub access: Access,
}

/// The event streams of all quorums.
#[derive(Debug)]
pub struct Streams {
    client: Arc<MemberClient>,
    triggers: mpsc::Sender<Key>,
    followers: Mutex<HashMap<Key, HashMap<FollowedPod, Follower>>>,
    running: Gauge,
}

/// A task that follows one node. Dropping it aborts the task.
#[derive(Debug)]
struct Follower {
    task: JoinHandle<()>,
    running: Gauge,
}

impl Follower {
    fn new(task: JoinHandle<()>, running: Gauge) -> Self {
        running.inc();
        Self { task, running }
    }
}

impl Drop for Follower {
    fn drop(&mut self) {
        self.task.abort();
        self.running.dec();
    }
}

impl Streams {
    /// Creates an empty set of streams and its trigger channel. `running` counts the streams.
    pub fn new(client: Arc<MemberClient>, running: Gauge) -> (Self, mpsc::Receiver<Key>) {
        let (triggers, receiver) = mpsc::channel(TRIGGERS_MAX);
        let streams = Self {
            client,
            triggers,
            followers: Mutex::default(),
            running,
        };
        (streams, receiver)
    }

    /// Follows exactly these pods for a quorum, starting and stopping streams as needed.
    pub fn follow(&self, key: &Key, pods: &[FollowedPod]) {
        let mut all = self
            .followers
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        if pods.is_empty() {
            all.remove(key);
            return;
        }
        let own = all.entry(key.clone()).or_default();
        own.retain(|followed, _| pods.contains(followed));
        for pod in pods {
            own.entry(pod.clone())
                .or_insert_with(|| self.start(key, pod));
        }
    }

    /// Stops all streams of a quorum.
    pub fn forget(&self, key: &Key) {
        self.follow(key, &[]);
    }

    /// Triggers a reconcile, as an event from one of the quorum's nodes would.
    pub async fn trigger(&self, key: Key) {
        // This only fails during shutdown.
        let _ = self.triggers.send(key).await;
    }

    fn start(&self, key: &Key, pod: &FollowedPod) -> Follower {
        let (client, triggers) = (self.client.with(&pod.access), self.triggers.clone());
        let (key, url) = (key.clone(), pod.url.clone());
        let task = tokio::spawn(async move {
            // The reconcile that requested this stream has already built the same client
            // successfully.
            let Ok(client) = client else { return };
            let changed = || {
                let (triggers, key) = (triggers.clone(), key.clone());
                async move {
                    // This only fails during shutdown.
                    let _ = triggers.send(key).await;
                }
            };
            follow::follow(&client, &url, changed).await;
        });
        Follower::new(task, self.running.clone())
    }
}

/// Converts the trigger channel into the stream that kube's `Controller` expects.
pub fn triggers(
    receiver: mpsc::Receiver<Key>,
) -> impl Stream<Item = ObjectRef<DeserializeGuard<DmqMetadataCluster>>> + Send + 'static {
    unfold(receiver, async |mut receiver| {
        let key: Key = receiver.recv().await?;
        Some((ObjectRef::new(&key.name).within(&key.namespace), receiver))
    })
}

#[cfg(test)]
mod tests;
