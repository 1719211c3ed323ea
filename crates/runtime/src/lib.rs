//! Runs a member of the quorum. It connects the four components of the `replica` crate to threads,
//! queues and sockets, and leaves all decisions to them. It knows no front end: REST and the Kafka
//! listener use the member through a [`handle::Handle`].
//!
//! Suggested reading order: [`config`], [`threads`] (the components and their queues), [`member`]
//! (what a handle does), [`peer`] (networking between members), [`projector`] (the database),
//! [`controller`] (leader-only work), [`brokers`], [`net`] (listeners and TLS), [`health`],
//! [`metrics`].

pub mod accounts;
pub mod brokers;
pub mod call;
pub mod change_buffer;
pub mod config;
pub mod controller;
pub mod exit;
pub mod handle;
pub mod health;
pub mod identity;
pub mod ids;
pub mod log_throttle;
pub mod member;
pub mod metrics;
pub mod net;
pub mod peer;
pub mod projector;
pub mod queue;
pub mod status;
pub mod threads;
pub mod tls;
