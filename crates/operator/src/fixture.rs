//! Test fixtures: a fake Kubernetes API server and an observed quorum.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use http::{Request, Response};
use http_body_util::BodyExt as _;
use kube::client::Body;
use serde_json::{Value, json};
use tokio::sync::mpsc;

use crate::context::Context;
use crate::context::metrics::Metrics;
use crate::convert;
use crate::desired::Size;
use crate::key::Key;
use crate::member_client::MemberClient;
use crate::observe::{Observation, OwnedResources};
use crate::observed::{CreateOnce, Observed, StatefulSet};
use crate::settings::{Egress, Settings};

/// Returns a client whose timeouts a busy machine does not reach.
pub(crate) fn patient_client() -> MemberClient {
    let mut client = MemberClient::new().unwrap();
    (client.request_timeout, client.grace) = (Duration::from_mins(5), Duration::from_mins(5));
    client
}

/// A recorded request.
#[derive(Clone, Debug)]
pub(crate) struct ApiRequest {
    pub(crate) method: String,
    pub(crate) path: String,
    pub(crate) query: String,
    pub(crate) body: Value,
}

impl ApiRequest {
    pub(crate) fn is(&self, method: &str, path: &str) -> bool {
        self.method == method && self.path == path
    }

    pub(crate) fn is_forced_apply(&self) -> bool {
        self.method == "PATCH"
            && self.query.contains("force=true")
            && self.query.contains("fieldManager=dmq-operator")
    }
}

type Handler = dyn Fn(&ApiRequest) -> (u16, Value) + Send + Sync;

/// A fake API server that records each request and responds through a closure.
pub(crate) struct Api {
    handler: Arc<Handler>,
    sent: Arc<Mutex<Vec<ApiRequest>>>,
}

impl Api {
    pub(crate) fn new(
        handler: impl Fn(&ApiRequest) -> (u16, Value) + Send + Sync + 'static,
    ) -> Self {
        Self {
            handler: Arc::new(handler),
            sent: Arc::default(),
        }
    }

    /// Returns the requests received since the last call.
    pub(crate) fn sent(&self) -> Vec<ApiRequest> {
        std::mem::take(&mut self.sent.lock().unwrap())
    }

    pub(crate) fn context(&self) -> (Context, mpsc::Receiver<Key>) {
        let (handler, sent) = (Arc::clone(&self.handler), Arc::clone(&self.sent));
        let service = tower::service_fn(move |request: Request<Body>| {
            let (handler, sent) = (Arc::clone(&handler), Arc::clone(&sent));
            async move {
                let (head, body) = request.into_parts();
                let bytes = body.collect().await.unwrap().to_bytes();
                let arrived = ApiRequest {
                    method: head.method.to_string(),
                    path: head.uri.path().to_owned(),
                    query: head.uri.query().unwrap_or_default().to_owned(),
                    body: serde_json::from_slice(&bytes).unwrap_or_default(),
                };
                let (status, body) = handler(&arrived);
                sent.lock().unwrap().push(arrived);
                let body = Body::from(body.to_string().into_bytes());
                Ok::<_, std::io::Error>(Response::builder().status(status).body(body).unwrap())
            }
        });
        Context::new(
            kube::Client::new(service, "n"),
            Arc::new(settings()),
            Arc::new(patient_client()),
            Arc::new(Metrics::default()),
            "operator-0",
            "dmq-system/dmq-operator".to_owned(),
        )
    }
}

/// Builds a Kubernetes `Status` error response.
pub(crate) fn failure(code: u16, reason: &str) -> (u16, Value) {
    let body = json!({
        "apiVersion": "v1", "kind": "Status", "status": "Failure", "message": "no", "reason": reason, "code": code,
    });
    (code, body)
}

pub(crate) fn pod(ordinal: usize, ready: bool) -> Value {
    let ready = if ready { "True" } else { "False" };
    json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {
            "name": format!("meta-{ordinal}"), "namespace": "n", "uid": format!("uid-{ordinal}"),
            "resourceVersion": format!("1{ordinal}"), "creationTimestamp": "2026-11-23T07:00:00Z",
            "ownerReferences": [
                {"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "meta", "uid": "set", "controller": true},
            ],
        },
        "spec": {"containers": []},
        "status": {"conditions": [
            {"type": "Ready", "status": ready, "lastTransitionTime": "2026-11-23T07:00:00Z"},
        ]},
    })
}

/// Builds a Secret with the given keys and values.
pub(crate) fn secret(data: &[(&str, &str)]) -> k8s_openapi::api::core::v1::Secret {
    let (cluster, settings) = (dmq_crd::DmqMetadataCluster::default(), settings());
    crate::desired::Desired::new(&cluster, &settings, "").secret("mine".to_owned(), data)
}

fn settings() -> Settings {
    Settings {
        image_repository: "registry.example/dmq-metadata".to_owned(),
        omit_user_ids: false,
        postgres_image: "postgres:15".to_owned(),
        operator_image: "registry.example/dmq-operator:0.1.0".to_owned(),
        cluster_domain: "cluster.local".to_owned(),
        version: "0.7.0".to_owned(),
        operator_namespace: "dmq-system".to_owned(),
        egress: Egress::default(),
    }
}

/// Builds an observation of a three-pod quorum with the given pod readiness.
pub(crate) fn observation(ready: [bool; 3]) -> Observation {
    let cluster = serde_json::from_value(json!({
        "apiVersion": "dmq.io/v1alpha1", "kind": "DmqMetadataCluster",
        "metadata": {
            "name": "meta", "namespace": "n", "uid": "0195d1a2-0000-4000-8000-000000000001", "resourceVersion": "100",
        },
        "spec": {},
    }));
    let pods: Vec<_> = (0..3)
        .map(|ordinal| serde_json::from_value(pod(ordinal, ready[ordinal])).unwrap())
        .collect();
    let observed = Observed {
        cluster: Arc::new(cluster.unwrap()),
        settings: Arc::new(settings()),
        now: "2026-11-23T08:00:00Z".parse().unwrap(),
        identity: CreateOnce::Absent,
        voters: CreateOnce::Absent,
        recovery: None,
        token: true,
        security: crate::observed::Security::default(),
        stateful_set: Some(StatefulSet {
            uid: "set".to_owned(),
            replicas: 3,
            generation: 1,
            observed_generation: 1,
            update_revision: None,
            claim_sizes: BTreeMap::new(),
            terminating: false,
            applied: true,
            template_change: None,
        }),
        pods: convert::pods(&pods, "set"),
        k8s_nodes: BTreeMap::new(),
        tasks: BTreeMap::new(),
        refused: BTreeMap::new(),
        claims: BTreeMap::new(),
        restore_from: None,
        newest_backup: None,
        needs_retention: false,
        invalid: Vec::new(),
        conflicts: Vec::new(),
        missing: Vec::new(),
        members: BTreeMap::new(),
        leader: None,
    };
    Observation {
        size: Size::of_voters(3),
        state: observed,
        resources: OwnedResources::default(),
        claims: Vec::new(),
        mounted: std::collections::BTreeSet::new(),
        lost_restart_annotation: None,
        defaults: crate::desired::Defaults::default(),
        all_forward: false,
        token: None,
        secrets: crate::observe::Secrets::default(),
        access: crate::access::Access::default(),
        member_client: Arc::new(patient_client()),
        urls: BTreeMap::new(),
    }
}
