//! Crashes and restarts the example's brokers under load.

use anyhow::{Context as _, ensure};
use dmq_harness::kube::{Namespace, Operator, Quorum, evict, get, kubectl, until};
use serde_json::{Value, json};

use super::pods::{Cluster, apply_all, manifests, print_logs};

/// Exhausts the container's memory with processes that are smaller than the broker, because the
/// kernel kills the largest.
const EXHAUST_MEMORY: &str = "echo 1000 > /proc/1/oom_score_adj; while [ $((i += 1)) -le 200 ]; do \
    (x=$(printf %20000000s .); sleep 60; exit) & sleep 0.1; done; wait";

#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn crashed_and_evicted_brokers_are_ready_only_once_they_are_in_sync() -> anyhow::Result<()> {
    let _operator = Operator::install()?;
    let namespace = Namespace::new("e2e-restarts")?;
    let run = || {
        let mut cluster = Cluster::start(namespace.name())?;
        out_of_memory(&mut cluster)?;
        evictions(&mut cluster)?;
        cluster.accept_restarts()?;
        cluster.verify()?;
        cluster.announce("a cold start");
        let ns = namespace.name();
        kubectl(&["delete", "pod", "kafka-0", "kafka-1", "kafka-2", "-n", ns])?;
        cluster.accept_restarts()?;
        cluster.verify()?;
        cluster.finish()
    };
    run().inspect_err(|_| print_logs(namespace.name()))?;
    namespace.passed();
    Ok(())
}

#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn own_budget_keeps_working_and_two_stateful_sets_update_one_pod_at_a_time() -> anyhow::Result<()> {
    let _operator = Operator::install()?;
    let namespace = Namespace::new("e2e-safe-stop")?;
    let ns = namespace.name();
    let run = || {
        let mut cluster = Cluster::start_with(ns, &two_stateful_sets(false)?)?;
        let quorum = cluster.quorum.clone();
        let wait_for = |reason: &str| {
            quorum.wait_status(&format!("the reason is {reason}"), |status| {
                Quorum::condition(status, "BrokersSafeToStop").is_some_and(|it| it.1 == reason)
            })
        };
        cluster.announce("opting in, which changes both templates");
        let before = brokers(ns)?;
        apply_all(ns, &two_stateful_sets(true)?)?;
        wait_for("BudgetConflict")?;
        kubectl(&["delete", "poddisruptionbudget/kafka", "-n", ns])?;
        let mut fewest = 3;
        // Each pod gets its own timeout, because a JVM can take minutes to start on a busy host.
        for count in 1..=3 {
            until(&format!("{count} of 3 pods are replaced"), || {
                let ready = brokers(ns)?;
                fewest = fewest.min(ready.len());
                let replaced = ready.iter().filter(|it| !before.contains(it));
                Ok((replaced.count() >= count).then_some(()))
            })?;
        }
        ensure!(fewest == 2, "only {fewest} brokers were Ready");
        wait_for("AsExpected")?;
        cluster.run(&["load-finish"]).map(drop)
    };
    run().inspect_err(|_| print_logs(ns))?;
    namespace.passed();
    Ok(())
}

/// Returns the UIDs of the brokers' pods that are Ready and not terminating.
fn brokers(ns: &str) -> anyhow::Result<Vec<Value>> {
    let list = get(&["pods", "-n", ns, "-l", "dmq.io/broker-of=meta"])?;
    let ready = list["items"]
        .as_array()
        .into_iter()
        .flatten()
        .filter(|pod| {
            Quorum::condition(&pod["status"], "Ready").is_some_and(|it| it.0 == "True")
                && pod["metadata"]["deletionTimestamp"].is_null()
        });
    Ok(ready.map(|pod| pod["metadata"]["uid"].clone()).collect())
}

/// Returns the example with broker 2 in a StatefulSet of its own. Unless it opts in, it has a budget
/// and rolling updates, as in 0.3.0.
fn two_stateful_sets(opts_in: bool) -> anyhow::Result<Vec<Value>> {
    let mut objects = manifests()?;
    let first = objects.iter_mut().find(|it| it["kind"] == "StatefulSet");
    let first = first.context("the example has no brokers")?;
    if !opts_in {
        first["spec"]["updateStrategy"]["type"] = json!("RollingUpdate");
        first["spec"]["template"]["metadata"]["labels"]["dmq.io/safe-stop"] = json!("false");
    }
    let mut second = first.clone();
    (first["spec"]["replicas"], second["spec"]["replicas"]) = (json!(2), json!(1));
    second["metadata"]["name"] = json!("other");
    second["spec"]["ordinals"] = json!({"start": 2});
    let selector = first["spec"]["selector"].clone();
    objects.push(second);
    objects.extend((!opts_in).then(|| {
        let spec = json!({"minAvailable": 2, "selector": selector});
        json!({"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": {"name": "kafka"}, "spec": spec})
    }));
    Ok(objects)
}

fn pod(quorum: &Quorum, name: &str) -> anyhow::Result<Value> {
    get(&["pod", name, "-n", quorum.namespace()])
}

fn out_of_memory(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.announce("exhausting the memory of kafka-1");
    let (quorum, ns) = (&cluster.quorum, cluster.quorum.namespace());
    let (leader, _) = quorum.leader()?;
    let is_logged = |text: &str| {
        Ok(kubectl(&["logs", &leader, "-n", ns])?
            .contains(text)
            .then_some(()))
    };
    until("the controller watches broker 1", || {
        is_logged(r#"for crashes","broker":1"#)
    })?;
    let before = pod(quorum, "kafka-1")?["status"]["containerStatuses"][0]["containerID"].clone();
    let ended = kubectl(&[
        "exec",
        "kafka-1",
        "-n",
        ns,
        "--",
        "sh",
        "-c",
        EXHAUST_MEMORY,
    ]);
    ensure!(ended.is_err(), "{ended:?}");
    until("broker 1 is fenced early", || is_logged("CRASHED"))?;
    let status = until("kafka-1 is Ready again", || {
        let status = pod(quorum, "kafka-1")?["status"].clone();
        let is_ready = Quorum::condition(&status, "Ready").is_some_and(|it| it.0 == "True");
        let is_new = status["containerStatuses"][0]["containerID"] != before;
        Ok((is_ready && is_new).then_some(status))
    })?;
    let reason = &status["containerStatuses"][0]["lastState"]["terminated"]["reason"];
    ensure!(reason == "OOMKilled", "{status:#}");
    let probe = quorum.read("meta-controller", "/brokers/1/probe/post-restart")?;
    ensure!(probe["caughtUp"] == true, "{probe}");
    Ok(())
}

/// Evicts a second broker as soon as the PDB allows it, as two node drains in a row do.
fn evictions(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.announce("evicting two brokers");
    let (quorum, ns) = (&cluster.quorum, cluster.quorum.namespace());
    for name in ["kafka-1", "kafka-2"] {
        until("the PDB allows an eviction", || Ok(evict(ns, name).ok()))?;
    }
    let probe = quorum.read("meta-controller", "/brokers/1/probe/post-restart")?;
    ensure!(probe["caughtUp"] == true, "{probe}");
    // The client's probe topics have one replica, so they are offline while their broker is.
    for (replicas, plugin, columns) in [
        (
            "--replicas=2",
            "broker 2 is fenced",
            ["2/3", " 1 partition"],
        ),
        (
            "--replicas=3",
            "Nothing needs attention.",
            ["3/3", " 0 partitions"],
        ),
    ] {
        kubectl(&["scale", "statefulset/kafka", "-n", ns, replicas])?;
        let printed = until(&format!("the plugin says: {plugin}"), || {
            let command = format!("kubectl dmq status meta -n {ns}");
            let printed = cluster.shell.out(&command)? + &kubectl(&["get", "dmqmc", "-n", ns])?;
            let has_columns = columns.iter().all(|text| printed.contains(text));
            // The volumes share the host's disk, which may rightly be reported as nearly full.
            let is_disk_full = printed.contains("disk usage on") && replicas == "--replicas=3";
            Ok((has_columns && (printed.contains(plugin) || is_disk_full)).then_some(printed))
        })?;
        println!("{printed}");
        let is_healthy = printed.contains("Nothing needs attention.");
        let healthy = format!("--for=condition=Healthy={is_healthy}");
        kubectl(&["wait", "dmqmc/meta", "-n", ns, &healthy, "--timeout=3m"])?;
    }
    Ok(())
}
