//! Reconciles the resources for `spec.monitoring`. This is a separate controller, so that a missing
//! Prometheus Operator never delays a quorum.

use std::sync::Arc;
use std::time::Duration;

use dmq_crd::DmqMetadataCluster;
use dmq_crd::names::FIELD_MANAGER;
use futures::StreamExt as _;
use kube::api::{DeleteParams, Patch, PatchParams};
use kube::core::{ApiResource, DynamicObject, PartialObjectMeta};
use kube::runtime::controller::Action as Next;
use kube::{Api, ResourceExt as _};
use serde_json::{Value, json};

use crate::context::Context;
use crate::desired::{Desired, monitoring_kinds};
use crate::error::{Error, ErrorContext as _};
use crate::events;
use crate::key::Key;
use crate::observe::Fingerprint;
use crate::resources::controller;
use crate::shutdown::Shutdown;

/// Resync interval, after which any drift is reverted.
const RESYNC_INTERVAL: Duration = Duration::from_mins(1);

/// Runs until `stop`. A `namespace` of `None` watches all namespaces.
pub(super) async fn run(context: Arc<Context>, namespace: Option<&str>, stop: Shutdown) {
    let reconciles = controller::<DmqMetadataCluster>(&context.client, namespace)
        .run(reconcile, |_, _, _| Next::requeue(RESYNC_INTERVAL), context)
        .for_each(async |_| {});
    tokio::select! { () = reconciles => {} () = stop => {} }
}

async fn reconcile(
    object: Arc<PartialObjectMeta<DmqMetadataCluster>>,
    context: Arc<Context>,
) -> Result<Next, Error> {
    let key = Key::of(object.as_ref());
    let clusters: Api<DmqMetadataCluster> = Api::namespaced(context.client.clone(), &key.namespace);
    let found = clusters
        .get_opt(&key.name)
        .await
        .doing("reading the DmqMetadataCluster")?;
    let Some(cluster) = found.filter(|cluster| !cluster.is_deleted()) else {
        return Ok(Next::await_change());
    };
    if !may_act(&cluster, &context.release) {
        return Ok(Next::requeue(RESYNC_INTERVAL));
    }
    let wanted = Desired::new(&cluster, &context.settings, "").monitoring();
    let mut should_requeue = cluster.spec.monitoring.is_some();
    for (kind, wanted) in monitoring_kinds().iter().zip(wanted) {
        if let Err(error) = sync_resource(&context, &cluster, kind, wanted).await {
            events::failed(&context, &cluster, &error).await;
            should_requeue = true;
        }
    }
    Ok(if should_requeue {
        Next::requeue(RESYNC_INTERVAL)
    } else {
        Next::await_change()
    })
}

fn may_act(cluster: &DmqMetadataCluster, release: &str) -> bool {
    let operator = cluster
        .status
        .as_ref()
        .and_then(|status| status.operator.as_ref());
    operator.is_none_or(|operator| operator == release)
        && !cluster.spec.suspend
        && !cluster.is_plan_only()
}

/// Applies or deletes one resource. Resources with another owner are left untouched.
async fn sync_resource(
    context: &Context,
    cluster: &DmqMetadataCluster,
    kind: &ApiResource,
    wanted: Option<DynamicObject>,
) -> Result<(), Error> {
    let api: Api<DynamicObject> =
        Api::namespaced_with(context.client.clone(), cluster.in_namespace(), kind);
    let (name, kind) = (cluster.instance(), &kind.kind);
    let live = match api.get(name).await {
        // An operator with an older release's RBAC rules cannot have created this resource.
        Err(kube::Error::Api(status))
            if status.code == 404 || (status.code == 403 && wanted.is_none()) =>
        {
            None
        }
        live => Some(live.doing(format!("reading {kind} {name}"))?),
    };
    let before = live.as_ref().map(|live| Fingerprint::of(&live.metadata));
    let is_ours = live.map(|live| {
        live.owner_references()
            .iter()
            .any(|owner| owner.uid == cluster.object_uid())
    });
    match (wanted, is_ours) {
        (None, Some(true)) => api
            .delete(name, &DeleteParams::default())
            .await
            .map(drop)
            .doing(format!("deleting {kind} {name}")),
        (None, _) => Ok(()),
        (Some(_), Some(false)) => Err(Error::Unusable(format!(
            "spec.monitoring: {kind} {name} exists but is not owned by this quorum; delete it or \
             disable it in spec.monitoring"
        ))),
        (Some(wanted), _) => {
            let (key, body) = (Key::of(cluster), json!(wanted));
            let quorums = &context.quorums;
            if !quorums.with(&key, |quorum| {
                quorum
                    .applied
                    .is_current(kind, name, &body, before.as_ref())
            }) {
                let after = apply(&api, kind, name, &body).await?;
                let after = Fingerprint::of(&after.metadata);
                quorums.with(&key, |quorum| {
                    quorum.applied.record(kind, name, &body, after);
                });
            }
            Ok(())
        }
    }
}

async fn apply(
    api: &Api<DynamicObject>,
    kind: &str,
    name: &str,
    body: &Value,
) -> Result<DynamicObject, Error> {
    let params = PatchParams::apply(FIELD_MANAGER).force();
    match api.patch(name, &params, &Patch::Apply(body)).await {
        Err(kube::Error::Api(status)) if status.code == 404 => Err(Error::Unusable(format!(
            "spec.monitoring: the {kind} CRD is missing; install the Prometheus Operator"
        ))),
        applied => applied.doing(format!("applying {kind} {name} for spec.monitoring")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{Api, failure};

    /// Reconciles once and returns the writes. `owner` is the UID that owns both resources, if they
    /// exist.
    async fn writes(spec: Value, owner: Option<&'static str>) -> Vec<String> {
        writes_after(1, spec, owner).await
    }

    async fn writes_after(rounds: usize, spec: Value, owner: Option<&'static str>) -> Vec<String> {
        let cluster = json!({
            "apiVersion": "dmq.io/v1alpha1", "kind": "DmqMetadataCluster",
            "metadata": {"name": "meta", "namespace": "n", "uid": "ours"}, "spec": spec,
        });
        let object = Arc::new(serde_json::from_value(cluster.clone()).unwrap());
        let api = Api::new(move |sent| match (sent.method.as_str(), owner) {
            _ if sent.path.contains("dmq.io") => (200, cluster.clone()),
            ("GET", None) => failure(404, "NotFound"),
            _ => (
                200,
                json!({"metadata": {"ownerReferences": [{"uid": owner}]}}),
            ),
        });
        let context = Arc::new(api.context().0);
        for _ in 0..rounds {
            reconcile(Arc::clone(&object), Arc::clone(&context))
                .await
                .unwrap();
        }
        let sent = api.sent().into_iter().filter(|sent| sent.method != "GET");
        sent.map(|sent| format!("{} {}", sent.method, sent.path.split('/').nth(6).unwrap()))
            .collect()
    }

    #[tokio::test]
    async fn monitoring_resources_follow_the_spec() {
        assert_eq!(
            writes(json!({"monitoring": {}}), None).await,
            ["PATCH podmonitors", "PATCH prometheusrules"]
        );
        assert_eq!(
            writes(json!({"monitoring": {}, "hibernate": true}), Some("ours")).await,
            ["PATCH podmonitors", "DELETE prometheusrules"]
        );
        assert_eq!(
            writes(json!({}), Some("ours")).await,
            ["DELETE podmonitors", "DELETE prometheusrules"]
        );
        assert!(
            writes(json!({"monitoring": {}, "suspend": true}), None)
                .await
                .is_empty()
        );
    }

    #[tokio::test]
    async fn unchanged_monitoring_resources_are_not_applied_again() {
        assert_eq!(
            writes_after(3, json!({"monitoring": {}}), Some("ours")).await,
            ["PATCH podmonitors", "PATCH prometheusrules"]
        );
    }

    #[tokio::test]
    async fn resources_with_another_owner_are_not_modified() {
        assert!(writes(json!({}), Some("theirs")).await.is_empty());
        assert_eq!(
            writes(json!({"monitoring": {}}), Some("theirs")).await,
            ["POST events"; 2]
        );
    }
}
