//! Reconciles `DmqTopic` and `DmqUser` resources.
//!
//! All resources of one kind and one quorum are reconciled in a pass, which reads the quorum's state
//! once. Passes have tasks of their own, so that they never delay a quorum's reconcile.
//!
//! This module schedules the passes. Read `pass` next, and then `topics` and `users`. See also
//! `docs/development/topics-users.md`.

mod pass;
mod quorum;
#[cfg(test)]
mod tests;
mod topics;
mod user_secret;
mod users;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use dmq_crd::{DmqTopic, DmqUser};
use futures::StreamExt as _;
use kube::ResourceExt as _;
use kube::runtime::WatchStreamExt as _;
use kube::runtime::reflector::{self, Store};
use kube::runtime::watcher::{self, watcher};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use self::pass::{Reconcile, Schedule};
use crate::context::Context;
use crate::key::Key;
use crate::resources::{Guarded, api, wait_for_optional_crd};
use crate::shutdown::Shutdown;

/// How often the cache is searched for changed specs.
const TICK: Duration = Duration::from_secs(1);

/// Runs until `stop`. A `namespace` of `None` watches all namespaces.
pub(crate) async fn run(
    context: Arc<Context>,
    quorums: Store<Guarded>,
    namespace: Option<String>,
    stop: Shutdown,
) {
    // Dropping the set aborts its tasks.
    let mut tasks = JoinSet::new();
    tasks.spawn(watch::<DmqTopic>(
        Arc::clone(&context),
        quorums.clone(),
        namespace.clone(),
    ));
    tasks.spawn(watch::<DmqUser>(context, quorums, namespace));
    stop.await;
}

async fn watch<K: Reconcile>(
    context: Arc<Context>,
    quorums: Store<Guarded>,
    namespace: Option<String>,
) {
    wait_for_optional_crd::<K>(&context.client).await;
    let (store, writer) = reflector::store();
    let resources = api::<K>(&context.client, namespace.as_deref());
    let changes = watcher(resources, watcher::Config::default())
        .default_backoff()
        // These are larger than the rest of the resource.
        .modify(|resource| {
            let metadata = resource.meta_mut();
            (metadata.managed_fields, metadata.annotations) = (None, None);
        })
        .reflect(writer)
        .for_each(|change| {
            if let Err(error) = change {
                tracing::warn!(kind = %K::kind(&()), %error, "watch failed");
            }
            std::future::ready(())
        });
    tokio::join!(changes, schedule(context, quorums, store));
}

/// Starts each quorum's pass when it is due, or when a spec has changed.
async fn schedule<K: Reconcile>(context: Arc<Context>, quorums: Store<Guarded>, store: Store<K>) {
    // With an incomplete cache, a resource could overlook its quorum or a rival.
    let _ = tokio::join!(quorums.wait_until_ready(), store.wait_until_ready());
    let (mut passes, mut running) = (JoinSet::new(), HashMap::new());
    let mut idle: HashMap<Key, Schedule> = HashMap::new();
    loop {
        sleep(TICK).await;
        while let Some(ended) = passes.try_join_next_with_id() {
            let (id, next) = ended.unwrap_or_else(|error| (error.id(), Schedule::default()));
            idle.extend(running.remove(&id).map(|key| (key, next)));
        }
        let mut groups = by_quorum(&store);
        let (metrics, kind) = (&context.metrics.entities, K::kind(&()));
        for (key, _) in idle.extract_if(|key, _| !groups.contains_key(key)) {
            metrics.forget(&key, &kind);
        }
        for (key, resources) in &groups {
            metrics.show(
                key,
                &kind,
                resources.iter().filter(|it| it.is_stalled()).count(),
            );
        }
        for key in running.values() {
            groups.remove(key);
        }
        for (key, resources) in groups {
            let last = idle.remove(&key).unwrap_or_default();
            if last.is_due(Instant::now(), resources.iter().all(|it| it.is_observed())) {
                let (context, quorums) = (Arc::clone(&context), quorums.clone());
                let pass = pass::run(context, quorums, key.clone(), resources, last);
                running.insert(passes.spawn(pass).id(), key);
            } else {
                idle.insert(key, last);
            }
        }
    }
}

fn by_quorum<K: Reconcile>(store: &Store<K>) -> HashMap<Key, Vec<Arc<K>>> {
    let mut groups: HashMap<Key, Vec<Arc<K>>> = HashMap::new();
    // A deleted resource without the finalizer only waits for somebody else.
    for resource in store.state_filter(|it| !it.is_deleted() || it.has_finalizer()) {
        let key = Key {
            namespace: resource.namespace().unwrap_or_default(),
            name: resource.cluster().to_owned(),
        };
        groups.entry(key).or_default().push(resource);
    }
    groups
}
