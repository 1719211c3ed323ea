//! What all ports share: listeners, TLS, the open file limit and the log of rejected connections.

pub mod limits;
pub mod listener;
pub(crate) mod rejection_log;
pub mod tls;
