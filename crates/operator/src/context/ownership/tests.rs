//! Tests for choosing the managing operator from the status and Lease renewals.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use serde_json::json;

use super::legacy::{OLDER_OPERATOR, RECHECK_INTERVAL};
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

#[test]
fn older_operator_is_detected_when_it_clears_the_status_field() {
    let ownership = Ownership::default();
    let began = Instant::now();
    let check = |uid: &str, names_this: bool, after: Duration| {
        ownership.earlier_version(&key(), Some(uid.to_owned()), names_this, began + after)
    };
    let second = Duration::from_secs(1);
    assert_eq!(
        check("u", false, Duration::ZERO),
        None,
        "no operator manages the resource yet"
    );
    assert_eq!(check("u", true, second), None);
    assert_eq!(
        check("u", false, 2 * second),
        Some(newly_detected(OLDER_OPERATOR))
    );
    let known = check("u", false, 3 * second).unwrap();
    assert!(!known.is_new);
    assert_eq!(check("u", false, 2 * second + RECHECK_INTERVAL), None);
    // A recreated resource starts without `status.operator`.
    assert_eq!(check("u", true, second), None);
    assert_eq!(check("v", false, 2 * second), None);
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
