//! What tests of real processes share: a harness that runs nodes, faults for them, clients that note what they see, and a
//! Kubernetes to run them in. Never a dependency of a shipped crate.

pub mod browser;
pub mod chaos;
pub mod image;
pub mod kube;
pub mod load;
pub mod local;
mod rest;
pub mod terminal;
mod wait;
