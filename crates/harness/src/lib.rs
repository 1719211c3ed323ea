//! Shared support for tests that use real processes: running nodes locally or on Kubernetes,
//! injecting faults, and recording client histories. Shipped crates must not depend on this crate.

pub mod browser;
pub mod chaos;
pub mod image;
pub mod kafka;
pub mod kube;
pub mod load;
pub mod local;
pub mod release;
mod rest;
pub mod terminal;
mod wait;
