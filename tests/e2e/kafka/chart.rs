//! Installs the `dmq-kafka` chart with TLS and SCRAM, and operates it under `acks=all` load. The
//! client runs outside Kubernetes, and uses only the brokers' node ports.

use std::collections::BTreeSet;
use std::time::Instant;

use anyhow::{Context as _, ensure};
use dmq_harness::kube::{
    Namespace, Operator, chart, evict, get, helm, kubectl, kubectl_rejected, signal, until,
};
use serde_json::{Value, json};

use super::pods::{IMAGE, apply_all, print_logs, stop_cleanly};
use super::release::{BROKERS, Release};

type Step = fn(&mut Release) -> anyhow::Result<()>;

const STEPS: [(&str, Step); 9] = [
    ("helm test, racks and sizes", check_installation),
    ("issuing a token for the REST API", issue_token),
    ("changing a broker property", change_property),
    (
        "draining a node while another broker hangs",
        drain_beside_a_hung_broker,
    ),
    ("scaling to 4 brokers and back", scale),
    ("rolling back a bad image", roll_back),
    ("upgrading Kafka", upgrade_kafka),
    ("producing and consuming with Kafka's tools", greet),
    ("enabling delegation tokens", enable_tokens),
];

#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn chart_fails_no_write_from_installation_to_removal() -> anyhow::Result<()> {
    let _operator = Operator::install()?;
    let (namespace, started) = (Namespace::new("e2e-chart")?, Instant::now());
    let run = || {
        let holder = lease_holder()?;
        let mut release = Release::install(namespace.name(), &chart("dmq-kafka"), 3, &json!({}))?;
        for (what, step) in STEPS {
            println!("[{:4} s] {what}", started.elapsed().as_secs());
            step(&mut release).with_context(|| format!("step failed: {what}"))?;
            println!("longest write: {} ms", release.run(&["load-stall"])?);
            release.run(&["load-verify"])?;
        }
        println!("all {} records are stored", release.run(&["load-finish"])?);
        ensure!(lease_holder()? == holder, "the operator lost its Lease");
        // No write could succeed meanwhile, so the load has ended.
        restart_without_operator(&mut release)?;
        let ns = namespace.name();
        stop_cleanly(ns, || uninstall(ns))
    };
    run().inspect_err(|_| print_logs(namespace.name()))?;
    namespace.passed();
    Ok(())
}

/// Returns who holds the operator's Lease, and since when.
fn lease_holder() -> anyhow::Result<[Value; 2]> {
    until("the Lease is held", || {
        let spec = &get(&["lease", "dmq-operator", "-n", Operator::NAMESPACE])?["spec"];
        let pods = kubectl(&["get", "pods", "-n", Operator::NAMESPACE, "-o", "name"])?;
        let holder = text(&spec["holderIdentity"])?;
        let is_running = (pods.lines()).any(|it| holder.contains(it.trim_start_matches("pod/")));
        Ok(is_running.then(|| ["holderIdentity", "acquireTime"].map(|it| spec[it].clone())))
    })
}

fn check_installation(release: &mut Release) -> anyhow::Result<()> {
    helm(&["test", "kafka", "--logs", "-n", release.quorum.namespace()])?;
    let printed = until("the controller has the brokers' sizes", || {
        let printed = release.plugin("brokers list")?;
        let sizes = printed.split_whitespace().filter(|it| it.ends_with('B'));
        ensure!(sizes.count() == 6, "{printed}");
        Ok(Some(printed))
    })?;
    for pod in release.pods()? {
        let node = get(&["node", text(&pod["spec"]["nodeName"])?])?;
        let zone = text(&node["metadata"]["labels"]["topology.kubernetes.io/zone"])?;
        let host = format!("{}.", text(&pod["metadata"]["name"])?);
        let mut row = printed
            .lines()
            .filter(|it| it.contains(&host))
            .flat_map(str::split_whitespace);
        ensure!(
            row.any(|it| it == zone),
            "{host} is not in {zone}:\n{printed}"
        );
    }
    Ok(())
}

fn issue_token(release: &mut Release) -> anyhow::Result<()> {
    let before = release.broker_processes()?;
    let printed = release.run_guide("reader-token")?;
    ensure!(printed.contains("single"), "{printed}");
    let ca = release.shell.out("cat rest-ca.crt")?;
    ensure!(ca.contains("BEGIN CERTIFICATE"), "{ca}");
    let ns = release.quorum.namespace();
    let write = format!("DMQ_TOKEN=$(cat reader-token) kubectl dmq topics create denied -n {ns}");
    let error = release.shell.out(&write).err();
    let error = error.context("a reader has created a topic")?.to_string();
    ensure!(error.contains("writer"), "{error}");
    ensure!(
        release.broker_processes()? == before,
        "a broker has restarted"
    );
    Ok(())
}

fn change_property(release: &mut Release) -> anyhow::Result<()> {
    release.upgrade(r"properties.log\.retention\.hours=72")?;
    release.roll()?;
    let log = kubectl(&["logs", "kafka-0", "-n", release.quorum.namespace()])?;
    ensure!(log.contains("log.retention.hours = 72"));
    until("crash detection reaches every listener", || {
        let status = release.plugin("status")?;
        ensure!(!status.contains("cannot watch"), "{status}");
        Ok(Some(()))
    })?;
    // The controller itself would wait for five minutes.
    until("the preferred leaders are back", || {
        let topic: Value = serde_json::from_str(&release.plugin("topics get load -o json")?)?;
        let mut rows = topic["partitions"]
            .as_array()
            .context("no partitions")?
            .iter();
        Ok(rows
            .all(|it| it["leaderId"] == it["replicas"][0])
            .then_some(()))
    })
}

fn drain_beside_a_hung_broker(release: &mut Release) -> anyhow::Result<()> {
    let (quorum, pods) = (&release.quorum, release.pods()?);
    let ns = quorum.namespace();
    let hung_node = &pods[1]["spec"]["nodeName"];
    let other = pods.iter().find(|it| it["spec"]["nodeName"] != *hung_node);
    let other = other.context("the brokers are not spread")?;
    let (node, name) = (
        text(&other["spec"]["nodeName"])?,
        text(&other["metadata"]["name"])?,
    );
    signal(quorum, "kafka-1", "STOP")?;
    release.wait_condition("BrokerPodsHealthy", "False", "(pod kafka-1) is fenced")?;
    release.wait_condition("BrokersSafeToStop", "False", "(pod kafka-1)")?;
    let drain = |timeout| {
        [
            "drain",
            node,
            "--delete-emptydir-data",
            "--pod-selector=app.kubernetes.io/name=kafka",
            timeout,
        ]
    };
    let error = kubectl_rejected(&drain("--timeout=10s"));
    kubectl(&["uncordon", node])?;
    let error = error?;
    ensure!(error.contains("disruption budget"), "{error}");
    let metadata = &get(&["pod", name, "-n", ns])?["metadata"];
    ensure!(metadata["uid"] == other["metadata"]["uid"] && metadata["deletionTimestamp"].is_null());

    until("the hung broker is evicted", || {
        evict(ns, "kafka-1").map(Some)
    })?;
    signal(quorum, "kafka-1", "CONT")?;
    let drained = kubectl(&drain("--timeout=4m"));
    kubectl(&["uncordon", node]).and(drained)?;
    release.settle(3)?;
    quorum
        .wait_described(&["BrokerDown", "(pod kafka-1) is fenced"])
        .map(drop)
}

fn scale(release: &mut Release) -> anyhow::Result<()> {
    release.upgrade("replicas=4")?;
    release.settle(4)?;
    release.plugin("topics create late --replica-assignment 3:0:1")?;
    release.run(&["produce", "late", "a"])?;
    until("the operator knows of the replica", || {
        let budget = get(&[
            "pdb",
            "kafka-meta-safe-stop",
            "-n",
            release.quorum.namespace(),
        ])?;
        let used = &budget["metadata"]["annotations"]["dmq.io/brokers-with-replicas"];
        Ok((used == "0,1,2,3").then_some(()))
    })?;
    let error = release
        .upgrade("replicas=3")
        .err()
        .context("a broker with replicas was removed")?;
    ensure!(
        error.to_string().contains("kubectl dmq brokers drain 3"),
        "{error}"
    );
    release.plugin("brokers drain 3 --yes --max-disk-percent 100")?;
    until("the scale-down is accepted", || {
        release.upgrade("replicas=3").map(Some)
    })?;
    release.wait_condition("BrokerPodsHealthy", "False", "Broker 3 has no pod")?;
    lose_node(release)?;
    release.plugin("brokers unregister 3")?;
    release.wait_condition("BrokerPodsHealthy", "True", "")?;
    ensure!(release.run(&["consume", "late", "read_uncommitted"])? == "a");
    Ok(())
}

/// Brings broker 3 back on a volume that a storage driver has pinned to a node that is gone, and
/// replaces the volume as the guide does.
fn lose_node(release: &Release) -> anyhow::Result<()> {
    let ns = release.quorum.namespace();
    kubectl(&["delete", "pvc", "data-kafka-3", "-n", ns])?;
    let rule = json!({"key": "storage.example.com/node", "operator": "In", "values": ["gone"]});
    let spec = json!({
        "claimRef": {"namespace": ns, "name": "data-kafka-3"}, "storageClassName": "standard",
        "capacity": {"storage": "10Gi"}, "accessModes": ["ReadWriteOnce"], "local": {"path": "/data"},
        "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [rule]}]}},
    });
    let volume = json!({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": ns}, "spec": spec});
    apply_all(ns, &[volume])?;
    release.upgrade("replicas=4")?;
    release.wait_condition("BrokerPodsHealthy", "False", "node or zone gone")?;
    kubectl(&["delete", "pvc", "data-kafka-3", "--wait=false", "-n", ns])?;
    kubectl(&["delete", "pod", "kafka-3", "--force", "-n", ns])?;
    release.settle(4)?;
    kubectl(&["delete", "pv", ns])?;
    release.upgrade("replicas=3")?;
    release.wait_condition("BrokerPodsHealthy", "False", "Broker 3 has no pod")
}

fn roll_back(release: &mut Release) -> anyhow::Result<()> {
    let (ns, before) = (release.quorum.namespace(), release.pods()?);
    let chart = chart("dmq-kafka");
    // The hook has the same image, so Helm would wait for its timeout.
    let flags = [
        "--reuse-values",
        "--no-hooks",
        "--set=image=localhost/kafka:missing",
    ];
    helm(&[&["upgrade", "kafka", &chart, "-n", ns][..], &flags].concat())?;
    release.wait_condition("BrokerPodsHealthy", "False", "its container is waiting")?;
    release.wait_condition("BrokersUpToDate", "False", "(pod kafka-2) is down")?;
    // Replacing this pod would give it the bad image too.
    signal(&release.quorum, "kafka-1", "STOP")?;
    release.wait_condition("BrokerPodsHealthy", "False", "(pod kafka-1) is fenced")?;
    signal(&release.quorum, "kafka-1", "CONT")?;
    helm(&["rollback", "kafka", "-n", ns])?;
    release.settle(3)?;
    let uids = |pods: &[Value]| [0, 1].map(|id| pods[id]["metadata"]["uid"].clone());
    ensure!(
        uids(&release.pods()?) == uids(&before),
        "the update went on"
    );
    Ok(())
}

fn upgrade_kafka(release: &mut Release) -> anyhow::Result<()> {
    release.upgrade(&format!("image={IMAGE}"))?;
    release.roll()?;
    let pods = release.pods()?;
    let images: BTreeSet<_> = pods
        .iter()
        .map(|it| it["spec"]["containers"][0]["image"].as_str())
        .collect();
    ensure!(images == [Some(IMAGE)].into(), "{images:?}");
    Ok(())
}

fn greet(release: &mut Release) -> anyhow::Result<()> {
    let printed = release.run_guide("greetings")?;
    ensure!(printed.lines().any(|it| it == "hello"), "{printed}");
    Ok(())
}

/// The login works only if the nodes and the broker read the same key from the Secret.
fn enable_tokens(release: &mut Release) -> anyhow::Result<()> {
    let ns = release.quorum.namespace();
    let key = r"--from-literal=secret-key=a\key = #1";
    kubectl(&["create", "secret", "generic", "tokens", key, "-n", ns])?;
    release.upgrade("scram.tokenSecretName=tokens")?;
    release.roll()?;
    let printed = until("the controller has the key", || {
        release.run_guide("create-token").map(Some)
    })?;
    let row = printed.lines().find(|line| line.contains("User:admin"));
    let cells: Vec<&str> = row.context("no token")?.split_whitespace().collect();
    let login = format!(
        "sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \
         username=\"{}\" password=\"{}\" tokenauth=true;",
        cells[0], cells[1]
    );
    // The hook that sets the password of `admin` must not end the token.
    release.upgrade("hookLabels.again=true")?;
    // The later of two lines counts.
    let script = format!(
        "echo '{login}' | cat /tmp/client.properties - > /tmp/token.properties && \
         /opt/kafka/bin/kafka-topics.sh --bootstrap-server $BOOTSTRAP --list \
         --command-config /tmp/token.properties"
    );
    let topics = until("the token is accepted", || {
        kubectl(&["exec", "kafka-1", "-n", ns, "--", "sh", "-c", &script]).map(Some)
    })?;
    ensure!(topics.contains("greetings"), "{topics}");
    Ok(())
}

fn restart_without_operator(release: &mut Release) -> anyhow::Result<()> {
    let ns = release.quorum.namespace().to_owned();
    let operator = |replicas| {
        kubectl(&[
            "scale",
            "deployment/dmq-operator",
            "-n",
            Operator::NAMESPACE,
            replicas,
        ])
    };
    operator("--replicas=0")?;
    until("the operator is missed", || {
        Ok(release
            .plugin("status")?
            .contains("No operator is running")
            .then_some(()))
    })?;
    kubectl(&["delete", "pods", "-n", &ns, BROKERS])?;
    until("the closed gates are named", || {
        let printed = release.plugin("status")?;
        ensure!(
            printed.matches("The readiness gate of pod").count() == 3,
            "{printed}"
        );
        Ok(Some(()))
    })?;
    // It connects through the bootstrap Service.
    helm(&["test", "kafka", "-n", &ns])?;
    release.run(&["load-verify"])?;
    operator("--replicas=2")?;
    release.settle(3)
}

fn uninstall(ns: &str) -> anyhow::Result<String> {
    // This keeps the quorum for as long as the test needs it to be in deletion.
    let finalizers = |patch: Value| {
        let patch = format!("--patch={}", json!([patch]));
        kubectl(&["patch", "dmqmc/kafka-meta", "-n", ns, "--type=json", &patch])
    };
    finalizers(json!({"op": "add", "path": "/metadata/finalizers/0", "value": "dmq.io/test"}))?;
    helm(&["uninstall", "kafka", "-n", ns])?;
    let result = helm(&["install", "kafka", &chart("dmq-kafka"), "-n", ns]);
    let error = result.err().context("the deleted quorum was adopted")?;
    ensure!(error.to_string().contains("still being deleted"), "{error}");
    finalizers(json!({"op": "remove", "path": "/metadata/finalizers/0"}))
}

fn text(value: &Value) -> anyhow::Result<&str> {
    value
        .as_str()
        .with_context(|| format!("{value} is not a string"))
}
