//! Tests that a quorum resumes from hibernation with all its data, that quorums at rest do not poll
//! the Kubernetes API, and that deletion protection works.

use std::collections::BTreeMap;
use std::time::Instant;

use dmq_harness::kube::{Load, Namespace, Operator, Quorum, get, kubectl, kubectl_rejected, until};
use serde_json::Value;

const SPEC: &str = "  store: {sqlite: {storage: {size: 1Gi}}}
  storage: {size: 1Gi, retentionPolicy: {whenDeleted: Delete}}
  updateStrategy: {minReadySeconds: 1}";

#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn hibernation_keeps_data_and_protection_blocks_deletion() -> anyhow::Result<()> {
    let operator = Operator::install()?;
    let namespace = Namespace::new("e2e-hibernate")?;
    let quorum = Quorum::apply(namespace.name(), "meta", SPEC)?;
    quorum.wait_settled()?;
    let loaded = &quorum.read_pod("meta-0", "/quorum")?["security"];
    let modes = [&loaded["peers"]["mode"], &loaded["server"]["mode"]];
    assert_eq!(modes, ["required"; 2], "default TLS modes of a new quorum");
    let load = Load::start(namespace.name(), "load", "meta-controller")?;
    load.wait_more(200)?;
    load.stop()?;
    until("the last write is replicated", || {
        let topics = topics(&quorum, "meta-0")?;
        Ok((topics == self::topics(&quorum, "meta-2")?).then_some(()))
    })?;
    quorums_at_rest_are_not_polled(&operator, &quorum)?;
    hibernate_and_resume(&quorum)?;
    check_deletion_protection(&quorum)?;
    namespace.passed();
    Ok(())
}

/// Leaves a running and a hibernated quorum alone until each has skipped two periodic reconciles in
/// a row, and then changes resources that only a watch can report.
fn quorums_at_rest_are_not_polled(operator: &Operator, running: &Quorum) -> anyhow::Result<()> {
    let ns = running.namespace();
    let asleep = Quorum::apply(ns, "asleep", &format!("{SPEC}\n  hibernate: true"))?;
    asleep.wait_status("it is hibernated", |status| status["phase"] == "Hibernated")?;
    // A quorum is at rest only after a reconcile that had no status to write.
    asleep.annotate("look=1")?;
    running.annotate("look=1")?;
    let mut since = Counts::of(operator)?;
    let mut now = until("two rounds of checks pass without a reconcile", || {
        let now = Counts::of(operator)?;
        if (now.reconciles, now.not_found) != (since.reconciles, since.not_found) {
            since = now;
        }
        Ok((now.skipped >= since.skipped + 4).then_some(now))
    })?;
    println!(
        "FIGURE API requests between two checks at rest, with Lease renewals: {}",
        now.requests - since.requests
    );
    for object in ["secret/meta-operator-token", "pvc/log-meta-0"] {
        kubectl(&["annotate", object, "look=1", "-n", ns])?;
        now = until(&format!("a change to {object} is noticed"), || {
            let next = Counts::of(operator)?;
            Ok((next.reconciles > now.reconciles).then_some(next))
        })?;
    }
    kubectl(&["delete", "dmqmc", asleep.name(), "-n", ns]).map(drop)
}

/// The operator's counters, summed over its replicas.
#[derive(Clone, Copy)]
struct Counts {
    reconciles: u64,
    skipped: u64,
    requests: u64,
    not_found: u64,
}

impl Counts {
    fn of(operator: &Operator) -> anyhow::Result<Self> {
        let metrics = operator.metrics()?;
        let sum = |series: &str| -> u64 {
            let lines = metrics.lines().filter(|line| line.starts_with(series));
            let values = lines.filter_map(|line| line.rsplit(' ').next()?.parse::<u64>().ok());
            values.sum()
        };
        Ok(Self {
            reconciles: sum("dmq_operator_reconciles_total"),
            skipped: sum("dmq_operator_reconciles_skipped_total"),
            requests: sum("dmq_operator_api_requests_total"),
            not_found: sum("dmq_operator_api_requests_total{code=\"404\"}"),
        })
    }
}

fn hibernate_and_resume(quorum: &Quorum) -> anyhow::Result<()> {
    let (topics, claims) = (topics(quorum, "meta-0")?, claims(quorum)?);
    let term = quorum.leader()?.1;
    let started = Instant::now();
    quorum.reapply(&format!("{SPEC}\n  hibernate: true"))?;
    let status = quorum.wait_status("all pods are gone", |status| {
        status["phase"] == "Hibernated" && status["replicas"] == 0
    })?;
    println!(
        "FIGURE hibernation: {:.1} s",
        started.elapsed().as_secs_f64()
    );
    assert!(quorum.pods()?.is_empty());
    let ready = Quorum::condition(&status, "Ready").unwrap();
    assert_eq!((ready.0, ready.1), ("False", "Hibernated"));
    assert_eq!(Quorum::condition(&status, "Stalled"), None);
    let described = quorum.describe()?;
    assert!(!described.contains("Warning"), "{described}");

    let started = Instant::now();
    quorum.reapply(SPEC)?;
    quorum.wait_settled()?;
    println!("FIGURE resume: {:.1} s", started.elapsed().as_secs_f64());
    assert_eq!(self::topics(quorum, "meta-1")?, topics);
    assert_eq!(self::claims(quorum)?, claims, "the PVCs must be reused");
    let elections = quorum.leader()?.1 - term;
    assert!(
        elections <= 2,
        "{elections} new terms, expected at most one leadership transfer and one election"
    );
    let described = quorum.describe()?;
    assert!(!described.contains("Lost"), "{described}");
    Ok(())
}

fn check_deletion_protection(quorum: &Quorum) -> anyhow::Result<()> {
    let (name, ns) = (quorum.name(), quorum.namespace());
    quorum.reapply(&format!("{SPEC}\n  deletionProtection: true"))?;
    until("the PVCs have no owner reference", || {
        Ok(owned_pvcs(quorum)?.is_empty().then_some(()))
    })?;
    let delete = ["delete", "dmqmc", name, "-n", ns];
    let rejection = kubectl_rejected(&delete)?;
    assert!(
        rejection.contains("spec.deletionProtection"),
        "the error must explain how to allow deletion: {rejection}"
    );
    quorum.reapply(&format!("{SPEC}\n  deletionProtection: false"))?;
    until("the PVCs have an owner reference again", || {
        Ok((owned_pvcs(quorum)?.len() == 6).then_some(()))
    })?;
    kubectl(&delete).map(drop)
}

fn topics(quorum: &Quorum, pod: &str) -> anyhow::Result<Value> {
    quorum.read_pod(pod, "/topics?limit=1000")
}

fn volumes(quorum: &Quorum) -> anyhow::Result<Vec<Value>> {
    let list = get(&["pvc", "-n", quorum.namespace()])?;
    Ok(list["items"].as_array().cloned().unwrap_or_default())
}

/// Returns the PVC UIDs by name.
fn claims(quorum: &Quorum) -> anyhow::Result<BTreeMap<String, String>> {
    let claims = volumes(quorum)?;
    let claims = claims.iter().map(|claim| {
        let text = |key: &str| {
            claim["metadata"][key]
                .as_str()
                .unwrap_or_default()
                .to_owned()
        };
        (text("name"), text("uid"))
    });
    Ok(claims.collect())
}

/// Returns the PVCs that would be deleted with the custom resource.
fn owned_pvcs(quorum: &Quorum) -> anyhow::Result<Vec<Value>> {
    let mut claims = volumes(quorum)?;
    claims.retain(|claim| !claim["metadata"]["ownerReferences"].is_null());
    Ok(claims)
}
