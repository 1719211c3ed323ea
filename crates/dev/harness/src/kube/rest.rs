//! Sends REST requests to a quorum, with the CA and the admin token if its pods need them.

use std::net::SocketAddr;

use anyhow::{Context as _, ensure};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use dmq_api::client::{http_builder, trusting};
use dmq_api::rest::PREFIX;
use reqwest::Method;
use serde_json::Value;

use super::proxy;
use super::tools::get;

/// Where a request goes.
#[derive(Clone, Copy)]
pub(super) enum Target<'a> {
    Service(&'a str),
    Pod(&'a str),
}

/// How clients connect to the quorum `name`.
pub(super) struct Access<'a> {
    namespace: &'a str,
    name: &'a str,
    pub(super) requires_tls: bool,
    requires_token: bool,
}

impl<'a> Access<'a> {
    /// Reads the settings from the pod template.
    pub(super) fn of(namespace: &'a str, name: &'a str) -> anyhow::Result<Self> {
        let set = get(&["sts", name, "-n", namespace])?;
        let annotations = &set["spec"]["template"]["metadata"]["annotations"];
        let protection = annotations["dmq.io/protection"].as_str();
        let protection: Value = serde_json::from_str(protection.unwrap_or("{}"))?;
        Ok(Self {
            namespace,
            name,
            requires_tls: protection["clients"] == "required",
            requires_token: protection["accounts"] == true,
        })
    }

    /// Sends one request, and fails unless its status is 200.
    pub(super) fn send(
        &self,
        method: Method,
        target: Target<'_>,
        path: &str,
        body: &str,
    ) -> anyhow::Result<Value> {
        let (namespace, name) = (self.namespace, self.name);
        let (kind, object) = match target {
            Target::Service(service) => ("services", service),
            Target::Pod(pod) => ("pods", pod),
        };
        // The API server's proxy is cheaper than a port-forward, but passes on no token.
        if !self.requires_tls && !self.requires_token {
            let path =
                format!("/api/v1/namespaces/{namespace}/{kind}/{object}:8080/proxy{PREFIX}{path}");
            let response = proxy::send(method.as_str(), &path, body)?;
            return Ok(serde_json::from_str(&response)?);
        }
        let (_forward, address) = forward(namespace, &format!("{kind}/{object}"))?;
        let address: SocketAddr = address.parse()?;
        let host = format!("{name}.{namespace}.svc");
        let (mut http, mut scheme) = (http_builder().resolve(&host, address), "http");
        if self.requires_tls {
            let tls = trusting(self.secret("client-ca", "ca.crt")?.as_bytes())?;
            (http, scheme) = (http.tls_backend_preconfigured(tls), "https");
        }
        let url = format!("{scheme}://{host}:{}{PREFIX}{path}", address.port());
        let request = (http.timeout(super::WAIT_TIMEOUT).build()?)
            .request(method, url)
            .bearer_auth(self.secret("operator-token", "token")?)
            .header("content-type", "application/json")
            .body(body.to_owned());
        tokio::runtime::Runtime::new()?.block_on(async {
            let response = request.send().await?;
            let (status, text) = (response.status(), response.text().await?);
            ensure!(status == 200, "{path}: {} {text}", status.as_u16());
            Ok(serde_json::from_str(&text)?)
        })
    }

    fn secret(&self, suffix: &str, key: &str) -> anyhow::Result<String> {
        let name = format!("{}-{suffix}", self.name);
        let secret = get(&["secret", &name, "-n", self.namespace])?;
        let encoded = secret["data"][key].as_str();
        let encoded = encoded.with_context(|| format!("Secret {name} has no {key}"))?;
        Ok(String::from_utf8(BASE64_STANDARD.decode(encoded)?)?)
    }
}

/// Forwards a local port to the REST port of a pod or Service. Returns the `kubectl port-forward`
/// process, which exits on drop, and the local address.
pub(super) fn forward(
    namespace: &str,
    object: &str,
) -> anyhow::Result<(std::process::Child, String)> {
    let arguments = ["--address=127.0.0.1", "-n", namespace, object, ":8080"];
    proxy::start(&[&["port-forward"], &arguments[..]].concat())
}
