//! Tests for destination credentials, file locations and the requests sent to S3.

use object_store::aws::AmazonS3ConfigKey;
use serde_json::{Value, json};

use super::*;
use crate::backup::fake_store::{FakeStore, KEYS};

/// An RSA key generated for these tests.
const KEY: &str = include_str!("../../../testdata/service-account.pem");

fn open(destination: &Value, secret: Option<&[(&str, &str)]>) -> Result<BackupTarget, String> {
    let destination = serde_json::from_value(destination.clone()).unwrap();
    let secret = secret.map(|values| {
        let data = values.iter().map(|(key, value)| {
            let value = k8s_openapi::ByteString(value.as_bytes().to_vec());
            ((*key).to_owned(), value)
        });
        Secret {
            data: Some(data.collect()),
            ..Secret::default()
        }
    });
    let egress = Egress::default();
    let opened = BackupTarget::open(&destination, secret.as_ref(), &egress, "meta-1.backup");
    opened.map_err(|error| {
        assert!(error.is_permanent(), "{error}");
        error.to_string()
    })
}

fn s3() -> Value {
    json!({"s3": {"bucket": "dmq", "prefix": "a/b", "credentialsSecretRef": {"name": "login"}}})
}

fn gcs() -> Value {
    json!({"gcs": {"bucket": "dmq", "credentialsSecretRef": {"name": "login"}}})
}

fn azure() -> Value {
    json!({"azure": {"account": "shop", "container": "dmq", "credentialsSecretRef": {"name": "login"}}})
}

#[tokio::test]
async fn backup_location_matches_destination_url() {
    let account = json!({"private_key": KEY, "private_key_id": "1", "client_email": "a@b"});
    let account = account.to_string();
    let target = |destination, secret: &[(&str, &str)]| open(&destination, Some(secret)).unwrap();
    let keys = [("accessKeyId", "id\n"), ("secretAccessKey", "key\n")];
    assert_eq!(target(s3(), &keys).location(), "s3://dmq/a/b/meta-1.backup");
    let google = target(gcs(), &[("key.json", &account)]);
    assert_eq!(google.location(), "gs://dmq/meta-1.backup");
    assert_eq!(
        target(azure(), &[("accountKey", "c2VjcmV0")]).location(),
        "https://shop.blob.core.windows.net/dmq/meta-1.backup"
    );
}

#[tokio::test]
async fn missing_secret_or_key_is_reported() {
    for (destination, secret, expected) in [
        (
            s3(),
            None,
            "destination.s3.credentialsSecretRef: Secret login does not exist",
        ),
        (
            s3(),
            Some(&[("accessKeyId", "id")][..]),
            "destination.s3.credentialsSecretRef: Secret login has no value for secretAccessKey",
        ),
        (
            gcs(),
            Some(&[]),
            "destination.gcs.credentialsSecretRef: Secret login has no value for key.json",
        ),
        (
            azure(),
            Some(&[]),
            "destination.azure.credentialsSecretRef: Secret login has no value for accountKey",
        ),
        (
            json!({}),
            None,
            "destination must set exactly one of s3, gcs, azure or claim",
        ),
    ] {
        assert_eq!(open(&destination, secret).unwrap_err(), expected);
    }
}

#[tokio::test]
async fn errors_and_debug_output_omit_secret_values() {
    for (destination, key, expected) in [
        (gcs(), "key.json", "not a valid service account key"),
        (azure(), "accountKey", "not a valid access key"),
    ] {
        for value in ["t0p-secret!", "{\"private_key\": \"t0p-secret!\"}"] {
            let error = open(&destination, Some(&[(key, value)])).unwrap_err();
            assert!(error.contains(expected), "{error}");
            assert!(!error.contains("t0p"), "{error}");
        }
    }
    let keys = [("accessKeyId", "id"), ("secretAccessKey", "t0p-secret!")];
    let target = open(&s3(), Some(&keys)).unwrap();
    assert!(!format!("{target:?}").contains("t0p"), "{target:?}");
}

#[tokio::test]
async fn store_error_has_the_location_status_and_message() {
    const DENIED: &str =
        "<Error><Code>AccessDenied</Code><Message>Key AKIA0000 is off.</Message></Error>";
    let store = FakeStore::start(|_| Some((403, DENIED))).await;
    let target = store.target(json!({}), &[("accessKeyId", "AKIA0000"), KEYS[1]]);
    let error = target.delete().await.unwrap_err();
    assert!(error.is_permanent());
    assert_eq!(
        error.to_string(),
        "s3://dmq/file: 403 Forbidden: AccessDenied: Key [redacted] is off"
    );
}

#[tokio::test]
async fn delete_does_not_need_the_bulk_api() {
    let store = FakeStore::start(|line| line.starts_with("POST").then_some((400, ""))).await;
    store.target(json!({}), &KEYS).delete().await.unwrap();
    assert_eq!(store.received()[0].line, "DELETE /dmq/file");
}

#[tokio::test]
async fn session_token_is_sent_only_if_the_secret_has_one() {
    let store = FakeStore::start(|_| None).await;
    let temporary = [KEYS[0], KEYS[1], ("sessionToken", "session\n")];
    for keys in [&temporary[..], &KEYS[..]] {
        store.target(json!({}), keys).delete().await.unwrap();
    }
    let received = store.received();
    assert_eq!(received[0].headers["x-amz-security-token"], "session");
    assert!(!received[1].headers.contains_key("x-amz-security-token"));
}

#[tokio::test]
async fn upload_checksums_add_the_header_that_object_lock_requires() {
    let store = FakeStore::start(|_| None).await;
    let target = store.target(json!({"uploadChecksums": true}), &KEYS);
    let mut upload = target.store().put_multipart(target.path()).await.unwrap();
    upload.put_part("few".into()).await.unwrap();
    let part = store.received().pop().unwrap();
    assert_eq!(part.body, b"few");
    assert_eq!(
        part.headers["x-amz-checksum-sha256"],
        "+pXlCAiC9SvUDMqy3unIjE0frXrRCT+ToO3Nj7QtK+4="
    );
}

/// Returns one setting of the client for a destination with these additional fields.
fn setting(mut s3: Value, key: AmazonS3ConfigKey) -> Result<Option<String>, Error> {
    s3["bucket"] = json!("dmq");
    s3["credentialsSecretRef"] = json!({"name": "login"});
    let builder = amazon_builder(&serde_json::from_value(s3).unwrap(), &Values(None))?;
    Ok(builder.get_config_value(&key))
}

#[test]
fn upload_checksums_are_on_by_default_only_for_amazon() {
    for (fields, expected) in [
        (json!({}), true),
        (json!({"uploadChecksums": false}), false),
        (json!({"endpoint": "http://localhost"}), false),
    ] {
        let checksum = setting(fields, AmazonS3ConfigKey::Checksum).unwrap();
        assert_eq!(checksum.is_some(), expected);
    }
}

#[test]
fn virtual_hosted_endpoint_starts_with_the_bucket() {
    let fields = json!({"endpoint": "https://localhost:9000", "virtualHosted": true});
    let endpoint = setting(fields, AmazonS3ConfigKey::Endpoint).unwrap();
    assert_eq!(endpoint.as_deref(), Some("https://dmq.localhost:9000"));
}

#[test]
fn endpoint_that_is_not_a_url_is_rejected() {
    for fields in [
        json!({"endpoint": "http://localhost:99999"}),
        json!({"endpoint": "http://127.0.0.1", "virtualHosted": true}),
        json!({"endpoint": "http://[::1]", "virtualHosted": true}),
    ] {
        let error = setting(fields, AmazonS3ConfigKey::Endpoint).unwrap_err();
        let error = error.to_string();
        assert!(error.starts_with("destination.s3.endpoint"), "{error}");
    }
}

/// Without explicit credentials, the clients would ask the instance metadata service. Opening a
/// target sends no request.
#[tokio::test]
async fn credentials_never_fall_back_to_instance_metadata() {
    for key in [
        AmazonS3ConfigKey::AccessKeyId,
        AmazonS3ConfigKey::SecretAccessKey,
    ] {
        assert!(setting(json!({}), key).unwrap().is_some());
    }
    for key in [" ", "{}", r#"{"type": "external_account"}"#] {
        let error = open(&gcs(), Some(&[("key.json", key)])).unwrap_err();
        assert!(error.contains("not a valid service account key"), "{error}");
    }
    let blank = open(&azure(), Some(&[("accountKey", " ")])).unwrap();
    assert!(format!("{blank:?}").contains("StaticCredentialProvider"));
}

#[tokio::test]
async fn credential_that_no_header_can_hold_is_rejected() {
    for key in ["accessKeyId", "sessionToken"] {
        for value in ["two\nlines", "“quoted”"] {
            let error = open(&s3(), Some(&[KEYS[0], KEYS[1], (key, value)])).unwrap_err();
            assert!(error.starts_with(&format!("{key} contains")), "{error}");
        }
    }
}

#[tokio::test]
async fn request_that_cannot_be_built_is_not_retried() {
    let mut destination = s3();
    destination["s3"]["bucket"] = json!("two words");
    destination["s3"]["endpoint"] = json!("http://127.0.0.1:1");
    let target = open(&destination, Some(&KEYS)).unwrap();
    let error = target.delete().await.unwrap_err();
    assert!(error.is_permanent(), "{error}");
    assert!(error.to_string().contains("bucket, region"), "{error}");
}
