//! Tests that user mistakes produce an actionable message in `kubectl apply` or `kubectl describe`.

use std::collections::BTreeMap;

use anyhow::Context as _;
use dmq_harness::kube::{
    Load, Namespace, Operator, Quorum, apply_rejected, get, kubectl, kubectl_rejected, signal,
    until,
};
use serde_json::Value;

const SPEC: &str = "  store: {sqlite: {storage: {size: 1Gi}}}
  storage: {size: 1Gi, retentionPolicy: {whenDeleted: Delete}}
  updateStrategy: {minReadySeconds: 1, progressDeadlineSeconds: 30}";

#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn invalid_spec_is_rejected_at_admission() -> anyhow::Result<()> {
    let _operator = Operator::install()?;
    let namespace = Namespace::new("e2e-refused")?;
    let rejected =
        |name: &str, spec: &str| apply_rejected(namespace.name(), &Quorum::yaml(name, spec));
    let even = rejected("meta", &format!("{SPEC}\n  replicas: 4"))?;
    assert!(even.contains("replicas must be 1, 3, 5 or 7"), "{even}");
    let long = rejected(&"m".repeat(60), SPEC)?;
    assert!(long.contains("40 characters"), "{long}");
    let unknown = rejected("meta", &format!("{SPEC}\n  replica: 3"))?;
    assert!(unknown.contains("replica"), "{unknown}");
    let quorum = Quorum::apply(
        namespace.name(),
        "meta",
        &format!("{SPEC}\n  suspend: true"),
    )?;
    let small = rejected(
        "meta",
        &SPEC.replace("storage: {size: 1Gi, ret", "storage: {size: 100Mi, ret"),
    )?;
    assert!(
        small.contains("size is '100Mi', but must be at least 256Mi"),
        "{small}"
    );
    quorum.wait_described(&["Suspended"])?;
    assert!(
        quorum.pods()?.is_empty(),
        "a suspended cluster must not create pods"
    );
    Ok(())
}

#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn missing_storage_class_is_reported() -> anyhow::Result<()> {
    let _operator = Operator::install()?;
    let namespace = Namespace::new("e2e-class")?;
    let spec = SPEC.replace(
        "storage: {size: 1Gi, ret",
        "storage: {storageClassName: gold, size: 1Gi, ret",
    );
    let quorum = Quorum::apply(namespace.name(), "meta", &spec)?;
    quorum.wait_described(&["gold", "StorageClass"])?;
    namespace.passed();
    Ok(())
}

/// When a quota blocks the pods, the status includes the error from Kubernetes. `Stalled` is set
/// only after the progress deadline, and the quorum starts once the quota is lifted.
#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn exceeded_quota_is_reported_until_lifted() -> anyhow::Result<()> {
    let _operator = Operator::install()?;
    let namespace = Namespace::new("e2e-quota")?;
    let quota = ["quota", "none", "-n", namespace.name()];
    kubectl(&[&["create"], &quota[..], &["--hard=pods=0"]].concat())?;
    let spec = SPEC.replace("progressDeadlineSeconds: 30", "progressDeadlineSeconds: 20");
    let quorum = Quorum::apply(namespace.name(), "meta", &spec)?;
    let has_quota_error = |status: &Value, kind: &str| {
        let condition = Quorum::condition(status, kind);
        condition.is_some_and(|(_, _, message)| message.contains("exceeded quota"))
    };
    let status = quorum.wait_status("the quota error is reported", |status| {
        has_quota_error(status, "Ready")
    })?;
    assert!(
        Quorum::condition(&status, "Stalled").is_none(),
        "{status:#}"
    );
    assert!(Quorum::condition(&status, "UpToDate").is_some_and(|it| it.0 == "False"));
    quorum.wait_status("the quorum is Stalled", |status| {
        has_quota_error(status, "Stalled")
    })?;
    kubectl(&[&["delete"], &quota[..]].concat())?;
    quorum.wait_settled()?;
    namespace.passed();
    Ok(())
}

#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn running_quorum_survives_harmful_changes() -> anyhow::Result<()> {
    let _operator = Operator::install()?;
    let namespace = Namespace::new("e2e-harm")?;
    let other = Namespace::new("e2e-twin")?;
    let quorum = Quorum::apply(namespace.name(), "meta", SPEC)?;
    let twin = Quorum::apply(other.name(), "meta", SPEC)?;
    quorum.wait_settled()?;
    let load = Load::start(namespace.name(), "load", "meta-controller")?;
    namespaces_get_separate_quorums(&quorum, &twin)?;
    kubectl(&["delete", "dmqmc", "meta", "-n", other.name()])?;
    unsafe_scaling_is_rejected(&quorum)?;
    rejected_resize_can_be_reverted(&quorum)?;
    bad_image_stops_rollout_at_first_pod(&quorum, &load)?;
    edit_during_rollout_takes_precedence(&quorum, &load)?;
    suspended_quorum_is_not_modified(&quorum, &load)?;
    unschedulable_pod_blocks_rollout(&quorum, &load)?;
    let report = load.report()?;
    anyhow::ensure!(report.failed == 0, "{report:?}");
    raised_memory_limit_revives_killed_nodes(&quorum, load)?;
    other.passed();
    namespace.passed();
    Ok(())
}

fn namespaces_get_separate_quorums(quorum: &Quorum, twin: &Quorum) -> anyhow::Result<()> {
    let (one, two) = (quorum.wait_settled()?, twin.wait_settled()?);
    assert_ne!(one["clusterId"], two["clusterId"]);
    until("the topic exists in the first quorum", || {
        quorum.read("meta-controller", "/topics/load").map(Some)
    })?;
    let missing = twin
        .read("meta-controller", "/topics/load")
        .unwrap_err()
        .to_string();
    assert!(missing.contains("no such topic"), "{missing}");
    Ok(())
}

/// `kubectl scale` rejects an even count. Scaling in is blocked while one of the remaining voters
/// is down.
fn unsafe_scaling_is_rejected(quorum: &Quorum) -> anyhow::Result<()> {
    let scale = |replicas: &str| {
        let replicas = format!("--replicas={replicas}");
        ["scale", "dmqmc/meta", &replicas, "-n", quorum.namespace()].map(str::to_owned)
    };
    let even = scale("4");
    let output = kubectl_rejected(&even.each_ref().map(String::as_str))?;
    assert!(output.contains("replicas must be 1, 3, 5 or 7"), "{output}");
    signal(quorum, "meta-0", "STOP")?;
    quorum.wait_status("the unresponsive member is reported", |status| {
        status["phase"] == "Degraded"
    })?;
    let one = scale("1");
    kubectl(&one.each_ref().map(String::as_str))?;
    quorum.wait_described(&["ScaleRejected", "Bring meta-0 back"])?;
    assert_eq!(quorum.status()?["voters"], 3);
    let three = scale("3");
    kubectl(&three.each_ref().map(String::as_str))?;
    signal(quorum, "meta-0", "CONT")?;
    quorum.wait_settled()?;
    Ok(())
}

fn rejected_resize_can_be_reverted(quorum: &Quorum) -> anyhow::Result<()> {
    for size in ["2Gi", "500Mi"] {
        let other = format!("storage: {{size: {size}, ret");
        quorum.reapply(&SPEC.replace("storage: {size: 1Gi, ret", &other))?;
        quorum.wait_described(&["ResizeRejected", "set spec.storage.size back to 1Gi"])?;
        quorum.reapply(SPEC)?;
        quorum.wait_settled()?;
    }
    Ok(())
}

/// The rolling update stops when the first follower fails, the other members keep serving, and
/// restoring the image repairs the quorum. The other pods keep their old config in case they
/// restart in the meantime.
fn bad_image_stops_rollout_at_first_pod(quorum: &Quorum, load: &Load) -> anyhow::Result<()> {
    for tag in ["0.7.2-broken", "0.7.9-nowhere"] {
        let (before, leader) = (quorum.pod_uids()?, quorum.leader()?);
        let new = "config: {log.level: debug}";
        quorum.reapply(&format!("{SPEC}\n  image: {{tag: {tag}}}\n  {new}"))?;
        quorum.wait_described(&["RollPaused", tag])?;
        load.wait_more(100)?;
        let after = quorum.pod_uids()?;
        let replaced = before
            .iter()
            .filter(|(name, uid)| after.get(*name) != Some(uid))
            .count();
        assert_eq!(replaced, 1, "the rollout must stop after the first pod");
        assert_eq!(quorum.leader()?, leader, "the controller must not change");
        let files = files(quorum)?;
        let new = files.values().filter(|file| file.contains("level: debug"));
        assert_eq!((files.len(), new.count()), (3, 1), "{files:#?}");
        quorum.reapply(SPEC)?;
        quorum.wait_settled()?;
    }
    Ok(())
}

/// Returns the config file of each pod.
fn files(quorum: &Quorum) -> anyhow::Result<BTreeMap<String, String>> {
    let file = |(name, pod): (String, Value)| {
        let volumes = pod["spec"]["volumes"].as_array().into_iter().flatten();
        let mut names = volumes.filter_map(|volume| volume["configMap"]["name"].as_str());
        let config_map = names.next_back().context("pod has no ConfigMap")?;
        let config_map = get(&["configmap", config_map, "-n", quorum.namespace()])?;
        Ok((name, config_map["data"]["node.yaml"].to_string()))
    };
    quorum.pods()?.into_iter().map(file).collect()
}

fn edit_during_rollout_takes_precedence(quorum: &Quorum, load: &Load) -> anyhow::Result<()> {
    let before = quorum.pod_uids()?;
    quorum.reapply(&format!("{SPEC}\n  config: {{log.level: debug}}"))?;
    until("the first pod is replaced", || {
        let now = quorum.pod_uids()?;
        Ok(now
            .iter()
            .any(|(name, uid)| before.get(name) != Some(uid))
            .then_some(()))
    })?;
    quorum.reapply(&format!(
        "{SPEC}\n  image: {{tag: 0.7.1}}\n  config: {{log.level: info}}"
    ))?;
    quorum.wait_settled()?;
    for (name, pod) in quorum.pods()? {
        let image = pod["spec"]["containers"][0]["image"]
            .as_str()
            .unwrap_or_default();
        assert!(image.ends_with(":0.7.1"), "{name} runs {image}");
    }
    load.wait_more(50)?;
    Ok(())
}

fn suspended_quorum_is_not_modified(quorum: &Quorum, load: &Load) -> anyhow::Result<()> {
    let (pods, template) = (quorum.pod_uids()?, template(quorum)?);
    quorum.reapply(&format!(
        "{SPEC}\n  suspend: true\n  config: {{log.level: warn}}"
    ))?;
    let generation = quorum.object()?["metadata"]["generation"].clone();
    quorum.wait_status("the quorum is suspended", |status| {
        status["phase"] == "Suspended" && status["observedGeneration"] == generation
    })?;
    load.wait_more(50)?;
    assert_eq!(
        (quorum.pod_uids()?, self::template(quorum)?),
        (pods, template)
    );
    Ok(())
}

fn template(quorum: &Quorum) -> anyhow::Result<String> {
    Ok(get(&["sts", "meta", "-n", quorum.namespace()])?["spec"]["template"].to_string())
}

/// An unschedulable follower that is already up to date blocks the rolling update, and the status
/// reports why.
fn unschedulable_pod_blocks_rollout(quorum: &Quorum, load: &Load) -> anyhow::Result<()> {
    quorum.reapply(SPEC)?;
    quorum.wait_settled()?;
    let leader = quorum.leader()?.0;
    let pod = quorum
        .pods()?
        .into_keys()
        .find(|pod| *pod != leader)
        .unwrap();
    let nodes: Vec<String> = get(&["nodes"])?["items"]
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(|node| Some(node["metadata"]["name"].as_str()?.to_owned()))
        .collect();
    let outcome = (|| {
        for node in &nodes {
            kubectl(&["cordon", node])?;
        }
        kubectl(&["delete", "pod", &pod, "-n", quorum.namespace()])?;
        let before = quorum.pod_uids()?;
        quorum.reapply(&format!("{SPEC}\n  config: {{log.level: warn}}"))?;
        quorum.wait_described(&[&pod, "Unschedulable"])?;
        load.wait_more(50)?;
        let after = quorum.pod_uids()?;
        let others = before.iter().filter(|(name, _)| **name != pod);
        anyhow::ensure!(
            others
                .clone()
                .all(|(name, uid)| after.get(name) == Some(uid)),
            "the rollout continued past the unschedulable pod"
        );
        Ok(())
    })();
    for node in &nodes {
        kubectl(&["uncordon", node])?;
    }
    outcome?;
    quorum.wait_settled()?;
    Ok(())
}

/// The metadata does not fit into the memory limit, so the kernel kills every node as it loads its
/// state. No controller is left to approve a restart.
fn raised_memory_limit_revives_killed_nodes(quorum: &Quorum, load: Load) -> anyhow::Result<()> {
    let ns = quorum.namespace();
    let shell = dmq_harness::terminal::Shell::new("")?;
    // 120,000 partitions take about 40 MiB.
    for number in 0..12 {
        let topic = format!("large-{number}");
        shell.out(&format!(
            "kubectl dmq topics create {topic} -p 10000 -r 1 -n {ns}"
        ))?;
    }
    load.stop()?;
    let limited = |memory: &str| {
        quorum.reapply(&format!(
            "{SPEC}\n  pod: {{resources: {{limits: {{memory: {memory}}}}}}}"
        ))
    };
    let revision = quorum.status()?["updateRevision"].clone();
    limited("32Mi")?;
    quorum.wait_status("the template has the limit", |status| {
        status["updateRevision"] != revision
    })?;
    // The rolling update would stop at the first pod.
    let pods = ["meta-0", "meta-1", "meta-2"];
    let delete = ["delete", "pod", "-n", ns, "--ignore-not-found"];
    kubectl(&[&delete[..], &pods[..]].concat())?;
    let status = quorum.wait_status("every node has been killed", |status| {
        let members = status["members"].as_array().into_iter().flatten();
        let messages = members.filter_map(|member| member["message"].as_str());
        let killed = messages.filter(|message| message.contains("exceeding its memory limit"));
        let fix = "its memory limit. Raise the memory limit in spec.pod.resources";
        killed.count() == pods.len()
            && Quorum::condition(status, "Ready").is_some_and(|ready| ready.2.contains(fix))
    })?;
    assert!(status["leader"].is_null(), "{status:#}");
    let described = quorum.describe()?;
    assert!(
        !described.contains("\"level\":"),
        "a log record is quoted: {described}"
    );
    limited("512Mi")?;
    quorum.wait_settled()?;
    quorum.read("meta-controller", "/topics/large-11/partitions/9999")?;
    Ok(())
}
