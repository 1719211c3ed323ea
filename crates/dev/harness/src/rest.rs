//! A minimal REST client for tests. [`Rest`] does not follow redirects, retry or hide errors.

use std::str::FromStr;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use dmq_api::client::as_secure_as;
use dmq_api::rest::{PREFIX, header};
use reqwest::Method;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::wait::{WAIT_TIMEOUT, wait_until};

/// The token that admin routes require from non-loopback clients.
pub const ADMIN_TOKEN: &str = "test-admin";

const LOOPBACK: &str = "http://127.0.0.1:";

/// A client for a single node.
#[derive(Debug, Clone)]
pub struct Rest {
    http: reqwest::Client,
    base: String,
    token: Option<String>,
}

/// A fully buffered response.
#[derive(Debug, Clone)]
pub struct HttpResponse {
    pub status: u16,
    /// Header names are lowercase.
    pub headers: Vec<(String, String)>,
    /// The body parsed as JSON, or null if it is not JSON.
    pub json: Value,
    /// The raw body.
    pub text: String,
}

impl Rest {
    /// Creates a client for the node on this local port. Connections are not pooled, so a stale
    /// connection cannot cause a failure after the node restarts.
    pub fn new(port: u16) -> anyhow::Result<Self> {
        Self::at("127.0.0.1", port)
    }

    /// Like [`Self::new`], for a node on another host.
    pub fn at(host: &str, port: u16) -> anyhow::Result<Self> {
        let builder = dmq_api::client::http_builder()
            .pool_max_idle_per_host(0)
            .connect_timeout(Duration::from_secs(5))
            .timeout(WAIT_TIMEOUT);
        // By default, the connection is dropped if a busy node stops reading a large body for 30 s.
        #[cfg(target_os = "linux")]
        let builder = builder.tcp_user_timeout(WAIT_TIMEOUT);
        let http = builder.build()?;
        Ok(Self::with(http, format!("http://{host}:{port}")))
    }

    /// Creates a client for `base` that uses a custom HTTP client.
    pub fn with(http: reqwest::Client, base: String) -> Self {
        let token = (!base.starts_with(LOOPBACK)).then(|| ADMIN_TOKEN.to_owned());
        Self { http, base, token }
    }

    /// Overrides the default bearer token, [`ADMIN_TOKEN`]. `None` sends no token.
    pub(crate) fn with_token(self, token: Option<String>) -> Self {
        Self { token, ..self }
    }

    /// Returns a copy of this client for another base URL. It never downgrades from TLS.
    pub(crate) fn to(&self, base: &str) -> Self {
        let base = as_secure_as(&self.base, base.to_owned());
        Self {
            base,
            ..self.clone()
        }
    }

    /// Sends a GET request to a path under `/api/v1/metadata`.
    pub async fn get(&self, path: &str) -> anyhow::Result<HttpResponse> {
        self.call(Method::GET, path, None).await
    }

    pub async fn post(&self, path: &str, body: &Value) -> anyhow::Result<HttpResponse> {
        self.call(Method::POST, path, Some(body)).await
    }

    pub async fn put(&self, path: &str, body: &Value) -> anyhow::Result<HttpResponse> {
        self.call(Method::PUT, path, Some(body)).await
    }

    pub async fn patch(&self, path: &str, body: &Value) -> anyhow::Result<HttpResponse> {
        self.call(Method::PATCH, path, Some(body)).await
    }

    pub async fn delete(&self, path: &str) -> anyhow::Result<HttpResponse> {
        self.call(Method::DELETE, path, None).await
    }

    pub async fn call(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> anyhow::Result<HttpResponse> {
        let (path, body) = (format!("{PREFIX}{path}"), body.map(Value::to_string));
        self.send(method, &path, body, &[]).await
    }

    /// Sends an arbitrary request. The content type is JSON unless `headers` overrides it. Fails
    /// only if no complete response is received.
    pub async fn send(
        &self,
        method: Method,
        path: &str,
        body: Option<String>,
        headers: &[(&str, &str)],
    ) -> anyhow::Result<HttpResponse> {
        let mut request = self.http.request(method, format!("{}{path}", self.base));
        let typed = headers
            .iter()
            .any(|(name, _)| name.eq_ignore_ascii_case("content-type"));
        if body.is_some() && !typed {
            request = request.header("content-type", "application/json");
        }
        if let Some(token) = &self.token {
            request = request.bearer_auth(token);
        }
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        HttpResponse::read(request.body(body.unwrap_or_default()).send().await?).await
    }
}

impl HttpResponse {
    async fn read(response: reqwest::Response) -> anyhow::Result<Self> {
        let status = response.status().as_u16();
        let headers = response
            .headers()
            .iter()
            .map(|(name, value)| {
                (
                    name.to_string(),
                    String::from_utf8_lossy(value.as_bytes()).into_owned(),
                )
            })
            .collect();
        let text = response.text().await?;
        let json = serde_json::from_str(&text).unwrap_or_default();
        Ok(Self {
            status,
            headers,
            json,
            text,
        })
    }

    /// Whether the status is 2xx.
    pub fn is_success(&self) -> bool {
        (200..300).contains(&self.status)
    }

    /// Converts a non-2xx response into an error.
    pub fn success(self) -> anyhow::Result<Self> {
        ensure!(self.is_success(), "{}: {}", self.status, self.text);
        Ok(self)
    }

    /// Deserialises the body.
    pub fn body<T: DeserializeOwned>(&self) -> anyhow::Result<T> {
        serde_json::from_str(&self.text).with_context(|| format!("{}: {}", self.status, self.text))
    }

    /// Whether the error is retriable or the outcome is unknown.
    pub fn may_retry(&self) -> bool {
        let is_set = |field: &str| self.json[field] == Value::Bool(true);
        is_set("retriable") || is_set("outcomeUnknown")
    }

    pub fn header(&self, name: &str) -> Option<&str> {
        let named = self.headers.iter().find(|(known, _)| known == name);
        named.map(|(_, value)| value.as_str())
    }

    /// Returns the problem document's error code, or an empty string if there is none.
    pub fn code(&self) -> &str {
        self.json["code"].as_str().unwrap_or_default()
    }

    /// Returns the `X-Metadata-Index` header.
    pub fn index(&self) -> anyhow::Result<u64> {
        self.header_number(header::METADATA_INDEX)
            .context("missing X-Metadata-Index header")
    }

    /// Returns the log index and term of the state that was read or written.
    pub fn position(&self) -> Option<(u64, u64)> {
        let term = self.header_number(header::METADATA_TERM)?;
        Some((self.header_number(header::METADATA_INDEX)?, term))
    }

    /// Returns the controller ID named in a rejection.
    pub fn controller(&self) -> Option<u32> {
        self.header_number(header::CONTROLLER_LEADER)
    }

    fn header_number<T: FromStr>(&self, name: &str) -> Option<T> {
        self.header(name)?.parse().ok()
    }

    /// Returns a numeric field of the body.
    pub fn number(&self, field: &str) -> anyhow::Result<u64> {
        self.json[field]
            .as_u64()
            .with_context(|| format!("missing numeric field `{field}` in {}", self.text))
    }
}

/// Retries a request until the response satisfies the predicate, and returns that response. `send`
/// returns `None` if it got no response. On timeout, the error includes the last response.
pub async fn retry_until(
    what: &str,
    mut send: impl AsyncFnMut() -> anyhow::Result<Option<HttpResponse>>,
    is_final: impl Fn(&HttpResponse) -> bool,
) -> anyhow::Result<HttpResponse> {
    let mut last = String::new();
    let found = wait_until(what, async || {
        let Some(response) = send().await? else {
            return Ok(None);
        };
        last.clone_from(&response.text);
        Ok(is_final(&response).then_some(response))
    });
    found
        .await
        .with_context(|| format!("last response: '{last}'"))
}
