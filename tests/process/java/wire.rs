//! Sends raw HTTP requests as the Java brokers and clients do. An HTTP library would alter the
//! headers.

use anyhow::{Context as _, ensure};
use dmq_api::rest::PREFIX;
use dmq_harness::local::{HttpResponse, WAIT_TIMEOUT};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;

const BROKER_HEADERS: &str = "Accept: application/json, application/*+json\r\nUser-Agent: Java/17.0.9\r\nConnection: keep-alive\r\n";
const CLIENT_HEADERS: &str = "Connection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\n\
    HTTP2-Settings: AAEAAEAAAAIAAAABAAMAAABkAAQBAAAAAAUAAEAA\r\nUser-Agent: Java-http-client/17.0.9\r\n";

/// A Java broker or client talking to one node. Paths that do not start with `/api` are relative to
/// the API prefix.
#[derive(Clone)]
pub(crate) struct Caller {
    url: String,
    headers: String,
    json_type: &'static str,
    /// The `Content-Type` header line for a `POST` without a body.
    empty_type: &'static str,
}

impl Caller {
    pub(crate) fn broker(url: &str) -> Self {
        Self {
            url: url.to_owned(),
            headers: BROKER_HEADERS.to_owned(),
            json_type: "application/json;charset=UTF-8",
            empty_type: "Content-Type: application/x-www-form-urlencoded\r\n",
        }
    }

    pub(crate) fn client(url: &str) -> Self {
        Self {
            url: url.to_owned(),
            headers: CLIENT_HEADERS.to_owned(),
            json_type: "application/json",
            empty_type: "",
        }
    }

    pub(crate) fn with_token(&self, token: &str) -> Self {
        let headers = format!("{}Authorization: Bearer {token}\r\n", self.headers);
        Self {
            headers,
            ..self.clone()
        }
    }

    pub(crate) async fn login(&self, user: &str, password: &str) -> anyhow::Result<HttpResponse> {
        let body = json!({"username": user, "password": password});
        self.post("/api/v1/auth/login", &body).await
    }

    /// Logs in as one of the test users and returns a client with that user's token.
    pub(crate) async fn as_user(&self, user: &str) -> anyhow::Result<Self> {
        let response = self.login(user, &format!("{user}-word")).await?.success()?;
        Ok(self.with_token(response.json["token"].as_str().context("no token")?))
    }

    pub(crate) async fn get(&self, path: &str) -> anyhow::Result<HttpResponse> {
        self.send("GET", path, "\r\n").await
    }

    pub(crate) async fn delete(&self, path: &str) -> anyhow::Result<HttpResponse> {
        self.send("DELETE", path, "\r\n").await
    }

    pub(crate) async fn post(&self, path: &str, body: &Value) -> anyhow::Result<HttpResponse> {
        let (body, kind) = (body.to_string(), self.json_type);
        let rest = format!(
            "Content-Type: {kind}\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );
        self.send("POST", path, &rest).await
    }

    pub(crate) async fn post_empty(&self, path: &str) -> anyhow::Result<HttpResponse> {
        let rest = format!("{}Content-Length: 0\r\n\r\n", self.empty_type);
        self.send("POST", path, &rest).await
    }

    async fn send(&self, method: &str, path: &str, rest: &str) -> anyhow::Result<HttpResponse> {
        let port = self.url.strip_prefix("http://127.0.0.1:");
        let port: u16 = port
            .with_context(|| format!("{} is not a local test node", self.url))?
            .parse()?;
        let prefix = if path.starts_with("/api") { "" } else { PREFIX };
        let request = format!(
            "{method} {prefix}{path} HTTP/1.1\r\nHost: 127.0.0.1:{port}\r\n{}{rest}",
            self.headers
        );
        let mut stream = BufReader::new(TcpStream::connect(("127.0.0.1", port)).await?);
        stream.write_all(request.as_bytes()).await?;
        let (line, mut response) = tokio::time::timeout(WAIT_TIMEOUT, read(&mut stream)).await??;
        let status = line
            .strip_prefix("HTTP/1.1 ")
            .and_then(|rest| rest.get(..3));
        response.status = status.context(line.clone())?.parse()?;
        // Spring cannot parse a successful response with any other content type.
        let is_readable =
            response.text.is_empty() || response.header("content-type") == Some("application/json");
        ensure!(is_readable || !response.is_success(), "{response:?}");
        Ok(response)
    }
}

/// Reads an HTTP request or response, and returns its start line separately.
pub(crate) async fn read(
    stream: &mut BufReader<TcpStream>,
) -> anyhow::Result<(String, HttpResponse)> {
    let first = line(stream).await?;
    let mut message = HttpResponse {
        status: 0,
        headers: Vec::new(),
        json: Value::Null,
        text: String::new(),
    };
    while let Some((name, value)) = line(stream).await?.split_once(": ") {
        message
            .headers
            .push((name.to_ascii_lowercase(), value.to_owned()));
    }
    let mut body = vec![0; message.header("content-length").map_or(Ok(0), str::parse)?];
    stream.read_exact(&mut body).await?;
    let mut has_chunks = message.header("transfer-encoding").is_some();
    while has_chunks {
        let mut chunk = vec![0; usize::from_str_radix(&line(stream).await?, 16)?];
        stream.read_exact(&mut chunk).await?;
        line(stream).await?;
        has_chunks = !chunk.is_empty();
        body.extend(chunk);
    }
    message.text = String::from_utf8(body)?;
    message.json = serde_json::from_str(&message.text).unwrap_or_default();
    Ok((first, message))
}

async fn line(stream: &mut BufReader<TcpStream>) -> anyhow::Result<String> {
    let mut line = String::new();
    ensure!(stream.read_line(&mut line).await? > 0, "connection closed");
    Ok(line.trim_end_matches(['\r', '\n']).to_owned())
}
