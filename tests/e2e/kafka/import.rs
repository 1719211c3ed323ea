//! Starts the example's brokers on a KRaft controller, and moves them to a quorum by the guide's
//! steps for Kubernetes. The load waits while the brokers are down, and may lose no record.

use anyhow::{Context as _, ensure};
use dmq_harness::kube::{Namespace, Operator, get, kubectl, until};
use serde_json::{Value, json};

use super::pods::{self, BOOTSTRAP, Cluster, IMAGE, apply_all, manifests};
use super::settle;

const CLUSTER_ID: &str = "q1Sh-9_ISia_zwGINzRvyQ";

const SHARED: &str = "controller.listener.names=CONTROLLER
controller.quorum.bootstrap.servers=kraft:9093
";
const CONTROLLER: &str = "process.roles=controller
node.id=100
listeners=CONTROLLER://:9093
advertised.listeners=CONTROLLER://kraft:9093
log.dirs=/tmp/metadata
min.insync.replicas=2
num.partitions=2
default.replication.factor=3
";
/// The pod outlives the controller, so that the test can copy its files.
const RUN_CONTROLLER: &str = "cd /opt/kafka/bin
./kafka-storage.sh format --standalone --cluster-id=$0 --config /config/controller.properties
./kafka-server-start.sh /config/controller.properties &
echo $! > /tmp/pid
wait
: > /tmp/stopped
exec sleep 86400";

/// The image has no `tar`, which `kubectl cp` needs.
const IMPORT: &str = r#"
kraft() { kubectl exec --stdin kraft --namespace "$NAMESPACE" -- sh -ec "$1"; }
kraft 'kill $(cat /tmp/pid); until [ -e /tmp/stopped ]; do sleep 1; done'
mkdir -p metadata/__cluster_metadata-0
for file in $(kraft 'cd /tmp; echo metadata/meta.properties metadata/__cluster_metadata-0/*'); do
  kraft "cat /tmp/$file" > "$file"
done
kraft 'cat /config/controller.properties' > controller.properties
dmq-metadata kafka import --properties controller.properties --output kafka.backup metadata
kraft 'cat > /backups/kafka.backup' < kafka.backup
"#;

#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn kraft_cluster_is_imported_without_losing_a_record() -> anyhow::Result<()> {
    let _operator = Operator::install()?;
    let namespace = Namespace::new("e2e-import")?;
    if let Err(error) = run(namespace.name()) {
        pods::print_logs(namespace.name());
        return Err(error);
    }
    namespace.passed();
    Ok(())
}

fn run(ns: &str) -> anyhow::Result<()> {
    let mut example = manifests()?;
    let mut cluster = Cluster::start_with(ns, &on_kraft(example.clone())?)?;
    let describe = |topic: &str| {
        format!("TopicCommand --bootstrap-server {BOOTSTRAP} --describe --topic {topic}")
    };
    let summary = |text: String| text.lines().next().map(str::to_owned);
    let before = summary(cluster.run(&["tool", &describe("load")])?);

    cluster.announce("stopping the brokers and the controller, and importing");
    kubectl(&["delete", "statefulset/kafka", "-n", ns])?;
    until("the brokers have stopped", || {
        let pods = get(&["pods", "-n", ns, "-l", "app.kubernetes.io/name=kafka"])?;
        Ok((pods["items"] == json!([])).then_some(()))
    })?;
    let report = cluster.shell.out(&format!("NAMESPACE={ns}{IMPORT}"))?;
    println!("{report}");
    kubectl(&["delete", "pod/kraft", "service/kraft", "-n", ns])?;

    cluster.announce("creating the quorum from the file");
    let spec = &mut example[0]["spec"];
    // The default replication factor must come from the import.
    spec["config"] = json!({});
    let mut lines = report.lines();
    let base = lines.find_map(|line| line.trim().strip_prefix("kafka.node-id-base: "));
    spec["kafka"]["nodeIdBase"] = base.context("no ID base was reported")?.parse()?;
    spec["bootstrap"]["restoreFrom"]["file"] = json!({
        "location": "claim://backups/kafka.backup",
        "destination": {"claim": {"name": "backups"}},
    });
    apply_all(ns, &example[..1])?;
    let status = settle(&cluster.quorum)?;
    ensure!(status["clusterId"] == CLUSTER_ID, "{status}");

    cluster.announce("starting the brokers with the published settings");
    apply_all(ns, &example[1..])?;
    cluster.accept_restarts()?;
    cluster.verify()?;
    confirm(&cluster)?;
    let after = summary(cluster.run(&["tool", &describe("load")])?);
    ensure!(before == after, "{before:?} became {after:?}");
    let found = cluster.run(&["consume", "probe-1", "read_uncommitted"])?;
    ensure!(found == "a b c d e f", "an imported topic has `{found}`");

    let create = format!("TopicCommand --bootstrap-server {BOOTSTRAP} --create --topic defaults");
    cluster.run(&["tool", &create])?;
    let printed = until("the brokers know the new topic", || {
        cluster.run(&["tool", &describe("defaults")]).map(Some)
    })?;
    let counts = "PartitionCount: 2\tReplicationFactor: 3";
    ensure!(printed.contains(counts), "{printed}");
    cluster.finish()
}

fn confirm(cluster: &Cluster) -> anyhow::Result<()> {
    let ns = cluster.quorum.namespace();
    let plugin = |line: &str| (cluster.shell).out(&format!("kubectl dmq kafka {line} -n {ns}"));
    let status = || anyhow::Ok(serde_json::from_str::<Value>(&plugin("status -o json")?)?);
    until("no broker is held or unchecked", || {
        let status = status()?;
        let lists = [&status["heldBrokers"], &status["uncheckedBrokers"]];
        ensure!(lists == [&json!([]); 2], "{status}");
        Ok(Some(()))
    })?;
    plugin(&format!("confirm-recovery --force-cluster-id={CLUSTER_ID}"))?;
    let status = status()?;
    ensure!(status["recoveryUnconfirmed"] == false, "{status}");
    Ok(())
}

/// Replaces the example's quorum with a KRaft controller, which the brokers reach in plaintext.
fn on_kraft(mut objects: Vec<Value>) -> anyhow::Result<Vec<Value>> {
    objects.remove(0);
    let settings = &mut objects[0]["data"]["server.properties"];
    let text = settings.as_str().context("the brokers have no settings")?;
    *settings = json!(text.replace("CONTROLLER:SSL", "CONTROLLER:PLAINTEXT"));

    let brokers = objects.iter_mut().find(|it| it["kind"] == "StatefulSet");
    let template = &mut brokers.context("the example has no brokers")?["spec"]["template"];
    template["metadata"]["labels"] = json!({"app.kubernetes.io/name": "kafka"});
    let pod = &mut template["spec"];
    *pod = serde_json::from_str(&pod.to_string().replace("meta-kafka", "kraft"))?;
    pod["readinessGates"] = json!([]);
    let controller = controller(pod);
    objects.extend(controller);
    Ok(objects)
}

/// Returns the controller, what the brokers mount instead of the operator's resources, and the
/// backup destination.
fn controller(broker: &Value) -> [Value; 5] {
    let object = |kind: &str, name: &str, field: &str, content: Value| {
        let metadata = json!({"name": name, "labels": {"app": name}});
        json!({"apiVersion": "v1", "kind": kind, "metadata": metadata, field: content})
    };
    let files = json!({
        "cluster.id": CLUSTER_ID,
        "broker.properties": SHARED,
        "controller.properties": format!("{SHARED}{CONTROLLER}"),
    });
    let pod = json!({
        "terminationGracePeriodSeconds": 1,
        "enableServiceLinks": false,
        "securityContext": broker["securityContext"],
        "containers": [{
            "name": "controller",
            "image": IMAGE,
            "command": ["/bin/sh", "-ec", RUN_CONTROLLER, CLUSTER_ID],
            "env": [{"name": "KAFKA_HEAP_OPTS", "value": "-Xmx256m"}],
            // Without a CPU request, the brokers that wait for it would starve it on a busy node.
            "resources": broker["containers"][0]["resources"],
            "securityContext": broker["containers"][0]["securityContext"],
            "volumeMounts": [
                {"name": "config", "mountPath": "/config"},
                {"name": "backups", "mountPath": "/backups"},
                {"name": "tmp", "mountPath": "/tmp"},
            ],
        }],
        "volumes": [
            {"name": "config", "configMap": {"name": "kraft"}},
            {"name": "backups", "persistentVolumeClaim": {"claimName": "backups"}},
            {"name": "tmp", "emptyDir": {}},
        ],
    });
    let service = json!({"selector": {"app": "kraft"}, "ports": [{"port": 9093}]});
    let volume =
        json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}});
    [
        object("ConfigMap", "kraft", "data", files),
        object("Secret", "kraft", "data", json!({})),
        object("Service", "kraft", "spec", service),
        object("PersistentVolumeClaim", "backups", "spec", volume),
        object("Pod", "kraft", "spec", pod),
    ]
}
