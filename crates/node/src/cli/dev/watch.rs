//! Polls every node's status through the public REST API.

use std::time::Duration;

use dmq_api::rest::controller::ControllerResponse;
use dmq_runtime::exit::Failure;
use futures::future::join_all;

use super::layout::Layout;

/// A node that takes longer than this is shown as unresponsive.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(500);

/// Polls all nodes concurrently.
pub(super) struct Watcher {
    client: reqwest::Client,
    urls: Vec<String>,
}

impl Watcher {
    pub(super) fn new(layout: &Layout) -> Result<Self, Failure> {
        let client = dmq_api::client::http_builder()
            .timeout(REQUEST_TIMEOUT)
            .build()
            .map_err(Failure::failed)?;
        let url = |node: &super::layout::NodeLayout| {
            format!(
                "http://127.0.0.1:{}/api/v1/metadata/controller",
                node.rest_port
            )
        };
        Ok(Self {
            client,
            urls: layout.nodes.iter().map(url).collect(),
        })
    }

    /// Returns each node's status, or `None` for a node that does not respond.
    pub(super) async fn poll(&self) -> Vec<Option<ControllerResponse>> {
        join_all(self.urls.iter().map(|url| self.query(url))).await
    }

    async fn query(&self, url: &str) -> Option<ControllerResponse> {
        self.client.get(url).send().await.ok()?.json().await.ok()
    }
}
