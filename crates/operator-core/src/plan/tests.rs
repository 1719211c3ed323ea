//! Tests of `plan`: short scenarios, plus random and exhaustive walks through a model of Kubernetes
//! and the quorum.

mod bootstrap;
mod crashes;
mod endpoints;
mod events;
mod exhaustive;
mod failures;
mod fixture;
mod forwarding;
mod hibernating;
mod k8s_nodes;
mod local_volumes;
mod messages;
mod minimal_restarts;
mod model;
mod operations;
mod quiescence;
mod rebuilding;
mod recovering;
mod recreating;
mod rejections;
mod replacing;
mod restoring;
mod rolling_updates;
mod scaling;
mod securing;
mod table_of_operations;
mod topic_policies;
mod upgrades;
mod volumes;
mod walk;

/// Whether searches run to their full bounds, as in `cargo xtask test operator`. Under `cargo test`
/// they are too small to promise any coverage.
fn is_exhaustive() -> bool {
    std::env::var_os("DMQ_TEST_EXHAUSTIVE").is_some()
}
