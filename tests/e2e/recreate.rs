//! Tests a custom resource that is deleted and created again over its retained volumes, as GitOps
//! tools do.

use anyhow::ensure;
use dmq_harness::kube::{Namespace, Operator, Quorum, apply, get, kubectl, until};
use serde_json::Value;

fn spec(replicas: u8, when_deleted: &str) -> String {
    format!(
        "  replicas: {replicas}
  store: {{sqlite: {{storage: {{size: 1Gi}}}}}}
  storage: {{size: 1Gi, retentionPolicy: {{whenDeleted: {when_deleted}}}}}
  tls: {{clients: {{mode: SelfManaged, allowPlaintext: true}}}}
  insecure: true
  auth: {{required: false, tokens: [reader]}}
  recovery: {{memberReplacement: Automatic}}
  updateStrategy: {{minReadySeconds: 1}}"
    )
}

/// The initial voters list only the pod whose volume is lost, and the manifest still has the
/// annotation of a completed replacement.
#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn recreated_resource_keeps_its_volumes_and_secrets() -> anyhow::Result<()> {
    let _operator = Operator::install()?;
    let namespace = Namespace::new("e2e-recreate")?;
    let ns = namespace.name();
    // The Secrets start out with an owner, like those of earlier releases.
    let quorum = Quorum::apply(ns, "meta", &spec(1, "Delete"))?;
    quorum.wait_settled()?;
    let secrets = credentials(ns)?;
    let retained = spec(3, "Retain");
    quorum.reapply(&retained)?;
    quorum.wait_settled()?;
    quorum.annotate("dmq.io/replace=2")?;
    quorum.wait_status("the replacement has started", |status| {
        status["replacement"]["podName"] == "meta-2"
    })?;
    let before = quorum.wait_settled()?;

    kubectl(&["delete", "dmqmc", "meta", "-n", ns])?;
    until("the pods are gone", || {
        Ok(quorum.pods()?.is_empty().then_some(()))
    })?;
    kubectl(&["delete", "pvc", "log-meta-0", "data-meta-0", "-n", ns])?;
    let annotated = "metadata:\n  annotations: {dmq.io/replace: '2'}\n";
    let manifest = Quorum::yaml("meta", &retained).replacen("metadata:\n", annotated, 1);
    apply(ns, &manifest)?;
    let after = quorum.wait_settled()?;

    let is_kept = |member: usize| {
        after["members"][member]["directoryId"] == before["members"][member]["directoryId"]
    };
    ensure!(
        after["voters"] == 3 && [0, 1, 2].map(is_kept) == [false, true, true],
        "only the lost volume should be replaced: {before:#}, then {after:#}"
    );
    ensure!(credentials(ns)? == secrets, "a token or CA has changed");
    quorum.wait_described(&["Not replacing the member in pod meta-2"])?;
    namespace.passed();
    Ok(())
}

/// Returns the contents of the Secrets that clients depend on.
fn credentials(namespace: &str) -> anyhow::Result<Vec<Value>> {
    let names = ["meta-client-ca", "meta-reader-token", "meta-operator-token"];
    let read = |name: &str| Ok(get(&["secret", name, "-n", namespace])?["data"].clone());
    names.into_iter().map(read).collect()
}
