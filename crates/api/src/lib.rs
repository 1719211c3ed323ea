//! The public API of a metadata node.
//!
//! Start with [`rest`] (request and response types), then read [`status`] (error codes),
//! [`problem`] (error responses) and [`client`] (the typed REST client).

#![warn(missing_docs)]

pub mod certificates;
pub mod client;
pub mod crypto;
pub mod problem;
pub mod rest;
pub mod status;
