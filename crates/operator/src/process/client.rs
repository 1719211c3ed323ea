//! The client of the Kubernetes API. It counts every answer and limits every wait, but never repeats a request: passes, watches
//! and the Lease have their own pauses, and they must see that the API server is busy.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use hyper_util::client::legacy::Client as Http;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;
use kube::client::{Body, ConfigExt as _};
use kube::{Client, Config};
use tower::timeout::TimeoutLayer;
use tower::util::MapResultLayer;
use tower::{BoxError, ServiceBuilder};

use super::metrics::Metrics;

/// Limit for a new connection. The next request then tries another machine of the API server.
const CONNECT: Duration = Duration::from_secs(3);
/// Limit for the beginning of an answer, also for a watch.
const ANSWER: Duration = Duration::from_secs(10);
/// Interval of keepalive packets on a quiet connection, such as that of a watch.
const KEEPALIVE: Duration = Duration::from_secs(3);
/// The connection is closed after this many packets without an answer, because the other machine is gone.
const KEEPALIVE_RETRIES: u32 = 3;
/// Limit for sent data without a confirmation. By default the system waits for a quarter of an hour.
#[cfg(target_os = "linux")]
const UNCONFIRMED: Duration = Duration::from_secs(10);

/// Connects with the pod's service account, or outside of a pod with the kubeconfig.
pub(super) async fn connect(metrics: &Arc<Metrics>) -> anyhow::Result<Client> {
    let config = Config::infer()
        .await
        .context("there is neither a service account nor a kubeconfig with the address of the Kubernetes API")?;
    client(&config, metrics, ANSWER)
}

fn client(config: &Config, metrics: &Arc<Metrics>, answer: Duration) -> anyhow::Result<Client> {
    ensure!(
        config.proxy_url.is_none(),
        "the kubeconfig or the environment names a proxy, but the operator cannot use one for the Kubernetes API"
    );
    let metrics = Arc::clone(metrics);
    let counted = MapResultLayer::new(move |answer: Result<http::Response<_>, BoxError>| {
        metrics.requested(answer.as_ref().ok().map(|answer| answer.status().as_u16()));
        answer
    });
    let tls = config.rustls_https_connector_with_connector(connector());
    let http: Http<_, Body> = Http::builder(TokioExecutor::new()).build(tls.context("TLS")?);
    let service = ServiceBuilder::new()
        .layer(counted)
        .layer(config.base_uri_layer())
        .option_layer(config.auth_layer().context("the credentials")?)
        .layer(config.extra_headers_layer().context("the headers")?)
        .layer(TimeoutLayer::new(answer))
        .service(http);
    Ok(Client::new(service, config.default_namespace.clone()))
}

pub(crate) fn connector() -> HttpConnector {
    let mut connector = HttpConnector::new();
    // TLS uses this connector too, so it must accept https.
    connector.enforce_http(false);
    connector.set_nodelay(true);
    connector.set_connect_timeout(Some(CONNECT));
    connector.set_keepalive(Some(KEEPALIVE));
    connector.set_keepalive_interval(Some(KEEPALIVE));
    connector.set_keepalive_retries(Some(KEEPALIVE_RETRIES));
    #[cfg(target_os = "linux")]
    connector.set_tcp_user_timeout(Some(UNCONFIRMED));
    connector
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use axum::Router;
    use axum::http::StatusCode;
    use tokio::net::TcpListener;

    use super::*;

    fn to(listener: &TcpListener, answer: Duration) -> Client {
        let url = format!("http://{}", listener.local_addr().unwrap());
        let config = Config::new(url.parse().unwrap());
        client(&config, &Arc::new(Metrics::default()), answer).unwrap()
    }

    #[tokio::test]
    async fn a_request_without_an_answer_fails() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = to(&listener, Duration::from_millis(50));
        // The system accepts the connection, but no program reads from it.
        let error = client.apiserver_version().await.unwrap_err();
        assert!(matches!(error, kube::Error::Service(_)), "{error:?}");
    }

    /// By these the system learns that the machine of the API server died.
    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn a_connection_asks_for_signs_of_life() {
        use rustix::net::sockopt::{
            socket_keepalive, tcp_keepidle, tcp_keepintvl, tcp_user_timeout,
        };
        use tower::ServiceExt as _;
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let connection = connector().oneshot(url.parse().unwrap()).await.unwrap();
        let socket = connection.into_inner();
        assert!(socket_keepalive(&socket).unwrap());
        assert_eq!(tcp_keepidle(&socket).unwrap(), KEEPALIVE);
        assert_eq!(tcp_keepintvl(&socket).unwrap(), KEEPALIVE);
        let unconfirmed = u128::from(tcp_user_timeout(&socket).unwrap());
        assert_eq!(unconfirmed, UNCONFIRMED.as_millis());
    }

    #[tokio::test]
    async fn a_request_to_a_busy_server_is_not_repeated() {
        for busy in [
            StatusCode::TOO_MANY_REQUESTS,
            StatusCode::SERVICE_UNAVAILABLE,
        ] {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let client = to(&listener, ANSWER);
            let asked = Arc::new(AtomicUsize::new(0));
            let count = Arc::clone(&asked);
            let answer = async move || {
                count.fetch_add(1, Ordering::Relaxed);
                busy
            };
            tokio::spawn(
                async move { axum::serve(listener, Router::new().fallback(answer)).await },
            );
            let error = client.apiserver_version().await.unwrap_err();
            let kube::Error::Api(status) = error else {
                panic!("{error:?}");
            };
            assert_eq!(
                (status.code, asked.load(Ordering::Relaxed)),
                (busy.as_u16(), 1)
            );
        }
    }
}
