//! The public API of a metadata node.
//!
//! Start with [`peer`] (the protocol between members), then read [`rest`] (request and response
//! types), [`status`] (error codes), [`problem`] (error responses) and [`client`] (the typed REST
//! client).

#![warn(missing_docs)]

pub mod accounts;
pub mod certificates;
pub mod client;
pub mod crypto;
pub mod files;
pub mod peer;
pub mod problem;
pub mod rest;
pub mod status;
