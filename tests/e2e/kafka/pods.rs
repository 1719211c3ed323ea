//! The example's quorum and brokers on Kubernetes, with the driver in another pod.

use std::collections::BTreeMap;
use std::fs;
use std::thread;
use std::time::Instant;

use anyhow::{Context as _, anyhow, bail, ensure};
use dmq_harness::checkout;
use dmq_harness::kafka::first_fault;
use dmq_harness::kube::{Quorum, apply, get, kubectl, until};
use dmq_harness::local::page_blocks;
use dmq_harness::terminal::Shell;
use serde_json::{Value, json};
use tokio::process::Command;
use tokio::runtime::Runtime;

use super::driver::Driver;

/// Built by `cargo xtask images --with-kafka`.
pub(crate) const IMAGE: &str = "localhost/kafka:test";
pub(super) const EXAMPLE: &str = "manifests/examples/kafka.yaml";
pub(super) const GUIDE: &str = "docs/guides/kafka-kubernetes.md";
const CLIENT: &str = "client";
pub(crate) const BOOTSTRAP: &str = "kafka:9092";

pub(super) const TRUST: &str = "security.protocol=SSL
ssl.truststore.type=PEM
ssl.truststore.location=/etc/kafka/dmq-tls/ca.crt
";
const CERTIFICATE: &str = "ssl.keystore.type=PEM
ssl.keystore.location=/etc/kafka/dmq-tls/keystore.pem
";
/// A client that sees the connection close before the TLS alert retries until its timeout.
const TIMEOUTS: &str = "request.timeout.ms=15000
default.api.timeout.ms=15000
";

pub(crate) struct Cluster {
    pub(crate) quorum: Quorum,
    pub(crate) shell: Shell,
    driver: Driver,
    runtime: Runtime,
    /// The name and UID of each broker's pod.
    uids: BTreeMap<String, Value>,
    probes: u32,
    started: Instant,
}

impl Cluster {
    /// Applies the example, waits for the brokers, and starts the load.
    pub(crate) fn start(ns: &str) -> anyhow::Result<Self> {
        Self::start_with(ns, &manifests()?)
    }

    /// Like [`Self::start`], with a variant of [`manifests`]. It need not have a quorum.
    pub(crate) fn start_with(ns: &str, objects: &[Value]) -> anyhow::Result<Self> {
        let started = Instant::now();
        println!("\n[   0 s] applying the example");
        let restricted = "pod-security.kubernetes.io/enforce=restricted";
        kubectl(&["label", "namespace", ns, restricted])?;
        apply_all(ns, objects)?;
        let quorum = Quorum::named(ns, "meta");
        if objects.iter().any(|it| it["kind"] == "DmqMetadataCluster") {
            quorum.wait_settled()?;
        }
        wait_ready(ns, CLIENT)?;
        let (shell, runtime) = (Shell::new("")?, Runtime::new()?);
        let driver = runtime.block_on(async { Driver::spawn(java(ns), shell.dir()) })?;
        let mut uids = BTreeMap::new();
        for set in objects.iter().filter(|it| it["kind"] == "StatefulSet") {
            let first = set["spec"]["ordinals"]["start"].as_u64().unwrap_or(0);
            for ordinal in first..first + set["spec"]["replicas"].as_u64().unwrap_or(1) {
                let name = format!(
                    "{}-{ordinal}",
                    set["metadata"]["name"].as_str().context("no name")?
                );
                uids.insert(name.clone(), wait_ready(ns, &name)?);
            }
        }
        let mut cluster = Self {
            quorum,
            shell,
            driver,
            runtime,
            uids,
            probes: 0,
            started,
        };
        cluster.announce("starting the load");
        cluster.run(&["connect", BOOTSTRAP])?;
        cluster.create("load", "0:1:2,1:2:0,2:0:1")?;
        cluster.run(&["load-start", "load"])?;
        cluster.verify()?;
        Ok(cluster)
    }

    pub(crate) fn announce(&self, what: &str) {
        println!("[{:4} s] {what}", self.started.elapsed().as_secs());
    }

    /// Checks that every broker follows the quorum, and that the load has lost no record.
    pub(crate) fn verify(&mut self) -> anyhow::Result<()> {
        self.check_brokers()?;
        self.probes += 1;
        let topic = format!("probe-{}", self.probes);
        // Each broker has the only replica of one partition, so the topic can be read to its end
        // only if all of them are unfenced and have applied its creation.
        self.create(&topic, "0,1,2")?;
        let values = "a b c d e f";
        self.run(&["produce", &topic, values])?;
        let found = self.run(&["consume", &topic, "read_uncommitted"])?;
        ensure!(found == values, "{topic} has `{found}`, not `{values}`");
        self.run(&["load-progress"])?;
        self.run(&["load-verify"])?;
        self.check_brokers()
    }

    pub(crate) fn finish(mut self) -> anyhow::Result<()> {
        let records = self.run(&["load-finish"])?;
        self.check_brokers()?;
        self.announce(&format!("all {records} records are stored"));
        Ok(())
    }

    /// Retries, because a broker may be fenced briefly on a busy machine.
    pub(crate) fn create(&mut self, topic: &str, replicas: &str) -> anyhow::Result<()> {
        let line = format!(
            "TopicCommand --bootstrap-server {BOOTSTRAP} --create --if-not-exists --topic {topic} \
             --replica-assignment {replicas}"
        );
        until(&format!("{topic} is created"), || {
            self.run(&["tool", &line]).map(|_| Some(()))
        })
    }

    /// Waits until the brokers are Ready after a restart that the test has caused.
    pub(crate) fn accept_restarts(&mut self) -> anyhow::Result<()> {
        for (name, uid) in &mut self.uids {
            *uid = wait_ready(self.quorum.namespace(), name)?;
        }
        Ok(())
    }

    /// Waits until the operator has replaced every broker's pod.
    pub(crate) fn wait_replaced(&mut self) -> anyhow::Result<()> {
        for (name, old) in self.uids.iter().rev() {
            until(&format!("{name} is replaced"), || {
                Ok((wait_ready(self.quorum.namespace(), name)? != *old).then_some(()))
            })?;
        }
        self.quorum.wait_for("BrokerCertificateValid")?;
        self.accept_restarts()
    }

    fn check_brokers(&self) -> anyhow::Result<()> {
        let ns = self.quorum.namespace();
        for (name, uid) in &self.uids {
            let pod = get(&["pod", name, "-n", ns])?;
            let container = &pod["status"]["containerStatuses"][0];
            let is_running = container["state"]["running"].is_object();
            ensure!(
                pod["metadata"]["uid"] == *uid && container["restartCount"] == 0 && is_running,
                "{name} has restarted: {container:#}"
            );
            if let Some(fault) = first_fault(&kubectl(&["logs", name, "-n", ns])?) {
                bail!("{name} logged a metadata fault:\n{fault}");
            }
        }
        Ok(())
    }

    /// Runs a command of the driver, and returns its output or its error.
    pub(crate) fn try_run(&mut self, words: &[&str]) -> anyhow::Result<Result<String, String>> {
        let response = self.runtime.block_on(self.driver.run(words, || Ok(())));
        response.with_context(|| self.driver_log())
    }

    /// Runs a command of the driver that must succeed, and returns its output.
    pub(crate) fn run(&mut self, words: &[&str]) -> anyhow::Result<String> {
        let result = self.try_run(words)?;
        result.map_err(|error| anyhow!("{} failed: {error}\n{}", words[0], self.driver_log()))
    }

    fn driver_log(&self) -> String {
        let log = fs::read_to_string(self.shell.dir().join("driver.log")).unwrap_or_default();
        let tail = log.lines().skip(log.lines().count().saturating_sub(15));
        let tail: Vec<String> = tail.map(|line| format!("{line:.400}")).collect();
        format!("-- driver:\n{}", tail.join("\n"))
    }

    /// Returns the key and certificate that are mounted in the client's pod.
    pub(crate) fn client_keystore(&self) -> anyhow::Result<String> {
        let (ns, file) = (self.quorum.namespace(), "/etc/kafka/dmq-tls/keystore.pem");
        kubectl(&["exec", CLIENT, "-n", ns, "--", "cat", file])
    }

    /// Runs the guide's shell block with this tag in the test's namespace, and returns its output.
    pub(crate) fn run_guide(&self, tag: &str) -> anyhow::Result<String> {
        self.run_block(GUIDE, tag)
    }

    pub(crate) fn run_block(&self, page: &str, tag: &str) -> anyhow::Result<String> {
        let block = page_blocks(page)?.into_iter().find(|it| it.0 == tag);
        let (_, block) = block.with_context(|| format!("{page} has no block `{tag}`"))?;
        let ns = self.quorum.namespace();
        // Flags must follow the name of a plugin.
        let wrapper =
            format!(r#"kubectl() {{ command kubectl "$1" --namespace={ns} "${{@:2}}"; }}"#);
        let script = format!("{wrapper}\n{block}");
        fs::write(self.shell.dir().join("block.sh"), script)?;
        self.shell.out("timeout 600 bash -eo pipefail block.sh")
    }
}

pub(crate) fn apply_all(ns: &str, objects: &[Value]) -> anyhow::Result<()> {
    let list = json!({"apiVersion": "v1", "kind": "List", "items": objects});
    apply(ns, &list.to_string()).map(drop)
}

/// Returns the example with the local image and smaller resources.
pub(super) fn example() -> anyhow::Result<Vec<Value>> {
    let text = fs::read_to_string(checkout().join(EXAMPLE))?;
    let documents = text.split("\n---\n").map(serde_yaml::from_str);
    let objects = documents.collect::<Result<Vec<Value>, _>>();
    let mut objects = objects.map_err(|error| anyhow!("the example is invalid: {error}"))?;
    objects[0]["spec"]["pod"]["resources"]["requests"] = json!({"cpu": "50m", "memory": "64Mi"});
    let brokers = objects.iter_mut().find(|it| it["kind"] == "StatefulSet");
    let pod = &mut brokers.context("the example has no brokers")?["spec"]["template"]["spec"];
    pod["containers"][0]["image"] = json!(IMAGE);
    pod["containers"][0]["resources"] =
        json!({"requests": {"cpu": "100m", "memory": "256Mi"}, "limits": {"memory": "1Gi"}});
    Ok(objects)
}

/// Returns the example with a plaintext listener and no ACLs, and the client's manifests. `closed`
/// tests the example as it is.
pub(crate) fn manifests() -> anyhow::Result<Vec<Value>> {
    let mut objects = example()?;
    objects[0]["metadata"]["annotations"] = json!({});
    let spec = &mut objects[0]["spec"];
    (spec["insecure"], spec["kafka"]) = (json!(true), json!({}));
    spec["config"] =
        json!({"kafka.brokers.listener": "BROKER", "kafka.brokers.security-protocol": "PLAINTEXT"});

    let files = &mut objects[1]["data"];
    let properties = files["server.properties"].as_str().context("no broker")?;
    let lines = properties.lines();
    let lines: Vec<_> = lines.filter(|it| !it.starts_with("authorizer.")).collect();
    files["server.properties"] = json!(
        lines
            .join("\n")
            .replace("BROKER:SASL_SSL", "BROKER:PLAINTEXT")
            + "\n"
    );
    files["client.properties"] = json!("");

    let brokers = objects.iter_mut().find(|it| it["kind"] == "StatefulSet");
    let pod = &mut brokers.context("the example has no brokers")?["spec"]["template"]["spec"];
    // The start script reads these files.
    for volume in pod["volumes"].as_array_mut().context("no volumes")? {
        if volume["name"] == "tls" || volume["name"] == "passwords" {
            volume["secret"]["secretName"] = json!("unused");
        }
    }
    let client = client(pod);
    objects.extend(client);
    objects.push(json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": {"name": "unused"},
        "stringData": {"tls.key": "-", "tls.crt": "-", "admin": "-", "broker": "-"},
    }));
    Ok(objects)
}

/// Returns an idle pod with the driver's source and the brokers' Secret, and its ConfigMap.
fn client(broker: &Value) -> [Value; 2] {
    let files = json!({
        "Driver.java": include_str!("../../kafka/Driver.java"),
        "certificate.properties": format!("{TRUST}{CERTIFICATE}"),
        "anonymous.properties": format!("{TRUST}{TIMEOUTS}"),
    });
    let spec = json!({
        "terminationGracePeriodSeconds": 1,
        "securityContext": broker["securityContext"],
        "containers": [{
            "name": "driver",
            "image": IMAGE,
            "command": ["sleep", "86400"],
            "securityContext": broker["containers"][0]["securityContext"],
            "volumeMounts": [
                {"name": "driver", "mountPath": "/driver"},
                {"name": "tls", "mountPath": "/etc/kafka/dmq-tls"},
                {"name": "tmp", "mountPath": "/tmp"},
            ],
        }],
        "volumes": [
            {"name": "driver", "configMap": {"name": CLIENT}},
            // It does not exist while the brokers run on KRaft.
            {"name": "tls", "secret": {"secretName": "meta-kafka", "optional": true}},
            {"name": "tmp", "emptyDir": {}},
        ],
    });
    let metadata = json!({"name": CLIENT});
    [
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": files}),
        json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}),
    ]
}

/// Returns the command that runs the driver in the client's pod.
fn java(ns: &str) -> Command {
    let mut command = Command::new("kubectl");
    command
        .args(["exec", "--stdin", CLIENT, "-n", ns, "--", "java"])
        .args(["-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"])
        .arg("-Dorg.slf4j.simpleLogger.defaultLogLevel=warn")
        .args(["-cp", "/opt/kafka/libs/*", "/driver/Driver.java"]);
    command
}

/// Waits until a pod is Ready, and returns its UID.
pub(super) fn wait_ready(ns: &str, name: &str) -> anyhow::Result<Value> {
    until(&format!("{name} is Ready"), || {
        let pod = get(&["pod", name, "-n", ns])?;
        let is_ready = Quorum::condition(&pod["status"], "Ready").is_some_and(|it| it.0 == "True");
        Ok(is_ready.then(|| pod["metadata"]["uid"].clone()))
    })
}

/// Removes the brokers and their quorum together. Without a controller, a broker would wait until it
/// is killed.
pub(super) fn stop_cleanly(
    ns: &str,
    remove: impl FnOnce() -> anyhow::Result<String>,
) -> anyhow::Result<()> {
    thread::scope(|scope| {
        let logs = ["kafka-0", "kafka-1", "kafka-2"]
            .map(|pod| scope.spawn(move || kubectl(&["logs", "--follow", pod, "-n", ns])));
        remove()?;
        for log in logs {
            let log = log.join().map_err(|_| anyhow!("kubectl logs panicked"))??;
            ensure!(
                log.contains("from SHUTTING_DOWN to SHUTDOWN"),
                "a broker was killed"
            );
        }
        anyhow::Ok(())
    })?;
    until("the quorum is gone", || {
        Ok(kubectl(&["get", "dmqmc,pdb", "-n", ns, "-o", "name"])?
            .is_empty()
            .then_some(()))
    })
}

/// Prints the end of every pod's log, and of its previous container's if it has restarted.
pub(crate) fn print_logs(ns: &str) {
    let pods = kubectl(&["get", "pods", "-n", ns, "-o", "name"]).unwrap_or_default();
    for pod in pods.lines() {
        for previous in ["--previous=true", "--previous=false"] {
            if let Ok(log) = kubectl(&["logs", pod, "-n", ns, "--tail=60", previous]) {
                println!("--- logs {pod} {previous}");
                for line in log.lines() {
                    println!("{line:.400}");
                }
            }
        }
    }
}
