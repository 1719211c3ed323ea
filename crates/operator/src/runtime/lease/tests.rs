//! Tests for detecting the loss of the Lease.

use serde_json::{Value, json};

use super::*;
use crate::fixture::Api;

/// Generous enough for a loaded machine. Only a failing test reaches it.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Returns a fake API server with a Lease held by `holder` and a watch that sends no events.
fn held_by(holder: &'static str) -> Api {
    Api::new(move |sent| {
        let items = if sent.query.contains("watch=true") {
            return (200, Value::String(String::new()));
        } else {
            json!([{
                "apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": {"name": "l", "resourceVersion": "1"},
                "spec": {"holderIdentity": holder, "renewTime": "2026-11-23T07:00:00.000000Z"},
            }])
        };
        let list = json!({
            "apiVersion": "coordination.k8s.io/v1", "kind": "LeaseList", "metadata": {"resourceVersion": "1"}, "items": items,
        });
        (200, list)
    })
}

/// Returns a Lease held by this replica, and the manager's end of its channel.
fn lease(api: &Api) -> (Lease, watch::Sender<bool>) {
    let (manager, holds) = watch::channel(true);
    let (context, _triggers) = api.context();
    let lease = Lease {
        settings: Settings {
            name: "l".to_owned(),
            namespace: "n".to_owned(),
            identity: "me".to_owned(),
            duration: Duration::from_secs(3),
        },
        client: context.client,
        holds,
        renewing: tokio::spawn(std::future::pending()),
    };
    (lease, manager)
}

async fn lost(lease: &mut Lease) -> String {
    timeout(TIMEOUT, lease.lost()).await.unwrap()
}

#[tokio::test]
async fn lease_is_lost_when_another_replica_holds_it() {
    let (mut lease, _manager) = lease(&held_by("you"));
    assert_eq!(lost(&mut lease).await, "the lease is held by 'you'");
}

#[tokio::test]
async fn lease_is_lost_before_expiry_without_renewals() {
    let (mut lease, _manager) = lease(&held_by("me"));
    let began = Instant::now();
    assert_eq!(lost(&mut lease).await, "no renewal observed for 2s");
    assert!(began.elapsed() >= Duration::from_secs(2));
}

#[tokio::test]
async fn lease_is_lost_when_the_manager_gives_up() {
    for held in [Some(false), None] {
        let (mut lease, manager) = lease(&held_by("me"));
        match held {
            Some(held) => manager.send(held).unwrap(),
            None => drop(manager),
        }
        assert_eq!(
            lost(&mut lease).await,
            "the lease manager reported the loss"
        );
    }
}

#[test]
fn empty_holder_identity_means_no_holder() {
    let holder_of = |spec: Value| {
        let object: Object = serde_json::from_value(json!({"metadata": {}, "spec": spec})).unwrap();
        holder(&object).map(str::to_owned)
    };
    assert_eq!(holder_of(json!({})), None);
    assert_eq!(holder_of(json!({"holderIdentity": ""})), None);
    assert_eq!(
        holder_of(json!({"holderIdentity": "a"})).as_deref(),
        Some("a")
    );
}
