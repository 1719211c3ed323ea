//! Mutual TLS between peers. Both sides present a certificate that names the cluster and the node.

use std::io;
use std::sync::Arc;

use dmq_api::certificates::describe;
use dmq_api::rest::security::TlsResponse;
use dmq_raft::NodeId;
use rustls::pki_types::ServerName;
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::connection_log::LinkError;
use super::socket::Socket;
use super::{CONNECT_TIMEOUT, HandshakeError};
use crate::config::TlsFiles;
use crate::config::{Reloads, TlsConfig};
use crate::identity::NodeIdentity;
use crate::net::tls::{Keys, Material, PortTls, TlsFileError, is_plain_text, nodes_named};

/// ALPN protocol ID for HTTP/2.
const HTTP2: &[u8] = b"h2";

/// TLS settings for peer connections. Clones share the same state.
#[derive(Clone, Default)]
pub struct PeerTls(pub Option<Arc<PortTls>>);

impl PeerTls {
    /// Loads the certificate files. A `config` of `None` disables TLS.
    ///
    /// # Errors
    /// Fails if a file is unusable. The error names the file and its setting.
    pub fn new(config: Option<&TlsConfig>, own: &NodeIdentity) -> Result<Self, TlsFileError> {
        PortTls::open(config, own, keys).map(Self)
    }

    /// Returns the TLS mode and the fingerprints of the certificates in use.
    pub fn report(&self) -> TlsResponse {
        self.0.as_deref().map_or_default(PortTls::report)
    }

    /// Whether peers must use TLS.
    pub(super) fn is_required(&self) -> bool {
        let active = self.0.as_ref();
        active.is_some_and(|active| active.config.is_required)
    }

    /// Whether peers may use TLS.
    pub(super) fn is_enabled(&self) -> bool {
        self.0.is_some()
    }

    /// Watches the files and reloads them when they change. Open connections are not affected.
    pub async fn follow(self, reloads: Reloads) {
        let Some(active) = self.0 else { return };
        active.follow("tls.peers", reloads).await;
    }

    /// Performs the server side of the TLS handshake.
    pub(super) async fn accept(&self, socket: TcpStream) -> io::Result<Socket> {
        let active = self.0.as_ref().ok_or(io::ErrorKind::Unsupported)?;
        let acceptor = TlsAcceptor::from(active.server_config());
        let stream = acceptor.accept(socket).await?;
        let session = stream.get_ref().1;
        let leaf = session.peer_certificates().and_then(<[_]>::first);
        let leaf = leaf.ok_or(io::ErrorKind::InvalidData)?;
        let nodes = nodes_named(&active.own.cluster, leaf).map_err(io::Error::other)?;
        Ok(Socket::tls(stream.into(), nodes))
    }

    /// Performs the client side of the TLS handshake with `node`. Returns `None` if the peer does
    /// not support TLS and plaintext is allowed.
    ///
    /// # Errors
    /// Fails if either side rejects the other's certificate, or if TLS is required and the peer
    /// does not support it.
    pub(super) async fn call(
        &self,
        socket: TcpStream,
        node: NodeId,
    ) -> Result<Option<Socket>, LinkError> {
        let Some(active) = &self.0 else {
            return Ok(Some(Socket::plain(socket)));
        };
        let mut client_config = active
            .client_config()
            .ok_or_else(|| LinkError::Tls("no trusted CA is configured".to_owned()))?;
        client_config.alpn_protocols = vec![HTTP2.to_vec()];
        // Certificates identify nodes rather than hosts, so the server name is ignored.
        let name =
            ServerName::try_from("dmq").map_err(|error| LinkError::Tls(error.to_string()))?;
        let handshake = TlsConnector::from(Arc::new(client_config)).connect(name, socket);
        let stream = match tokio::time::timeout(CONNECT_TIMEOUT, handshake).await {
            Err(_) => return Err(LinkError::Timeout(CONNECT_TIMEOUT)),
            Ok(Ok(stream)) => stream,
            Ok(Err(error)) if !is_plain_text(&error) => {
                return Err(LinkError::Tls(describe(&error)));
            }
            Ok(Err(_)) if active.config.is_required => {
                let text = "the peer closed the connection or does not use TLS";
                return Err(LinkError::Tls(text.to_owned()));
            }
            Ok(Err(_)) => return Ok(None),
        };
        let leaf = stream.get_ref().1.peer_certificates();
        let leaf = leaf
            .and_then(<[_]>::first)
            .map(|leaf| nodes_named(&active.own.cluster, leaf));
        let nodes = leaf.unwrap_or_else(|| Err("the peer presented no certificate".to_owned()));
        let nodes = nodes.map_err(LinkError::Tls)?;
        if !nodes.contains(&node) {
            return Err(HandshakeError::Certificate {
                nodes,
                claimed: node,
            }
            .into());
        }
        Ok(Some(Socket::tls(stream.into(), nodes)))
    }
}

fn keys(files: &TlsFiles, own: &NodeIdentity, material: &Material) -> Result<Keys, TlsFileError> {
    let named = nodes_named(&own.cluster, &material.chain[0]);
    let nodes = named.map_err(|reason| files.certificate.unusable(reason))?;
    if !nodes.contains(&own.member.node) {
        let claimed = own.member.node;
        return Err(files
            .certificate
            .unusable(HandshakeError::Certificate { nodes, claimed }));
    }
    let members = files.members(material)?;
    Ok(Keys {
        fault: members.check(&material.chain).err(),
        server_config: files.server_config(material, members.client_verifier(), &[HTTP2])?,
        client_config: Some(files.client_config(members, Some(material))?),
    })
}

#[cfg(test)]
mod tests;
