//! Checks quorums that are at rest without polling the Kubernetes API.
//!
//! Watches report changes to Kubernetes resources, but not the members' health or the passing of
//! time. So the last observation is periodically updated with those two and planned again. The
//! check never acts. It can only trigger a reconcile, which reads everything live.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use dmq_crd::{CertificateSource, TlsPort, names};
use futures::StreamExt as _;
use futures::stream::iter;
use jiff::Timestamp;
use kube::api::{DynamicObject, ListParams};
use kube::core::{ApiResource, GroupVersionKind};
use kube::runtime::reflector::{ObjectRef, Store};
use kube::{Api, Client, ResourceExt as _};

use super::Context;
use crate::member_client::MemberClient;
use crate::observe::Observation;
use crate::observe::members::{QueryOptions, Target, query_all};
use crate::observed::Observed;
use crate::quiescence::is_quiescent;
use crate::resources::Guarded;

/// How long the watches are distrusted after one has failed. This exceeds their longest backoff, so
/// a watch that keeps failing is never trusted in between.
const DISTRUST: Duration = Duration::from_secs(90);
/// Maximum number of quorums that are checked concurrently.
const CHECKS_MAX: usize = 32;
const CERTIFICATE: &str = "Certificate";

/// When a watch last failed or was denied, and may therefore have missed a change.
#[derive(Debug, Default)]
pub(crate) struct WatchHealth(Mutex<Option<Instant>>);

impl WatchHealth {
    pub(crate) fn record_failure(&self) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
    }

    fn is_trusted(&self) -> bool {
        let failed_at = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        failed_at.is_none_or(|then| then.elapsed() > DISTRUST)
    }
}

/// What a check needs from the last observation. It holds no private keys.
#[derive(Debug)]
pub(crate) struct LastObservation {
    observed: Observed,
    member_client: Arc<MemberClient>,
    targets: Vec<Target>,
    /// The name and resource version of each cert-manager Certificate. These are polled, because
    /// their CRD may come and go.
    certificates: Vec<(String, Option<String>)>,
}

/// Triggers a reconcile of each quorum that may no longer be at rest.
pub(crate) async fn check_all(context: &Context, store: &Store<Guarded>) {
    let quorums = context.quorums.at_rest();
    let checks = iter(quorums).for_each_concurrent(CHECKS_MAX, |(key, last)| async move {
        // The watch ignores status changes, which someone else may have made.
        let object = store.get(&ObjectRef::new(&key.name).within(&key.namespace));
        let version = object.and_then(|object| object.resource_version());
        if context.watches.is_trusted()
            && version == last.observed.cluster.resource_version()
            && last.has_same_certificates(&context.client).await
            && is_quiescent(&last.updated().await)
        {
            context.metrics.reconcile_skipped();
        } else {
            context.streams.trigger(key).await;
        }
    });
    checks.await;
}

impl LastObservation {
    /// Returns `None` unless the quorum is at rest.
    pub(crate) fn at_rest(observation: &Observation) -> Option<Arc<Self>> {
        let observed = &observation.state;
        if !is_quiescent(observed) {
            return None;
        }
        let targets = observation.urls.iter().map(|(ordinal, url)| Target {
            ordinal: *ordinal,
            url: url.clone(),
            // Every pod of a quorum at rest is Ready.
            ready: true,
        });
        let ports = observed.security.ports.iter();
        let issued = ports.filter(|(_, port)| port.spec.mode == CertificateSource::CertManager);
        let name = observed.cluster.instance();
        let issued = issued.flat_map(|(port, _)| {
            let brokers = (*port == TlsPort::Kafka).then(|| names::kafka_broker_issued(name));
            std::iter::once(port.issued_name(name)).chain(brokers)
        });
        let certificates = issued.map(|name| {
            let live = observation.resources.get(CERTIFICATE, &name);
            let version = live.and_then(|live| live.resource_version.clone());
            (name, version)
        });
        Some(Arc::new(Self {
            observed: observed.clone(),
            member_client: Arc::clone(&observation.member_client),
            targets: targets.collect(),
            certificates: certificates.collect(),
        }))
    }

    /// Returns the observation with the current time and the members' current responses.
    async fn updated(&self) -> Observed {
        let options = QueryOptions {
            cluster_id: None,
            may_restart: true,
            needs_policies: self.observed.cluster.spec.topic_policies.is_some(),
        };
        let responses = query_all(&self.member_client, &self.targets, options).await;
        Observed {
            now: Timestamp::now(),
            members: responses.members,
            leader: responses.leader,
            ..self.observed.clone()
        }
    }

    async fn has_same_certificates(&self, client: &Client) -> bool {
        let kind = GroupVersionKind::gvk("cert-manager.io", "v1", CERTIFICATE);
        let namespace = self.observed.cluster.in_namespace();
        let api: Api<DynamicObject> =
            Api::namespaced_with(client.clone(), namespace, &ApiResource::from_gvk(&kind));
        for (name, version) in &self.certificates {
            let only = ListParams::default().fields(&format!("metadata.name={name}"));
            let found = api.list_metadata(&only).await.ok();
            let live = found.and_then(|found| found.items.into_iter().next());
            if live.is_none_or(|live| live.metadata.resource_version != *version) {
                return false;
            }
        }
        true
    }
}
