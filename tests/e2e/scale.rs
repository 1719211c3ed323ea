//! Tests scaling under load with `spec.replicas` and `kubectl scale`, including an operator crash
//! during a change.

use std::time::Instant;

use dmq_harness::kube::{Load, Namespace, Operator, Quorum, get, kubectl, now_ms, until};

const SPEC: &str = "  store: {sqlite: {storage: {size: 1Gi}}}
  storage: {size: 1Gi, retentionPolicy: {whenDeleted: Delete}}
  updateStrategy: {minReadySeconds: 1}";

#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn quorum_scales_out_and_in_under_load() -> anyhow::Result<()> {
    let operator = Operator::install()?;
    let namespace = Namespace::new("e2e-scale")?;
    let quorum = Quorum::apply(namespace.name(), "meta", &format!("{SPEC}\n  replicas: 1"))?;
    quorum.wait_settled()?;
    let load = Load::start(namespace.name(), "load", "meta-controller")?;
    for replicas in [3, 5, 7, 3] {
        scaled(&quorum, &load, replicas, || Ok(()))?;
    }
    // The PVCs of the removed members are retained and still contain their old logs.
    assert_eq!(claims(&quorum)?, 14);
    scaled(&quorum, &load, 5, || {
        until("the first new member has joined", || {
            Ok((quorum.status()?["learners"].as_i64() > Some(0)).then_some(()))
        })?;
        operator.kill()?;
        operator.wait_available()
    })?;
    let policy = SPEC.replace(
        "whenDeleted: Delete",
        "whenDeleted: Delete, whenScaled: Delete",
    );
    quorum.reapply(&format!("{policy}\n  replicas: 5"))?;
    quorum.wait_settled()?;
    for replicas in [3, 1] {
        scaled(&quorum, &load, replicas, || Ok(()))?;
        until("the PVCs of removed members are deleted", || {
            Ok((claims(&quorum)? == 2 * replicas).then_some(()))
        })?;
    }
    scale_out_can_be_reverted(&quorum, &load)?;
    load.stop()?;
    namespace.passed();
    Ok(())
}

/// Scales the quorum and waits until it settles. `meanwhile` runs right after the change is
/// requested.
fn scaled(
    quorum: &Quorum,
    load: &Load,
    replicas: usize,
    meanwhile: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let before = quorum.status()?["voters"].clone();
    let staying = quorum.pod_uids()?;
    let (started, started_ms) = (Instant::now(), now_ms());
    scale(quorum, replicas)?;
    meanwhile()?;
    let status = quorum.wait_settled()?;
    let took = started.elapsed().as_secs_f64();
    load.wait_more(50)?;
    println!(
        "FIGURE {before} to {replicas} voters: {took:.1} s (goal 20), max write gap: {} ms (goal \
         500)",
        load.gap_since(started_ms)?.as_millis()
    );
    assert_eq!(status["voters"], replicas, "{status:#}");
    assert_eq!(status["replicas"], replicas, "{status:#}");
    assert_eq!(status["learners"], 0, "{status:#}");
    quorum.wait_status("the operation completes", |status| {
        status["operation"].is_null()
    })?;
    let pods = quorum.pod_uids()?;
    assert_eq!(pods.len(), replicas);
    let kept = pods
        .iter()
        .filter(|(pod, uid)| staying.get(*pod) == Some(*uid));
    assert_eq!(
        kept.count(),
        replicas.min(staying.len()),
        "existing pods must not restart"
    );
    check_pdb(quorum, replicas)?;
    quorum.same_state_everywhere()?;
    let report = load.report()?;
    anyhow::ensure!(report.failed == 0, "{report:?}");
    Ok(())
}

fn scale(quorum: &Quorum, replicas: usize) -> anyhow::Result<()> {
    let replicas = format!("--replicas={replicas}");
    let object = format!("dmqmc/{}", quorum.name());
    kubectl(&["scale", &object, &replicas, "-n", quorum.namespace()]).map(drop)
}

/// Reverts a scale-out as soon as the first new member has joined.
fn scale_out_can_be_reverted(quorum: &Quorum, load: &Load) -> anyhow::Result<()> {
    scale(quorum, 3)?;
    until("a new member has joined", || {
        Ok((quorum.status()?["learners"].as_i64() > Some(0)).then_some(()))
    })?;
    scaled(quorum, load, 1, || Ok(()))
}

/// Checks that the PDB allows only as many evictions as the current voters can tolerate.
fn check_pdb(quorum: &Quorum, voters: usize) -> anyhow::Result<()> {
    let budget = get(&["pdb", quorum.name(), "-n", quorum.namespace()]);
    if voters == 1 {
        assert!(budget.is_err(), "a PDB would block every drain");
        return Ok(());
    }
    assert_eq!(budget?["spec"]["minAvailable"], voters / 2 + 1);
    Ok(())
}

/// Counts the PVCs, of which each node has two.
fn claims(quorum: &Quorum) -> anyhow::Result<usize> {
    let selector = format!("dmq.io/cluster={}", quorum.name());
    let list = get(&["pvc", "-n", quorum.namespace(), "-l", &selector])?;
    Ok(list["items"].as_array().map_or(0, Vec::len))
}
