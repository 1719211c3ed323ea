//! `kubectl dmq ui`: serves the web UI on loopback, signed in.
//!
//! A browser does not trust the quorum's CA, so a proxy speaks TLS for it. The proxy adds the
//! quorum's token only for a browser that has its session key, because other local users and web
//! pages can reach it too. The browser gets that key through a link that works once, since the
//! link appears in the list of processes.

use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex, PoisonError};

use anyhow::Context as _;
use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::{Path, State};
use axum::response::{Html, IntoResponse as _, Response};
use axum::routing::get;
use http::header::{ACCEPT, AUTHORIZATION, CACHE_CONTROL, CONTENT_TYPE};
use http::{HeaderMap, Method, StatusCode, Uri};
use reqwest::Url;
use serde_json::json;
use tokio::net::TcpListener;
use uuid::Uuid;

use super::forward::Forwarder;
use crate::connect::Access;
use crate::output::{line, print_stderr};

#[derive(clap::Args)]
pub(super) struct Command {
    #[command(flatten)]
    pub(super) named: super::QuorumName,
    /// Local port to listen on. By default, a free one.
    #[arg(long, default_value_t = 0, hide_default_value = true)]
    port: u16,
    /// Only print the link.
    #[arg(long)]
    no_browser: bool,
}

impl Command {
    pub(super) async fn run(self, forwarder: &Forwarder<'_>) -> anyhow::Result<()> {
        let (access, forward) = forwarder.to_rest_port().await?;
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, self.port))
            .await
            .with_context(|| format!("cannot listen on port {}", self.port))?;
        let proxy = Arc::new(Proxy::new(&access, listener.local_addr()?.port())?);
        let link = proxy.link();
        print_stderr("Each link signs in one browser tab. Press Ctrl-C to stop.");
        line(&link)?;
        if !self.no_browser
            && let Err(error) = open::that_detached(&link)
        {
            print_stderr(&format!("cannot start a browser: {error}"));
        }
        tokio::select! {
            served = axum::serve(listener, proxy.router()) => Ok(served?),
            never = Box::pin(forwarder.keep_open(forward)) => match never {},
        }
    }
}

struct Proxy {
    http: reqwest::Client,
    node: Url,
    token: Option<String>,
    port: u16,
    session_key: Uuid,
    /// The secret part of the current link.
    ticket: Mutex<Uuid>,
}

impl Proxy {
    fn new(access: &Access, port: u16) -> anyhow::Result<Self> {
        let http = access.http().redirect(reqwest::redirect::Policy::none());
        Ok(Self {
            http: http.build()?,
            node: access.urls.first().context("no address")?.parse()?,
            token: access.token.clone(),
            port,
            session_key: Uuid::new_v4(),
            ticket: Mutex::new(Uuid::new_v4()),
        })
    }

    fn router(self: Arc<Self>) -> Router {
        Router::new()
            .route("/sign-in/{ticket}", get(sign_in))
            .fallback(relay)
            .with_state(self)
    }

    fn link(&self) -> String {
        let ticket = self.ticket.lock().unwrap_or_else(PoisonError::into_inner);
        format!("http://127.0.0.1:{}/sign-in/{ticket}", self.port)
    }

    /// Whether this is the current ticket, in which case a new one replaces it.
    fn redeem(&self, given: &str) -> bool {
        let mut ticket = self.ticket.lock().unwrap_or_else(PoisonError::into_inner);
        let is_current = given == ticket.to_string();
        if is_current {
            *ticket = Uuid::new_v4();
        }
        is_current
    }
}

/// Stores the session key where the UI keeps a token that the user has typed.
async fn sign_in(State(proxy): State<Arc<Proxy>>, Path(ticket): Path<String>) -> Response {
    if !proxy.redeem(&ticket) {
        let advice = "This link has expired. Open the last one that `kubectl dmq ui` printed.";
        return (StatusCode::FORBIDDEN, advice).into_response();
    }
    // The tab works even if nobody reads the next link.
    let _ = line(&proxy.link());
    let page = format!(
        r#"<!doctype html><script>sessionStorage.token = "{}"; location.replace("/")</script>"#,
        proxy.session_key
    );
    ([(CACHE_CONTROL, "no-store")], Html(page)).into_response()
}

async fn relay(
    State(proxy): State<Arc<Proxy>>,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    let mut url = proxy.node.clone();
    url.set_path(uri.path());
    url.set_query(uri.query());
    let is_static = url.path() == "/" || url.path().starts_with("/page/");
    let expected = format!("Bearer {}", proxy.session_key);
    let is_signed_in = headers.get(AUTHORIZATION).is_some_and(|it| *it == expected);
    if !is_static && !is_signed_in {
        let advice = "open the last link that `kubectl dmq ui` printed";
        return problem(StatusCode::FORBIDDEN, advice);
    }
    let mut request = proxy.http.request(method, url).body(body);
    for name in [ACCEPT, CONTENT_TYPE] {
        if let Some(value) = headers.get(&name) {
            request = request.header(name, value);
        }
    }
    if let Some(token) = proxy.token.as_ref().filter(|_| is_signed_in) {
        request = request.bearer_auth(token);
    }
    match request.send().await {
        Ok(response) => http::Response::from(response).map(Body::new),
        Err(_) => problem(StatusCode::BAD_GATEWAY, "the pod does not respond"),
    }
}

/// Returns an error in the form that the UI displays.
fn problem(status: StatusCode, detail: &str) -> Response {
    (status, axum::Json(json!({"detail": detail}))).into_response()
}

#[cfg(test)]
mod tests {
    use dmq_api::client::http_builder;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpStream;

    use super::*;

    async fn serve(router: impl FnOnce(u16) -> Router) -> u16 {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let port = listener.local_addr().unwrap().port();
        tokio::spawn(axum::serve(listener, router(port)).into_future());
        port
    }

    /// Starts a proxy for a node that responds with the `Authorization` header that it gets.
    async fn start() -> Arc<Proxy> {
        let echo = async |headers: HeaderMap| format!("{:?}", headers.get(AUTHORIZATION));
        let node = serve(|_| Router::new().fallback(echo)).await;
        let access = Access {
            urls: vec![format!("http://127.0.0.1:{node}")],
            token: Some("admin".to_owned()),
            tls: None,
            forwarded_host: None,
        };
        let mut started = None;
        serve(|port| {
            let proxy = Arc::new(Proxy::new(&access, port).unwrap());
            Arc::clone(started.insert(proxy)).router()
        })
        .await;
        started.unwrap()
    }

    async fn fetch(url: &str, key: &str) -> (u16, String) {
        let request = http_builder().build().unwrap().get(url).bearer_auth(key);
        let response = request.send().await.unwrap();
        (response.status().as_u16(), response.text().await.unwrap())
    }

    #[tokio::test]
    async fn link_signs_in_once_and_never_reveals_the_token() {
        let proxy = start().await;
        let link = proxy.link();
        let (_, page) = fetch(&link, "").await;
        assert!(!page.contains("admin"), "{page}");
        let key = page.split('"').nth(1).unwrap();
        let topics = format!("http://127.0.0.1:{}/api/v1/metadata/topics", proxy.port);
        assert!(fetch(&topics, key).await.1.contains("Bearer admin"));
        assert_eq!(fetch(&link, "").await.0, 403);
        assert_eq!(fetch(&proxy.link(), "").await.1, page);
    }

    #[tokio::test]
    async fn others_get_only_the_static_files() {
        let proxy = start().await;
        let page = format!("http://127.0.0.1:{}/page/main.js", proxy.port);
        assert_eq!(fetch(&page, "guess").await, (200, "None".to_owned()));
        for path in ["/api/v1/x", "/page/../api/v1/x", "/page/%2e%2e/api/v1/x"] {
            let address = (Ipv4Addr::LOCALHOST, proxy.port);
            let mut stream = TcpStream::connect(address).await.unwrap();
            let request = format!("GET {path} HTTP/1.0\r\nAuthorization: Bearer admin\r\n\r\n");
            stream.write_all(request.as_bytes()).await.unwrap();
            let mut response = String::new();
            stream.read_to_string(&mut response).await.unwrap();
            assert!(response.contains(" 403 "), "{path}: {response}");
        }
    }
}
