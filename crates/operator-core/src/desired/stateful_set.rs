//! Builds the StatefulSet. It uses the `OnDelete` update strategy because only the operator knows
//! which pod is safe to restart next, and `Parallel` pod management because a node cannot become
//! ready without its peers.

use std::collections::BTreeMap;

use dmq_crd::names;
use k8s_openapi::api::apps::v1::{
    StatefulSet, StatefulSetPersistentVolumeClaimRetentionPolicy, StatefulSetSpec,
    StatefulSetUpdateStrategy,
};

use super::meta::Desired;
use super::{pod, volumes};

/// Number of old revisions that Kubernetes keeps.
const REVISIONS: i32 = 10;

impl Desired<'_> {
    /// Builds the StatefulSet. `claim_sizes` holds the sizes of existing volume claim templates by
    /// name; they override the spec, because the templates are immutable.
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

/// Returns a policy that always retains PVCs, which belong to the custom resource and must outlive
/// the StatefulSet. The operator deletes surplus PVCs itself, because only it knows when their
/// members have left the quorum.
fn retention() -> StatefulSetPersistentVolumeClaimRetentionPolicy {
    StatefulSetPersistentVolumeClaimRetentionPolicy {
        when_deleted: Some("Retain".to_owned()),
        when_scaled: Some("Retain".to_owned()),
    }
}
