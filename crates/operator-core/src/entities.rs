//! Decisions about `DmqTopic` and `DmqUser` resources, which together are called entities.
//!
//! This module has what they share: when a quorum may be changed, which resource manages a name,
//! and the conditions. [`topics`] and [`users`] compare a spec with the quorum's state, and
//! [`export`] does the reverse. Whether a change is valid is for the controller to say.

pub mod export;
#[cfg(test)]
mod tests;
pub mod topics;
pub mod users;
mod verdict;

use std::collections::HashMap;
use std::sync::Arc;

use dmq_api::rest::kafka::KafkaResponse;
use dmq_crd::condition::STALLED;
use dmq_crd::names::CLEAN_UP_FINALIZER;
use dmq_crd::{DmqMetadataCluster, DmqTopicStatus, DmqUserStatus, Readiness};
use jiff::{SignedDuration, Timestamp};
use kube::{Resource, ResourceExt as _};

pub use self::verdict::{Progress, Verdict, reason};

/// Leaves room for an account's name in a principal of 255 bytes.
const ORIGIN_MAX: usize = 180;
/// How long a tool that renames a resource may take to delete the old one.
const HANDOVER_TIMEOUT: SignedDuration = SignedDuration::from_mins(1);

/// The status of a `DmqTopic` or a `DmqUser`.
pub trait EntityStatus: Clone + Default + PartialEq + AsMut<Readiness> {
    /// Resets every field except the conditions and the observed generation.
    fn keep_only_readiness(&mut self) {
        let readiness = self.as_mut().clone();
        *self = Self::default();
        *self.as_mut() = readiness;
    }
}

impl EntityStatus for DmqTopicStatus {}
impl EntityStatus for DmqUserStatus {}

/// A `DmqTopic` or a `DmqUser`.
pub trait Entity: Resource<DynamicType = ()> + Sized {
    type Status: EntityStatus;

    /// Returns the name of the quorum.
    fn cluster(&self) -> &str;
    /// Returns the name of the topic or user in Kafka.
    fn target(&self) -> &str;
    fn status(&self) -> Option<&Self::Status>;
    fn readiness(&self) -> Option<&Readiness>;
    /// Whether the status shows that the resource has created or adopted its target.
    fn is_managing(&self) -> bool;
    /// Whether deleting the resource must change the quorum.
    fn needs_clean_up(&self) -> bool;

    /// Returns the status for a successor, if that must take over this resource's clean-up.
    fn successor_status(&self) -> Option<Self::Status> {
        None
    }

    /// Whether the status reflects the current spec. A deletion also starts a new generation.
    fn is_observed(&self) -> bool {
        self.readiness().and_then(|it| it.observed_generation) == self.meta().generation
    }

    fn is_stalled(&self) -> bool {
        let mut conditions = self.readiness().into_iter().flat_map(|it| &it.conditions);
        conditions.any(|it| it.type_ == STALLED && it.status == "True")
    }

    fn is_deleted(&self) -> bool {
        self.meta().deletion_timestamp.is_some()
    }

    fn has_finalizer(&self) -> bool {
        self.finalizers().iter().any(|it| it == CLEAN_UP_FINALIZER)
    }

    /// Names the resource in the quorum's event history.
    fn origin(&self) -> String {
        let origin = format!("{}/{}", Self::kind(&()), self.name_any());
        origin.chars().take(ORIGIN_MAX).collect()
    }
}

/// Says why a quorum that responds must not be changed, if there is a reason.
pub fn obstacle(kafka: &KafkaResponse, brokers: usize) -> Option<&'static str> {
    if !kafka.is_controller {
        // Only the controller knows whether it holds brokers.
        Some("its controller has changed")
    } else if kafka.recovery_unconfirmed {
        Some("its restore or recovery is not confirmed; see `kubectl dmq kafka status`")
    } else if !kafka.held_brokers.is_empty() {
        Some("it holds brokers that have seen lost changes; see `kubectl dmq kafka status`")
    } else if brokers == 0 {
        // It may have lost its data, and be about to be rebuilt from the brokers.
        Some("no broker has registered")
    } else {
        None
    }
}

/// Says why the spec of a quorum rules out changes, if it does.
pub fn pause(cluster: &DmqMetadataCluster) -> Option<&'static str> {
    if cluster.spec.suspend {
        Some("it is suspended")
    } else if cluster.is_plan_only() {
        Some("it has the annotation dmq.io/plan-only")
    } else {
        cluster.spec.hibernate.then_some("it is hibernated")
    }
}

/// A resource's right to the topic or user that it names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Claim {
    /// No other resource names it, except those that are being deleted.
    Sole,
    /// Others name it too, and wait for this one to go. The one with this name is next.
    First(String),
    /// The resource with this name manages it.
    Lost(String),
}

/// Decides the claim of each of one quorum's resources. A target stays with the resource that
/// manages it, and otherwise goes to the oldest. A deleted resource and its successor both manage it
/// for a moment, and then the successor wins.
pub fn claims<K: Entity>(resources: &[Arc<K>]) -> Vec<Claim> {
    let mut rivals: HashMap<&str, Vec<&K>> = HashMap::new();
    for resource in resources {
        rivals.entry(resource.target()).or_default().push(resource);
    }
    for rivals in rivals.values_mut() {
        rivals.sort_by_cached_key(|rival| {
            let age = (rival.creation_timestamp(), rival.name_any());
            (!rival.is_managing(), rival.is_deleted(), age)
        });
    }
    let claim = |resource: &Arc<K>| match rivals.get(resource.target()).map(Vec::as_slice) {
        Some([first, ..]) if first.meta().name != resource.meta().name => {
            Claim::Lost(first.name_any())
        }
        Some([_, others @ ..]) => {
            let next = others.iter().find(|rival| !rival.is_deleted());
            next.map_or(Claim::Sole, |next| Claim::First(next.name_any()))
        }
        _ => Claim::Sole,
    };
    resources.iter().map(claim).collect()
}

/// Returns the verdict on a resource whose target `rival` manages. Helm and Flux give up on a stalled
/// resource, so it is no conflict while it may be a rename.
pub fn rivalry<K: Entity>(resource: &K, rival: &K, now: Timestamp) -> Verdict {
    let (kind, name, target) = (K::kind(&()), rival.name_any(), resource.target());
    let message = format!("{kind} {name} already manages {target}");
    let created = resource.creation_timestamp();
    let is_new = created.is_some_and(|at| now.duration_since(at.0) < HANDOVER_TIMEOUT);
    if is_new || (rival.is_deleted() && !rival.is_stalled()) {
        let message = format!("{message}. This resource takes over once that one is gone");
        return Verdict::reconciling(reason::HANDOVER, message);
    }
    Verdict::stalled(reason::CONFLICT, message)
}
