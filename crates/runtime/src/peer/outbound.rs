//! The outbound link to one peer. Sends messages from its [`Outbox`] and reconnects on failure.

use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use dmq_raft::{MemberId, NodeId};
use dmq_replica::DriverInput;
use tokio::sync::Notify;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tonic::Streaming;
use tonic::transport::Channel;

use super::connect::{Target, dial, fallback, first_of, open_channel, raft_client, within};
use super::connection_log::{ConnectionLog, LinkError};
use super::handshake::check_hello_reply;
use super::lane::{Filler, LaneBatches};
use super::outbox::{Lane, Outbox};
use super::proto::{self, membership_client::MembershipClient, raft_client::RaftClient};
use super::split_brain;
use super::{
    AddressBook, LocalPeer, PeerInfo, PeerTls, RECONNECT_BACKOFF_MAX, RECONNECT_BACKOFF_MIN,
};
use crate::queue::Sender;

/// State shared by all links of a node.
#[derive(Clone)]
pub struct LinkContext {
    pub own: Arc<LocalPeer>,
    pub book: AddressBook,
    pub driver: Sender<DriverInput>,
    /// Reads entries from the log.
    pub filler: Filler,
    pub tls: PeerTls,
}

/// Handle to the link to one peer. Dropping it closes the link.
pub struct PeerLink {
    pub outbox: Arc<Outbox>,
    connection: Arc<Mutex<Option<Connection>>>,
    wake: Arc<Notify>,
    task: tokio::task::JoinHandle<()>,
}

/// An open connection to an identified peer.
#[derive(Clone, Debug)]
pub struct Connection {
    pub member: MemberId,
    /// Client for unary calls and snapshots. It does not share the control stream's connection.
    pub client: RaftClient<Channel>,
    channel: Channel,
}

impl Connection {
    /// Returns a `Membership` client that shares the connection of `client`.
    pub fn membership(&self) -> MembershipClient<Channel> {
        MembershipClient::new(self.channel.clone())
    }
}

impl PeerLink {
    /// Returns the current connection, if any.
    pub fn connection(&self) -> Option<Connection> {
        lock(&self.connection).clone()
    }

    /// Skips the reconnect backoff, because the peer is known to be up.
    pub fn wake(&self) {
        self.wake.notify_one();
    }
}

impl Drop for PeerLink {
    fn drop(&mut self) {
        self.task.abort();
        // The gRPC client polls the request streams on its own tasks, which would otherwise keep
        // the connections open.
        self.outbox.close();
    }
}

/// Starts the task that keeps the peer connected.
pub(super) fn connect(node: NodeId, context: LinkContext) -> PeerLink {
    let outbox = Arc::new(Outbox::default());
    let connection = Arc::new(Mutex::new(None));
    let wake = Arc::new(Notify::new());
    let link = Link {
        node,
        context,
        outbox: Arc::clone(&outbox),
        connection: Arc::clone(&connection),
        sessions: AtomicU64::new(0),
    };
    let task = tokio::spawn(keep_connected(link, Arc::clone(&wake)));
    PeerLink {
        outbox,
        connection,
        wake,
        task,
    }
}

/// A peer that has replied to `Hello`.
struct ConnectedPeer {
    client: RaftClient<Channel>,
    target: Target,
    info: PeerInfo,
}

struct Link {
    node: NodeId,
    context: LinkContext,
    outbox: Arc<Outbox>,
    connection: Arc<Mutex<Option<Connection>>>,
    sessions: AtomicU64,
}

async fn keep_connected(link: Link, wake: Arc<Notify>) {
    let mut log = ConnectionLog::default();
    let mut backoff = RECONNECT_BACKOFF_MIN;
    let mut lost = None;
    loop {
        let error = match Box::pin(link.session(&mut log)).await {
            Ok(never) => match never {},
            Err(error) => error,
        };
        link.ended(&error, &mut lost);
        if log.failed(link.node, &error) {
            backoff = RECONNECT_BACKOFF_MIN;
        }
        // Cut the backoff short if the peer calls this node.
        tokio::select! {
            () = tokio::time::sleep(backoff) => backoff = (backoff * 2).min(RECONNECT_BACKOFF_MAX),
            () = wake.notified() => {
                backoff = RECONNECT_BACKOFF_MIN;
                tokio::time::sleep(RECONNECT_BACKOFF_MIN).await;
            }
        }
    }
}

impl Link {
    /// Connects to the peer and runs until the connection fails.
    async fn session(
        &self,
        log: &mut ConnectionLog,
    ) -> Result<std::convert::Infallible, LinkError> {
        let mut addresses = self.context.book.addresses();
        let authority = self
            .context
            .book
            .authority(self.node)
            .ok_or(LinkError::NoAddress);
        let authority = match authority {
            Ok(authority) => authority,
            Err(error) => {
                // There is nothing to try until the address book changes.
                let _ = tokio::time::timeout(Duration::from_secs(1), addresses.changed()).await;
                return Err(error);
            }
        };
        let mut sources = self.context.book.sources();
        let source = sources.borrow_and_update().get(&self.node).copied();
        let mut peer = self.reach(&authority, source).await?;
        let channel = open_channel(&peer.target).await?;
        let mut data = raft_client(channel.clone());
        let member = peer.info.member;
        self.context.driver.push_always(peer.info.features_input());
        self.context.book.record(peer.info.clone());
        let mut streams = Box::pin(self.open_streams(&mut peer, &mut data)).await?;
        *lock(&self.connection) = Some(Connection {
            member,
            client: data,
            channel,
        });
        log.connected(self.node, &peer.target.address);
        tokio::select! {
            Some(end) = streams.join_next() => {
                Err(end.unwrap_or_else(|error| LinkError::Broken(error.to_string())))
            }
            () = moved(&mut addresses, self.node, &authority) => Err(LinkError::Moved),
            error = self.moved_away(&mut sources, source, &mut peer.client) => Err(error),
        }
    }

    /// Connects to the peer at its configured address, falling back to the IP address it last
    /// connected from.
    async fn reach(
        &self,
        authority: &str,
        source: Option<IpAddr>,
    ) -> Result<ConnectedPeer, LinkError> {
        let hello = |address: String| {
            Box::pin(async move {
                let target = Target {
                    node: self.node,
                    address,
                    tls: self.context.tls.clone(),
                };
                let mut client = dial(&target).await?;
                let info = self.hello(&mut client).await?;
                Ok(ConnectedPeer {
                    client,
                    target,
                    info,
                })
            })
        };
        let fallback = fallback(authority, source).map(hello);
        first_of(hello(authority.to_owned()), fallback).await
    }

    /// Asks the peer for its identity.
    async fn hello(&self, client: &mut RaftClient<Channel>) -> Result<PeerInfo, LinkError> {
        let reply = within(client.hello(self.context.own.hello(self.node)))
            .await?
            .into_inner();
        if let Some(input) = split_brain::reached(&self.context.own, self.node, &reply) {
            self.context.driver.push_always(input);
        }
        Ok(check_hello_reply(&self.context.own, self.node, &reply)?)
    }

    /// Opens the two message streams. Each gets a task that returns the reason when the stream
    /// ends.
    async fn open_streams(
        &self,
        peer: &mut ConnectedPeer,
        data: &mut RaftClient<Channel>,
    ) -> Result<JoinSet<LinkError>, LinkError> {
        let session = self.sessions.fetch_add(1, Ordering::Relaxed) + 1;
        self.outbox.open(session);
        let member = peer.info.member;
        let address = Some(self.context.own.address(member));
        let first = proto::PeerFrame {
            address,
            ..proto::PeerFrame::default()
        };
        let control_lane = self.batches(member, Lane::Control, session);
        let append_lane = self.batches(member, Lane::Append, session);
        let (control, append) = tokio::try_join!(
            within(peer.client.control(control_lane.after(first.clone()))),
            within(data.append(append_lane.after(first))),
        )?;
        let mut streams = JoinSet::new();
        streams.spawn(broken(control.into_inner()));
        streams.spawn(broken(append.into_inner()));
        Ok(streams)
    }

    /// Resolves when the peer has called from a new address and no longer responds on this
    /// connection. This detects a pod that vanished along with its host, leaving nothing to reset
    /// the connection.
    async fn moved_away(
        &self,
        sources: &mut watch::Receiver<BTreeMap<NodeId, IpAddr>>,
        mut source: Option<IpAddr>,
        probe: &mut RaftClient<Channel>,
    ) -> LinkError {
        loop {
            let other = |now: &BTreeMap<NodeId, IpAddr>| now.get(&self.node).copied() != source;
            match sources
                .wait_for(other)
                .await
                .map(|now| now.get(&self.node).copied())
            {
                Ok(now) => source = now,
                Err(_) => return std::future::pending().await,
            }
            if let Err(error) = self.hello(probe).await {
                return error;
            }
        }
    }

    fn batches(&self, member: MemberId, lane: Lane, session: u64) -> LaneBatches {
        LaneBatches {
            outbox: Arc::clone(&self.outbox),
            filler: Arc::clone(&self.context.filler),
            driver: self.context.driver.clone(),
            member,
            lane,
            session,
            waiting: VecDeque::new(),
        }
    }

    /// Reports a lost connection to the driver. If the next attempt is refused, also reports that
    /// the process is gone: the kernel accepts connections for a live process, however slow it is.
    /// `lost` is the member whose connection ended most recently.
    fn ended(&self, error: &LinkError, lost: &mut Option<MemberId>) {
        self.outbox.close();
        let driver = &self.context.driver;
        // The driver also takes this lock, so release it before sending to the driver.
        let connection = lock(&self.connection).take();
        if let Some(Connection { member, .. }) = connection {
            driver.push_always(DriverInput::Unreachable(member));
            // After an address change, a refused connection does not prove that the old process is
            // gone.
            *lost = (!matches!(error, LinkError::Moved)).then_some(member);
        } else if matches!(error, LinkError::Closed(_))
            && let Some(member) = *lost
        {
            // A delayed message from the dead peer cancels the report, so repeat it on every
            // refused connection.
            driver.push_always(DriverInput::Gone(member));
        }
    }
}

/// Waits for a stream to end and returns the reason.
async fn broken(mut replies: Streaming<proto::StreamReply>) -> LinkError {
    match replies.message().await {
        Ok(_) => LinkError::Broken("closed by the peer".to_owned()),
        Err(status) => LinkError::Broken(status.message().to_owned()),
    }
}

/// Resolves when the node's address changes or is removed from the address book.
async fn moved(
    addresses: &mut watch::Receiver<Arc<BTreeMap<NodeId, crate::config::NodeAddress>>>,
    node: NodeId,
    authority: &str,
) {
    let other = |book: &Arc<BTreeMap<NodeId, crate::config::NodeAddress>>| {
        book.get(&node)
            .is_none_or(|entry| entry.authority() != authority)
    };
    if addresses.wait_for(other).await.is_err() {
        std::future::pending::<()>().await;
    }
}

fn lock(connection: &Mutex<Option<Connection>>) -> std::sync::MutexGuard<'_, Option<Connection>> {
    connection.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use tonic::transport::Endpoint;

    use super::super::inbound::tests::{local_peer, member};
    use super::*;
    use crate::queue::bounded;

    /// The driver takes the connection lock to send a snapshot or a pin request.
    #[tokio::test]
    async fn connection_is_unlocked_while_its_loss_is_reported() {
        let (driver, inbox) = bounded(1);
        let unused = Endpoint::from_static("http://127.0.0.1").connect_lazy();
        let connection = Connection {
            member: member(1),
            client: RaftClient::new(unused.clone()),
            channel: unused,
        };
        let link = Link {
            node: NodeId(1),
            context: LinkContext {
                own: Arc::new(local_peer(2)),
                book: AddressBook::new(&[]),
                driver: driver.clone(),
                filler: Arc::new(|message, _| Some(message)),
                tls: PeerTls::default(),
            },
            outbox: Arc::default(),
            connection: Arc::new(Mutex::new(Some(connection))),
            sessions: AtomicU64::new(0),
        };
        let deadline = Instant::now() + Duration::from_secs(20);
        std::thread::scope(|scope| {
            // The iterator runs under the queue's lock, so the report cannot be sent yet.
            driver.push_all_always(std::iter::from_fn(|| {
                scope.spawn(|| link.ended(&LinkError::Moved, &mut None));
                while !link.connection.try_lock().is_ok_and(|open| open.is_none()) {
                    assert!(
                        Instant::now() < deadline,
                        "the connection lock was not released"
                    );
                    std::thread::sleep(Duration::from_millis(1));
                }
                None
            }));
        });
        let mut reports = Vec::new();
        inbox.drain_until(&mut reports, None);
        assert!(matches!(reports[..], [DriverInput::Unreachable(_)]));
    }
}
