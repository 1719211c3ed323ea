//! Executes the decisions about the pods of Kafka brokers.

mod issued;
mod secrets;

use dmq_crd::DmqMetadataCluster;
use dmq_crd::names::{self, BROKERS_FINALIZER, FIELD_MANAGER, annotation, label};
use k8s_openapi::api::core::v1::{Node, Pod};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::api::{DeleteParams, Patch, PatchParams, PostParams, Preconditions};
use kube::core::NamespaceResourceScope;
use kube::{Api, Client, Resource, ResourceExt as _};
use serde_json::{Value, json};

use crate::brokers::{ObservedBrokers, Replacement, pod};
use crate::error::{Error, ErrorContext as _};

const ZONE_LABEL: &str = "topology.kubernetes.io/zone";
const ARGO_CD_WAVE: &str = "argocd.argoproj.io/sync-wave";

pub(crate) struct BrokerActor<'a> {
    client: &'a Client,
    cluster: &'a DmqMetadataCluster,
}

impl<'a> BrokerActor<'a> {
    pub(crate) fn new(client: &'a Client, cluster: &'a DmqMetadataCluster) -> Self {
        Self { client, cluster }
    }

    fn api<K: Resource<Scope = NamespaceResourceScope, DynamicType = ()>>(&self) -> Api<K> {
        Api::namespaced(self.client.clone(), self.cluster.in_namespace())
    }

    pub(crate) async fn set_finalizer(&self, is_wanted: bool) -> Result<(), Error> {
        let all = self.cluster.finalizers().iter().map(String::as_str);
        let others = all.filter(|it| *it != BROKERS_FINALIZER);
        let next: Vec<&str> = others
            .chain(is_wanted.then_some(BROKERS_FINALIZER))
            .collect();
        let version = self.cluster.resource_version();
        let patch = json!({"metadata": {"resourceVersion": version, "finalizers": next}});
        let (api, name) = (self.api::<DmqMetadataCluster>(), self.cluster.instance());
        let patched = api
            .patch(name, &PatchParams::default(), &Patch::Merge(patch))
            .await;
        patched.map(drop).doing("updating the finalizers")
    }

    /// Has Argo CD delete the quorum after its brokers, which need it to shut down. Argo CD orders
    /// a deletion by the live resources, but a sync by the manifests. In a manifest, this wave would
    /// make the sync that repairs a broker wait until that broker is healthy.
    pub(crate) async fn order_deletion(&self) -> Result<(), Error> {
        let cluster = self.cluster;
        if cluster.request(annotation::BROKER_REVISION).is_none()
            || cluster.annotations().contains_key(ARGO_CD_WAVE)
        {
            return Ok(());
        }
        let annotated = self.annotate(ARGO_CD_WAVE, Some("-1")).await;
        annotated.doing("setting the order of deletion")
    }

    /// Sets or removes an annotation of the custom resource.
    async fn annotate(&self, key: &str, value: Option<&str>) -> kube::Result<()> {
        let version = self.cluster.resource_version();
        let patch = json!({"metadata": {"resourceVersion": version, "annotations": {key: value}}});
        let (api, name) = (self.api::<DmqMetadataCluster>(), self.cluster.instance());
        let params = PatchParams::default();
        api.patch(name, &params, &Patch::Merge(patch))
            .await
            .map(drop)
    }

    pub(crate) async fn set_budget(
        &self,
        wanted: Option<Value>,
        live: Option<PodDisruptionBudget>,
    ) -> Result<(), Error> {
        let Some(wanted) = wanted else {
            return if live.is_some() {
                self.delete_budget().await
            } else {
                Ok(())
            };
        };
        let (live, key) = (json!(live), annotation::BROKERS_WITH_REPLICAS);
        let used = |it: &Value| it["metadata"]["annotations"][key].clone();
        if live["spec"] == wanted["spec"] && used(&live) == used(&wanted) {
            return Ok(());
        }
        let (api, name) = (
            self.api::<PodDisruptionBudget>(),
            names::broker_budget(self.cluster.instance()),
        );
        let params = PatchParams::apply(FIELD_MANAGER).force();
        let applied = api.patch(&name, &params, &Patch::Apply(wanted)).await;
        applied
            .map(drop)
            .doing(format!("applying PodDisruptionBudget {name}"))
    }

    pub(crate) async fn delete_budget(&self) -> Result<(), Error> {
        let (api, name) = (
            self.api::<PodDisruptionBudget>(),
            names::broker_budget(self.cluster.instance()),
        );
        match api.delete(&name, &DeleteParams::default()).await {
            Err(kube::Error::Api(status)) if status.is_not_found() => Ok(()),
            result => result
                .map(drop)
                .doing(format!("deleting PodDisruptionBudget {name}")),
        }
    }

    /// Returns the pod's name, or `None` if a budget does not allow the eviction yet.
    pub(crate) async fn replace(&self, next: &Replacement<'_>) -> Result<Option<String>, Error> {
        let (Replacement::Delete(pod) | Replacement::Evict(pod)) = next;
        let (api, name) = (self.api::<Pod>(), pod.name_any());
        let result = if matches!(next, Replacement::Delete(_)) {
            let same = Preconditions {
                uid: pod.uid(),
                resource_version: None,
            };
            api.delete(&name, &DeleteParams::default().preconditions(same))
                .await
                .map(drop)
        } else {
            let eviction = json!({
                "apiVersion": "policy/v1",
                "kind": "Eviction",
                "metadata": {"name": name},
                "deleteOptions": {"preconditions": {"uid": pod.uid()}},
            });
            let params = PostParams::default();
            api.create_subresource::<_, Value>("eviction", &name, &params, &eviction)
                .await
                .map(drop)
        };
        match result {
            Err(kube::Error::Api(status)) if status.code == 429 => Ok(None),
            result => result
                .map(|()| Some(name.clone()))
                .doing(format!("replacing pod {name}")),
        }
    }

    /// Nothing else would ever replace these pods, because their StatefulSet no longer does.
    pub(crate) async fn label_pods(&self, observed: &ObservedBrokers) -> Result<(), Error> {
        let patch = Patch::Merge(json!({"metadata": {"labels": {label::SAFE_STOP: "true"}}}));
        for name in &observed.unlabelled {
            let patched = self
                .api::<Pod>()
                .patch(name, &PatchParams::default(), &patch)
                .await;
            patched.doing(format!("labelling pod {name}"))?;
        }
        Ok(())
    }

    /// Provides what a broker needs to start, but neither a chart nor the pod itself can get.
    pub(crate) async fn prepare_starts(&self, observed: &ObservedBrokers) -> Result<(), Error> {
        if observed.pods.iter().any(|it| pod::started_at(it).is_none()) {
            self.generate_secrets().await?;
        }
        for pod in observed.managed() {
            let node = pod.spec.as_ref().and_then(|it| it.node_name.as_ref());
            if let Some(node) = node.filter(|_| !pod.annotations().contains_key(annotation::ZONE)) {
                self.annotate_zone(pod, node).await?;
            }
        }
        Ok(())
    }

    pub(crate) async fn record_managed_configs(&self, names: Option<String>) -> Result<(), Error> {
        let key = annotation::MANAGED_CONFIGS;
        if self.cluster.annotations().get(key) == names.as_ref() {
            return Ok(());
        }
        let annotated = self.annotate(key, names.as_deref()).await;
        annotated.doing("recording the managed configs")
    }

    /// Records on each new pod which credentials its broker starts with.
    pub(crate) async fn record_credentials(&self, observed: &ObservedBrokers) -> Result<(), Error> {
        let Some(checksum) = &observed.secrets.credentials else {
            return Ok(());
        };
        // Until its container runs, a pod may be waiting for those Secrets to be generated.
        let started = observed
            .managed()
            .filter(|it| pod::started_at(it).is_some());
        for pod in started.filter(|it| !it.annotations().contains_key(annotation::CREDENTIALS)) {
            (self.annotate_pod(pod, annotation::CREDENTIALS, checksum)).await?;
        }
        Ok(())
    }

    async fn annotate_zone(&self, pod: &Pod, node: &str) -> Result<(), Error> {
        let found = Api::<Node>::all(self.client.clone())
            .get_metadata_opt(node)
            .await;
        let Some(node) = found.doing(format!("reading Kubernetes node {node}"))? else {
            return Ok(());
        };
        let zone = node.labels().get(ZONE_LABEL).filter(|it| !it.is_empty());
        let zone = zone.map_or("-", String::as_str);
        self.annotate_pod(pod, annotation::ZONE, zone).await
    }

    async fn annotate_pod(&self, pod: &Pod, key: &str, value: &str) -> Result<(), Error> {
        let patch = json!({"metadata": {"uid": pod.uid(), "annotations": {key: value}}});
        let (api, name) = (self.api::<Pod>(), pod.name_any());
        let patched = api
            .patch(&name, &PatchParams::default(), &Patch::Merge(patch))
            .await;
        patched.map(drop).doing(format!("annotating pod {name}"))
    }
}
