//! Tests member replacement under load, both through the `dmq.io/replace` annotation and
//! automatically after a disk is lost.

use std::time::Instant;

use dmq_harness::kube::{Load, Namespace, Operator, Quorum, kubectl, now_ms, until};

const SPEC: &str = "  store: {sqlite: {storage: {size: 1Gi}}}
  storage: {size: 1Gi, retentionPolicy: {whenDeleted: Delete}}
  updateStrategy: {minReadySeconds: 1}";

#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn members_are_replaced_under_load() -> anyhow::Result<()> {
    let _operator = Operator::install()?;
    let namespace = Namespace::new("e2e-replace")?;
    let quorum = Quorum::apply(namespace.name(), "meta", SPEC)?;
    quorum.wait_settled()?;
    let load = Load::start(namespace.name(), "load", "meta-controller")?;
    for ordinal in [0, 2] {
        replaced(&quorum, &load, &format!("meta-{ordinal}"), || {
            quorum.annotate(&format!("dmq.io/replace={ordinal}"))
        })?;
    }
    quorum.reapply(&format!(
        "{SPEC}\n  recovery: {{memberReplacement: Automatic}}"
    ))?;
    quorum.wait_settled()?;
    replaced(&quorum, &load, "meta-1", || lose_disk(&quorum, "meta-1"))?;
    quorum.wait_described(&["MemberReplaced"])?;
    load.stop()?;
    namespace.passed();
    Ok(())
}

/// Runs `cause`, then waits until the pod's member is a voter with a new directory ID and the
/// quorum has settled.
fn replaced(
    quorum: &Quorum,
    load: &Load,
    pod: &str,
    cause: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let old = Quorum::voter_directory(&quorum.status()?, pod);
    assert!(old.is_some(), "{pod} is not a voter");
    let (started, started_ms) = (Instant::now(), now_ms());
    cause()?;
    let status = quorum.wait_status("the member has a new directory ID", |status| {
        let new = Quorum::voter_directory(status, pod);
        let ready = Quorum::condition(status, "Ready").is_some_and(|ready| ready.0 == "True");
        ready && new.is_some() && new != old
    })?;
    let took = started.elapsed().as_secs_f64();
    load.wait_more(50)?;
    println!(
        "FIGURE {pod} replaced: {took:.1} s (goal 25), max write gap: {} ms (goal 500)",
        load.gap_since(started_ms)?.as_millis()
    );
    assert_eq!(status["voters"], 3, "{status:#}");
    assert_eq!(status["learners"], 0, "{status:#}");
    until("the operation completes", || {
        Ok(quorum.status()?["operation"].is_null().then_some(()))
    })?;
    quorum.same_state_everywhere()?;
    let report = load.report()?;
    anyhow::ensure!(report.failed == 0, "{report:?}");
    Ok(())
}

/// Deletes a pod and its PVCs.
fn lose_disk(quorum: &Quorum, pod: &str) -> anyhow::Result<()> {
    let (log, data) = (format!("log-{pod}"), format!("data-{pod}"));
    let ns = quorum.namespace();
    kubectl(&["delete", "pvc", &log, &data, "--wait=false", "-n", ns])?;
    kubectl(&["delete", "pod", pod, "-n", ns]).map(drop)
}
