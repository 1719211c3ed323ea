//! Upgrades from the previous version to this build under load.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use dmq_harness::kube::{
    Load, Namespace, Operator, Quorum, apply, chart, get, kubectl, start_s3, until,
};
use dmq_harness::release::Release;
use dmq_harness::terminal::Shell;
use serde_json::{Value, json};

const SPEC: &str = "  store: {sqlite: {storage: {size: 1Gi}}}
  storage: {size: 1Gi, retentionPolicy: {whenDeleted: Delete}}
  updateStrategy: {type: Supervised, minReadySeconds: 1}
  insecure: true";
/// Its version must differ from this build's, or the upgrade would replace no pod.
const PREVIOUS: Release = Release::NEWEST;
const PREVIOUS_LEVEL: u64 = 10;

/// Paces the recorded writes, so that they can all be read back quickly.
const WRITE_INTERVAL: Duration = Duration::from_millis(100);

/// Updates one pod first, the rest after approval, and then the feature level. A downgrade must be
/// rejected afterwards.
#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn supervised_upgrade_raises_the_feature_level_last() -> anyhow::Result<()> {
    let _operator = Operator::install()?;
    let namespace = Namespace::new("e2e-upgrade")?;
    let quorum = Quorum::apply(namespace.name(), "meta", &at_previous_version())?;
    quorum.wait_settled()?;
    assert_eq!(feature_level(&quorum)?, PREVIOUS_LEVEL);
    let load = Load::start(namespace.name(), "load", "meta-controller")?;
    plan_only_changes_nothing(&quorum)?;
    upgrade_pauses_after_first_pod(&quorum, &load)?;
    downgrade_is_rejected(&quorum)?;
    quorum.same_state_everywhere()?;
    load.stop()?;
    namespace.passed();
    Ok(())
}

#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn previous_version_open_quorum_upgrades_without_losing_writes() -> anyhow::Result<()> {
    upgrade_from_previous_version(None)
}

#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn previous_version_secured_quorum_upgrades_without_losing_writes() -> anyhow::Result<()> {
    upgrade_from_previous_version(Some("auth: {}\n  tls: {clients: {}}"))
}

/// Starts with the previous version's chart, CRDs, operator and nodes.
fn upgrade_from_previous_version(security: Option<&str>) -> anyhow::Result<()> {
    let operator = Operator::install()?;
    let sources = tempfile::tempdir()?;
    PREVIOUS.extract("charts/dmq-operator", sources.path())?;
    let released_chart = sources.path().join("charts/dmq-operator");
    operator.replace_with(&released_chart.display().to_string())?;
    let namespace = Namespace::new("e2e-release")?;
    let ns = namespace.name();
    let spec = SPEC.replace("type: Supervised, ", "");
    let spec = spec.replace("insecure: true", security.unwrap_or_default());
    let spec = format!("{spec}\n  backup: {{destination: {}}}", start_s3(ns)?);
    // Without `spec.version`, the quorum runs the same release as the operator.
    let quorum = Quorum::apply(ns, "meta", &spec)?;
    let before = settled_at(&quorum, PREVIOUS.version)?;
    let load = Load::start(ns, "load", "meta-controller")?;
    let backup = back_up(ns, "before")?;

    let topics = create_topics_during(&quorum, || {
        upgrade_operator_only(&operator, &quorum, &spec, security.is_none())?;
        let spec = format!("{spec}\n  insecure: {}", security.is_none());
        load.wait_more(200)?;
        upgrade_and_roll_back_nodes(&quorum, &spec)?;
        upgrade_nodes(&quorum, &spec)
    })?;
    println!("FIGURE topics created during the upgrade: {}", topics.len());
    assert!(topics.len() >= 20, "too few writes: {topics:?}");
    for (name, id) in &topics {
        let path = format!("/topics/{name}?consistency=linearizable");
        let topic = quorum.read("meta-controller", &path);
        let topic = topic.with_context(|| format!("failed to read acknowledged topic {name}"))?;
        assert_eq!(&topic["topicId"], id, "{name}");
    }
    let report = load.wait_more(50)?;
    anyhow::ensure!(report.failed == 0, "{report:?}");
    quorum.same_state_everywhere()?;
    assert_eq!(quorum.status()?["clusterId"], before["clusterId"]);
    back_up(ns, "after")?;
    let kept = &get(&["dmqmb", "before", "-n", ns])?["status"];
    for field in ["phase", "location", "checksum"] {
        assert_eq!(kept[field], backup[field], "the old backup must not change");
    }
    load.stop()?;
    namespace.passed();
    Ok(())
}

/// Changes the operator's default image while the maintenance window, which only opens on 29
/// February, is closed.
#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn operator_upgrade_waits_for_maintenance_window() -> anyhow::Result<()> {
    let operator = Operator::install()?;
    let namespace = Namespace::new("e2e-window")?;
    let window = "updateStrategy: {maintenanceWindow: {schedule: 0 0 29 2 *}, ";
    let spec = SPEC.replace("updateStrategy: {", window);
    let quorum = Quorum::apply(namespace.name(), "meta", &format!("  replicas: 1\n{spec}"))?;
    quorum.wait_settled()?;
    let before = quorum.pod_uids()?;
    operator.upgrade(&["--set=defaults.nodeRepository=example.test/dmq-metadata"])?;
    let status = quorum.wait_status("the change is deferred", |status| {
        let up_to_date = Quorum::condition(status, "UpToDate");
        up_to_date.is_some_and(|one| one.1 == "MaintenanceWindow")
    })?;
    println!("{}", Quorum::condition(&status, "UpToDate").unwrap().2);
    let ready = Quorum::condition(&status, "Ready").unwrap();
    assert_eq!(ready.0, "True", "{ready:?}");
    operator.upgrade(&[])?;
    quorum.wait_for("UpToDate")?;
    assert_eq!(quorum.pod_uids()?, before);
    namespace.passed();
    Ok(())
}

/// Takes a backup and returns its status.
fn back_up(ns: &str, name: &str) -> anyhow::Result<Value> {
    let backup = json!({
        "apiVersion": "dmq.io/v1alpha1", "kind": "DmqMetadataBackup",
        "metadata": {"name": name}, "spec": {"clusterName": "meta"},
    });
    apply(ns, &backup.to_string())?;
    until("the backup is complete", || {
        let status = get(&["dmqmb", name, "-n", ns])?["status"].clone();
        Ok((status["phase"] == "Completed").then_some(status))
    })
}

/// Creates topics until `work` returns. Returns the IDs of the acknowledged ones by name.
fn create_topics_during(
    quorum: &Quorum,
    work: impl FnOnce() -> anyhow::Result<()> + Send,
) -> anyhow::Result<BTreeMap<String, Value>> {
    std::thread::scope(|scope| {
        let work = scope.spawn(work);
        let mut topics = BTreeMap::new();
        for number in (0_u64..).take_while(|_| !work.is_finished()) {
            let name = format!("kept-{number}");
            let body = json!({"topicName": name, "numPartitions": 1, "replicationFactor": 1});
            // The proxy may pick a pod that is stopping. Such a write has an unknown outcome.
            if let Ok(topic) = quorum.post("/topics", &body) {
                topics.insert(name, topic["topicId"].clone());
            }
            std::thread::sleep(WRITE_INTERVAL);
        }
        work.join().unwrap().map(|()| topics)
    })
}

/// The new operator must adopt a quorum with a pinned version without restarting its pods. It must
/// leave an open one alone, whatever its version, until the spec says that it may stay open.
fn upgrade_operator_only(
    operator: &Operator,
    quorum: &Quorum,
    spec: &str,
    is_open: bool,
) -> anyhow::Result<()> {
    let pinned = format!("{spec}\n  version: {}", PREVIOUS.version);
    quorum.reapply(&pinned)?;
    quorum.wait_settled()?;
    let before = quorum.pod_uids()?;
    operator.replace_with(&chart("dmq-operator"))?;
    if is_open {
        quorum.reapply(spec)?;
        quorum.wait_described(&["Set spec.insecure to true", "secure-kubernetes.md"])?;
        quorum.wait_status("the latest spec is stalled", |status| {
            let generation = quorum
                .object()
                .map(|it| it["metadata"]["generation"].clone());
            generation.is_ok_and(|it| it == status["observedGeneration"])
        })?;
        let template = &get(&["sts", "meta", "-n", quorum.namespace()])?["spec"]["template"];
        let image = template["spec"]["containers"][0]["image"].as_str();
        assert!(image.is_some_and(|it| it.ends_with(PREVIOUS.version)));
        assert_eq!(quorum.pod_uids()?, before, "no pod must be restarted");
        return Ok(());
    }
    // Only the new operator can observe this generation. The change does not affect the pods.
    quorum.reapply(&format!(
        "{pinned}\n  recovery: {{replaceAfterSeconds: 901}}"
    ))?;
    quorum.wait_settled()?;
    quorum.wait_for("UpToDate")?;
    assert_eq!(quorum.pod_uids()?, before, "no pod must be restarted");
    Ok(())
}

fn upgrade_and_roll_back_nodes(quorum: &Quorum, spec: &str) -> anyhow::Result<()> {
    let spec = spec.replace(
        "updateStrategy: {",
        "updateStrategy: {featureLevel: Manual, ",
    );
    for version in [env!("CARGO_PKG_VERSION"), PREVIOUS.version] {
        let before = quorum.pod_uids()?;
        quorum.reapply(&format!("{spec}\n  version: {version}"))?;
        let status = settled_at(quorum, version)?;
        assert_eq!(replaced(quorum, &before)?, 3, "{status:#}");
    }
    Ok(())
}

fn upgrade_nodes(quorum: &Quorum, spec: &str) -> anyhow::Result<()> {
    let before = quorum.pod_uids()?;
    quorum.reapply(spec)?;
    let status = settled_at(quorum, env!("CARGO_PKG_VERSION"))?;
    assert_eq!(replaced(quorum, &before)?, 3, "{status:#}");
    // The previous operator gave the quorum its default requests, and the new pods must keep them.
    for pod in quorum.pods()?.values() {
        assert_eq!(pod["status"]["qosClass"], "Burstable", "{pod:#}");
    }
    let shown = Shell::new("")?.out(&format!("kubectl dmq status -n {}", quorum.namespace()))?;
    assert!(
        !shown.contains("Set spec.pod.resources.requests"),
        "{shown}"
    );
    let is_open = quorum.object()?["spec"]["insecure"] == true;
    assert_eq!(shown.contains("docs/guides/secure"), is_open, "{shown}");
    until("the feature level is the highest supported one", || {
        let features = quorum.read("meta", "/features")?;
        Ok((features["featureLevel"] == features["supportedMax"]).then_some(()))
    })
}

/// Waits until the quorum is Ready and its members report this version, and returns its status.
fn settled_at(quorum: &Quorum, version: &str) -> anyhow::Result<Value> {
    quorum.wait_settled()?;
    quorum.wait_status("the members report the version", |status| {
        status["version"] == version
    })
}

fn at_previous_version() -> String {
    format!("{SPEC}\n  version: {}", PREVIOUS.version)
}

fn feature_level(quorum: &Quorum) -> anyhow::Result<u64> {
    let features = quorum.read("meta", "/features")?;
    Ok(features["featureLevel"].as_u64().unwrap_or_default())
}

fn plan_only_changes_nothing(quorum: &Quorum) -> anyhow::Result<()> {
    let before = quorum.pod_uids()?;
    quorum.annotate("dmq.io/plan-only=true")?;
    quorum.reapply(SPEC)?;
    let status = quorum.wait_status("the plan is reported", |status| {
        let paused = Quorum::condition(status, "Paused");
        paused.is_some_and(|paused| paused.1 == "PlanOnly" && paused.2.contains("restart the pods"))
    })?;
    println!("{}", Quorum::condition(&status, "Paused").unwrap().2);
    assert_eq!(quorum.pod_uids()?, before);
    quorum.annotate("dmq.io/plan-only-")
}

fn upgrade_pauses_after_first_pod(quorum: &Quorum, load: &Load) -> anyhow::Result<()> {
    let (before, started) = (quorum.pod_uids()?, Instant::now());
    let status = quorum.wait_status("the operator requests approval", |status| {
        Quorum::condition(status, "Stalled").is_some_and(|one| one.1 == "ApprovalRequired")
    })?;
    let asked = started.elapsed();
    assert_eq!(status["updatedReplicas"], 1, "{status:#}");
    assert_eq!(replaced(quorum, &before)?, 1, "{status:#}");
    load.wait_more(200)?;
    assert_eq!(
        feature_level(quorum)?,
        PREVIOUS_LEVEL,
        "level was raised mid-rollout"
    );
    let (_, _, message) = Quorum::condition(&status, "Stalled").unwrap();
    println!("{message}");
    let command = message.lines().last().unwrap();
    let words: Vec<&str> = command.split_whitespace().skip(1).collect();
    kubectl(&words)?;
    let approved = Instant::now();
    let status = quorum.wait_settled()?;
    println!(
        "FIGURE upgrade of 3 nodes: {:.1} s to the approval request, {:.1} s from approval to \
         Ready",
        asked.as_secs_f64(),
        approved.elapsed().as_secs_f64()
    );
    assert_eq!(replaced(quorum, &before)?, 3, "{status:#}");
    // The level is raised in the first reconcile after the rolling update.
    quorum.wait_described(&["FeatureLevelRaised"])?;
    assert!(feature_level(quorum)? > PREVIOUS_LEVEL, "{status:#}");
    let report = load.wait_more(50)?;
    println!(
        "FIGURE max write gap during the upgrade: {} ms",
        report.max_gap.as_millis()
    );
    anyhow::ensure!(report.failed == 0, "{report:?}");
    Ok(())
}

fn downgrade_is_rejected(quorum: &Quorum) -> anyhow::Result<()> {
    let before = quorum.pod_uids()?;
    quorum.reapply(&at_previous_version())?;
    let parts = [
        "UpgradeRejected",
        &format!("cannot roll out version {}", PREVIOUS.version),
        "feature level",
    ];
    quorum.wait_described(&parts)?;
    assert_eq!(quorum.pod_uids()?, before);
    quorum.reapply(SPEC)?;
    quorum.wait_settled()?;
    until("the Stalled condition is cleared", || {
        let status = quorum.status()?;
        Ok(Quorum::condition(&status, "Stalled")
            .is_none()
            .then_some(()))
    })?;
    assert_eq!(quorum.pod_uids()?, before);
    Ok(())
}

/// Counts the pods that have been recreated since `before`.
fn replaced(quorum: &Quorum, before: &BTreeMap<String, String>) -> anyhow::Result<usize> {
    let now = quorum.pod_uids()?;
    Ok(now
        .values()
        .filter(|uid| !before.values().any(|old| old == *uid))
        .count())
}
