//! TLS support shared by all ports: PEM files, reloadable keys and verification of member
//! certificates. `keystore` reads Kafka's keystores for `kafka check-certificates`.

mod certificates;
mod expiry;
mod files;
#[cfg(test)]
pub(crate) mod fixture;
pub mod kafka;
pub mod keystore;
mod port;
mod validity;

use std::io;

#[cfg(test)]
use crate::config::{TlsConfig, TlsFile, TlsFiles};
pub(crate) use certificates::MemberVerifier;
pub use certificates::nodes_named;
pub(crate) use files::Material;
pub use files::TlsFileError;
pub use port::PortTls;
pub(crate) use port::{Keys, server_config};
pub use validity::validity;

/// First byte of a TLS handshake. No other protocol that a node serves starts with it.
pub const HANDSHAKE: u8 = 0x16;

/// Whether a handshake may have failed because the other side does not use TLS.
pub fn is_plain_text(error: &io::Error) -> bool {
    let tls = error.get_ref().and_then(|inner| inner.downcast_ref());
    match tls {
        Some(error) => matches!(error, rustls::Error::InvalidMessage(_)),
        None => true,
    }
}
