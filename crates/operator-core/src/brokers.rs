//! Decides when the pods of Kafka brokers may stop, and describes them in the quorum's status.
//!
//! `stops` has the rules, `budget` turns them into a PodDisruptionBudget, and `conditions` explains
//! them. Only pods with the label [`SAFE_STOP`](dmq_crd::names::label::SAFE_STOP) are acted on.
//! `certificates` decides which pods a renewal outdates, `configs` when a cluster-wide config may
//! change, and `readiness` when an update has succeeded or failed.

mod budget;
mod certificates;
mod conditions;
pub mod configs;
mod failure;
pub mod pod;
mod readiness;
mod stops;
#[cfg(test)]
mod tests;
mod versions;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use dmq_api::rest::broker_health::{
    BrokerHealth, BrokerPostRestart, BrokerPreRestart, BrokerProblem, FindingKind,
};
use dmq_api::rest::plans::BrokerLoad;
use dmq_crd::DmqMetadataCluster;
use dmq_crd::names::annotation;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt as _;

pub use self::budget::budget;
pub use self::certificates::{ClientCertificate, ListenerCertificate};
pub use self::conditions::{CONDITIONS, conditions};
pub use self::stops::{Replacement, Stops};
pub use self::versions::EarlierVersions;

/// How much later than the quorum its brokers may be deleted, and still shut down gracefully.
const DELETION_WINDOW: SignedDuration = SignedDuration::from_secs(10);

/// The brokers of one quorum.
#[derive(Clone, Debug, Default)]
pub struct ObservedBrokers {
    /// The pods that name the quorum, in order of broker ID.
    pub pods: Vec<Arc<Pod>>,
    /// The names of the pods that differ from the template of their `OnDelete` StatefulSet, or
    /// that have loaded an old certificate.
    pub outdated: BTreeSet<String>,
    /// Whether a StatefulSet has changed so recently that `outdated` may be incomplete.
    pub is_revision_pending: bool,
    /// The `StatefulSets` of the pods.
    pub stateful_sets: Vec<BrokerStatefulSet>,
    pub secrets: BrokerSecrets,
    /// The result of the last attempt to set the cluster-wide configs.
    pub configs: configs::ConfigsState,
    /// The names of the pods that have yet to get the label with which that template opts in.
    pub unlabelled: BTreeSet<String>,
    /// The failed Kubernetes node or zone that a pod or its volume is tied to, by the pod's name.
    pub lost_nodes: BTreeMap<String, String>,
    /// A PodDisruptionBudget of the user's that selects one of the pods.
    pub other_budget: Option<String>,
    /// `None` unless the controller has responded to every request, and holds no broker.
    pub controller: Option<ControllerView>,
}

#[derive(Clone, Debug)]
pub struct BrokerStatefulSet {
    /// The value of [`annotation::BROKER_REVISION`].
    pub revision: Option<String>,
    /// The value of [`annotation::CLIENT_PROTOCOL`].
    pub client_protocol: Option<String>,
    pub replicas: usize,
}

/// What a broker reads only at startup.
#[derive(Clone, Debug, Default)]
pub struct BrokerSecrets {
    pub listener: Option<ListenerCertificate>,
    pub client: Option<ClientCertificate>,
    /// The value of [`annotation::CREDENTIALS`] for a pod that starts now.
    pub credentials: Option<String>,
}

#[derive(Clone, Debug, Default)]
pub struct ControllerView {
    pub health: BrokerHealth,
    pub load: Vec<BrokerLoad>,
    /// For the unfenced brokers whose pods have opted in.
    pub post_restart: BTreeMap<u32, BrokerPostRestart>,
    /// Read last, so that these account for every failure that the other responses show.
    pub pre_restart: BTreeMap<u32, BrokerPreRestart>,
}

impl ObservedBrokers {
    /// Returns the pods for which the operator decides when they may stop.
    pub fn managed(&self) -> impl Iterator<Item = &Pod> {
        (self.pods.iter().map(Arc::as_ref)).filter(|it| pod::has_opted_in(it))
    }

    pub fn set_secrets(&mut self, secrets: BrokerSecrets, now: Timestamp) {
        self.secrets = secrets;
        let renewed = self.renewed_pods(now);
        self.outdated.extend(renewed);
    }

    /// Returns why a broker that restarts would be cut off from the others, or from its clients.
    fn lockout(&self) -> Option<String> {
        self.changed_credentials()
            .or_else(|| self.changed_protocol())
    }

    /// Reports a pod whose clients could not connect to its replacement. Helm rejects such an upgrade,
    /// but Argo CD and `helm template` cannot see the release.
    fn changed_protocol(&self) -> Option<String> {
        let mut sets = self.stateful_sets.iter();
        let next = sets.find_map(|set| set.client_protocol.as_deref())?;
        let mut running = self.managed().filter(|pod| pod::started_at(pod).is_some());
        running.find_map(|pod| {
            let current = pod::listener_protocol(pod, "CLIENT")?;
            let can_move = pod::listener_protocol(pod, "SECURE").is_some();
            (current != next && !can_move).then(|| {
                format!(
                    "replacing pod {} would change port 9092 from {current} to {next}, and lock \
                     out its clients; restore the chart's values, which after an upgrade from \
                     0.6.0 takes insecure=true, and see \
                     docs/guides/kafka-chart.md#secure-a-running-release",
                    pod.name_any()
                )
            })
        })
    }

    /// Reports a pod whose broker would reject one that starts now.
    fn changed_credentials(&self) -> Option<String> {
        let current = self.secrets.credentials.as_ref()?;
        let differs = |pod: &&Pod| {
            (pod.annotations().get(annotation::CREDENTIALS)).is_some_and(|it| it != current)
        };
        Some(format!(
            "the password or certificate with which brokers log in to each other has changed \
             since pod {} started; restore its Secret, or recreate all such pods at once",
            self.managed().find(differs)?.name_any()
        ))
    }

    /// Returns why the controller fails this pod's TLS handshakes, or rejects its Kafka's version.
    fn rejection(&self, pod: &Pod) -> Option<&BrokerProblem> {
        let health = &self.controller.as_ref()?.health;
        let addresses = pod.status.as_ref()?.pod_ips.iter().flatten();
        let clients = addresses.map(|it| (FindingKind::TlsRejected, format!("client/{}", it.ip)));
        let broker =
            pod::broker_id(pod).map(|id| (FindingKind::KafkaVersion, format!("broker/{id}")));
        let wanted: Vec<_> = clients.chain(broker).collect();
        health.warnings.iter().chain(&health.problems).find(|it| {
            let mut wanted = wanted.iter();
            wanted.any(|(kind, subject)| it.kind == *kind && it.subject.as_ref() == Some(subject))
        })
    }

    /// Whether the quorum needs its finalizer. A broker cannot shut down without a controller.
    pub fn need_quorum(&self, cluster: &DmqMetadataCluster, now: Timestamp) -> bool {
        let Some(Time(deleted_at)) = cluster.metadata.deletion_timestamp else {
            return self.managed().next().is_some();
        };
        self.managed()
            .any(|it| match it.metadata.deletion_timestamp {
                // This is the end of the grace period.
                Some(Time(deadline)) => now < deadline,
                None => now.duration_since(deleted_at) < DELETION_WINDOW,
            })
    }
}
