//! Clients of etcd over gRPC, with messages written by hand.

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

use crate::load::{Client, draw};

/// Length of a value.
const VALUE_BYTES: usize = 200;

/// `etcdserverpb.PutRequest`, the fields that we send.
#[derive(Clone, PartialEq, prost::Message)]
struct PutRequest {
    #[prost(bytes = "bytes", tag = "1")]
    key: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    value: Bytes,
}

/// `etcdserverpb.PutResponse`. No field of it is read.
#[derive(Clone, PartialEq, prost::Message)]
struct PutResponse {}

/// `etcdserverpb.RangeRequest` for one key. Without its field `serializable` the read is linearizable.
#[derive(Clone, PartialEq, prost::Message)]
struct RangeRequest {
    #[prost(bytes = "bytes", tag = "1")]
    key: Bytes,
}

/// `etcdserverpb.RangeResponse`, the field that we read.
#[derive(Clone, PartialEq, prost::Message)]
struct RangeResponse {
    #[prost(int64, tag = "4")]
    count: i64,
}

/// `etcdserverpb.StatusRequest`.
#[derive(Clone, PartialEq, prost::Message)]
struct StatusRequest {}

/// `etcdserverpb.ResponseHeader`, the field that we read.
#[derive(Clone, PartialEq, prost::Message)]
struct Header {
    #[prost(uint64, tag = "2")]
    member_id: u64,
}

/// `etcdserverpb.StatusResponse`, the fields that we read.
#[derive(Clone, PartialEq, prost::Message)]
struct StatusResponse {
    #[prost(message, optional, tag = "1")]
    header: Option<Header>,
    #[prost(uint64, tag = "4")]
    leader: u64,
}

/// What a node knows of the leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Leader {
    Nobody,
    Itself,
    Another,
}

/// Asks the node at `port`.
pub(crate) async fn leader(port: u16) -> anyhow::Result<Leader> {
    let mut grpc = connect(port).await?;
    let path = "/etcdserverpb.Maintenance/Status";
    let status: StatusResponse = call(&mut grpc, path, StatusRequest {}).await?;
    let me = status.header.map(|header| header.member_id);
    Ok(match status.leader {
        0 => Leader::Nobody,
        id if me == Some(id) => Leader::Itself,
        _ => Leader::Another,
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

/// Which keys are written.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Keys {
    /// As many as there are partitions, over and over.
    Again,
    /// A new key for each write.
    New,
}

/// One of the keys that are written again and read, in turn.
fn next_key() -> Bytes {
    format!(
        "dmq/partitions/bench/{:020}",
        draw() % u64::from(PARTITIONS)
    )
    .into()
}

/// A client that sends `Put`.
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
    async fn ask(&mut self) -> anyhow::Result<()> {
        let key = match self.keys {
            Keys::Again => next_key(),
            Keys::New => format!("dmq/topics/{:032}", draw()).into(),
        };
        let value = self.value.clone();
        let request = PutRequest { key, value };
        let _: PutResponse = call(&mut self.grpc, "/etcdserverpb.KV/Put", request).await?;
        Ok(())
    }
}

/// A client that sends `Range` for one key, which must be there: see [`fill`].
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
    async fn ask(&mut self) -> anyhow::Result<()> {
        let key = next_key();
        let request = RangeRequest { key };
        let found: RangeResponse = call(&mut self.grpc, "/etcdserverpb.KV/Range", request).await?;
        ensure!(found.count == 1, "etcd does not find a key");
        Ok(())
    }
}

/// Puts every key that is read.
pub(crate) async fn fill(port: u16) -> anyhow::Result<()> {
    const CLIENTS: u16 = 20;
    let mut clients = JoinSet::new();
    for _ in 0..CLIENTS {
        let mut client = Putter::open(port, Keys::Again).await?;
        clients.spawn_local(async move {
            for _ in 0..PARTITIONS / CLIENTS {
                client.ask().await?;
            }
            anyhow::Ok(())
        });
    }
    while let Some(done) = clients.join_next().await {
        done??;
    }
    Ok(())
}
