//! The operator and its quorums on Kubernetes. Each module has a cluster to itself while it runs.
#![allow(
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "tests may panic and print"
)]

mod anonymous;
mod backup;
mod bad_input;
mod demo;
mod drains;
mod entities;
mod failover;
mod guides;
mod helm;
mod hibernate;
mod kafka;
mod lifecycle;
mod operator;
mod operator_crash;
mod plugin;
mod policies;
mod postgres;
mod recover;
mod recreate;
mod replace;
mod restore;
mod scale;
mod secure;
mod tour;
mod upgrade;
mod volumes;
