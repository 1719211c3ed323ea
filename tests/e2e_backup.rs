//! Backups on Kubernetes: a schedule, a backup by hand, the retention, and an operator that dies meanwhile.
#![allow(clippy::unwrap_used, reason = "a test")]

use std::collections::BTreeSet;

use dmq_rig::kube::{Load, Namespace, Operator, Quorum, apply, get, kubectl, start_s3, until};
use serde_json::Value;

const SPEC: &str = "  store: {sqlite: {storage: {size: 1Gi}}}
  storage: {size: 1Gi, retentionPolicy: {whenDeleted: Delete}}";

/// A backup each minute, of which two are kept.
const SCHEDULE: &str = "  backup:
    schedule: '* * * * *'
    retention: 2
    destination: ";

#[test]
#[ignore = "needs a Kubernetes: cargo xtask test e2e"]
fn backups_are_made_kept_and_deleted() -> anyhow::Result<()> {
    let operator = Operator::install()?;
    let namespace = Namespace::new("e2e-backup")?;
    let place = namespace.name();
    let schedule = format!("{SCHEDULE}{}", start_s3(place)?);
    let quorum = Quorum::apply(place, "meta", &format!("{SPEC}\n{schedule}"))?;
    quorum.wait_settled()?;
    let _load = Load::start(place, "load", "meta-controller")?;

    by_hand(place)?;
    let healthy = |status: &Value| {
        Quorum::condition(status, "BackupHealthy").is_some_and(|health| health.0 == "True")
    };
    quorum.wait_status("the schedule made a backup", healthy)?;
    operator.kill()?;
    operator.wait_available()?;
    let mut seen = BTreeSet::new();
    until("more backups were made than are kept", || {
        let now = completed(place)?;
        anyhow::ensure!(now.len() <= 4, "{now:?}");
        seen.extend(now.into_iter().filter(|name| name != "by-hand"));
        Ok((seen.len() >= 3).then_some(()))
    })?;
    until("only those of the retention are left", || {
        Ok((completed(place)?.len() == 3).then_some(()))
    })?;
    assert!(completed(place)?.contains("by-hand"));

    // A bucket that does not exist fails at once, with a reason and without a secret.
    quorum.reapply(&format!(
        "{SPEC}\n{}",
        schedule.replace("bucket: dmq", "bucket: other")
    ))?;
    let status = quorum.wait_status("the failure is reported", |status| {
        Quorum::condition(status, "BackupHealthy").is_some_and(|it| it.1 == "BackupFailed")
    })?;
    assert!(status.to_string().contains("NoSuchBucket"), "{status:#}");
    assert!(!(status.to_string() + &Operator::log()).contains("t0p-secret"));
    namespace.passed();
    Ok(())
}

/// A backup that a user makes, with the destination of the quorum.
fn by_hand(place: &str) -> anyhow::Result<()> {
    let backup = "{apiVersion: dmq.io/v1alpha1, kind: DmqMetadataBackup, metadata: {name: by-hand}, spec: {clusterName: meta}}";
    apply(place, backup)?;
    until("the backup is complete", || {
        Ok(completed(place)?.contains("by-hand").then_some(()))
    })?;
    let status = get(&["dmqmb", "by-hand", "-n", place])?["status"].clone();
    assert!(status["size"].as_u64() > Some(0), "{status:#}");
    assert_eq!(status["checksum"].as_str().unwrap().len(), 64);
    let location = status["location"].as_str().unwrap();
    assert!(location.starts_with("s3://dmq/e2e/by-hand-"), "{location}");
    let printed = kubectl(&["get", "dmqmb", "-n", place])?;
    let header: Vec<&str> = printed.lines().next().unwrap().split_whitespace().collect();
    assert_eq!(header, ["NAME", "CLUSTER", "PHASE", "INDEX", "SIZE", "AGE"]);
    Ok(())
}

/// The names of completed backups.
fn completed(place: &str) -> anyhow::Result<BTreeSet<String>> {
    let list = get(&["dmqmb", "-n", place])?;
    let all = list["items"].as_array().into_iter().flatten();
    let completed = all.filter(|backup| backup["status"]["phase"] == "Completed");
    let name = |backup: &Value| Some(backup["metadata"]["name"].as_str()?.to_owned());
    Ok(completed.filter_map(name).collect())
}
