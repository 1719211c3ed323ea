//! Copies from a fake node to a fake store. `tests/s3` uses a real node and store.

use axum::Router;
use axum::http::HeaderMap;
use axum::routing::get;
use dmq_api::client::Client;
use dmq_api::rest::{PREFIX, header};
use object_store::memory::InMemory;
use serde_json::json;
use tokio::net::TcpListener;

use super::*;
use crate::backup::fake_store::{FakeStore, KEYS};

/// Returns a snapshot that spans more than two upload parts.
fn file() -> Vec<u8> {
    let numbers = 0..u32::try_from((2 * PART_BYTES + 1000) / 4).unwrap();
    numbers.flat_map(u32::to_le_bytes).collect()
}

/// Starts a download from a fake node. `sha256` overrides the checksum that it advertises.
async fn download(sha256: Option<String>) -> SnapshotDownload {
    let handler = async move || {
        let mut headers = HeaderMap::new();
        let hash = sha256.unwrap_or_else(|| hex::encode(Sha256::digest(file())));
        for (name, value) in [
            (header::METADATA_SHA256, hash.as_str()),
            (header::METADATA_INDEX, "42"),
            (header::METADATA_TERM, "7"),
            (header::METADATA_CLUSTER_ID, "shop"),
        ] {
            headers.insert(name, value.parse().unwrap());
        }
        (headers, file())
    };
    let path = format!("{PREFIX}/quorum/snapshots/latest");
    let node = Router::new().route(&path, get(handler));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move { axum::serve(listener, node).await });
    let client = Client::new([&url]).unwrap();
    client.snapshot_of(&url).await.unwrap()
}

#[tokio::test]
async fn copy_stores_the_complete_snapshot() {
    let target = BackupTarget::in_memory(InMemory::new());
    let head = copy(download(None).await, &target).await.unwrap();
    assert_eq!((head.index, head.term), (42, 7));
    assert_eq!(head.cluster_id, "shop");
    let stored = target.store().get(target.path()).await.unwrap();
    assert!(stored.bytes().await.unwrap() == file());
    assert_eq!(head.bytes, file().len() as u64);
}

#[tokio::test]
async fn checksum_mismatch_leaves_no_object() {
    let target = BackupTarget::in_memory(InMemory::new());
    let wrong = download(Some("0".repeat(64))).await;
    let error = copy(wrong, &target).await.unwrap_err();
    assert!(!error.is_permanent());
    assert!(error.to_string().contains("the member sent"), "{error}");
    let found = target.store().get(target.path()).await;
    assert!(matches!(found, Err(object_store::Error::NotFound { .. })));
}

#[tokio::test]
async fn failed_cleanup_does_not_hide_the_first_error() {
    let rejects_completion = FakeStore::start(|line| match line {
        "POST /dmq/file?uploadId=7" => Some((400, "<Code>InvalidPart</Code>")),
        "DELETE /dmq/file?uploadId=7" => Some((403, "")),
        _ => None,
    })
    .await;
    let loses_the_file =
        FakeStore::start(|line| line.starts_with("DELETE").then_some((403, ""))).await;
    for (store, expected) in [
        (rejects_completion, "400 Bad Request: InvalidPart"),
        (loses_the_file, "the store returned 0 bytes"),
    ] {
        let target = store.target(json!({}), &KEYS);
        let error = copy(download(None).await, &target).await.unwrap_err();
        assert!(error.to_string().contains(expected), "{error}");
        assert!(!error.is_permanent(), "{error}");
        let last = store.received().pop().unwrap().line;
        assert!(last.starts_with("DELETE /dmq/file"), "{last}");
    }
}
