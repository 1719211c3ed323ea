//! The HTTP server, request forwarding and response helpers.

mod connector;
pub(crate) mod controller_port;
pub(crate) mod forward;
pub(crate) mod respond;
pub(crate) mod server;
pub(crate) mod sized;
pub(crate) mod streaming;
pub(crate) mod tls;
mod write_timeout;
