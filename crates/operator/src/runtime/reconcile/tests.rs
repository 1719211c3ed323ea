//! Tests full reconciles against a fake API server.

mod at_rest;

use serde_json::{Value, json};

use super::*;
use crate::fixture::{Api, ApiRequest, failure};

fn object(status: &Value) -> Value {
    json!({
        "apiVersion": "dmq.io/v1alpha1", "kind": "DmqMetadataCluster",
        "metadata": {
            "name": "meta", "namespace": "n", "uid": "0195d1a2-0000-4000-8000-000000000001", "resourceVersion": "100",
            "generation": 1, "creationTimestamp": "2026-11-23T07:00:00Z",
        },
        "spec": {}, "status": status,
    })
}

fn guarded(object: Value) -> Arc<Guarded> {
    Arc::new(serde_json::from_value(object).unwrap())
}

/// Returns a fake API server that contains only this custom resource.
fn api_with_only(object: Value) -> Api {
    Api::new(move |sent| match sent.method.as_str() {
        "GET" if sent.path.ends_with("/dmqmetadataclusters/meta") => (200, object.clone()),
        "GET" if sent.query.contains("labelSelector") => (
            200,
            json!({"apiVersion": "v1", "kind": "List", "metadata": {}, "items": []}),
        ),
        "GET" => failure(404, "NotFound"),
        "PATCH" => {
            let mut written = object.clone();
            written["status"] = sent.body["status"].clone();
            (200, written)
        }
        _ => (201, sent.body.clone()),
    })
}

fn writes(api: &Api) -> Vec<ApiRequest> {
    let mut sent = api.sent();
    sent.retain(|sent| sent.method != "GET");
    sent
}

#[tokio::test]
async fn new_resource_gets_its_status_and_identity_first() {
    let api = api_with_only(object(&json!({})));
    let (context, _triggers) = api.context();
    reconcile(guarded(object(&json!({}))), Arc::new(context))
        .await
        .unwrap();
    let writes = writes(&api);
    let status = "/apis/dmq.io/v1alpha1/namespaces/n/dmqmetadataclusters/meta/status";
    assert!(writes[0].is("PATCH", status), "{:?}", writes[0]);
    assert_eq!(writes[0].body["metadata"]["resourceVersion"], "100");
    assert!(writes[1].is("POST", "/api/v1/namespaces/n/configmaps"));
    assert_eq!(writes[1].body["data"]["secureDefaults"], "true");
    assert_eq!(writes[1].body["metadata"]["name"], "meta-identity-1");
    assert_eq!(
        writes[1].body["data"]["clusterUid"],
        "0195d1a2-0000-4000-8000-000000000001"
    );
    let made = |kind: &str| writes.iter().any(|sent| sent.body["kind"] == kind);
    assert!(
        !made("StatefulSet"),
        "the StatefulSet must wait for the identity"
    );
}

#[tokio::test]
async fn unchanged_status_is_not_written() {
    let backed_up = |status: &Value| {
        let mut object = object(status);
        object["spec"] = json!({"backup": {}});
        object
    };
    let new = backed_up(&json!({}));
    let api = api_with_only(new.clone());
    let (context, _triggers) = api.context();
    let context = Arc::new(context);
    reconcile(guarded(new), Arc::clone(&context)).await.unwrap();
    let mut stored = backed_up(&writes(&api)[0].body["status"]);
    // Meanwhile, the backup controller has added its condition.
    let conditions = stored["status"]["conditions"].as_array_mut().unwrap();
    conditions.push(json!({
        "type": "BackupHealthy", "status": "True", "reason": "BackupCompleted", "message": "",
        "lastTransitionTime": "2026-11-23T07:00:00Z",
    }));
    let api = api_with_only(stored.clone());
    let (context, _triggers) = api.context();
    reconcile(guarded(stored), Arc::new(context)).await.unwrap();
    let writes = writes(&api);
    assert!(
        !writes.iter().any(|sent| sent.path.ends_with("/status")),
        "{writes:?}"
    );
}

/// Reconciles this spec for a quorum that 0.6.0 created, and returns the writes.
async fn reconcile_older_quorum(spec: Value) -> Vec<ApiRequest> {
    let mut resource = object(&json!({}));
    resource["spec"] = spec;
    let stored = resource.clone();
    let identity = json!({
        "apiVersion": "v1", "kind": "ConfigMap", "immutable": true,
        "metadata": {"name": "meta-identity-1", "namespace": "n", "uid": "identity", "resourceVersion": "7"},
        "data": {
            "clusterId": "orders", "incarnation": "1", "clusterDomain": "kept.example",
            "clusterUid": "0195d1a2-0000-4000-8000-000000000001",
        },
    });
    let api = Api::new(move |sent| match sent.method.as_str() {
        "GET" if sent.path.ends_with("/dmqmetadataclusters/meta") => (200, stored.clone()),
        "GET" if sent.path.ends_with("/configmaps/meta-identity-1") => (200, identity.clone()),
        "GET" if sent.query.contains("labelSelector") => (
            200,
            json!({"apiVersion": "v1", "kind": "List", "metadata": {}, "items": []}),
        ),
        "GET" => failure(404, "NotFound"),
        "PATCH" if sent.path.ends_with("/status") => {
            let mut written = stored.clone();
            written["status"] = sent.body["status"].clone();
            (200, written)
        }
        _ => (201, sent.body.clone()),
    });
    let (context, _triggers) = api.context();
    let _ = reconcile(guarded(resource), Arc::new(context)).await;
    writes(&api)
}

#[tokio::test]
async fn older_open_quorum_is_neither_changed_nor_closed() {
    let writes = reconcile_older_quorum(json!({})).await;
    let status = writes[0].body["status"].to_string();
    assert!(status.contains("Set spec.insecure to true"), "{status}");
    for sent in &writes {
        let name = sent.body["metadata"]["name"].as_str().unwrap_or_default();
        let is_report = sent.path.ends_with("/status") || sent.path.ends_with("/events");
        assert!(is_report || name.contains("peers"), "{}", sent.path);
    }
}

#[tokio::test]
async fn changed_cluster_domain_does_not_change_host_names() {
    let writes = reconcile_older_quorum(json!({"insecure": true})).await;
    let file = writes
        .iter()
        .find(|sent| sent.path.contains("/configmaps/meta-config-"))
        .and_then(|sent| sent.body["data"]["node.yaml"].as_str());
    let file = file.unwrap_or_else(|| panic!("{writes:?}"));
    assert!(
        file.contains("meta-0.meta-raft.n.svc.kept.example"),
        "{file}"
    );
    assert!(!file.contains("cluster.local"), "{file}");
}

#[tokio::test]
async fn deleted_resource_is_not_requeued() {
    let api = Api::new(|sent| {
        if sent.query.contains("labelSelector") {
            return (
                200,
                json!({"apiVersion": "v1", "kind": "List", "metadata": {}, "items": []}),
            );
        }
        failure(404, "NotFound")
    });
    let (context, _triggers) = api.context();
    let next = reconcile(guarded(object(&json!({}))), Arc::new(context)).await;
    assert_eq!(next.unwrap(), Next::await_change());
    assert!(writes(&api).is_empty());
}

#[tokio::test]
async fn unparsable_resource_only_gets_an_event() {
    let api = Api::new(|sent| (201, sent.body.clone()));
    let (context, _triggers) = api.context();
    let mut broken = object(&json!({}));
    broken["spec"] = json!({"replicas": "three"});
    let error = reconcile(guarded(broken), Arc::new(context)).await;
    assert_eq!(error.unwrap_err().reason(), "unusable");
    let sent = api.sent();
    assert_eq!(sent.len(), 1);
    assert!(sent[0].is("POST", "/apis/events.k8s.io/v1/namespaces/n/events"));
    assert_eq!(sent[0].body["reason"], "InvalidSpec");
}

#[tokio::test]
async fn api_errors_back_off_and_conflicts_retry_quickly() {
    let api = Api::new(|_| failure(403, "Forbidden"));
    let (context, _triggers) = api.context();
    let context = Arc::new(context);
    let object = guarded(object(&json!({})));
    let error = reconcile(Arc::clone(&object), Arc::clone(&context))
        .await
        .unwrap_err();
    assert_eq!(error.reason(), "forbidden");
    let first = on_error(Arc::clone(&object), &error, Arc::clone(&context));
    assert_ne!(
        first,
        on_error(Arc::clone(&object), &error, Arc::clone(&context))
    );
    let conflict = Error::Changed(String::new());
    let key = Key::of(object.as_ref());
    context.quorums.with(&key, |quorum| quorum.backoff.reset());
    let soon = Next::requeue(Duration::from_millis(100));
    assert_eq!(on_error(object, &conflict, context), soon);
}

#[tokio::test]
async fn resource_managed_by_another_operator_only_gets_an_event() {
    let theirs = object(&json!({"operator": "other/dmq-operator"}));
    let stored = theirs.clone();
    let lease = json!({
        "apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
        "metadata": {"name": "dmq-operator", "resourceVersion": "1"}, "spec": {"leaseDurationSeconds": 10},
    });
    let api = Api::new(move |sent| match sent.method.as_str() {
        "GET" if sent.path.ends_with("/dmqmetadataclusters/meta") => (200, stored.clone()),
        "GET" if sent.path.ends_with("/namespaces/other/leases/dmq-operator") => {
            (200, lease.clone())
        }
        "GET" if sent.query.contains("labelSelector") => (
            200,
            json!({"apiVersion": "v1", "kind": "List", "metadata": {}, "items": []}),
        ),
        "GET" => failure(404, "NotFound"),
        _ => (201, sent.body.clone()),
    });
    let (context, _triggers) = api.context();
    let context = Arc::new(context);
    for events in [1, 0] {
        let next = reconcile(guarded(theirs.clone()), Arc::clone(&context)).await;
        assert_eq!(next.unwrap(), Next::requeue(IDLE));
        let writes = writes(&api);
        assert_eq!(writes.len(), events, "{writes:?}");
        assert!(
            writes
                .iter()
                .all(|sent| sent.body["reason"] == "AnotherOperatorActs")
        );
    }
}

/// Builds a node's quorum response in which `meta-1` has just been elected and has not heard from
/// `meta-0`.
fn quorum_response(id: u32) -> Value {
    let voters = [1, 2, 3].map(|voter| {
        json!({
            "id": voter, "directoryId": uuid::Uuid::from_u128(voter), "matchedIndex": if voter == 1 { 0 } else { 42 },
            "lag": if voter == 1 { 42 } else { 0 }, "lastContactMs": 30, "receivingSnapshot": false, "stopping": false,
        })
    });
    json!({
        "clusterId": "c", "incarnation": "1", "nodeId": id, "directoryId": uuid::Uuid::from_u128(id.into()),
        "state": if id == 2 { "LEADER" } else { "FOLLOWER" }, "leaderId": 2, "leaderUrl": null, "term": 4,
        "commitIndex": 42, "lastIndex": 42, "durableIndex": 42, "appliedIndex": 42, "logStartIndex": 0,
        "projection": {"index": 42, "lag": 0, "healthy": true, "stopped": false},
        "membershipIndex": 1, "committedMembershipIndex": 1, "voters": voters, "observers": [],
        "maxFollowerLag": null, "maxFollowerLagTimeMs": null, "transferringTo": null,
        "ready": true, "stopping": false, "alarms": [],
        "lastTerm": 1, "security": dmq_api::rest::security::SecurityResponse::default(), "nodes": [],
    })
}

fn node(id: u32) -> axum::Router {
    let controller = json!({
        "isLeader": id == 2, "leaderId": 2, "leaderUrl": null, "term": 4, "state": "FOLLOWER", "nodeId": id,
        "clusterId": "c", "incarnation": "1", "commitIndex": 42, "appliedIndex": 42, "projectedIndex": 42,
        "featureLevel": 1, "version": "0.7.0", "alarms": [],
        "controllerId": null, "controllerUrl": null, "controllerTerm": 4, "timestamp": 0,
    });
    let json = |body: Value| axum::routing::get(async move || axum::Json(body));
    let prefix = dmq_api::rest::PREFIX;
    axum::Router::new()
        .route(&format!("{prefix}/quorum"), json(quorum_response(id)))
        .route(&format!("{prefix}/controller"), json(controller))
}

/// The pods share a port, and macOS has only one IPv4 loopback address. So `meta-1` and `meta-2`
/// have two spellings of that address, and nothing listens on that of `meta-0`.
const POD_IPS: [&str; 3] = ["::1", "127.0.0.1", "::ffff:127.0.0.1"];

/// Starts fakes for `meta-1` and `meta-2`, selected by the `Host` header. Returns their port.
async fn two_of_three_nodes() -> u16 {
    use tower::ServiceExt as _;
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let both = axum::Router::new().fallback(move |request: axum::extract::Request| {
        let is_second = request.headers()["host"] == address.to_string().as_str();
        node(if is_second { 2 } else { 3 }).oneshot(request)
    });
    tokio::spawn(async move { axum::serve(listener, both).await });
    address.port()
}

/// The Kubernetes node that hosted both the operator leader and the controller has just failed. All
/// pods still appear Ready, and the stored status is stale.
#[tokio::test]
async fn first_reconcile_after_failover_reports_the_live_state() {
    let port = two_of_three_nodes().await;
    let mut stored = object(&json!({
        "phase": "Running", "term": 3, "voters": 3, "healthyVoters": 3, "failuresTolerated": 1, "currentRevision": "r",
        "leader": {"id": 1, "podName": "meta-0", "endpoint": "http://meta-0", "since": "2026-11-23T07:00:00Z"},
    }));
    stored["spec"] = json!({"service": {"restPort": port}});
    let object = stored.clone();
    let pods: Vec<Value> = (0..3)
        .map(|ordinal| {
            let mut pod = crate::fixture::pod(ordinal, true);
            pod["status"]["podIP"] = json!(POD_IPS[ordinal]);
            pod
        })
        .collect();
    let set = json!({
        "apiVersion": "apps/v1", "kind": "StatefulSet",
        "metadata": {"name": "meta", "namespace": "n", "uid": "set", "resourceVersion": "5", "generation": 1},
        "spec": {"replicas": 3, "serviceName": "meta-raft", "selector": {}, "template": {}},
        "status": {"replicas": 3, "observedGeneration": 1, "updateRevision": "r"},
    });
    let list = |items: &[Value]| json!({"apiVersion": "v1", "kind": "List", "metadata": {}, "items": items});
    let (pods, nothing) = (list(&pods), list(&[]));
    let api = Api::new(
        move |sent| match (sent.method.as_str(), sent.path.as_str()) {
            ("GET", path) if path.ends_with("/dmqmetadataclusters/meta") => (200, object.clone()),
            ("GET", path) if path.ends_with("/statefulsets/meta") => (200, set.clone()),
            ("GET", path) if path.ends_with("/pods") => (200, pods.clone()),
            ("GET", _) if !sent.query.is_empty() => (200, nothing.clone()),
            ("GET", _) => failure(404, "NotFound"),
            ("PATCH", path) if path.ends_with("/status") => (200, object.clone()),
            _ => (201, sent.body.clone()),
        },
    );
    let (context, _triggers) = api.context();
    let _ = reconcile(guarded(stored), Arc::new(context)).await;
    let first = writes(&api).remove(0);
    let status = &first.body["status"];
    assert!(first.path.ends_with("/status"), "{first:?}");
    assert_eq!(status["leader"]["podName"], "meta-1", "{status:#}");
    let numbers = ["term", "healthyVoters", "failuresTolerated"].map(|key| status[key].as_i64());
    assert_eq!(numbers, [Some(4), Some(2), Some(0)], "{status:#}");
    let silent = status["members"][0]["message"].as_str().unwrap();
    assert!(silent.contains("or the operator"), "{silent}");
}
