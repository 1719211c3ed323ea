//! The interface between the collector, which decides when to ask, and the client, which does.

use std::sync::Arc;

use async_trait::async_trait;
use dmq_kafka::client::log_dirs::Version;
use dmq_metadata::{Broker, Image, Listener, PartitionKey};
use tokio::io::{AsyncRead, AsyncWrite};

use super::Report;

pub(super) struct Question {
    pub(super) broker: Arc<Broker>,
    /// The state just before the request.
    pub(super) image: Image,
    /// The partitions to ask for, in order, or `None` for all.
    pub(super) only: Option<Vec<PartitionKey>>,
}

#[async_trait]
pub(super) trait Source: Send + Sync {
    /// Uses or replaces the broker's connection. The error names the cause and the fix.
    async fn ask(
        &self,
        connection: &mut Option<Connection>,
        question: Question,
    ) -> Result<Report, String>;
}

/// A connection on which the controller has logged in, and checked the broker's identity.
pub(super) struct Connection {
    pub(super) stream: Box<dyn Stream>,
    pub(super) version: Version,
    pub(super) listener: Listener,
}

pub(super) trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send> Stream for T {}

/// Runs work that reads files or takes long, so that it delays no request.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, String> {
    let done = tokio::task::spawn_blocking(work).await;
    done.map_err(|error| error.to_string())
}
