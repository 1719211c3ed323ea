//! Tests operator leader election across replicas and Helm releases, PVC ownership, and the
//! handling of a lost quorum, which must never be bootstrapped again.

use std::collections::BTreeSet;
use std::process::Command;

use dmq_harness::kube::{Namespace, Operator, Quorum, apply, chart, get, helm, kubectl, until};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use k8s_openapi::jiff::Timestamp;
use serde_json::Value;

const SPEC: &str = "  store: {sqlite: {storage: {size: 1Gi}}}
  storage: {size: 1Gi, retentionPolicy: {whenDeleted: Delete}}
  updateStrategy: {minReadySeconds: 1, progressDeadlineSeconds: 30}";

#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn standby_operator_takes_over_lease() -> anyhow::Result<()> {
    let values = format!("{}/values-ha.yaml", chart("dmq-operator"));
    let operator = Operator::install_with(&["-f", &values])?;
    let holder = || -> anyhow::Result<String> {
        let lease = get(&["lease", "dmq-operator", "-n", Operator::NAMESPACE])?;
        let holder = lease["spec"]["holderIdentity"].as_str().unwrap_or_default();
        anyhow::ensure!(!holder.is_empty(), "the lease has no holder");
        Ok(holder.to_owned())
    };
    let first = holder_among(2, &holder)?;
    let namespace = Namespace::new("e2e-ha")?;
    let quorum = Quorum::apply(namespace.name(), "meta", SPEC)?;
    let acting = operator
        .pods()?
        .into_iter()
        .find(|pod| first.contains(pod.as_str()))
        .unwrap();
    kubectl(&[
        "delete",
        "pod",
        &acting,
        "-n",
        Operator::NAMESPACE,
        "--wait=false",
    ])?;
    until("the other replica takes over", || {
        Ok((holder()? != first).then_some(()))
    })?;
    quorum.wait_settled()?;
    let voters = get(&["cm", "meta-voters-1", "-n", namespace.name()])?;
    assert_eq!(
        voters["data"]["voters.json"]
            .as_str()
            .unwrap()
            .matches("directoryId")
            .count(),
        3
    );
    dead_holder_is_replaced(&holder)?;
    helm_test(&operator)?;
    operator.upgrade(&[])?;
    namespace.passed();
    Ok(())
}

/// Waits until the operator has exactly `count` pods, including terminating ones, and one of them
/// holds the Lease.
fn holder_among(
    count: usize,
    holder: &dyn Fn() -> anyhow::Result<String>,
) -> anyhow::Result<String> {
    until("an operator pod holds the lease", || {
        let selector = "app.kubernetes.io/name=dmq-operator";
        let list = get(&["pods", "-n", Operator::NAMESPACE, "-l", selector])?;
        let (pods, holder) = (list["items"].as_array().unwrap(), holder()?);
        let holds = |pod: &Value| {
            holder.contains(pod["metadata"]["name"].as_str().unwrap())
                && pod["metadata"]["deletionTimestamp"].is_null()
        };
        Ok((pods.len() == count && pods.iter().any(holds)).then_some(holder))
    })
}

/// Simulates a holder whose Kubernetes node died just after it renewed the Lease.
fn dead_holder_is_replaced(holder: &dyn Fn() -> anyhow::Result<String>) -> anyhow::Result<()> {
    let scale = |replicas: &str| {
        let replicas = format!("--replicas={replicas}");
        kubectl(&[
            "scale",
            "deployment/dmq-operator",
            &replicas,
            "-n",
            Operator::NAMESPACE,
        ])
    };
    // Scale down in two steps, or a terminating standby could acquire the Lease just before it
    // exits.
    scale("1")?;
    holder_among(1, holder)?;
    scale("0")?;
    until("the lease is released", || {
        Ok(holder().is_err().then_some(()))
    })?;
    let now = serde_json::to_value(MicroTime(Timestamp::now()))?;
    let lease = serde_json::json!({"spec": {
        "holderIdentity": "gone", "leaseDurationSeconds": 10, "acquireTime": now, "renewTime": now,
    }});
    kubectl(&[
        "patch",
        "lease",
        "dmq-operator",
        "-n",
        Operator::NAMESPACE,
        "-p",
        &lease.to_string(),
    ])?;
    scale("2")?;
    until("a standby takes over", || {
        Ok((holder()? != "gone").then_some(()))
    })
}

fn helm_test(_operator: &Operator) -> anyhow::Result<()> {
    helm(&["test", Operator::RELEASE, "-n", Operator::NAMESPACE])?;
    Ok(())
}

#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn lost_quorum_is_reported_and_recovers_when_pods_return() -> anyhow::Result<()> {
    let _operator = Operator::install()?;
    let namespace = Namespace::new("e2e-lost")?;
    let quorum = Quorum::apply(namespace.name(), "meta", SPEC)?;
    let status = quorum.wait_settled()?;
    let cluster_id = status["clusterId"].clone();
    for node in get(&["nodes"])?["items"].as_array().unwrap() {
        kubectl(&["cordon", node["metadata"]["name"].as_str().unwrap()])?;
    }
    let outcome = lose_majority(&quorum, status["term"].as_i64().unwrap());
    for node in get(&["nodes"])?["items"].as_array().unwrap() {
        kubectl(&["uncordon", node["metadata"]["name"].as_str().unwrap()])?;
    }
    outcome?;
    let status = quorum.wait_settled()?;
    assert_eq!(status["clusterId"], cluster_id);
    lose_all_data(&quorum)?;
    namespace.passed();
    Ok(())
}

/// Deletes two of the three pods while they cannot be rescheduled.
fn lose_majority(quorum: &Quorum, term: i64) -> anyhow::Result<()> {
    kubectl(&[
        "delete",
        "pod",
        "meta-0",
        "meta-1",
        "-n",
        quorum.namespace(),
    ])?;
    let status = quorum.wait_status("the loss is reported", |status| {
        status["phase"] == "QuorumLost"
            && Quorum::condition(status, "Available").is_some_and(|c| c.0 == "False")
            && Quorum::condition(status, "Stalled").is_some_and(|c| c.0 == "True")
    })?;
    assert!(status["leader"].is_null(), "{status:#}");
    assert!(status["term"].as_i64() >= Some(term), "{status:#}");
    quorum.wait_described(&["QuorumLost", "meta-0"])?;
    Ok(())
}

/// Deletes all volumes and pods. The members restart empty and must stay uninitialised until an
/// administrator intervenes.
fn lose_all_data(quorum: &Quorum) -> anyhow::Result<()> {
    kubectl(&[
        "delete",
        "pvc",
        "-l",
        "dmq.io/cluster=meta",
        "-n",
        quorum.namespace(),
        "--wait=false",
    ])?;
    let pods = "app.kubernetes.io/instance=meta";
    kubectl(&["delete", "pods", "-l", pods, "-n", quorum.namespace()])?;
    let text = quorum.wait_described(&["DataLost"])?;
    assert!(text.contains("Stalled"), "{text}");
    until("all members are running and uninitialised", || {
        let mut empty = 0;
        for pod in ["meta-0", "meta-1", "meta-2"] {
            empty += usize::from(quorum.read_pod(pod, "/quorum")?["state"] == "UNINITIALIZED");
        }
        Ok((empty == 3).then_some(()))
    })?;
    // Trigger another reconcile.
    quorum.annotate("dmq.io/restartedAt=2026-11-23T12:00:00Z")?;
    quorum.wait_described(&["DataLost"])?;
    for pod in ["meta-0", "meta-1", "meta-2"] {
        assert_eq!(quorum.read_pod(pod, "/quorum")?["state"], "UNINITIALIZED");
    }
    Ok(())
}

/// When a follower loses its volume, the command suggested in the status must restore its
/// membership.
#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn suggested_command_replaces_member_with_lost_volume() -> anyhow::Result<()> {
    let _operator = Operator::install()?;
    let namespace = Namespace::new("e2e-disk")?;
    let quorum = Quorum::apply(namespace.name(), "meta", SPEC)?;
    quorum.wait_settled()?;
    let leader = quorum.leader()?.0;
    let pod = quorum
        .pods()?
        .into_keys()
        .find(|pod| *pod != leader)
        .unwrap();
    let (log, data) = (format!("log-{pod}"), format!("data-{pod}"));
    let ns = ["-n", namespace.name()];
    kubectl(&[&["delete", "pvc", &log, &data, "--wait=false"], &ns[..]].concat())?;
    kubectl(&[&["delete", "pod", &pod], &ns[..]].concat())?;
    let command = until("the status suggests a command", || {
        let status = quorum.status()?;
        let stalled = Quorum::condition(&status, "Stalled");
        let message = stalled.filter(|it| it.1 == "MemberDataLost").map(|it| it.2);
        Ok(message.and_then(|message| Some(message.split_once('\n')?.1.to_owned())))
    })?;
    let output = Command::new("sh").args(["-c", &command]).output()?;
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    anyhow::ensure!(output.status.success(), "{stderr}\n{command}");
    let status = quorum.wait_settled()?;
    assert_eq!(status["healthyVoters"], 3, "{status:#}");
    namespace.passed();
    Ok(())
}

#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn existing_service_with_same_name_is_not_adopted() -> anyhow::Result<()> {
    let _operator = Operator::install()?;
    let namespace = Namespace::new("e2e-taken")?;
    let foreign = "apiVersion: v1
kind: Service
metadata: {name: meta}
spec: {ports: [{port: 80}], selector: {app: mine}}";
    apply(namespace.name(), foreign)?;
    let quorum = Quorum::apply(namespace.name(), "meta", SPEC)?;
    quorum.wait_described(&["Stalled", "Service/meta"])?;
    let service = get(&["svc", "meta", "-n", namespace.name()])?;
    assert_eq!(service["spec"]["selector"]["app"], "mine", "{service:#}");
    kubectl(&["delete", "svc", "meta", "-n", namespace.name()])?;
    quorum.wait_settled()?;
    namespace.passed();
    Ok(())
}

/// With a Role in a single namespace, the operator manages the quorums there and ignores all
/// others.
#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn namespaced_operator_only_manages_its_namespace() -> anyhow::Result<()> {
    let (mine, others) = (Namespace::new("e2e-mine")?, Namespace::new("e2e-others")?);
    let watch = format!("watchNamespaces={{{}}}", mine.name());
    let operator = Operator::install_with(&["--set", &watch])?;
    let foreign = Quorum::apply(others.name(), "meta", SPEC)?;
    let quorum = Quorum::apply(mine.name(), "meta", SPEC)?;
    quorum.wait_settled()?;
    assert!(foreign.pods()?.is_empty());
    assert_eq!(foreign.status()?["phase"], "Pending");
    let account = format!(
        "--as=system:serviceaccount:{}:dmq-operator",
        Operator::NAMESPACE
    );
    for (namespace, expected) in [(mine.name(), "yes"), (others.name(), "no")] {
        let asked = kubectl(&["auth", "can-i", "delete", "pods", "-n", namespace, &account])
            .unwrap_or_else(|_| "no".to_owned());
        assert_eq!(asked, expected, "in {namespace}");
    }
    operator.upgrade(&[])?;
    mine.passed();
    others.passed();
    Ok(())
}

/// With `whenDeleted: Delete`, only deleting the custom resource deletes the PVCs.
#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn deleting_statefulset_keeps_pvcs() -> anyhow::Result<()> {
    let _operator = Operator::install()?;
    let namespace = Namespace::new("e2e-sts")?;
    let quorum = Quorum::apply(namespace.name(), "meta", SPEC)?;
    let cluster_id = quorum.wait_settled()?["clusterId"].clone();
    let claims = || -> anyhow::Result<Vec<Value>> {
        let selector = "dmq.io/cluster=meta";
        let list = get(&["pvc", "-n", namespace.name(), "-l", selector])?;
        Ok(list["items"].as_array().cloned().unwrap_or_default())
    };
    let before = claims()?;
    assert_eq!(before.len(), 6);
    for claim in &before {
        let meta = &claim["metadata"];
        assert_eq!(meta["ownerReferences"][0]["kind"], "DmqMetadataCluster");
        assert_eq!(meta["annotations"]["dmq.io/cluster-id"], cluster_id);
        assert!(meta["labels"]["app.kubernetes.io/instance"].is_null());
    }
    let uids = |claims: &[Value]| -> BTreeSet<String> {
        let uid = |claim: &Value| claim["metadata"]["uid"].to_string();
        claims.iter().map(uid).collect()
    };
    kubectl(&["delete", "sts", "meta", "-n", namespace.name()])?;
    until("the StatefulSet is recreated", || {
        get(&["sts", "meta", "-n", namespace.name()]).map(Some)
    })?;
    assert_eq!(quorum.wait_settled()?["clusterId"], cluster_id);
    assert_eq!(uids(&claims()?), uids(&before), "the PVCs must be reused");
    // Switching to `Retain` removes the owner references, so the PVCs would outlive the custom
    // resource.
    quorum.reapply(&SPEC.replace("whenDeleted: Delete", "whenDeleted: Retain"))?;
    until("the PVCs have no owner", || {
        let owned = |claim: &Value| !claim["metadata"]["ownerReferences"].is_null();
        Ok((!claims()?.iter().any(owned)).then_some(()))
    })?;
    quorum.reapply(SPEC)?;
    until("the PVCs have an owner again", || {
        let owned = |claim: &Value| !claim["metadata"]["ownerReferences"].is_null();
        Ok(claims()?.iter().all(owned).then_some(()))
    })?;
    kubectl(&["delete", "dmqmc", "meta", "-n", namespace.name()])?;
    until("the PVCs are deleted", || {
        Ok(claims()?.is_empty().then_some(()))
    })?;
    namespace.passed();
    Ok(())
}

/// Two Helm releases with different defaults watch the same custom resource. The second takes over
/// only after the first is uninstalled.
#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn second_helm_release_takes_over_only_after_the_first_is_uninstalled() -> anyhow::Result<()> {
    let operator = Operator::install()?;
    let namespace = Namespace::new("e2e-releases")?;
    let quorum = Quorum::apply(namespace.name(), "meta", SPEC)?;
    quorum.wait_settled()?;
    let acting = |status: &Value| status["operator"].as_str().unwrap_or_default().to_owned();
    assert_eq!(acting(&quorum.status()?), "dmq-system/dmq-operator");
    let before = quorum.pod_uids()?;
    let second = Namespace::new("e2e-second")?;
    let chart = chart("dmq-operator");
    let install = |values: &str| {
        let base = ["upgrade", "--install", "second", &chart, "--wait"];
        let more = ["--timeout", "4m", "--reset-values", "--set", values];
        helm(&[&base[..], &["--namespace", second.name()], &more].concat())
    };
    let outcome = (|| {
        install("crds.install=false,defaults.nodeRepository=registry.example/other")?;
        quorum.wait_described(&["AnotherOperatorActs"])?;
        anyhow::ensure!(quorum.pod_uids()? == before, "pods were replaced");
        // Reset the defaults, so that the second release would render identical pods.
        install("crds.install=false")?;
        operator.uninstall()?;
        quorum.wait_status("the second release takes over", |status| {
            acting(status) == format!("{}/second-dmq-operator", second.name())
        })
    })();
    helm(&[
        "uninstall",
        "second",
        "--namespace",
        second.name(),
        "--wait",
    ])?;
    outcome?;
    operator.upgrade(&[])?;
    quorum.wait_status("the first release takes over again", |status| {
        acting(status) == "dmq-system/dmq-operator"
    })?;
    quorum.wait_settled()?;
    second.passed();
    namespace.passed();
    Ok(())
}
