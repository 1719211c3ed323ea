//! A fake S3 server on loopback that records its requests.

use std::sync::{Arc, Mutex};

use axum::Router;
use axum::body::to_bytes;
use axum::extract::Request;
use http::{HeaderMap, StatusCode};
use serde_json::{Value, json};
use tokio::net::TcpListener;

use super::store::BackupTarget;
use crate::fixture::secret;
use crate::settings::Egress;

pub(super) const KEYS: [(&str, &str); 2] = [("accessKeyId", "id"), ("secretAccessKey", "key")];

#[derive(Debug)]
pub(super) struct StoreRequest {
    /// The method, path and query, such as `POST /dmq/file?uploads=`.
    pub(super) line: String,
    pub(super) headers: HeaderMap,
    pub(super) body: Vec<u8>,
}

pub(super) struct FakeStore {
    pub(super) url: String,
    received: Arc<Mutex<Vec<StoreRequest>>>,
}

impl FakeStore {
    /// Starts a server that accepts every request, unless `respond` returns another response for
    /// its [`Received::line`]. Every object in it is empty.
    pub(super) async fn start(respond: fn(&str) -> Option<(u16, &'static str)>) -> Self {
        let received = Arc::new(Mutex::new(Vec::new()));
        let log = Arc::clone(&received);
        let handler = move |request: Request| async move {
            let (head, body) = request.into_parts();
            let request = StoreRequest {
                line: format!("{} {}", head.method, head.uri),
                headers: head.headers,
                body: to_bytes(body, usize::MAX).await.unwrap().to_vec(),
            };
            let (status, body) = respond(&request.line).unwrap_or((200, success(&request.line)));
            log.lock().unwrap().push(request);
            (StatusCode::from_u16(status).unwrap(), [("etag", "1")], body)
        };
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(axum::serve(listener, Router::new().fallback(handler)).into_future());
        Self { url, received }
    }

    /// Opens `s3://dmq/file`, with additional fields in the destination.
    pub(super) fn target(&self, mut s3: Value, keys: &[(&str, &str)]) -> BackupTarget {
        s3["bucket"] = json!("dmq");
        s3["endpoint"] = json!(self.url);
        s3["credentialsSecretRef"] = json!({"name": "login"});
        let destination = serde_json::from_value(json!({"s3": s3})).unwrap();
        let (secret, egress) = (secret(keys), Egress::default());
        BackupTarget::open(&destination, Some(&secret), &egress, "file").unwrap()
    }

    /// Returns the requests received since the last call.
    pub(super) fn received(&self) -> Vec<StoreRequest> {
        std::mem::take(&mut self.received.lock().unwrap())
    }
}

fn success(line: &str) -> &'static str {
    if line.starts_with("POST") {
        "<Result><UploadId>7</UploadId><ETag>1</ETag></Result>"
    } else {
        ""
    }
}
