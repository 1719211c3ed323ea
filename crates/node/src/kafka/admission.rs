//! Takes a request from its connection, through the budgets of its lane, to its decoded form.

use std::io;

use dmq_kafka::auth::{Audit as _, Client, Notice};
use dmq_kafka::{Footprint, Header, Request};
use dmq_metadata::kafka::{AclOperation, CLUSTER_RESOURCE, ResourceType};
use tokio::io::AsyncRead;

use super::frames::Head;
use super::lanes::{Lane, Reservation, Workers};
use super::service::Service;

/// A frame up to this size is part of a connection's fixed allowance.
const SMALL_FRAME_BYTES: usize = 16 << 10;

/// A request that has been read.
pub(super) enum Received<'a> {
    /// It needs no budget, because it is urgent and trivial, or already rejected.
    Ready(Request),
    Queued {
        header: Header,
        footprint: Footprint,
        lane: &'a Lane,
        /// `None` for a small frame.
        frame: Option<Reservation<'a>>,
    },
}

/// A request that may be executed.
pub(super) struct Admitted<'a> {
    pub(super) request: Request,
    pub(super) workers: Workers,
    pub(super) memory: Option<Reservation<'a>>,
}

impl Service {
    /// Reads the next request of an authenticated client. While a large frame waits for its budget,
    /// TCP holds back the client.
    pub(super) async fn receive(
        &self,
        stream: &mut (impl AsyncRead + Unpin),
        client: &Client,
    ) -> io::Result<Received<'_>> {
        let head = Head::read(stream).await?;
        let length = match dmq_kafka::request_length(head.prefix) {
            Ok(length) => length,
            Err(fault) => {
                self.report(client, head.header.name(), &fault.to_string());
                let request = head.header.reject(fault).map_err(io::Error::other)?;
                head.discard(stream).await?;
                return Ok(Received::Ready(request));
            }
        };
        let lane = self.lane(head.header, client);
        let limit = lane.request_max(self.kafka.view().image.state_bytes());
        let (frame, workers) = if length > SMALL_FRAME_BYTES {
            (Some(lane.frames.reserve(length).await), &lane.workers)
        } else {
            (None, &Workers::Inline)
        };
        let bytes = head.complete(stream).await?;
        let measured = workers.run(move || Footprint::measure(bytes, limit));
        let footprint = measured.await.map_err(io::Error::other)?;
        if frame.is_none() && head.header.is_urgent() && footprint.is_trivial() {
            let request = footprint.decode().map_err(io::Error::other)?;
            return Ok(Received::Ready(request));
        }
        Ok(Received::Queued {
            header: head.header,
            footprint,
            lane,
            frame,
        })
    }

    /// Waits for the memory that the request needs, and decodes it.
    pub(super) async fn admit<'a>(
        &self,
        received: Received<'a>,
        client: &Client,
    ) -> io::Result<Admitted<'a>> {
        let (header, footprint, lane, frame) = match received {
            Received::Ready(request) => {
                return Ok(Admitted {
                    request,
                    workers: Workers::Inline,
                    memory: None,
                });
            }
            Received::Queued {
                header,
                footprint,
                lane,
                frame,
            } => (header, footprint, lane, frame),
        };
        let bytes = footprint.memory(&self.kafka.view().image);
        let memory = Some(lane.reserve(bytes).await);
        drop(frame);
        let rejection = footprint.rejection();
        let decoded = lane.workers.run(move || footprint.decode()).await.flatten();
        if let Some(reason) = rejection {
            let name = decoded.as_ref().map(|request| request.responder.name());
            self.report(client, name.unwrap_or(header.name()), &reason);
        }
        let request = decoded.map_err(io::Error::other)?;
        Ok(Admitted {
            request,
            workers: lane.workers.clone(),
            memory,
        })
    }

    /// Only a client that may act as a broker can use up the brokers' shares.
    fn lane(&self, header: Header, client: &Client) -> &Lane {
        let is_broker = || {
            let (view, action) = (self.kafka.view(), AclOperation::ClusterAction);
            let access = self.access(&view, client);
            access.allows(action, ResourceType::Cluster, CLUSTER_RESOURCE)
        };
        if header.is_urgent() && is_broker() {
            &self.lanes.urgent
        } else if header.is_envelope() && is_broker() {
            &self.lanes.forwarded
        } else {
            &self.lanes.direct
        }
    }

    /// Logs a rejection, because the client may get no reason: the response to an envelope has no
    /// room for it, and a request that cannot be decoded has no response.
    fn report(&self, client: &Client, request: &str, reason: &str) {
        let notice = Notice::Rejected { request, reason };
        self.kafka.denials.record(client, notice);
    }
}
