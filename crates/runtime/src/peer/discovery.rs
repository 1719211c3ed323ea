//! Exchanges addresses with peers, so that a new member need not be in every node's configuration.
//!
//! Learned addresses are stored in a file rather than in the log, because a node needs them to
//! elect a controller, before it knows what is committed.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use dmq_raft::MemberId;
use dmq_replica::Status;
use futures::future::join_all;

use super::connect::within;
use super::discovered::{DiscoveredAddresses, LEARNED_MAX, Offer, Peers};
use super::proto;
use super::{AddressBook, Connection, Links, LocalPeer};
use crate::handle::Handle;

/// Name of the file in the data directory that holds the learned addresses.
const FILE: &str = "peers";
/// Interval between exchanges.
const INTERVAL: Duration = Duration::from_secs(1);
/// Interval while no controller is known, which a missing address may be the reason for.
const SEARCH_INTERVAL: Duration = Duration::from_millis(250);

/// The task that learns and stores peer addresses.
pub struct Discovery {
    pub own: Arc<LocalPeer>,
    pub book: AddressBook,
    pub links: Arc<Links>,
    pub handle: Handle,
    /// The node's data directory.
    pub directory: PathBuf,
}

impl Discovery {
    /// Runs until the node exits.
    pub async fn run(self) {
        let mut learned = DiscoveredAddresses::parse(&load(&self.directory), Instant::now());
        self.book.set_learned(learned.addresses());
        let (mut saved, mut has_failed) = (learned.text(), false);
        loop {
            let mut offers = self.exchange().await;
            // A node's own claim is applied last, so that it wins over what others report.
            offers.extend(self.book.take_claims());
            let peers = peers(&self.handle.status(), &self.book, &self.links);
            learned.update(offers, &peers, Instant::now());
            // Save first, so that an address that `GET /quorum` reports survives a crash.
            let text = learned.text();
            if text != saved {
                let result = self.save(text.clone()).await;
                match &result {
                    Ok(()) => saved = text,
                    Err(_) if has_failed => {}
                    Err(error) => tracing::warn!(%error, "failed to save peer addresses; retrying"),
                }
                has_failed = result.is_err();
            }
            self.book.set_learned(learned.addresses());
            let is_led = self.handle.status().leader.is_some();
            tokio::time::sleep(if is_led { INTERVAL } else { SEARCH_INTERVAL }).await;
        }
    }

    /// Sends this node's address to every connected peer. Returns the addresses reported by those
    /// that are members or configured; any other node may only speak for itself.
    async fn exchange(&self) -> Vec<Offer> {
        let (status, configured) = (self.handle.status(), self.book.configured());
        let ask = |connection: Connection| {
            let peer = connection.member;
            let is_trusted =
                configured.contains(&peer.node) || status.members().any(|member| member == peer);
            Box::pin(async move { self.query(connection).await.filter(|_| is_trusted) })
        };
        let replies = join_all(self.links.connections().into_iter().map(ask)).await;
        replies.into_iter().flatten().flatten().collect()
    }

    /// Returns `None` if the call fails, as it does if the peer runs a release without it.
    async fn query(&self, connection: Connection) -> Option<Vec<Offer>> {
        let own = self.book.address(self.own.identity.member.node)?;
        let request = proto::AddressesRequest {
            address: Some(self.own.address(connection.member)),
            host: own.host,
            port: own.port.into(),
        };
        let response = within(connection.membership().exchange_addresses(request)).await;
        let members = response.ok()?.into_inner().members;
        let offers = members.iter().take(LEARNED_MAX).map(Offer::from_proto);
        Some(offers.filter_map(Result::ok).collect())
    }

    async fn save(&self, text: String) -> io::Result<()> {
        let directory = self.directory.clone();
        let written = tokio::task::spawn_blocking(move || write(&directory, &text)).await;
        written.map_err(io::Error::other)?
    }
}

/// Returns the members' addresses, as this node reports them to its peers.
pub fn member_addresses(status: &Status, book: &AddressBook, links: &Links) -> Vec<Offer> {
    let offer = |member: MemberId| {
        Some(Offer {
            address: book.address(member.node)?,
            is_live: links.connection(member).is_some(),
        })
    };
    status.members().filter_map(offer).collect()
}

fn peers(status: &Status, book: &AddressBook, links: &Links) -> Peers {
    let members: Vec<MemberId> = status.members().collect();
    // A process that only shares a member's node ID must not keep the member's address out.
    let is_genuine = |peer: &MemberId| {
        members.contains(peer) || members.iter().all(|member| member.node != peer.node)
    };
    let connected = links.connections().into_iter().map(|open| open.member);
    Peers {
        configured: book.configured(),
        members: members.iter().map(|member| member.node).collect(),
        linked: connected.filter(is_genuine).map(|peer| peer.node).collect(),
        is_current: status.ready && status.leader.is_some(),
    }
}

fn load(directory: &Path) -> String {
    let path = directory.join(FILE);
    match fs::read(&path) {
        Ok(bytes) => String::from_utf8_lossy(&bytes).into_owned(),
        Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
        Err(error) => {
            tracing::warn!(%error, file = %path.display(), "failed to read peer addresses");
            String::new()
        }
    }
}

fn write(directory: &Path, text: &str) -> io::Result<()> {
    let path = directory.join(FILE);
    let temporary = path.with_extension("new");
    let mut file = File::create(&temporary)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    fs::rename(temporary, path)?;
    File::open(directory)?.sync_all()
}
