//! Tests downloading the latest snapshot.

use http_body_util::BodyExt;

use super::fake::TestServer;

#[tokio::test]
async fn snapshot_download_includes_metadata_headers() {
    let server = TestServer::new();
    let got = server.get("/quorum/snapshots/latest").await;
    assert_eq!((got.status.as_u16(), got.text.len()), (200, 4_096));
    let sha256 = "ab".repeat(32);
    for (name, value) in [
        ("content-type", "application/octet-stream"),
        ("content-length", "4096"),
        (
            "content-disposition",
            "attachment; filename=\"dmq-1000.snap\"",
        ),
        ("x-metadata-index", "1000"),
        ("x-metadata-term", "7"),
        ("x-metadata-cluster-id", "dmq"),
        ("x-metadata-incarnation", "1"),
        ("x-metadata-feature-level", "1"),
        ("x-metadata-sha256", &sha256),
    ] {
        assert_eq!(got.header(name), Some(value), "{name}");
    }
    assert!(server.member.reads.lock().unwrap().is_empty());
    server.get("/quorum/snapshots/latest?fresh=true").await;
    let reads = server.member.reads.lock().unwrap();
    assert!(reads[0].linearizable, "{reads:?}");
    let calls = server.member.calls.lock().unwrap();
    assert_eq!(
        calls[..],
        ["snapshot_file false", "read", "snapshot_file true"]
    );
}

#[tokio::test]
async fn snapshot_download_is_aborted_on_read_error() {
    let server = TestServer::new();
    *server.member.pieces.lock().unwrap() = vec![Ok("x".into()), Err("an I/O error".to_owned())];
    let response = server.response("/quorum/snapshots/latest").await;
    assert_eq!(response.status().as_u16(), 200);
    response.into_body().collect().await.unwrap_err();
}
