//! Tests bootstrapping from a backup, both from a file in a new namespace and from a backup
//! resource in the same namespace. A corrupt file must be rejected.

use std::time::Instant;

use dmq_harness::kube::{
    Load, Namespace, Operator, Quorum, allow_s3, apply, get, kubectl, start_s3, until,
};
use serde_json::{Value, json};

const SPEC: &str = "  store: {sqlite: {storage: {size: 1Gi}}}
  storage: {size: 1Gi, retentionPolicy: {whenDeleted: Delete}}
  updateStrategy: {minReadySeconds: 1}";
/// A loopback address on which nothing listens in any pod.
const CLOSED_PORT: &str = "http://127.0.0.1:1";

#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn quorum_is_restored_from_backup_exactly_once() -> anyhow::Result<()> {
    let sts = format!("--set=objectStores.stsEndpoint={CLOSED_PORT}");
    let operator = Operator::install_with(&[&sts])?;
    let (old, new) = (Namespace::new("e2e-old")?, Namespace::new("e2e-new")?);
    let destination = start_s3(old.name())?;
    let spec = format!("{SPEC}\n  replicas: 1\n  backup: {{destination: {destination}}}");
    let quorum = Quorum::apply(old.name(), "meta", &spec)?;
    quorum.wait_settled()?;
    let load = Load::start(old.name(), "load", "meta-controller")?;
    load.wait_more(300)?;
    load.stop()?;
    let status = back_up(old.name())?;
    let (location, checksum) = (&status["location"], &status["checksum"]);

    allow_s3(new.name())?;
    let file = |location: &Value, more: &str| {
        format!(
            "{SPEC}\n  bootstrap: {{restoreFrom: {{file: {{destination: {destination}, location: {location}{more}}}}}}}"
        )
    };
    let started = Instant::now();
    let more = format!(", checksum: {checksum}");
    let restored = Quorum::apply(new.name(), "meta", &file(location, &more))?;
    let status = restored.wait_settled()?;
    let took = started.elapsed().as_secs_f64();
    println!("FIGURE restore to three voters: {took:.1} s");
    assert_eq!(
        (&status["voters"], &status["learners"]),
        (&3.into(), &0.into())
    );
    assert_eq!(status["clusterId"], quorum.status()?["clusterId"]);
    same_topics(&quorum, &restored)?;
    let incarnation = incarnation(&restored)?;
    assert!(incarnation.starts_with("2-"), "{incarnation}");

    // A restarted operator must not restore the backup again.
    operator.kill()?;
    operator.wait_available()?;
    let load = Load::start(new.name(), "load", "meta-controller")?;
    load.wait_more(50)?;
    load.stop()?;
    restored.wait_settled()?;
    assert_eq!(self::incarnation(&restored)?, incarnation);
    let pods = kubectl(&["get", "pods", "-n", new.name(), "-o", "name"])?;
    assert!(!pods.contains("meta-restore"), "{pods}");

    let copy = restore_beside_sidecar(old.name())?;
    same_topics(&quorum, &copy)?;

    // A manifest that is applied again takes a new backup, and points to the earlier file.
    kubectl(&["delete", "dmqmb", "by-hand", "-n", old.name()])?;
    assert_ne!(back_up(old.name())?["location"], *location);
    let events = kubectl(&["get", "events", "-n", old.name()])?;
    let earlier = format!("exists at {}", location.as_str().unwrap());
    assert!(events.contains(&earlier), "{events}");

    let damaged = file(location, &format!(", checksum: '{}'", "0".repeat(64)));
    let rejected = Quorum::apply(old.name(), "damaged", &damaged)?;
    let status = rejected.wait_status("the file is rejected", |status| {
        Quorum::condition(status, "Stalled").is_some_and(|it| it.1 == "RestoreRejected")
    })?;
    let (_, _, message) = Quorum::condition(&status, "Stalled").unwrap();
    println!("{message}");
    assert!(message.contains("is damaged"), "{message}");
    web_identity_gets_a_token(old.name())?;
    for namespace in [old, new] {
        namespace.passed();
    }
    Ok(())
}

/// Backs up the quorum `meta` and returns the backup's status.
fn back_up(ns: &str) -> anyhow::Result<Value> {
    let backup = "{apiVersion: dmq.io/v1alpha1, kind: DmqMetadataBackup, metadata: {name: by-hand}, spec: {clusterName: meta}}";
    apply(ns, backup)?;
    until("the backup is complete", || {
        let status = get(&["dmqmb", "by-hand", "-n", ns])?["status"].clone();
        Ok((status["phase"] == "Completed").then_some(status))
    })
}

/// Restores the backup `by-hand` in a pod with a sidecar that never exits. The test stands in for
/// the injector: a node selector holds the operator's pod back while the test replaces it.
fn restore_beside_sidecar(ns: &str) -> anyhow::Result<Quorum> {
    let spec = |more: &str| {
        let from = "bootstrap: {restoreFrom: {backup: {name: by-hand}}}";
        format!("{SPEC}\n  replicas: 1\n  {from}\n  {more}")
    };
    let held = "pod: {nodeSelector: {held: back}}";
    let copy = Quorum::apply(ns, "copy", &spec(held))?;
    let read = || get(&["pod", "copy-restore", "-n", ns]);
    let pod = until("the restore pod exists", || read().map(Some))?;
    copy.reapply(&spec(&format!("{held}\n  suspend: true")))?;
    copy.wait_status("the operator is suspended", |it| it["phase"] == "Suspended")?;
    kubectl(&["delete", "pod", "copy-restore", "-n", ns])?;
    apply(ns, &with_sidecar(&pod).to_string())?;
    until("only the sidecar is still running", || {
        let status = read()?["status"].clone();
        let exit_code = &status["containerStatuses"][0]["state"]["terminated"]["exitCode"];
        Ok((status["phase"] == "Running" && *exit_code == 0).then_some(()))
    })?;
    copy.reapply(&spec("suspend: false"))?;
    copy.wait_settled()?;
    Ok(copy)
}

/// Returns a schedulable copy of the pod with a sidecar. Container statuses are sorted by name, so
/// the sidecar's comes last.
fn with_sidecar(pod: &Value) -> Value {
    let mut metadata = json!({});
    for field in ["name", "labels", "annotations", "ownerReferences"] {
        metadata[field] = pod["metadata"][field].clone();
    }
    let mut spec = pod["spec"].clone();
    spec["nodeSelector"] = json!({});
    spec["containers"].as_array_mut().unwrap().push(json!({
        "name": "proxy",
        "image": "docker.io/library/postgres:15",
        "imagePullPolicy": "IfNotPresent",
        "command": ["sh", "-c", "trap exit TERM; while :; do sleep 1; done"],
    }));
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
}

fn same_topics(old: &Quorum, new: &Quorum) -> anyhow::Result<()> {
    let topics = |quorum: &Quorum| {
        let service = format!("{}-controller", quorum.name());
        quorum.read(&service, "/topics?consistency=linearizable")
    };
    let (before, after) = (topics(old)?, topics(new)?);
    assert!(before["total"].as_u64() > Some(0), "{before}");
    assert_eq!(before["total"], after["total"]);
    Ok(())
}

fn incarnation(quorum: &Quorum) -> anyhow::Result<String> {
    let body = quorum.read("meta-controller", "/quorum")?;
    Ok(body["incarnation"].as_str().unwrap_or_default().to_owned())
}

/// Checks that a backup gets a token only with the documented Role, and that a restore pod gets
/// one. The cluster has no STS, so both then fail to connect to it.
fn web_identity_gets_a_token(ns: &str) -> anyhow::Result<()> {
    const REACHES_STS: &str = "role/dmq: request to 127.0.0.1 failed";
    let destination = format!(
        "{{s3: {{bucket: dmq, endpoint: '{CLOSED_PORT}', webIdentity: {{roleArn: 'arn:aws:iam::1:role/dmq'}}}}}}"
    );
    let restore = format!(
        "{SPEC}\n  replicas: 1\n  bootstrap: {{restoreFrom: {{file: {{destination: {destination}, location: 's3://dmq/a'}}}}}}"
    );
    let restore = Quorum::apply(ns, "irsa", &restore)?;
    let backup_reports = |name: &str, expected: &str| {
        let backup = format!(
            "{{apiVersion: dmq.io/v1alpha1, kind: DmqMetadataBackup, metadata: {{name: {name}}}, spec: {{clusterName: meta, destination: {destination}}}}}"
        );
        apply(ns, &backup)?;
        until("the backup reports its error", || {
            let status = get(&["dmqmb", name, "-n", ns])?["status"].to_string();
            anyhow::ensure!(status.contains(expected), "{status}");
            Ok(Some(()))
        })
    };
    backup_reports("denied", "may not request a token")?;

    let blocks = dmq_harness::local::page_blocks("docs/reference/object-stores.md")?;
    let (_, role) = blocks.iter().find(|(tag, _)| tag == "token-role").unwrap();
    apply(ns, role)?;
    let can_i = format!(
        "auth can-i create serviceaccounts/meta-metadata --subresource=token -n {ns} \
         --as=system:serviceaccount:dmq-system:dmq-operator"
    );
    let can_i: Vec<&str> = can_i.split(' ').collect();
    until("the Role is in effect", || kubectl(&can_i).map(Some))?;
    backup_reports("allowed", REACHES_STS)?;
    restore.wait_status("the restore pod has used its token", |status| {
        status.to_string().contains(REACHES_STS)
    })?;
    Ok(())
}
