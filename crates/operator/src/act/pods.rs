//! Pod actions: the controller label, readiness, refreshing mounted files, scaling and deletion.

use dmq_api::rest::controller::NodeState;
use dmq_crd::names::{self, label};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::Resource as _;
use kube::api::{Api, DeleteParams, ListParams, Patch, Preconditions};
use serde_json::{Value, json};

use super::{Actor, patch_params};
use crate::convert;
use crate::error::{Error, ErrorContext as _};
use crate::observed;

impl Actor<'_> {
    pub(super) async fn unlabel(&self, pods: &[String]) -> Result<bool, Error> {
        for pod in pods {
            let patch = json!({"metadata": {"labels": {label::CONTROLLER: null}}});
            match self.patch_pod(pod, &patch).await {
                // The pod was deleted, so there is no label to remove.
                Err(kube::Error::Api(status)) if status.is_not_found() => {}
                result => result.doing(format!("removing the controller label from pod {pod}"))?,
            }
        }
        Ok(!pods.is_empty())
    }

    /// Labels the pod as the controller. Fails if the pod has been recreated with another UID.
    pub(super) async fn label(&self, pod: &str, uid: &str) -> Result<bool, Error> {
        let patch = json!({"metadata": {"uid": uid, "labels": {label::CONTROLLER: "true"}}});
        let result = self.patch_pod(pod, &patch).await;
        result.doing(format!("labelling pod {pod} as the controller"))?;
        Ok(true)
    }

    /// Sets the pod's Ready condition to false, as Kubernetes does once the pod's node times out.
    pub(super) async fn mark_unready(&self, pod: &str, version: &str) -> Result<bool, Error> {
        let condition = json!({
            "type": "Ready",
            "status": "False",
            "reason": observed::Pod::NOT_RESPONDING,
            "message": "the member is not responding to the controller or the operator",
            "lastTransitionTime": Time(self.observation.state.now),
        });
        // A strategic merge patch keeps the other conditions.
        let patch = Patch::Strategic(json!({
            "metadata": {"resourceVersion": version},
            "status": {"conditions": [condition]},
        }));
        let params = patch_params();
        match self.pods().patch_status(pod, &params, &patch).await {
            // The change to the pod triggers another reconcile, which decides again.
            Err(kube::Error::Api(status)) if status.is_not_found() || status.is_conflict() => {
                Ok(false)
            }
            result => result
                .map(|_| true)
                .doing(format!("marking pod {pod} as not Ready")),
        }
    }

    /// Updates a pod annotation, which makes the kubelet refresh the pod's mounted files.
    pub(super) async fn annotate_pods(
        &self,
        pods: &[String],
        annotation: &str,
        value: &str,
    ) -> Result<bool, Error> {
        for pod in pods {
            let patch = json!({"metadata": {"annotations": {annotation: value}}});
            match self.patch_pod(pod, &patch).await {
                // The replacement pod will start with the current files.
                Err(kube::Error::Api(status)) if status.is_not_found() => {}
                result => result.doing(format!("annotating pod {pod} to refresh its files"))?,
            }
        }
        Ok(true)
    }

    /// Adds the custom resource as an owner of the pod, so that the pod is garbage-collected even
    /// while it has no StatefulSet.
    pub(super) async fn own_pod(&self, pod: &str) -> Result<(), Error> {
        let Some(owner) = self.observation.state.cluster.owner_ref(&()) else {
            return Ok(());
        };
        // A strategic merge patch keeps the other owners.
        let patch = Patch::Strategic(json!({"metadata": {"ownerReferences": [owner]}}));
        let params = patch_params();
        match self.pods().patch_metadata(pod, &params, &patch).await {
            Err(kube::Error::Api(status)) if status.is_not_found() => Ok(()),
            result => result
                .map(drop)
                .doing(format!("adding an owner reference to pod {pod}")),
        }
    }

    async fn patch_pod(&self, pod: &str, patch: &Value) -> Result<(), kube::Error> {
        let params = patch_params();
        let (pods, patch) = (self.pods(), Patch::Merge(patch));
        pods.patch_metadata(pod, &params, &patch).await.map(|_| ())
    }

    /// Sets the replica count, provided that the StatefulSet has not changed since it was observed.
    pub(super) async fn scale_stateful_set(&self, replicas: i32) -> Result<bool, Error> {
        let name = names::stateful_set(&self.key.name);
        let set = self.observation.resources.get("StatefulSet", &name);
        let version = set.and_then(|set| set.resource_version.as_deref());
        let patch =
            json!({"metadata": {"resourceVersion": version}, "spec": {"replicas": replicas}});
        let params = patch_params();
        let sets: Api<StatefulSet> =
            Api::namespaced(self.context.client.clone(), &self.key.namespace);
        let scaled = sets.patch(&name, &params, &Patch::Merge(&patch)).await;
        scaled.doing(format!("scaling StatefulSet {name} to {replicas} pods"))?;
        Ok(true)
    }

    /// Deletes a pod, provided that it has not changed since planning and no other pod has become
    /// unready.
    pub(super) async fn delete(
        &self,
        pod: &str,
        uid: &str,
        resource_version: &str,
        reason: &str,
    ) -> Result<bool, Error> {
        self.others_are_still_ready(pod).await?;
        self.is_no_new_leader(pod).await?;
        let params = DeleteParams {
            preconditions: Some(Preconditions {
                uid: Some(uid.to_owned()),
                resource_version: Some(resource_version.to_owned()),
            }),
            ..DeleteParams::default()
        };
        tracing::debug!(pod, reason, "deleting pod");
        match self.pods().delete(pod, &params).await {
            Err(kube::Error::Api(status)) if status.is_not_found() || status.is_conflict() => Err(
                Error::Changed(format!("pod {pod} changed after its deletion was planned")),
            ),
            result => result.map(|_| true).doing(format!("deleting pod {pod}")),
        }
    }

    /// Checks that the pod has not become the leader since planning. If it has, leadership must be
    /// transferred first.
    async fn is_no_new_leader(&self, candidate: &str) -> Result<(), Error> {
        let state = &self.observation.state;
        let ordinal = state.pods.iter().find(|(_, pod)| pod.name == candidate);
        let Some((ordinal, _)) = ordinal else {
            return Ok(());
        };
        let planned = state
            .leader
            .as_ref()
            .is_some_and(|leader| leader.ordinal() == *ordinal);
        let Some(url) = self.observation.urls.get(ordinal).filter(|_| !planned) else {
            return Ok(());
        };
        match self.observation.member_client.quorum(url).await {
            Ok(quorum) if quorum.state == NodeState::Leader => Err(Error::Changed(format!(
                "pod {candidate} became the leader after its deletion was planned"
            ))),
            _ => Ok(()),
        }
    }

    /// Checks that every other pod that was Ready at planning time is still Ready.
    async fn others_are_still_ready(&self, candidate: &str) -> Result<(), Error> {
        let state = &self.observation.state;
        let Some(set) = &state.stateful_set else {
            return Err(Error::Changed(
                "the StatefulSet no longer exists".to_owned(),
            ));
        };
        let ours = ListParams::default().labels(&names::selector(&self.key.name));
        let live = self.pods().list(&ours).await;
        let live = convert::pods(&live.doing("listing pods before deletion")?.items, &set.uid);
        for (ordinal, before) in &state.pods {
            if before.name == candidate || !before.ready || before.terminating {
                continue;
            }
            let is_ready = live
                .get(ordinal)
                .is_some_and(|now| now.uid == before.uid && now.ready && !now.terminating);
            if !is_ready {
                return Err(Error::Changed(format!(
                    "pod {} is no longer Ready; not deleting pod {candidate}",
                    before.name
                )));
            }
        }
        Ok(())
    }

    pub(super) fn pods(&self) -> Api<Pod> {
        Api::namespaced(self.context.client.clone(), &self.key.namespace)
    }
}
