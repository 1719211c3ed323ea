//! HTTP transport for object stores. It applies the proxy settings and timeouts, and replaces error
//! responses with a summary that is safe to show in logs and statuses.

use std::fmt;
use std::time::Duration;

use async_trait::async_trait;
use dmq_api::certificates::explain;
use dmq_api::crypto;
use dmq_files::pem::clean_pem;
use http::header::AUTHORIZATION;
use http::{Method, StatusCode};
use http_body_util::BodyExt as _;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse,
    HttpResponseBody, HttpService,
};
use reqwest::redirect::Policy;
use reqwest::{Body, NoProxy, Proxy, Url};
use rustls::{ClientConfig, RootCertStore};
use webpki_root_certs::TLS_SERVER_ROOT_CERTS;

use super::xml;
use crate::error::{Error, chain};
use crate::settings::Egress;

/// The client divides this among all addresses of a host, and cloud stores have eight or more.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(20);
/// Timeout for sending a request and receiving the response headers, and then for each chunk of the
/// response body.
const READ_TIMEOUT: Duration = Duration::from_mins(1);
/// Number of bytes after which any response other than a download is cut off. A page of an Azure
/// listing, with 5,000 blobs, is the largest that must fit.
const BODY_MAX: usize = 8 << 20;

/// A connection pool for one object store.
#[derive(Clone)]
pub(super) struct Transport {
    client: reqwest::Client,
    secrets: Vec<String>,
}

impl Transport {
    /// Trusts the PEM certificates in `authorities` and the bundled public root CAs, because the
    /// operator image has no system trust store. Removes `secrets` from error responses.
    pub(super) fn new(
        egress: &Egress,
        authorities: &str,
        secrets: Vec<String>,
    ) -> Result<Self, Error> {
        let client = client(egress, authorities, READ_TIMEOUT)?;
        Ok(Self { client, secrets })
    }

    /// Returns the secrets that a response to `request` could echo.
    fn secrets_of(&self, request: &HttpRequest) -> Vec<String> {
        let header = request.headers().get(AUTHORIZATION);
        let header = header.and_then(|value| value.to_str().ok());
        // The last word is the bearer token or the signature.
        let proof = header.and_then(|value| value.split_whitespace().next_back());
        let mut secrets = self.secrets.clone();
        secrets.extend(proof.map(str::to_owned));
        secrets
    }
}

impl fmt::Debug for Transport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Transport").finish_non_exhaustive()
    }
}

impl HttpConnector for Transport {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait]
impl HttpService for Transport {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let host = request.uri().host().unwrap_or_default().to_owned();
        let failed = move |error: reqwest::Error| failure(&host, &error);
        // The client streams a download, but holds a listing in memory.
        let query = request.uri().query().unwrap_or_default();
        let is_listing = query.contains("list-type=") || query.contains("comp=list");
        let is_download = request.method() == Method::GET && !is_listing;
        let secrets = self.secrets_of(&request);
        let request = reqwest::Request::try_from(request.map(Body::wrap)).map_err(&failed)?;
        let response = self.client.execute(request).await.map_err(&failed)?;
        let (mut head, body) = http::Response::<Body>::from(response).into_parts();
        if is_download && head.status.is_success() {
            let body = HttpResponseBody::new(body.map_err(failed));
            return Ok(HttpResponse::from_parts(head, body));
        }
        let body = match read_limited(body).await {
            Err(error) if head.status.is_success() => return Err(failed(error)),
            // An error status is useful even without its body.
            body => body.unwrap_or_default(),
        };
        let text = String::from_utf8_lossy(&body);
        // S3 sends the status before it completes an upload, and reports a failure in the body.
        if head.status == StatusCode::OK && text.contains("<Error>") {
            head.status = StatusCode::INTERNAL_SERVER_ERROR;
        }
        let body = if head.status.is_success() {
            HttpResponseBody::from(body)
        } else {
            HttpResponseBody::from(xml::error_summary(&text, &secrets))
        };
        Ok(HttpResponse::from_parts(head, body))
    }
}

/// Returns the message of the last error in the source chain.
pub(super) fn root_cause(mut error: &dyn std::error::Error) -> String {
    while let Some(source) = error.source() {
        error = source;
    }
    error.to_string()
}

fn client(egress: &Egress, authorities: &str, timeout: Duration) -> Result<reqwest::Client, Error> {
    let mut builder = dmq_api::client::http_builder()
        .tls_backend_preconfigured(tls(authorities)?)
        .connect_timeout(CONNECT_TIMEOUT)
        .read_timeout(timeout)
        // A redirect would carry tokens to another host.
        .redirect(Policy::none());
    if let Some(url) = &egress.https_proxy {
        let bypass = egress.no_proxy.as_deref().and_then(NoProxy::from_string);
        builder = builder.proxy(proxy(url)?.no_proxy(bypass));
    }
    builder.build().map_err(|error| {
        let error = chain(&error);
        Error::Unusable(format!("failed to build the object store client: {error}"))
    })
}

fn tls(authorities: &str) -> Result<ClientConfig, Error> {
    let unusable = |error: &dyn fmt::Display| {
        Error::Unusable(format!(
            "ca.crt in the destination's Secret is not a valid PEM certificate bundle: {error}"
        ))
    };
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(TLS_SERVER_ROOT_CERTS.iter().cloned());
    for given in
        pem::parse_many(clean_pem(authorities.as_bytes())).map_err(|error| unusable(&error))?
    {
        let added = roots.add(given.into_contents().into());
        added.map_err(|error| unusable(&error))?;
    }
    let config = crypto::client_builder().with_root_certificates(roots);
    Ok(config.with_no_client_auth())
}

/// Parses a proxy URL, whose scheme defaults to `http`. The error omits the URL, which may contain
/// a password.
fn proxy(url: &str) -> Result<Proxy, Error> {
    let scheme = if url.contains("://") { "" } else { "http://" };
    let url = Url::parse(&format!("{scheme}{}", url.trim())).ok();
    let url = url.filter(|url| matches!(url.scheme(), "http" | "https"));
    url.and_then(|url| Proxy::https(url).ok()).ok_or_else(|| {
        Error::Unusable(
            "the operator's HTTPS_PROXY is not an http:// or https:// URL; set it to a URL such \
             as http://proxy.example:3128"
                .to_owned(),
        )
    })
}

async fn read_limited(mut body: Body) -> reqwest::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    while bytes.len() < BODY_MAX
        && let Some(frame) = body.frame().await
    {
        bytes.extend_from_slice(&frame?.into_data().unwrap_or_default());
    }
    Ok(bytes)
}

/// Describes a failed request. The error's kind determines whether the request is retried.
fn failure(host: &str, error: &reqwest::Error) -> HttpError {
    let cause = root_cause(error);
    let (kind, cause) = if let Some(advice) = explain(error) {
        (HttpErrorKind::Unknown, advice.to_owned())
    } else if cause.contains("UnknownIssuer") {
        let advice = "the certificate is not signed by a trusted CA; add the CA as ca.crt to the \
                      Secret in credentialsSecretRef";
        (HttpErrorKind::Unknown, advice.to_owned())
    } else if chain(error).contains("tunnel error") {
        let advice = "check the operator's HTTPS_PROXY and NO_PROXY";
        (HttpErrorKind::Connect, format!("{cause}; {advice}"))
    } else if error.is_connect() {
        (HttpErrorKind::Connect, cause)
    } else if error.is_timeout() {
        (HttpErrorKind::Timeout, cause)
    } else {
        (HttpErrorKind::Interrupted, cause)
    };
    HttpError::new_boxed(kind, format!("request to {host} failed: {cause}").into())
}

#[cfg(test)]
mod tests;
