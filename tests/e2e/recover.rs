//! Permanently loses two of three volumes. The quorum must recover all data from the third and
//! return to three voters, even if the operator crashes during the recovery.

use std::time::Instant;

use dmq_harness::kube::{Load, Namespace, Operator, Quorum, kubectl, until};
use serde_json::Value;

const SPEC: &str = "  store: {sqlite: {storage: {size: 1Gi}}}
  storage: {size: 1Gi, retentionPolicy: {whenDeleted: Delete}}
  updateStrategy: {minReadySeconds: 1}";
/// Deliberately not the first pod, so that other pods have to start before it.
const SURVIVOR: &str = "meta-1";
const ANNOTATION: &str = "dmq.io/recover-quorum";

#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn quorum_recovers_from_last_surviving_volume() -> anyhow::Result<()> {
    let operator = Operator::install()?;
    let namespace = Namespace::new("e2e-recover")?;
    let quorum = Quorum::apply(namespace.name(), "meta", SPEC)?;
    quorum.wait_settled()?;
    let load = Load::start(namespace.name(), "load", "meta-controller")?;
    let written = load.wait_more(300)?.acked;
    let term = quorum.leader()?.1;

    let started = Instant::now();
    lose_volumes(&quorum, &["meta-0", "meta-2"])?;
    load.stop()?;
    let command = suggested_command(&quorum)?;
    println!(
        "FIGURE loss reported after {:.1} s",
        started.elapsed().as_secs_f64()
    );
    let (id, epochs) = topic(&quorum)?;
    assert!(epochs.iter().sum::<u64>() > 0, "{written} writes");
    assert_rejected(&quorum, "another:1", "has the wrong cluster ID")?;
    assert_rejected(
        &quorum,
        &command.replace(":1", ":2"),
        "does not select a reachable pod",
    )?;

    let started = Instant::now();
    quorum.annotate(&format!("{ANNOTATION}={command}"))?;
    until("the recovery starts", || {
        Ok((quorum.status()?["phase"] == "Recovering").then_some(()))
    })?;
    operator.kill()?;
    quorum.wait_status("the survivor is the leader", |status| {
        status["leader"]["podName"] == SURVIVOR && status["term"].as_i64() > Some(term)
    })?;
    let serves = started.elapsed().as_secs_f64();
    let status = quorum.wait_status("three voters are healthy", |status| {
        let ready = Quorum::condition(status, "Ready").is_some_and(|ready| ready.0 == "True");
        ready && status["voters"] == 3
    })?;
    println!(
        "FIGURE recovery: survivor elected after {serves:.1} s, three healthy voters after {:.1} s",
        started.elapsed().as_secs_f64()
    );
    assert_eq!(status["healthyVoters"], 3, "{status:#}");
    let (id_now, epochs_now) = topic(&quorum)?;
    assert_eq!(id_now, id);
    let is_lost = |(now, before): (&u64, &u64)| now < before;
    assert!(
        !epochs_now.iter().zip(&epochs).any(is_lost),
        "{epochs:?}, then {epochs_now:?}"
    );
    let load = Load::start(namespace.name(), "load-again", "meta-controller")?;
    // Members record a state hash at every index divisible by 1,024.
    load.wait_more(1_100)?;
    load.stop()?;
    quorum.same_state_everywhere()?;
    quorum.wait_described(&["RecoveryStarted", "RecoveryCompleted", "MemberPromoted"])?;
    request_is_handled_once(&quorum)?;
    namespace.passed();
    Ok(())
}

pub(crate) fn lose_volumes(quorum: &Quorum, pods: &[&str]) -> anyhow::Result<()> {
    let ns = quorum.namespace();
    for pod in pods {
        let (log, data) = (format!("log-{pod}"), format!("data-{pod}"));
        kubectl(&["delete", "pvc", &log, &data, "--wait=false", "-n", ns])?;
    }
    let arguments = ["delete", "pod", "-n", ns, "--grace-period=0", "--force"];
    kubectl(&[&arguments[..], pods].concat()).map(drop)
}

/// Extracts the annotation value from the command suggested in the `Stalled` condition.
fn suggested_command(quorum: &Quorum) -> anyhow::Result<String> {
    let mut command = None;
    quorum.wait_status("the loss is reported with a command", |status| {
        let stalled = Quorum::condition(status, "Stalled");
        let message = stalled.filter(|stalled| stalled.1 == "QuorumLost");
        command = message.and_then(|(.., message)| {
            let mut lines = message.lines();
            let line =
                lines.find(|line| line.starts_with("kubectl") && line.contains(ANNOTATION))?;
            Some(line.split_once(&format!("{ANNOTATION}="))?.1.to_owned())
        });
        command.is_some()
    })?;
    command.ok_or_else(|| anyhow::anyhow!("the status suggests no command"))
}

/// Checks that an invalid request starts no operation and that the status explains why.
fn assert_rejected(quorum: &Quorum, request: &str, why: &str) -> anyhow::Result<()> {
    quorum.annotate(&format!("{ANNOTATION}={request}"))?;
    let status = quorum.wait_status("the request is rejected", |status| {
        let stalled = Quorum::condition(status, "Stalled");
        stalled.is_some_and(|stalled| stalled.2.contains(why))
    })?;
    assert_eq!(status["operation"], Value::Null, "{status:#}");
    Ok(())
}

/// Returns the load topic's ID and partition epochs as seen by the survivor. The epochs count the
/// updates. Other topics cannot be compared, because the load deletes them and an unacknowledged
/// deletion may take effect after the recovery.
fn topic(quorum: &Quorum) -> anyhow::Result<(Value, Vec<u64>)> {
    let topic = quorum.read_pod(SURVIVOR, "/topics/load")?;
    let partitions = topic["partitions"].as_array().into_iter().flatten();
    let epochs = partitions.filter_map(|partition| partition["partitionEpoch"].as_u64());
    Ok((topic["topicId"].clone(), epochs.collect()))
}

/// The annotation remains set, but the status marks it as handled.
fn request_is_handled_once(quorum: &Quorum) -> anyhow::Result<()> {
    let object = quorum.object()?;
    let request = &object["metadata"]["annotations"][ANNOTATION];
    assert!(request.is_string());
    assert_eq!(&object["status"]["recoveryRequest"], request);
    until("the operation completes", || {
        Ok(quorum.status()?["operation"].is_null().then_some(()))
    })
}
