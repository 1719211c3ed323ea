//! A REST client as tests need it: [`Rest`] follows, repeats and hides nothing.

use std::str::FromStr;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use dmq_api::client::as_secure_as;
use dmq_api::rest::{PREFIX, header};
use reqwest::Method;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::wait::{PATIENCE, wait_until};

/// What admin routes ask for of those who do not come over the loopback interface.
pub const ADMIN_TOKEN: &str = "test-admin";

const LOOPBACK: &str = "http://127.0.0.1:";

/// A client of one node.
#[derive(Debug, Clone)]
pub struct Rest {
    http: reqwest::Client,
    base: String,
    token: Option<String>,
}

/// A whole answer.
#[derive(Debug, Clone)]
pub struct Answer {
    /// HTTP status.
    pub status: u16,
    /// Headers, names in lower case.
    pub headers: Vec<(String, String)>,
    /// The body as JSON; null if it is none.
    pub json: Value,
    /// The body as text.
    pub text: String,
}

impl Rest {
    /// A client of the node with this REST port. Connections are not reused: a node that was killed and came back must
    /// not be judged by a connection to its former life.
    pub fn new(port: u16) -> anyhow::Result<Self> {
        Self::at("127.0.0.1", port)
    }

    /// The same for a node at another address.
    pub fn at(host: &str, port: u16) -> anyhow::Result<Self> {
        let builder = dmq_api::client::http_builder()
            .pool_max_idle_per_host(0)
            .connect_timeout(Duration::from_secs(5))
            .timeout(PATIENCE);
        // By default a connection breaks when a busy node has read nothing of a large body for 30 s.
        #[cfg(target_os = "linux")]
        let builder = builder.tcp_user_timeout(PATIENCE);
        let http = builder.build()?;
        Ok(Self::with(http, format!("http://{host}:{port}")))
    }

    /// A client of the node at this address, with connections of another kind.
    pub fn with(http: reqwest::Client, base: String) -> Self {
        let token = (!base.starts_with(LOOPBACK)).then(|| ADMIN_TOKEN.to_owned());
        Self { http, base, token }
    }

    /// Sends this bearer token, or none, instead of [`ADMIN_TOKEN`].
    pub(crate) fn with_token(self, token: Option<String>) -> Self {
        Self { token, ..self }
    }

    /// The same client for the node at another address. It never downgrades from TLS.
    pub(crate) fn to(&self, base: &str) -> Self {
        let base = as_secure_as(&self.base, base.to_owned());
        Self {
            base,
            ..self.clone()
        }
    }

    /// `GET` of a path below `/api/v1/metadata`.
    pub async fn get(&self, path: &str) -> anyhow::Result<Answer> {
        self.call(Method::GET, path, None).await
    }

    /// `POST` with a JSON body.
    pub async fn post(&self, path: &str, body: &Value) -> anyhow::Result<Answer> {
        self.call(Method::POST, path, Some(body)).await
    }

    /// `PUT` with a JSON body.
    pub async fn put(&self, path: &str, body: &Value) -> anyhow::Result<Answer> {
        self.call(Method::PUT, path, Some(body)).await
    }

    /// `PATCH` with a JSON body.
    pub async fn patch(&self, path: &str, body: &Value) -> anyhow::Result<Answer> {
        self.call(Method::PATCH, path, Some(body)).await
    }

    /// `DELETE`.
    pub async fn delete(&self, path: &str) -> anyhow::Result<Answer> {
        self.call(Method::DELETE, path, None).await
    }

    async fn call(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> anyhow::Result<Answer> {
        let (path, body) = (format!("{PREFIX}{path}"), body.map(Value::to_string));
        self.send(method, &path, body, &[]).await
    }

    /// Any request to any path. A body is sent as JSON unless `headers` say otherwise. An error means that no whole
    /// answer came.
    pub async fn send(
        &self,
        method: Method,
        path: &str,
        body: Option<String>,
        headers: &[(&str, &str)],
    ) -> anyhow::Result<Answer> {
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
        Answer::read(request.body(body.unwrap_or_default()).send().await?).await
    }
}

impl Answer {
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

    /// `true` for 200 to 299.
    pub fn is_success(&self) -> bool {
        (200..300).contains(&self.status)
    }

    /// The answer itself if it is a success; what it says otherwise.
    pub fn success(self) -> anyhow::Result<Self> {
        ensure!(self.is_success(), "{}: {}", self.status, self.text);
        Ok(self)
    }

    /// The body as what the interface says that it is.
    pub fn body<T: DeserializeOwned>(&self) -> anyhow::Result<T> {
        serde_json::from_str(&self.text).with_context(|| format!("{}: {}", self.status, self.text))
    }

    /// Whether the same request may have another answer, or has an unknown outcome.
    pub fn may_repeat(&self) -> bool {
        let says = |field: &str| self.json[field] == Value::Bool(true);
        says("retriable") || says("outcomeUnknown")
    }

    /// The value of a header.
    pub fn header(&self, name: &str) -> Option<&str> {
        let named = self.headers.iter().find(|(known, _)| known == name);
        named.map(|(_, value)| value.as_str())
    }

    /// The code of a problem document, empty if it is none.
    pub fn code(&self) -> &str {
        self.json["code"].as_str().unwrap_or_default()
    }

    /// `X-Metadata-Index`.
    pub fn index(&self) -> anyhow::Result<u64> {
        self.header_number(header::METADATA_INDEX)
            .context("no X-Metadata-Index")
    }

    /// Index and term of what the answer shows or made.
    pub fn position(&self) -> Option<(u64, u64)> {
        let term = self.header_number(header::METADATA_TERM)?;
        Some((self.header_number(header::METADATA_INDEX)?, term))
    }

    /// The controller that a refusal names.
    pub fn controller(&self) -> Option<u32> {
        self.header_number(header::CONTROLLER_LEADER)
    }

    fn header_number<T: FromStr>(&self, name: &str) -> Option<T> {
        self.header(name)?.parse().ok()
    }

    /// A number of the body.
    pub fn number(&self, field: &str) -> anyhow::Result<u64> {
        self.json[field]
            .as_u64()
            .with_context(|| format!("no number `{field}` in {}", self.text))
    }
}

/// Asks until an answer decides, and returns that answer. `ask` returns `None` if no answer came. A wait in vain shows the last
/// answer.
pub async fn decided(
    what: &str,
    mut ask: impl AsyncFnMut() -> anyhow::Result<Option<Answer>>,
    decides: impl Fn(&Answer) -> bool,
) -> anyhow::Result<Answer> {
    let mut last = String::new();
    let found = wait_until(what, async || {
        let Some(answer) = ask().await? else {
            return Ok(None);
        };
        last.clone_from(&answer.text);
        Ok(decides(&answer).then_some(answer))
    });
    found
        .await
        .with_context(|| format!("the last answer was '{last}'"))
}
