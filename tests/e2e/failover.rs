//! The start of `lifecycle`, which also passes on a single Kubernetes node, such as the demo's.

use dmq_harness::kube::{Namespace, Operator};

use crate::lifecycle::start_and_fail_over;

#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn quorum_fails_over_under_load() -> anyhow::Result<()> {
    let _operator = Operator::install()?;
    let namespace = Namespace::new("e2e-failover")?;
    let (_, load) = start_and_fail_over(&namespace)?;
    load.stop()?;
    namespace.passed();
    Ok(())
}
