//! One stream of events from each node. Every event triggers a pass at once.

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
use crate::nodes::Nodes;

/// Number of triggers that may wait. If there are more, the streams wait, and no trigger is lost.
const TRIGGERS_MAX: usize = 256;

/// A pod whose node is followed. If Kubernetes creates the pod again, it has another uid.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Followed {
    /// uid of the pod.
    pub pod_uid: String,
    /// REST address of its node.
    pub url: String,
    /// The way into that node.
    pub access: Access,
}

/// The streams of all objects.
#[derive(Debug)]
pub struct Streams {
    nodes: Arc<Nodes>,
    triggers: mpsc::Sender<Key>,
    followers: Mutex<HashMap<Key, HashMap<Followed, Follower>>>,
    running: Gauge,
}

/// Follows one node until it is dropped.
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
    /// No streams, and the channel for their triggers. `running` counts the streams.
    pub fn new(nodes: Arc<Nodes>, running: Gauge) -> (Self, mpsc::Receiver<Key>) {
        let (triggers, receiver) = mpsc::channel(TRIGGERS_MAX);
        let streams = Self {
            nodes,
            triggers,
            followers: Mutex::default(),
            running,
        };
        (streams, receiver)
    }

    /// Follows these pods of an object, and stops following its other pods.
    pub fn follow(&self, key: &Key, pods: &[Followed]) {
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

    /// Stops following the pods of an object.
    pub fn forget(&self, key: &Key) {
        self.follow(key, &[]);
    }

    fn start(&self, key: &Key, pod: &Followed) -> Follower {
        let (nodes, triggers) = (self.nodes.with(&pod.access), self.triggers.clone());
        let (key, url) = (key.clone(), pod.url.clone());
        let task = tokio::spawn(async move {
            // The pass that asked for this stream has made the same client.
            let Ok(nodes) = nodes else { return };
            let changed = || {
                let (triggers, key) = (triggers.clone(), key.clone());
                async move {
                    // This fails only when the process ends.
                    let _ = triggers.send(key).await;
                }
            };
            follow::follow(&nodes, &url, changed).await;
        });
        Follower::new(task, self.running.clone())
    }
}

/// The triggers in the form that kube's controller needs.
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
