//! The Kubernetes API client. It records metrics and applies a timeout, but never retries.
//! Reconciles, watches and leader election have their own backoff, and need to see when the API
//! server is overloaded.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use hyper_util::client::legacy::Client as Http;
use hyper_util::rt::TokioExecutor;
use kube::client::{Body, ConfigExt as _};
use kube::{Client, Config};
use tower::timeout::TimeoutLayer;
use tower::util::MapResultLayer;
use tower::{BoxError, ServiceBuilder};

use crate::connector::connector;
use crate::context::metrics::Metrics;

/// Timeout for receiving the response headers. It also applies to watches.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// Connects using the pod's service account, or the kubeconfig when running outside a cluster.
pub(super) async fn connect(metrics: &Arc<Metrics>) -> anyhow::Result<Client> {
    let config = Config::infer().await.context(
        "failed to load the Kubernetes client config from a service account or kubeconfig",
    )?;
    client(&config, metrics, RESPONSE_TIMEOUT)
}

fn client(config: &Config, metrics: &Arc<Metrics>, response: Duration) -> anyhow::Result<Client> {
    ensure!(
        config.proxy_url.is_none(),
        "a proxy is set in the kubeconfig or environment, but the operator does not support \
         proxies for the Kubernetes API"
    );
    let metrics = Arc::clone(metrics);
    let counted = MapResultLayer::new(move |response: Result<http::Response<_>, BoxError>| {
        metrics.record_request(
            response
                .as_ref()
                .ok()
                .map(|response| response.status().as_u16()),
        );
        response
    });
    let tls = config.rustls_https_connector_with_connector(connector());
    let http: Http<_, Body> =
        Http::builder(TokioExecutor::new()).build(tls.context("failed to configure TLS")?);
    let service = ServiceBuilder::new()
        .layer(counted)
        .layer(config.base_uri_layer())
        .option_layer(config.auth_layer().context("failed to load credentials")?)
        .layer(
            config
                .extra_headers_layer()
                .context("invalid request headers")?,
        )
        .layer(TimeoutLayer::new(response))
        .service(http);
    Ok(Client::new(service, config.default_namespace.clone()))
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use axum::Router;
    use axum::http::StatusCode;
    use tokio::net::TcpListener;

    use super::*;

    fn to(listener: &TcpListener, response: Duration) -> Client {
        let url = format!("http://{}", listener.local_addr().unwrap());
        let config = Config::new(url.parse().unwrap());
        client(&config, &Arc::new(Metrics::default()), response).unwrap()
    }

    #[tokio::test]
    async fn request_times_out_without_a_response() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = to(&listener, Duration::from_millis(50));
        // The kernel accepts the connection, but nothing ever reads from it.
        let error = client.apiserver_version().await.unwrap_err();
        assert!(matches!(error, kube::Error::Service(_)), "{error:?}");
    }

    #[tokio::test]
    async fn request_to_an_overloaded_server_is_not_retried() {
        for busy in [
            StatusCode::TOO_MANY_REQUESTS,
            StatusCode::SERVICE_UNAVAILABLE,
        ] {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let client = to(&listener, RESPONSE_TIMEOUT);
            let requests = Arc::new(AtomicUsize::new(0));
            let count = Arc::clone(&requests);
            let response = async move || {
                count.fetch_add(1, Ordering::Relaxed);
                busy
            };
            tokio::spawn(
                async move { axum::serve(listener, Router::new().fallback(response)).await },
            );
            let error = client.apiserver_version().await.unwrap_err();
            let kube::Error::Api(status) = error else {
                panic!("{error:?}");
            };
            assert_eq!(
                (status.code, requests.load(Ordering::Relaxed)),
                (busy.as_u16(), 1)
            );
        }
    }
}
