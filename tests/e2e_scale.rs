//! The number of voters changes under continuous writes, by `spec.replicas` and by `kubectl scale`, also while the operator dies.
#![allow(
    clippy::unwrap_used,
    clippy::print_stdout,
    reason = "a test; its figures are printed"
)]

use std::time::{Instant, SystemTime};

use dmq_harness::kube::{Load, Namespace, Operator, Quorum, get, kubectl, until};

const SPEC: &str = "  store: {sqlite: {storage: {size: 1Gi}}}
  storage: {size: 1Gi, retentionPolicy: {whenDeleted: Delete}}
  updateStrategy: {minReadySeconds: 1}";

#[test]
#[ignore = "needs a Kubernetes: cargo xtask test e2e"]
fn a_quorum_grows_and_shrinks_under_writes() -> anyhow::Result<()> {
    let operator = Operator::install()?;
    let namespace = Namespace::new("e2e-scale")?;
    let quorum = Quorum::apply(namespace.name(), "meta", &format!("{SPEC}\n  replicas: 1"))?;
    quorum.wait_settled()?;
    let load = Load::start(namespace.name(), "load", "meta-controller")?;
    for replicas in [3, 5, 7, 3] {
        scaled(&quorum, &load, replicas, || Ok(()))?;
    }
    // The volumes of the former members are still there, with their old logs.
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
        until("the volumes of former members are gone", || {
            Ok((claims(&quorum)? == 2 * replicas).then_some(()))
        })?;
    }
    a_change_of_mind_turns_round(&quorum, &load)?;
    load.stop()?;
    namespace.passed();
    Ok(())
}

/// Changes the number of voters, and waits until everything is in place. `meanwhile` happens as soon as the operator has begun.
fn scaled(
    quorum: &Quorum,
    load: &Load,
    replicas: usize,
    meanwhile: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let before = quorum.status()?["voters"].clone();
    let staying = quorum.pod_uids()?;
    let (began, began_ms) = (Instant::now(), now_ms());
    scale(quorum, replicas)?;
    meanwhile()?;
    let status = quorum.wait_settled()?;
    let took = began.elapsed().as_secs_f64();
    load.wait_more(50)?;
    println!(
        "FIGURE {before} to {replicas} voters: {took:.1} s (goal 20), largest gap between two writes: {} ms (goal 500)",
        load.gap_since(began_ms)?.as_millis()
    );
    assert_eq!(status["voters"], replicas, "{status:#}");
    assert_eq!(status["replicas"], replicas, "{status:#}");
    assert_eq!(status["learners"], 0, "{status:#}");
    quorum.wait_status("the operation has ended", |status| {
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
        "no pod is restarted"
    );
    budget_is_for(quorum, replicas)?;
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

/// The user takes the change back when the first new member has joined.
fn a_change_of_mind_turns_round(quorum: &Quorum, load: &Load) -> anyhow::Result<()> {
    scale(quorum, 3)?;
    until("a new member has joined", || {
        Ok((quorum.status()?["learners"].as_i64() > Some(0)).then_some(()))
    })?;
    scaled(quorum, load, 1, || Ok(()))
}

/// Kubernetes may evict as many pods as the present voters can lose.
fn budget_is_for(quorum: &Quorum, voters: usize) -> anyhow::Result<()> {
    let budget = get(&["pdb", quorum.name(), "-n", quorum.namespace()]);
    if voters == 1 {
        assert!(budget.is_err(), "it would block every drain");
        return Ok(());
    }
    assert_eq!(budget?["spec"]["minAvailable"], voters / 2 + 1);
    Ok(())
}

/// Number of volumes: two for each node.
fn claims(quorum: &Quorum) -> anyhow::Result<usize> {
    let selector = format!("dmq.io/cluster={}", quorum.name());
    let list = get(&["pvc", "-n", quorum.namespace(), "-l", &selector])?;
    Ok(list["items"].as_array().map_or(0, Vec::len))
}

fn now_ms() -> u64 {
    let since = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}
