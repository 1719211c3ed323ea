//! The earlier versions of a Secret that brokers read only at startup. They are recorded on the
//! Secret, so that a pod's age shows which one its broker has loaded.

mod last_change;

use dmq_crd::names::annotation;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, Time};
use kube::ResourceExt as _;
use serde::{Deserialize, Serialize};
use serde_json::json;

/// A pod that is created this soon after a change may still get the old version from its kubelet.
const PROPAGATION: SignedDuration = SignedDuration::from_secs(10);
const VERSIONS_MAX: usize = 8;

/// The value of [`annotation::EARLIER_VERSIONS`], oldest first. Later releases must be able to read
/// it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EarlierVersions(Vec<EarlierVersion>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct EarlierVersion {
    replaced_at: Timestamp,
    /// When a broker that has loaded it stops working, if that is known.
    pub(super) deadline: Option<Timestamp>,
}

impl EarlierVersions {
    pub fn of(secret: &ObjectMeta) -> Self {
        let annotations = secret.annotations.as_ref();
        let recorded = annotations.and_then(|all| all.get(annotation::EARLIER_VERSIONS));
        let versions = recorded.and_then(|text| serde_json::from_str(text).ok());
        versions.unwrap_or_else(|| Self(Vec::from_iter(last_change::read(secret))))
    }

    pub fn write_to(&self, secret: &mut ObjectMeta) {
        let annotations = secret.annotations.get_or_insert_default();
        annotations.insert(
            annotation::EARLIER_VERSIONS.to_owned(),
            json!(self).to_string(),
        );
    }

    /// Records that the current version, which works until `deadline`, is being replaced.
    pub fn push(&mut self, now: Timestamp, deadline: Option<Timestamp>) {
        self.0.push(EarlierVersion {
            // Kubernetes records when a pod was created in whole seconds.
            replaced_at: Timestamp::from_second(now.as_second()).unwrap_or(now),
            deadline,
        });
        if self.0.len() > VERSIONS_MAX {
            // The oldest entry stands for all before it.
            let dropped = self.0.remove(0);
            self.0[0].deadline = self.0[0].deadline.min(dropped.deadline);
        }
    }

    /// Records that no earlier version works after `end`.
    pub fn end_by(&mut self, end: Timestamp) {
        for version in &mut self.0 {
            version.deadline = version.deadline.map(|it| it.min(end));
        }
    }

    /// Returns the oldest version that the pod may have loaded, unless that is the current one.
    pub(super) fn loaded_by(&self, pod: &Pod) -> Option<EarlierVersion> {
        let Time(created) = pod.creation_timestamp()?;
        self.loaded_at(created)
    }

    /// Like [`Self::loaded_by`], for a broker that started at this time.
    pub(super) fn loaded_at(&self, start: Timestamp) -> Option<EarlierVersion> {
        let mut versions = self.0.iter().copied();
        versions.find(|it| start.duration_since(it.replaced_at) < PROPAGATION)
    }

    /// Whether a new pod gets the current version.
    pub(super) fn have_propagated(&self, now: Timestamp) -> bool {
        (self.0.last()).is_none_or(|it| now.duration_since(it.replaced_at) > PROPAGATION)
    }
}
