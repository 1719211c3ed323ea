//! Tests for choosing the managing operator from the status and Lease renewals.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use serde_json::json;

use super::*;
use crate::fixture::{Api, failure};

fn key() -> Key {
    Key {
        namespace: "n".to_owned(),
        name: "meta".to_owned(),
    }
}

fn lease(version: u32) -> Lease {
    let value = json!({"metadata": {"resourceVersion": version.to_string()}, "spec": {"leaseDurationSeconds": 10}});
    serde_json::from_value(value).unwrap()
}

fn object(operator: Option<&str>) -> DmqMetadataCluster {
    let value = json!({
        "apiVersion": "dmq.io/v1alpha1", "kind": "DmqMetadataCluster",
        "metadata": {"name": "meta", "namespace": "n", "uid": "u"}, "spec": {}, "status": {"operator": operator},
    });
    serde_json::from_value(value).unwrap()
}

fn newly_detected(name: &str) -> OtherOperator {
    OtherOperator {
        name: name.to_owned(),
        is_new: true,
    }
}

#[test]
fn unrenewed_lease_expires_after_duration_plus_grace() {
    let ownership = Ownership::default();
    let (began, second) = (Instant::now(), Duration::from_secs(1));
    let lives =
        |lease: Option<&Lease>, after: Duration| ownership.is_renewed("a/b", lease, began + after);
    assert!(lives(Some(&lease(1)), Duration::ZERO));
    assert!(lives(Some(&lease(1)), 39 * second));
    assert!(lives(Some(&lease(2)), 39 * second), "renewed");
    assert!(lives(Some(&lease(2)), 78 * second));
    assert!(!lives(Some(&lease(2)), 79 * second));
    assert!(!lives(None, 79 * second), "the Lease was deleted");
    assert!(
        lives(Some(&lease(2)), 79 * second),
        "the Lease was recreated"
    );
}

#[tokio::test]
async fn other_helm_release_keeps_ownership_while_its_lease_exists() {
    let present = Arc::new(AtomicU32::new(1));
    let there = Arc::clone(&present);
    let api = Api::new(move |sent| {
        assert!(sent.is(
            "GET",
            "/apis/coordination.k8s.io/v1/namespaces/other/leases/op"
        ));
        match there.load(Ordering::Relaxed) {
            0 => failure(404, "NotFound"),
            version => (200, json!(lease(version))),
        }
    });
    let (context, _triggers) = api.context();
    let check = async |operator: Option<&str>| {
        let (client, release) = (&context.client, &context.release);
        let (key, object) = (key(), object(operator));
        let found = context.ownership.other(client, release, &key, &object);
        found.await.unwrap()
    };
    assert_eq!(check(None).await, None);
    assert_eq!(check(Some(&context.release)).await, None);
    assert!(api.sent().is_empty());
    assert_eq!(
        check(Some("other/op")).await,
        Some(newly_detected("other/op"))
    );
    assert!(!check(Some("other/op")).await.unwrap().is_new);
    present.store(0, Ordering::Relaxed);
    assert_eq!(check(Some("other/op")).await, None, "the Lease was deleted");
}
