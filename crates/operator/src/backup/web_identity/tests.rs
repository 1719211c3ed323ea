//! Tests web identities against a fake API server, STS and store. `tests/s3` uses a real
//! STS.

use std::future::pending;
use std::sync::Arc;

use futures::FutureExt as _;
use serde_json::json;

use super::*;
use crate::backup::Backups;
use crate::backup::fake_store::FakeStore;
use crate::backup::store::BackupTarget;
use crate::fixture::{self, ApiRequest, failure};

const ACCOUNT: &str = "/api/v1/namespaces/n/serviceaccounts/meta-metadata";
const ARN: &str = "arn:aws:iam::1:role/a+b";
const TOKEN: &str = "header.claims.signature";
const KEYS: &str = "<Credentials><AccessKeyId>ASIA</AccessKeyId><SessionToken>session\
                    </SessionToken><SecretAccessKey>key</SecretAccessKey></Credentials>";

/// Opens a backup of the quorum `meta`, whose ServiceAccount is owned by a resource of kind
/// `owner`. Also returns the requests to the API server.
async fn open(
    owner: &'static str,
    is_allowed: bool,
    sts: &FakeStore,
    store: &FakeStore,
) -> (Result<BackupTarget, Error>, Vec<ApiRequest>) {
    let api = fixture::Api::new(move |sent| {
        if sent.is("GET", ACCOUNT) {
            let owner = json!({"apiVersion": "v1", "kind": owner, "name": "meta", "uid": "u"});
            (200, json!({"metadata": {"ownerReferences": [owner]}}))
        } else if is_allowed {
            let status = json!({"token": TOKEN, "expirationTimestamp": "2026-12-21T03:00:00Z"});
            (201, json!({"spec": sent.body["spec"], "status": status}))
        } else {
            failure(403, "Forbidden")
        }
    });
    let (mut context, _triggers) = api.context();
    Arc::make_mut(&mut context.settings).egress.sts_endpoint = Some(sts.url.clone());
    let stop = pending().boxed().shared();
    let backups = Backups::new(context.client, context.settings, String::new(), stop);
    let backup = json!({
        "metadata": {"name": "now", "namespace": "n", "uid": "u"}, "spec": {"clusterName": "meta"},
    });
    let backup = serde_json::from_value(backup).unwrap();
    let s3 = json!({"bucket": "dmq", "endpoint": store.url, "webIdentity": {"roleArn": ARN}});
    let destination = serde_json::from_value(json!({"s3": s3})).unwrap();
    let target = BackupTarget::of(&backups, &backup, &destination).await;
    (target, api.sent())
}

#[tokio::test]
async fn token_of_the_quorums_service_account_goes_only_to_sts() {
    let sts = FakeStore::start(|_| Some((200, KEYS))).await;
    let store = FakeStore::start(|_| None).await;
    let (target, sent) = open("DmqMetadataCluster", true, &sts, &store).await;
    target.unwrap().delete().await.unwrap();

    assert!(sent[1].is("POST", &format!("{ACCOUNT}/token")), "{sent:?}");
    let spec = json!({"audiences": ["sts.amazonaws.com"], "expirationSeconds": 600});
    assert_eq!(sent[1].body["spec"], spec);
    let exchange = sts.received().pop().unwrap();
    assert_eq!(exchange.line, "POST /");
    let form = String::from_utf8(exchange.body).unwrap();
    assert!(
        form.contains("&RoleArn=arn%3Aaws%3Aiam%3A%3A1%3Arole%2Fa%2Bb&"),
        "{form}"
    );
    assert!(
        form.ends_with(&format!("&WebIdentityToken={TOKEN}")),
        "{form}"
    );
    let received = store.received();
    assert_eq!(received[0].headers["x-amz-security-token"], "session");
    assert!(!format!("{received:?}").contains(TOKEN), "{received:?}");
}

#[tokio::test]
async fn web_identity_needs_an_owned_service_account_and_a_role() {
    let server = FakeStore::start(|_| Some((200, KEYS))).await;
    for (owner, is_allowed, requests, expected) in [
        (
            "Deployment",
            true,
            1,
            "is not owned by DmqMetadataCluster meta",
        ),
        (
            "DmqMetadataCluster",
            false,
            2,
            "create on serviceaccounts/token",
        ),
    ] {
        let (target, sent) = open(owner, is_allowed, &server, &server).await;
        let error = target.unwrap_err();
        assert!(error.is_permanent(), "{error}");
        assert!(error.to_string().contains(expected), "{error}");
        assert_eq!(sent.len(), requests, "{sent:?}");
    }
    assert!(server.received().is_empty());
}

#[tokio::test]
async fn sts_rejection_is_reported_without_the_token() {
    const DENIED: &str = "<Code>AccessDenied</Code><Message>Bad header.claims.signature</Message>";
    let sts = FakeStore::start(|_| Some((403, DENIED))).await;
    let (target, _) = open("DmqMetadataCluster", true, &sts, &sts).await;
    let error = target.unwrap_err();
    assert!(error.is_permanent(), "{error}");
    assert_eq!(
        error.to_string(),
        format!("failed to assume role {ARN}: 403 Forbidden: AccessDenied: Bad [redacted]")
    );
}

#[test]
fn region_cannot_select_a_host_other_than_sts() {
    let endpoint = |region: &str| Role { arn: ARN, region }.endpoint(&Egress::default());
    for region in ["us-east-1", "us-gov-west-1", "ap-southeast-12"] {
        let expected = format!("https://sts.{region}.amazonaws.com");
        assert_eq!(endpoint(region), Ok(expected));
    }
    for region in [
        "s3",
        "s3-us-west-2",
        "s3-website-us-east-1",
        "compute-1",
        "a.b-c-1",
        "--1",
    ] {
        assert!(endpoint(region).is_err(), "{region}");
    }
}
