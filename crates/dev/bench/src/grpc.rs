//! Minimal gRPC clients for etcd. The protobuf messages are declared here rather than generated.

use std::time::Duration;

use anyhow::{anyhow, ensure};
use async_trait::async_trait;
use bytes::Bytes;
use dmq_xtask::bench::PARTITIONS;
use http::uri::PathAndQuery;
use tokio::task::JoinSet;
use tonic::client::Grpc;
use tonic::transport::{Channel, Endpoint};
use tonic_prost::ProstCodec;

use crate::load::{Client, next_id};

const VALUE_BYTES: usize = 200;

/// The fields of `etcdserverpb.PutRequest` that we send.
#[derive(Clone, PartialEq, prost::Message)]
struct PutRequest {
    #[prost(bytes = "bytes", tag = "1")]
    key: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    value: Bytes,
}

/// Mirrors `etcdserverpb.PutResponse`, ignoring all of its fields.
#[derive(Clone, PartialEq, prost::Message)]
struct PutResponse {}

/// An `etcdserverpb.RangeRequest` for a single key. The read is linearizable because `serializable`
/// is left unset.
#[derive(Clone, PartialEq, prost::Message)]
struct RangeRequest {
    #[prost(bytes = "bytes", tag = "1")]
    key: Bytes,
}

/// The subset of `etcdserverpb.RangeResponse` that we read.
#[derive(Clone, PartialEq, prost::Message)]
struct RangeResponse {
    #[prost(int64, tag = "4")]
    count: i64,
}

/// Mirrors `etcdserverpb.StatusRequest`.
#[derive(Clone, PartialEq, prost::Message)]
struct StatusRequest {}

/// The subset of `etcdserverpb.ResponseHeader` that we read.
#[derive(Clone, PartialEq, prost::Message)]
struct Header {
    #[prost(uint64, tag = "2")]
    member_id: u64,
}

/// The subset of `etcdserverpb.StatusResponse` that we read.
#[derive(Clone, PartialEq, prost::Message)]
struct StatusResponse {
    #[prost(message, optional, tag = "1")]
    header: Option<Header>,
    #[prost(uint64, tag = "4")]
    leader: u64,
}

/// The leader as seen by one node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Leader {
    Unknown,
    Itself,
    Other,
}

/// Asks the node on `port` who the leader is.
pub(crate) async fn leader(port: u16) -> anyhow::Result<Leader> {
    let mut grpc = connect(port).await?;
    let path = "/etcdserverpb.Maintenance/Status";
    let status: StatusResponse = call(&mut grpc, path, StatusRequest {}).await?;
    let me = status.header.map(|header| header.member_id);
    Ok(match status.leader {
        0 => Leader::Unknown,
        id if me == Some(id) => Leader::Itself,
        _ => Leader::Other,
    })
}

async fn connect(port: u16) -> anyhow::Result<Grpc<Channel>> {
    let channel = Endpoint::from_shared(format!("http://127.0.0.1:{port}"))?
        .tcp_nodelay(true)
        .connect_timeout(Duration::from_secs(1))
        .connect()
        .await?;
    Ok(Grpc::new(channel))
}

async fn call<Q, A>(grpc: &mut Grpc<Channel>, path: &'static str, request: Q) -> anyhow::Result<A>
where
    Q: prost::Message + 'static,
    A: prost::Message + Default + 'static,
{
    grpc.ready().await.map_err(|error| anyhow!(error))?;
    let path = PathAndQuery::from_static(path);
    let codec = ProstCodec::<Q, A>::default();
    Ok(grpc
        .unary(tonic::Request::new(request), path, codec)
        .await?
        .into_inner())
}

/// The keys that a client writes to.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Keys {
    /// Cycles through a fixed set of keys, one per DMQ partition.
    Existing,
    /// Uses a new key for every write.
    New,
}

/// Returns the next key of the fixed set, round-robin.
fn next_key() -> Bytes {
    format!(
        "dmq/partitions/bench/{:020}",
        next_id() % u64::from(PARTITIONS)
    )
    .into()
}

/// A client that sends `Put` requests.
pub(crate) struct Putter {
    grpc: Grpc<Channel>,
    keys: Keys,
    value: Bytes,
}

impl Putter {
    pub(crate) async fn open(port: u16, keys: Keys) -> anyhow::Result<Self> {
        Ok(Self {
            grpc: connect(port).await?,
            keys,
            value: Bytes::from(vec![b'v'; VALUE_BYTES]),
        })
    }
}

#[async_trait(?Send)]
impl Client for Putter {
    async fn send_request(&mut self) -> anyhow::Result<()> {
        let key = match self.keys {
            Keys::Existing => next_key(),
            Keys::New => format!("dmq/topics/{:032}", next_id()).into(),
        };
        let value = self.value.clone();
        let request = PutRequest { key, value };
        let _: PutResponse = call(&mut self.grpc, "/etcdserverpb.KV/Put", request).await?;
        Ok(())
    }
}

/// A client that reads one key at a time with `Range`. Call [`fill`] first to create the keys.
pub(crate) struct Getter {
    grpc: Grpc<Channel>,
}

impl Getter {
    pub(crate) async fn open(port: u16) -> anyhow::Result<Self> {
        let grpc = connect(port).await?;
        Ok(Self { grpc })
    }
}

#[async_trait(?Send)]
impl Client for Getter {
    async fn send_request(&mut self) -> anyhow::Result<()> {
        let key = next_key();
        let request = RangeRequest { key };
        let found: RangeResponse = call(&mut self.grpc, "/etcdserverpb.KV/Range", request).await?;
        ensure!(found.count == 1, "key not found in etcd");
        Ok(())
    }
}

/// Creates all the keys that the read workload uses.
pub(crate) async fn fill(port: u16) -> anyhow::Result<()> {
    const CLIENTS: u16 = 20;
    let mut clients = JoinSet::new();
    for _ in 0..CLIENTS {
        let mut client = Putter::open(port, Keys::Existing).await?;
        clients.spawn_local(async move {
            for _ in 0..PARTITIONS / CLIENTS {
                client.send_request().await?;
            }
            anyhow::Ok(())
        });
    }
    while let Some(done) = clients.join_next().await {
        done??;
    }
    Ok(())
}
