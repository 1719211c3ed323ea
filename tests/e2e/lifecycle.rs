//! Tests the full lifecycle of a quorum on Kubernetes: installation, failover, rolling updates, a
//! drain and complete removal.

use std::collections::BTreeSet;
use std::time::Instant;

use dmq_harness::kube::{
    Columns, Load, Namespace, Operator, Quorum, evict, get, kubectl, now_ms, signal, until,
};

/// Three nodes with SQLite. `minReadySeconds` can be short because the rolling update has its own
/// health checks.
const SPEC: &str = "  store: {sqlite: {storage: {size: 1Gi}}}
  storage: {size: 1Gi, retentionPolicy: {whenDeleted: Retain}}
  updateStrategy: {minReadySeconds: 1}";

/// The rollouts count elections, and all pods share a disk with other tests. At the default
/// timeout, a short stall of that disk causes an election of its own.
const STABLE_LEADER: &str = "  raft: {electionTimeoutMs: 5000}";

#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn quorum_survives_full_lifecycle() -> anyhow::Result<()> {
    let operator = Operator::install()?;
    let namespace = Namespace::new("e2e-story")?;
    let (quorum, load) = start_and_fail_over(&namespace)?;
    crate::anonymous::is_denied(&quorum)?;
    quorum.reapply(&format!("{SPEC}\n{STABLE_LEADER}"))?;
    new_image_is_rolled_out(&quorum, &load)?;
    config_rollout_survives_operator_crash(&operator, &quorum, &load)?;
    kubectl_restarts(&quorum, &load)?;
    controller_node_is_drained(&quorum, &load)?;
    lost_database_is_rebuilt(&quorum)?;
    operator_is_upgraded_and_removed(&operator, &quorum, &load)?;
    load.stop()?;
    cluster_is_deleted_and_recreated(&operator, &quorum)?;
    namespace.passed();
    Ok(())
}

pub(crate) fn start_and_fail_over(namespace: &Namespace) -> anyhow::Result<(Quorum, Load)> {
    let quorum = create_quorum(namespace)?;
    let load = Load::start(
        namespace.name(),
        "load",
        &format!("{}-controller", quorum.name()),
    )?;
    topic_is_readable_through_services(&quorum)?;
    columns_show_controller(&quorum)?;
    unresponsive_member_is_reported(&quorum, &load)?;
    kubelet_returns_a_marked_pod_to_the_services(&quorum)?;
    controller_pod_is_deleted(&quorum, &load)?;
    Ok((quorum, load))
}

fn create_quorum(namespace: &Namespace) -> anyhow::Result<Quorum> {
    let started = Instant::now();
    let quorum = Quorum::apply(namespace.name(), "meta", SPEC)?;
    quorum.wait_for("Ready")?;
    println!(
        "FIGURE apply to Ready, SQLite: {:.1} s (goal 10)",
        started.elapsed().as_secs_f64()
    );
    let status = quorum.wait_settled()?;
    assert_eq!(status["voters"], 3, "{status:#}");
    assert_eq!(status["failuresTolerated"], 1, "{status:#}");
    assert_eq!(status["members"].as_array().unwrap().len(), 3, "{status:#}");
    let nodes = get(&["nodes"])?["items"].as_array().unwrap().len();
    assert_eq!(
        pod_nodes(&quorum)?.len(),
        nodes.min(3),
        "each pod must run on its own node"
    );
    for pod in quorum.pods()?.values() {
        let requests = &pod["spec"]["containers"][0]["resources"]["requests"];
        assert_eq!(requests["cpu"], "100m", "{pod:#}");
    }
    let latch = get(&["configmap", "meta-voters-1", "-n", namespace.name()])?;
    assert_eq!(latch["immutable"], true, "{latch:#}");
    Ok(quorum)
}

fn topic_is_readable_through_services(quorum: &Quorum) -> anyhow::Result<()> {
    for service in ["meta-controller", "meta"] {
        let topic = until("the topic is readable", || {
            quorum.read(service, "/topics/load").map(Some)
        })?;
        assert_eq!(topic["topicName"], "load");
    }
    let leader = quorum.leader()?.0;
    until("the leader has the controller label", || {
        Ok((quorum.labelled()? == [leader.clone()]).then_some(()))
    })
}

fn columns_show_controller(quorum: &Quorum) -> anyhow::Result<()> {
    let (leader, term) = quorum.leader()?;
    let printed = kubectl(&["get", "dmqmc", "-n", quorum.namespace()])?;
    println!("{printed}");
    println!(
        "{}",
        kubectl(&["get", "dmqmc", "-n", quorum.namespace(), "-o", "wide"])?
    );
    let mut lines = printed
        .lines()
        .map(|line| line.split_whitespace().collect::<Vec<_>>());
    let titles = [
        "NAME",
        "REPLICAS",
        "READY",
        "LEADER",
        "TERM",
        "VERSION",
        "STATUS",
        "AGE",
        "BROKERS",
        "UNAVAILABLE",
    ];
    assert_eq!(lines.next().unwrap(), titles);
    let row = lines.next().unwrap();
    assert_eq!(row[..5], ["meta", "3", "3", &leader, &term.to_string()]);
    assert_eq!(row[6], "Running");
    Ok(())
}

/// Freezes a member as if its host had died. The status must reflect the controller's view, since
/// the pod stays Ready for longer, and the pod must leave the Services before Kubernetes notices.
fn unresponsive_member_is_reported(quorum: &Quorum, load: &Load) -> anyhow::Result<()> {
    let (leader, before) = (quorum.leader()?.0, quorum.pod_uids()?);
    let pod = before.keys().find(|pod| **pod != leader).unwrap();
    // Start watching first. The pod only stays Ready for a few seconds, and sending the signal can
    // take that long.
    let started = std::thread::scope(|scope| {
        let is_reported = |status: &serde_json::Value| {
            let mut members = status["members"].as_array().into_iter().flatten();
            let is_unheard = members.any(|member| {
                member["podName"] == pod.as_str()
                    && member["message"]
                        .to_string()
                        .contains("not responding to the controller")
            });
            status["phase"] == "Degraded" && status["failuresTolerated"] == 0 && is_unheard
        };
        let watcher =
            scope.spawn(move || quorum.wait_status("the member is reported", is_reported));
        let endpoints = scope.spawn(move || operator_removes_endpoints(quorum, pod));
        signal(quorum, pod, "STOP")?;
        let started = Instant::now();
        endpoints.join().unwrap()?;
        watcher.join().unwrap().map(|_| started)
    })?;
    println!(
        "FIGURE unresponsive member reported and out of the Services: {:.1} s (goal 5)",
        started.elapsed().as_secs_f64()
    );
    signal(quorum, pod, "CONT")?;
    quorum.wait_settled()?;
    assert_eq!(quorum.pod_uids()?, before);
    no_write_failed(load)
}

/// Waits until the pod is in neither client Service although its kubelet, like a dead one, still
/// reports its containers as ready.
fn operator_removes_endpoints(quorum: &Quorum, pod: &str) -> anyhow::Result<()> {
    until("the pod leaves the Services before its probe fails", || {
        let services = services_routing_to(quorum, pod)?;
        let status = &get(&["pod", pod, "-n", quorum.namespace()])?["status"];
        let containers = Quorum::condition(status, "ContainersReady");
        let is_unnoticed = containers.is_some_and(|condition| condition.0 == "True");
        Ok((is_unnoticed && services == ["meta-raft"]).then_some(()))
    })
}

/// Marks a healthy pod as the operator would. The operator never undoes that, so this is what
/// happens to a pod that recovers after the operator has died.
fn kubelet_returns_a_marked_pod_to_the_services(quorum: &Quorum) -> anyhow::Result<()> {
    let ready =
        serde_json::json!({"type": "Ready", "status": "False", "reason": "MemberNotResponding"});
    let patch = serde_json::json!({"status": {"conditions": [ready]}}).to_string();
    let pod = ["patch", "pod", "meta-0", "-n", quorum.namespace()];
    let marked = kubectl(&[&pod[..], &["--subresource=status", "-o=json", "-p", &patch]].concat())?;
    assert!(marked.contains("MemberNotResponding"), "{marked}");
    until("the pod is Ready and in all Services again", || {
        let status = &get(&["pod", "meta-0", "-n", quorum.namespace()])?["status"];
        let is_ready = Quorum::condition(status, "Ready").is_some_and(|ready| ready.0 == "True");
        Ok((is_ready && services_routing_to(quorum, "meta-0")?.len() == 3).then_some(()))
    })?;
    quorum.wait_settled().map(drop)
}

/// Returns the sorted names of the Services that have the pod as a ready endpoint.
fn services_routing_to(quorum: &Quorum, pod: &str) -> anyhow::Result<Vec<String>> {
    let slices = get(&["endpointslices", "-n", quorum.namespace()])?;
    let mut services = BTreeSet::new();
    for slice in slices["items"].as_array().into_iter().flatten() {
        let mut endpoints = slice["endpoints"].as_array().into_iter().flatten();
        if endpoints
            .any(|one| one["targetRef"]["name"] == pod && one["conditions"]["ready"] == true)
        {
            let service = &slice["metadata"]["labels"]["kubernetes.io/service-name"];
            services.extend(service.as_str().map(str::to_owned));
        }
    }
    Ok(services.into_iter().collect())
}

fn controller_pod_is_deleted(quorum: &Quorum, load: &Load) -> anyhow::Result<()> {
    for how in ["--grace-period=30", "--force"] {
        let (old, term) = quorum.leader()?;
        let columns = Columns::watch(quorum)?;
        let (started, started_ms) = (Instant::now(), now_ms());
        let mut arguments = vec![
            "delete",
            "pod",
            &old,
            "-n",
            quorum.namespace(),
            "--wait=false",
            how,
        ];
        if how == "--force" {
            arguments.push("--grace-period=0");
        }
        kubectl(&arguments)?;
        let row = columns.wait_row("a new controller is shown", |row| {
            !row.leader.is_empty() && row.leader != old && row.term > term
        })?;
        load.wait_more(100)?;
        println!(
            "FIGURE controller pod deleted ({how}), new leader in kubectl get: {:.2} s (goal 2), \
             max write gap: {} ms (goal 500)",
            (row.at - started).as_secs_f64(),
            load.gap_since(started_ms)?.as_millis(),
        );
        quorum.wait_settled()?;
        assert_eq!(
            quorum.read("meta-controller", "/topics/load")?["topicName"],
            "load"
        );
    }
    no_write_failed(load)
}

fn new_image_is_rolled_out(quorum: &Quorum, load: &Load) -> anyhow::Result<()> {
    check_rollout(quorum, load, "new image", || {
        quorum.reapply(&format!("{SPEC}\n  image: {{tag: 0.7.1}}\n{STABLE_LEADER}"))?;
        Ok(())
    })?;
    let image = |pod: &serde_json::Value| pod["spec"]["containers"][0]["image"].clone();
    let images: BTreeSet<String> = quorum
        .pods()?
        .values()
        .map(|pod| image(pod).to_string())
        .collect();
    assert_eq!(images.len(), 1, "{images:?}");
    assert!(images.first().unwrap().contains(":0.7.1"), "{images:?}");
    Ok(())
}

fn config_rollout_survives_operator_crash(
    operator: &Operator,
    quorum: &Quorum,
    load: &Load,
) -> anyhow::Result<()> {
    check_rollout(quorum, load, "new configuration, operator killed", || {
        let before = quorum.pod_uids()?;
        quorum.reapply(&format!(
            "{SPEC}\n  image: {{tag: 0.7.1}}\n{STABLE_LEADER}\n  config: {{broker.session-timeout-ms: '12000'}}"
        ))?;
        until("the first pod is replaced", || {
            let now = quorum.pod_uids()?;
            Ok(now
                .iter()
                .any(|(name, uid)| before.get(name) != Some(uid))
                .then_some(()))
        })?;
        operator.kill()?;
        operator.wait_available()
    })
}

fn kubectl_restarts(quorum: &Quorum, load: &Load) -> anyhow::Result<()> {
    check_rollout(quorum, load, "kubectl rollout restart", || {
        kubectl(&["rollout", "restart", "sts/meta", "-n", quorum.namespace()])?;
        Ok(())
    })?;
    check_rollout(quorum, load, "restartedAt annotation", || {
        quorum.annotate("dmq.io/restartedAt=2026-11-23T12:00:00Z")
    })
}

/// Runs a rolling update and checks that each pod restarts once, leadership moves once, and no
/// write fails.
fn check_rollout(
    quorum: &Quorum,
    load: &Load,
    what: &str,
    begin: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    quorum.wait_settled()?;
    let (before, leader) = (quorum.pod_uids()?, quorum.leader()?.0);
    let pods = Pods::watch(quorum)?;
    let columns = Columns::watch(quorum)?;
    let (started, started_ms) = (Instant::now(), now_ms());
    begin()?;
    until("all pods are replaced", || {
        let now = quorum.pod_uids()?;
        let replaced = |name: &String| {
            now.get(name)
                .is_some_and(|uid| before.get(name) != Some(uid))
        };
        Ok((before.keys().all(replaced)).then_some(()))
    })?;
    quorum.wait_settled()?;
    load.wait_more(50)?;
    println!(
        "FIGURE rolling update ({what}): {:.1} s, max write gap: {} ms",
        started.elapsed().as_secs_f64(),
        load.gap_since(started_ms)?.as_millis()
    );
    assert_eq!(
        pods.uids()?,
        6,
        "each pod must restart exactly once ({what})"
    );
    let leaders = columns.leaders();
    assert_eq!(
        leaders.len(),
        2,
        "leadership must move exactly once ({what}): {leaders:?}"
    );
    assert_eq!(leaders[0].0, leader);
    no_write_failed(load)
}

/// Returns the Kubernetes nodes that host the pods.
fn pod_nodes(quorum: &Quorum) -> anyhow::Result<BTreeSet<String>> {
    let place = |pod: &serde_json::Value| pod["spec"]["nodeName"].to_string();
    Ok(quorum.pods()?.values().map(place).collect())
}

/// The PDB allows evicting one follower and blocks the second eviction.
fn pdb_allows_one_eviction(quorum: &Quorum) -> anyhow::Result<()> {
    let (leader, _) = quorum.leader()?;
    let before = quorum.pod_uids()?;
    let followers: Vec<&String> = before.keys().filter(|pod| **pod != leader).collect();
    evict(quorum.namespace(), followers[0])?;
    let rejected = evict(quorum.namespace(), followers[1])
        .unwrap_err()
        .to_string();
    assert!(rejected.contains("disruption budget"), "{rejected}");
    until("the evicted pod is recreated", || {
        Ok((quorum
            .pod_uids()?
            .get(followers[0])
            .is_some_and(|uid| *uid != before[followers[0]]))
        .then_some(()))
    })?;
    quorum.wait_settled()?;
    assert_eq!(quorum.pod_uids()?[followers[1]], before[followers[1]]);
    Ok(())
}

fn controller_node_is_drained(quorum: &Quorum, load: &Load) -> anyhow::Result<()> {
    pdb_allows_one_eviction(quorum)?;
    let (leader, _) = quorum.leader()?;
    let node = quorum.pods()?[&leader]["spec"]["nodeName"]
        .as_str()
        .unwrap()
        .to_owned();
    let nodes = get(&["nodes"])?["items"].as_array().unwrap().len();
    let started_ms = now_ms();
    let load_node = get(&["pod", "load", "-n", quorum.namespace()])?["spec"]["nodeName"].clone();
    let others = "app.kubernetes.io/name=dmq-metadata";
    kubectl(&[
        "drain",
        &node,
        "--ignore-daemonsets",
        "--delete-emptydir-data",
        "--timeout=180s",
        "--pod-selector",
        others,
    ])?;
    load.wait_more(100)?;
    println!(
        "FIGURE controller's node drained ({nodes} nodes, clients on {load_node}): max write \
         gap: {} ms",
        load.gap_since(started_ms)?.as_millis()
    );
    // The pod's volumes pin it to the drained node.
    let evicted = quorum.wait_unschedulable(&leader);
    kubectl(&["uncordon", &node])?;
    evicted?;
    quorum.wait_settled()?;
    assert_eq!(quorum.pods()?[&leader]["spec"]["nodeName"], node);
    no_write_failed(load)
}

/// Deletes a pod and its database PVC. The node must rebuild the database from its metadata image.
fn lost_database_is_rebuilt(quorum: &Quorum) -> anyhow::Result<()> {
    let (leader, _) = quorum.leader()?;
    let pod = quorum
        .pods()?
        .into_keys()
        .find(|pod| *pod != leader)
        .unwrap();
    let claim = format!("data-{pod}");
    let uid = |name: &str| -> anyhow::Result<String> {
        Ok(get(&["pvc", name, "-n", quorum.namespace()])?["metadata"]["uid"].to_string())
    };
    let (old_claim, old_pod) = (uid(&claim)?, quorum.pod_uids()?[&pod].clone());
    kubectl(&[
        "delete",
        "pvc",
        &claim,
        "-n",
        quorum.namespace(),
        "--wait=false",
    ])?;
    kubectl(&["delete", "pod", &pod, "-n", quorum.namespace()])?;
    until("the pod is recreated with a new PVC", || {
        let new = quorum
            .pod_uids()?
            .get(&pod)
            .is_some_and(|uid| *uid != old_pod);
        Ok((new && uid(&claim)? != old_claim).then_some(()))
    })?;
    quorum.wait_settled()?;
    until("the database is rebuilt", || {
        let view = quorum.read_pod(&pod, "/quorum")?;
        Ok(
            (view["projection"]["healthy"] == true
                && view["projection"]["lag"].as_u64() < Some(50))
            .then_some(()),
        )
    })
}

fn operator_is_upgraded_and_removed(
    operator: &Operator,
    quorum: &Quorum,
    load: &Load,
) -> anyhow::Result<()> {
    let before = quorum.pod_uids()?;
    operator.upgrade(&["--set", "log.level=debug"])?;
    let manifest = operator.manifest()?;
    operator.uninstall()?;
    until("only the release's CRDs remain", || {
        let mut left = Operator::left(&manifest)?;
        left.sort();
        let kept = [
            "dmqmetadatabackups",
            "dmqmetadataclusters",
            "dmqtopics",
            "dmqusers",
        ]
        .map(|name| format!("customresourcedefinition.apiextensions.k8s.io/{name}.dmq.io"));
        Ok((left == kept).then_some(()))
    })?;
    load.wait_more(100)?;
    assert_eq!(
        quorum.pod_uids()?,
        before,
        "removing the operator must not restart pods"
    );
    failover_works_without_operator(quorum, load)?;
    let before = quorum.pod_uids()?;
    operator.upgrade(&[])?;
    quorum.wait_settled()?;
    assert_eq!(
        quorum.pod_uids()?,
        before,
        "reinstalling the operator must not restart pods"
    );
    no_write_failed(load)
}

/// Without an operator, the controller label is not updated. The `<name>-controller` Service must
/// then reach any node, which forwards the requests.
fn failover_works_without_operator(quorum: &Quorum, load: &Load) -> anyhow::Result<()> {
    let service = get(&["svc", "meta-controller", "-n", quorum.namespace()])?;
    let port = &service["metadata"]["annotations"]["dmq.io/controller-port"];
    assert_eq!(port, "8091", "{service:#}");
    let labelled = quorum.labelled()?;
    kubectl(&["delete", "pod", &labelled[0], "-n", quorum.namespace()])?;
    load.wait_more(100)?;
    until("the pod is ready again", || {
        let is_ready = quorum.read_pod(&labelled[0], "/quorum")?["ready"] == true;
        Ok(is_ready.then_some(()))
    })?;
    assert!(quorum.labelled()?.is_empty());
    load.wait_more(100)?;
    Ok(())
}

/// Deletion leaves only what the retention policy keeps, which must be enough to recreate the
/// quorum with all its data.
fn cluster_is_deleted_and_recreated(operator: &Operator, quorum: &Quorum) -> anyhow::Result<()> {
    let cluster_id = quorum.status()?["clusterId"].clone();
    remove(quorum)?;
    let mut kept = left(quorum)?;
    kept.retain(|name| !name.starts_with("persistentvolumeclaim/"));
    assert_eq!(
        kept,
        [
            "configmap/meta-identity-1",
            "configmap/meta-voters-1",
            "secret/meta-client-ca",
            "secret/meta-clients-authority",
            "secret/meta-mounted-accounts",
            "secret/meta-mounted-clients",
            "secret/meta-mounted-peers",
            "secret/meta-operator-token",
            "secret/meta-peers-authority",
        ]
    );
    let retained = "  store: {sqlite: {storage: {size: 1Gi}}}
  storage: {size: 1Gi, retentionPolicy: {whenDeleted: Delete}}";
    quorum.reapply(retained)?;
    let status = quorum.wait_settled()?;
    assert_eq!(
        status["clusterId"], cluster_id,
        "the cluster ID must not change"
    );
    assert_eq!(
        quorum.read("meta-controller", "/topics/load")?["topicName"],
        "load"
    );
    remove(quorum)?;
    until("all resources are deleted", || {
        Ok(left(quorum)?.is_empty().then_some(()))
    })?;
    operator.wait_available()
}

fn remove(quorum: &Quorum) -> anyhow::Result<()> {
    kubectl(&[
        "delete",
        "dmqmc",
        quorum.name(),
        "-n",
        quorum.namespace(),
        "--timeout=120s",
    ])?;
    until("the pods and Services are gone", || {
        let left = left(quorum)?;
        let running = |name: &String| {
            let retained = ["persistentvolumeclaim/", "configmap/", "secret/"];
            !retained.iter().any(|kind| name.starts_with(kind))
        };
        let config = |name: &String| name.starts_with("configmap/meta-config");
        Ok((!left.iter().any(config) && !left.iter().any(running)).then_some(()))
    })
}

/// Returns the quorum's remaining resources as a sorted list of `kind/name`.
fn left(quorum: &Quorum) -> anyhow::Result<Vec<String>> {
    let kinds = "sts,pods,svc,cm,secret,sa,pdb,netpol,pvc,controllerrevisions";
    let name = |item: &serde_json::Value| {
        let kind = item["kind"].as_str().unwrap().to_lowercase();
        format!("{kind}/{}", item["metadata"]["name"].as_str().unwrap())
    };
    let mut left = BTreeSet::new();
    // Select both the resources that are deleted with the cluster and those that may outlive it.
    for selector in ["app.kubernetes.io/instance=meta", "dmq.io/cluster=meta"] {
        let list = get(&[kinds, "-n", quorum.namespace(), "-l", selector])?;
        left.extend(list["items"].as_array().unwrap().iter().map(name));
    }
    Ok(left.into_iter().collect())
}

fn no_write_failed(load: &Load) -> anyhow::Result<()> {
    let report = load.report()?;
    anyhow::ensure!(
        report.failed == 0,
        "writes failed despite redirects and retries: {report:?}"
    );
    Ok(())
}

/// Records every pod seen by `kubectl get pods --watch`.
struct Pods {
    child: std::process::Child,
    seen: std::path::PathBuf,
    _dir: tempfile::TempDir,
}

impl Pods {
    fn watch(quorum: &Quorum) -> anyhow::Result<Self> {
        let dir = tempfile::tempdir()?;
        let seen = dir.path().join("uids");
        let selector = format!(
            "app.kubernetes.io/name=dmq-metadata,app.kubernetes.io/instance={}",
            quorum.name()
        );
        let child = std::process::Command::new("kubectl")
            .args([
                "get",
                "pods",
                "-n",
                quorum.namespace(),
                "-l",
                &selector,
                "--watch",
                "--no-headers",
            ])
            .arg("-o=custom-columns=UID:.metadata.uid")
            .stdout(std::fs::File::create(&seen)?)
            .stderr(std::process::Stdio::null())
            .spawn()?;
        let pods = Self {
            child,
            seen,
            _dir: dir,
        };
        until("kubectl lists the pods", || {
            Ok((pods.uids()? >= 3).then_some(()))
        })?;
        Ok(pods)
    }

    /// Returns the number of distinct pods seen so far.
    fn uids(&self) -> anyhow::Result<usize> {
        let text = std::fs::read_to_string(&self.seen)?;
        Ok(text.lines().collect::<BTreeSet<_>>().len())
    }
}

impl Drop for Pods {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
