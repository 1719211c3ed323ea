//! The StatefulSet. Its update strategy is `OnDelete`, because only the operator knows which pod may be replaced next. Its pod
//! management is `Parallel`, because a node becomes ready only together with its peers.

use std::collections::BTreeMap;

use dmq_crd::names;
use k8s_openapi::api::apps::v1::{
    StatefulSet, StatefulSetPersistentVolumeClaimRetentionPolicy, StatefulSetSpec,
    StatefulSetUpdateStrategy,
};

use super::meta::Desired;
use super::{pod, volumes};

/// Number of old templates that Kubernetes keeps.
const REVISIONS: i32 = 10;

impl Desired<'_> {
    /// The StatefulSet with this number of pods. `claim_sizes` has the sizes of existing claim templates by name. They are used
    /// instead of the spec's, because Kubernetes does not let templates change.
    pub fn stateful_set_keeping(
        &self,
        replicas: i32,
        claim_sizes: &BTreeMap<String, String>,
    ) -> StatefulSet {
        let update_strategy = &self.cluster.spec.update_strategy;
        let spec = StatefulSetSpec {
            replicas: Some(replicas),
            selector: self.label_selector(),
            service_name: Some(names::raft_service(self.name())),
            pod_management_policy: Some("Parallel".to_owned()),
            update_strategy: Some(StatefulSetUpdateStrategy {
                type_: Some("OnDelete".to_owned()),
                rolling_update: None,
            }),
            min_ready_seconds: Some(update_strategy.min_ready_seconds),
            revision_history_limit: Some(REVISIONS),
            persistent_volume_claim_retention_policy: Some(retention()),
            template: pod::template(self),
            volume_claim_templates: Some(volumes::claim_templates(self, claim_sizes)),
            ordinals: None,
        };
        StatefulSet {
            metadata: self.meta(names::stateful_set(self.name())),
            spec: Some(spec),
            status: None,
        }
    }
}

/// Claims belong to the object, so they stay without a StatefulSet. The operator deletes those of pods that are no longer needed,
/// because only the operator knows that their members have left the quorum.
fn retention() -> StatefulSetPersistentVolumeClaimRetentionPolicy {
    StatefulSetPersistentVolumeClaimRetentionPolicy {
        when_deleted: Some("Retain".to_owned()),
        when_scaled: Some("Retain".to_owned()),
    }
}
