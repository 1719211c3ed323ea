//! Networking shared by all ports: listeners, TLS, file and connection limits, and the rejection
//! log.

pub mod connection_limit;
pub mod limits;
pub mod listener;
pub mod rejection_log;
pub mod tls;
