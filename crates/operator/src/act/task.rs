//! Creates, stops and deletes one-off task pods.

use dmq_crd::names::{FIELD_MANAGER, annotation};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kube::api::Patch;
use serde_json::json;

use super::{Actor, delete_params, patch_params, post_params};
use crate::desired::{self, Task};
use crate::error::{Error, ErrorContext as _};

impl Actor<'_> {
    /// Creates a task pod. An existing pod with an outdated spec is deleted, and a later reconcile
    /// recreates it.
    pub(super) async fn create_task(&self, task: &Task) -> Result<bool, Error> {
        self.create_task_pod(&self.desired.task_pod(task)).await
    }

    /// Like `create_task`, but takes a prebuilt pod.
    pub(super) async fn create_task_pod(&self, pod: &Pod) -> Result<bool, Error> {
        let (name, pods) = (&pod.name_any(), self.pods());
        let digest = desired::digest(&json!(pod.spec));
        let mut pod = pod.clone();
        pod.annotations_mut()
            .insert(annotation::TASK.to_owned(), digest.clone());
        match pods.create(&post_params(), &pod).await {
            Err(kube::Error::Api(status)) if status.is_already_exists() => {}
            created => return created.map(|_| true).doing(format!("creating pod {name}")),
        }
        let live = pods.get_metadata(name).await;
        let live = live.doing(format!("reading existing pod {name}"))?;
        let ours = self.observation.state.cluster.object_uid();
        let mut owners = live.owner_references().iter();
        if owners.any(|owner| owner.uid == ours) {
            let is_same = live.annotations().get(annotation::TASK) == Some(&digest);
            return match live.uid() {
                Some(uid) if !is_same => self.delete_task(name, &uid).await,
                _ => Ok(false),
            };
        }
        Err(Error::Unusable(format!(
            "pod {name} already exists and is not owned by this DmqMetadataCluster; delete it so \
             that {FIELD_MANAGER} can create its own"
        )))
    }

    /// Sets a deadline that has already passed, which makes the kubelet stop the pod's containers
    /// and release its volumes.
    pub(super) async fn stop_task(&self, pod: &str, uid: &str) -> Result<bool, Error> {
        let patch = json!({"metadata": {"uid": uid}, "spec": {"activeDeadlineSeconds": 1}});
        let (pods, params, patch) = (self.pods(), patch_params(), Patch::Merge(&patch));
        match pods.patch(pod, &params, &patch).await {
            Err(kube::Error::Api(status)) if status.is_not_found() => Ok(false),
            result => result.map(|_| true).doing(format!("stopping pod {pod}")),
        }
    }

    pub(super) async fn delete_task(&self, pod: &str, uid: &str) -> Result<bool, Error> {
        match self.pods().delete(pod, &delete_params(Some(uid))).await {
            Err(kube::Error::Api(status)) if status.is_not_found() || status.is_conflict() => {
                Ok(false)
            }
            result => result.map(|_| true).doing(format!("deleting pod {pod}")),
        }
    }
}
