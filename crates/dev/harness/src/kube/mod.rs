//! Drives a real Kubernetes cluster the way users do, with only `kubectl`, `helm` and `KUBECONFIG`.
//! Tests do not depend on the Kubernetes distribution.
//!
//! Reading order: [`kubectl`] and [`helm`] (run one command), [`until`] (used for all waiting),
//! [`Namespace`] (one per test), [`Operator`] (the shared installation), [`Quorum`] (the custom
//! resource and its pods), [`Load`] (continuous writes), [`Columns`] (timestamped
//! `kubectl get --watch` output), [`start_s3`] (backup storage), [`signal`] (freezes a member),
//! [`CertManager`] and [`kstatus`] (other projects' real code).

mod addons;
mod columns;
mod load;
mod namespace;
mod operator;
mod proxy;
mod quorum;
mod rest;
mod signal;
mod store;
mod tools;
mod wait;

pub use addons::{CertManager, kstatus};
pub use columns::{Columns, Row, now_ms};
pub use load::{Load, Report};
pub use namespace::Namespace;
pub use operator::Operator;
pub use quorum::Quorum;
pub use signal::signal;
pub use store::{allow_s3, start_s3};
pub use tools::{apply, apply_rejected, chart, evict, get, helm, helm3, kubectl, kubectl_rejected};
pub use wait::{WAIT_TIMEOUT, until};
