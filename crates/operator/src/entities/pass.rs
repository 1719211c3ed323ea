//! One pass over a quorum's topics or users, with their finalizers and statuses.

use std::fmt::Debug;
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use dmq_crd::names::{CLEAN_UP_FINALIZER, STATUS_FIELD_MANAGER};
use dmq_operator_core::entities::{
    Claim, Entity, EntityStatus as _, Progress, Verdict, claims, reason, rivalry,
};
use futures::StreamExt as _;
use futures::stream::iter;
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::api::{Patch, PatchParams};
use kube::core::NamespaceResourceScope;
use kube::runtime::reflector::{ObjectRef, Store};
use kube::{Api, Client, ResourceExt as _};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use tokio::time::Instant;

use super::quorum::Quorum;
use crate::context::Context;
use crate::error::{Error, ErrorContext as _};
use crate::key::Key;
use crate::resources::Guarded;

/// The time between passes, which bounds how long drift lasts.
const IDLE_INTERVAL: Duration = Duration::from_secs(30);
/// The same while something is in progress.
const BUSY_INTERVAL: Duration = Duration::from_secs(5);
/// A pass takes up no more resources after this, because what it has read gets old.
const PASS_MAX: Duration = Duration::from_secs(10);
/// A failover must not rewrite every status twice.
const OUTAGE_GRACE: Duration = Duration::from_mins(1);
const CONCURRENCY: usize = 8;

/// What differs between topics and users.
pub(super) trait Reconcile:
    Entity<Scope = NamespaceResourceScope, Status: Serialize + Send + Sync>
    + Clone
    + Debug
    + DeserializeOwned
    + Send
    + Sync
    + 'static
{
    /// What a pass reads once.
    type State: Send + Sync;

    fn read(quorum: &Quorum) -> impl Future<Output = Result<Self::State, Error>> + Send;

    /// Makes the changes that are due. Either result is a verdict to report.
    fn apply(
        &self,
        quorum: &Quorum,
        state: &Self::State,
        status: &mut Self::Status,
    ) -> impl Future<Output = Result<Verdict, Verdict>> + Send;

    /// Does what a deletion requires, or says why the finalizer has to stay.
    fn clean_up(
        &self,
        kubernetes: &Client,
        quorum: Result<(&Quorum, &Self::State), Verdict>,
        claim: &Claim,
    ) -> impl Future<Output = Result<(), Verdict>> + Send;

    /// Keeps Kubernetes from deleting anything with a resource that asks for no clean-up.
    fn disown(&self, _kubernetes: Client) -> impl Future<Output = Result<(), Error>> + Send {
        ready(Ok(()))
    }
}

/// What one pass leaves for the next.
#[derive(Clone, Debug, Default)]
pub(super) struct Schedule {
    due: Option<Instant>,
    /// Set if a request to Kubernetes failed, or another operator manages the quorum. A status may
    /// then stay out of date, which must not start a pass on every tick.
    is_backing_off: bool,
    /// The index at which the last pass ran out of time.
    resume_at: usize,
    unavailable_since: Option<Instant>,
}

impl Schedule {
    pub(super) fn is_due(&self, now: Instant, are_all_observed: bool) -> bool {
        self.due.is_none_or(|due| due <= now) || !(are_all_observed || self.is_backing_off)
    }
}

enum Access<S> {
    Open(Box<Quorum>, S),
    Closed(Verdict),
    /// The quorum does not exist or is being deleted, so there is nothing to clean up.
    Gone(Verdict),
}

struct Pass<K: Reconcile> {
    api: Api<K>,
    access: Access<K::State>,
    resources: Vec<Arc<K>>,
    /// Whether an outage is too short to report on resources whose spec has not changed.
    is_in_grace: bool,
}

pub(super) async fn run<K: Reconcile>(
    context: Arc<Context>,
    quorums: Store<Guarded>,
    key: Key,
    mut resources: Vec<Arc<K>>,
    last: Schedule,
) -> Schedule {
    let Some(access) = access::<K>(&context, &quorums, &key).await else {
        let due = Some(Instant::now() + BUSY_INTERVAL);
        return Schedule {
            due,
            is_backing_off: true,
            ..Schedule::default()
        };
    };
    let started = Instant::now();
    let is_open = matches!(access, Access::Open(..));
    let unavailable_since = (!is_open).then(|| last.unavailable_since.unwrap_or(started));
    let pass = Arc::new(Pass {
        api: Api::namespaced(context.client.clone(), &key.namespace),
        access,
        resources: resources.clone(),
        is_in_grace: unavailable_since.is_some_and(|since| started - since < OUTAGE_GRACE),
    });
    resources.sort_by_cached_key(|it| it.name_any());
    let claims = claims(&resources);
    let mut work: Vec<_> = resources.into_iter().zip(claims).collect();
    let (count, first) = (work.len(), last.resume_at.min(work.len()));
    work.rotate_left(first);
    let outcomes: Vec<Result<Progress, Error>> = iter(work)
        .take_while(move |_| ready(started.elapsed() < PASS_MAX))
        .map(move |(resource, claim)| Arc::clone(&pass).reconcile(resource, claim))
        .buffer_unordered(CONCURRENCY)
        .collect()
        .await;
    let mut errors = outcomes.iter().filter_map(|it| it.as_ref().err());
    // The cache lags behind the last pass's writes, and other clients write too.
    let error = errors.find(|it| !matches!(it.reason(), "conflict" | "changed"));
    if let Some(error) = error {
        let (kind, namespace, quorum) = (K::kind(&()), &key.namespace, &key.name);
        tracing::warn!(%kind, namespace, quorum, %error, "failed to reconcile a resource");
    }
    let is_idle =
        |it: &Result<Progress, Error>| it.as_ref().is_ok_and(|it| *it != Progress::Reconciling);
    let interval = if outcomes.len() < count {
        Duration::ZERO
    } else if outcomes.iter().all(is_idle) {
        IDLE_INTERVAL
    } else {
        BUSY_INTERVAL
    };
    Schedule {
        due: Some(Instant::now() + interval),
        is_backing_off: error.is_some(),
        resume_at: (first + outcomes.len()).checked_rem(count).unwrap_or(0),
        unavailable_since,
    }
}

/// Returns `None` if another operator manages the quorum.
async fn access<K: Reconcile>(
    context: &Arc<Context>,
    quorums: &Store<Guarded>,
    key: &Key,
) -> Option<Access<K::State>> {
    let unavailable = |why: &str| {
        let message = format!("Quorum {} cannot be changed: {why}", key.name);
        Verdict::reconciling(reason::QUORUM_UNAVAILABLE, message)
    };
    let Some(found) = quorums.get(&ObjectRef::new(&key.name).within(&key.namespace)) else {
        return Some(Access::Gone(unavailable(
            "this namespace has no such DmqMetadataCluster",
        )));
    };
    let Ok(cluster) = &found.0 else {
        return Some(Access::Closed(unavailable("its resource is invalid")));
    };
    let operator = cluster.status.as_ref().and_then(|it| it.operator.as_ref());
    if operator.is_some_and(|it| *it != context.release) {
        return None;
    }
    if cluster.is_deleted() {
        return Some(Access::Gone(unavailable("it is being deleted")));
    }
    let opened = async {
        let quorum = Quorum::connect(context, cluster).await?;
        let state = K::read(&quorum).await?;
        Ok(Access::Open(Box::new(quorum), state))
    };
    let closed = |error: Error| Access::Closed(unavailable(&error.to_string()));
    Some(opened.await.unwrap_or_else(closed))
}

impl<K: Reconcile> Pass<K> {
    async fn reconcile(
        self: Arc<Self>,
        mut resource: Arc<K>,
        claim: Claim,
    ) -> Result<Progress, Error> {
        let has_duties = resource.needs_clean_up() && !matches!(claim, Claim::Lost(_));
        let mut status = resource.status().cloned().unwrap_or_default();
        if resource.is_deleted() {
            let quorum = match &self.access {
                Access::Open(quorum, state) => Some(Ok((quorum.as_ref(), state))),
                Access::Closed(why) => Some(Err(why.clone())),
                Access::Gone(_) => None,
            };
            if let Some(quorum) = quorum.filter(|_| has_duties)
                && let Err(verdict) = resource
                    .clean_up(&self.api.clone().into_client(), quorum, &claim)
                    .await
            {
                return self.report(&resource, status, &verdict).await;
            }
            if matches!(self.access, Access::Open(..)) {
                self.hand_over(&resource, &claim).await?;
            }
            self.set_finalizer(&resource, false).await?;
            // A rival takes over in the next pass.
            return Ok(Progress::Reconciling);
        }
        // A resource that cannot change anything yet must not be hard to delete.
        let needs_finalizer = match self.access {
            Access::Open(..) => has_duties,
            Access::Closed(_) => has_duties && resource.has_finalizer(),
            Access::Gone(_) => false,
        };
        if resource.has_finalizer() != needs_finalizer {
            resource = Arc::new(self.set_finalizer(&resource, needs_finalizer).await?);
        }
        let verdict = match (&self.access, claim) {
            (_, Claim::Lost(rival)) => {
                // The rest of the status would say that this resource manages the target.
                status.keep_only_readiness();
                let rival = self.named(&rival).unwrap_or(&resource);
                rivalry(&*resource, rival, Timestamp::now())
            }
            (Access::Open(quorum, state), _) => {
                let applied = resource.apply(quorum, state, &mut status).await;
                applied.unwrap_or_else(|verdict| verdict)
            }
            _ if self.is_in_grace && resource.is_observed() => return Ok(Progress::Reconciling),
            (Access::Closed(verdict) | Access::Gone(verdict), _) => verdict.clone(),
        };
        self.report(&resource, status, &verdict).await
    }

    /// Makes the successor of a deleted resource responsible for what that leaves behind. This fails
    /// if the successor has changed or gone since it was cached.
    async fn hand_over(&self, deleted: &K, claim: &Claim) -> Result<(), Error> {
        if let Claim::First(name) = claim
            && let Some(status) = deleted.successor_status()
            && let Some(successor) = self.named(name)
        {
            let successor = self.set_finalizer(successor, true).await?;
            let message = format!("Takes over from {}", deleted.name_any());
            let verdict = Verdict::reconciling(reason::ACCEPTED, message);
            self.report(&successor, status, &verdict).await?;
        }
        Ok(())
    }

    fn named(&self, name: &str) -> Option<&Arc<K>> {
        let mut all = self.resources.iter();
        all.find(|resource| resource.meta().name.as_deref() == Some(name))
    }

    async fn set_finalizer(&self, resource: &K, is_wanted: bool) -> Result<K, Error> {
        if !is_wanted && !resource.needs_clean_up() {
            resource.disown(self.api.clone().into_client()).await?;
        }
        let mut finalizers: Vec<&str> = resource.finalizers().iter().map(String::as_str).collect();
        finalizers.retain(|it| *it != CLEAN_UP_FINALIZER);
        finalizers.extend(is_wanted.then_some(CLEAN_UP_FINALIZER));
        let version = resource.resource_version();
        let patch = json!({"metadata": {"resourceVersion": version, "finalizers": finalizers}});
        let name = resource.name_any();
        let patched = self
            .api
            .patch(&name, &PatchParams::default(), &Patch::Merge(patch))
            .await;
        patched.doing(format!("changing the finalizers of {name}"))
    }

    /// Writes the status, if it has changed.
    async fn report(
        &self,
        resource: &K,
        mut status: K::Status,
        verdict: &Verdict,
    ) -> Result<Progress, Error> {
        let now = Time(Timestamp::from_second(Timestamp::now().as_second()).unwrap_or_default());
        verdict.report(status.as_mut(), resource.meta().generation, &now);
        if resource.status() != Some(&status) {
            let name = resource.name_any();
            let patch = Patch::Apply(json!({
                "apiVersion": K::api_version(&()),
                "kind": K::kind(&()),
                "metadata": {"name": name, "resourceVersion": resource.resource_version()},
                "status": status,
            }));
            let params = PatchParams::apply(STATUS_FIELD_MANAGER).force();
            let written = self.api.patch_status(&name, &params, &patch).await;
            written.doing(format!("writing the status of {name}"))?;
        }
        Ok(verdict.progress)
    }
}
