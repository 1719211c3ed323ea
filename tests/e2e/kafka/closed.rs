//! Installs the chart and the example as their guides do. A `DmqUser` connects with its Secret alone,
//! and a pod in another namespace is denied.

use anyhow::{Context as _, ensure};
use dmq_harness::kube::{Namespace, Operator, Quorum, get, kubectl};
use dmq_harness::terminal::Shell;
use serde_json::json;

use super::entities::{self, connect_as_shop};
use super::pods::{self, IMAGE, apply_all, print_logs, wait_ready};
use super::release::{block, guide};
use super::secret;

/// What the Java client prints for a wrong password. It also shows that the port was reached.
const WRONG_PASSWORD: &str = "Authentication failed";

#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn default_chart_serves_a_user_and_denies_a_stranger() -> anyhow::Result<()> {
    let _operator = Operator::install()?;
    let namespace = Namespace::new("e2e-closed")?;
    let ns = namespace.name();
    let run = || {
        let shell = Shell::new("")?;
        let small = format!("--values charts/dmq-kafka/values-small.yaml --set image={IMAGE}");
        let install = guide("install", ns)?.replace("--timeout", &format!("{small} --timeout"));
        println!("{}", shell.out(&install)?);
        shell.out(&block(entities::GUIDE, "create", ns)?)?;
        shell.out(&block(entities::GUIDE, "wait", ns)?)?;
        connect_as_shop(ns)?;
        let listeners = [
            (9091, "kafka-meta-replication-tls", "PLAIN"),
            (9092, "kafka-meta-broker-tls", "SCRAM-SHA-512"),
        ];
        deny_stranger(&Quorum::named(ns, "kafka-meta"), &listeners)
    };
    run().inspect_err(|_| print_logs(ns))?;
    namespace.passed();
    Ok(())
}

#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn example_serves_a_user_and_denies_a_stranger() -> anyhow::Result<()> {
    let _operator = Operator::install()?;
    let namespace = Namespace::new("e2e-closed-example")?;
    let ns = namespace.name();
    let run = || {
        let shell = Shell::new("")?;
        apply_all(ns, &pods::example()?)?;
        shell.out(&block(pods::GUIDE, "wait", ns)?)?;
        let printed = shell.out(&block(pods::GUIDE, "verify", ns)?)?;
        ensure!(printed.lines().any(|line| line == "hello"), "{printed}");
        super::sizes_are_known(&Quorum::named(ns, "meta"))?;
        shell.out(&block(entities::GUIDE, "create", ns)?.replace("kafka-meta", "meta"))?;
        shell.out(&block(entities::GUIDE, "wait", ns)?)?;
        connect_as_shop(ns)?;
        let listeners = [(9092, "meta-broker-tls", "PLAIN")];
        deny_stranger(&Quorum::named(ns, "meta"), &listeners)
    };
    run().inspect_err(|_| print_logs(ns))?;
    namespace.passed();
    Ok(())
}

/// Tries the quorum's ports, and the brokers' listeners. Each of those has a port, the Secret with
/// its public CA, and a SASL mechanism.
fn deny_stranger(quorum: &Quorum, listeners: &[(u16, &str, &str)]) -> anyhow::Result<()> {
    let namespace = Namespace::new("e2e-kafka-stranger")?;
    let (ours, theirs) = (namespace.name(), quorum.namespace());
    let container = json!({"name": "stranger", "image": IMAGE, "command": ["sleep", "86400"]});
    let spec = json!({"terminationGracePeriodSeconds": 1, "containers": [container]});
    let metadata = json!({"name": "stranger"});
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec});
    apply_all(ours, &[pod])?;
    wait_ready(ours, "stranger")?;

    for (port, ca, mechanism) in listeners {
        let address = format!("kafka-0.kafka-brokers.{theirs}.svc:{port}");
        let tool = |action| format!("TopicCommand --bootstrap-server {address} {action}");
        let tls = trust(quorum, ca)?;
        fails(ours, &tool("--create --topic planted"), &impatient(""))?;
        fails(ours, &tool("--list"), &impatient(&tls))?;
        let printed = fails(ours, &tool("--list"), &(tls + &guessed_login(mechanism)))?;
        ensure!(printed.contains(WRONG_PASSWORD), "{printed}");
    }

    let published = format!("{}-kafka", quorum.name());
    let data = get(&["configmap", &published, "-n", theirs])?["data"].take();
    let controllers = data["controller.quorum.bootstrap.servers"].as_str();
    let controllers = controllers.context("no address is published")?;
    let tool = format!("FeatureCommand --bootstrap-controller {controllers} describe");
    for properties in [String::new(), trust(quorum, &published)?] {
        fails(ours, &tool, &impatient(&properties))?;
    }
    namespace.passed();
    crate::stranger::is_denied(quorum)
}

fn trust(quorum: &Quorum, name: &str) -> anyhow::Result<String> {
    let ca = secret(quorum, name, "ca.crt")?.replace('\n', r"\n");
    Ok(format!(
        "security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.certificates={ca}\n"
    ))
}

fn guessed_login(mechanism: &str) -> String {
    let module = if mechanism == "PLAIN" {
        "plain.PlainLoginModule"
    } else {
        "scram.ScramLoginModule"
    };
    format!(
        "security.protocol=SASL_SSL\nsasl.mechanism={mechanism}\nsasl.jaas.config=\
         org.apache.kafka.common.security.{module} required username=\"admin\" password=\"admin\";\n"
    )
}

/// A client whose connection is closed retries until its timeout.
fn impatient(properties: &str) -> String {
    format!("{properties}request.timeout.ms=5000\ndefault.api.timeout.ms=5000\n")
}

/// Runs one of Kafka's tools in the stranger's pod, and returns its output if it fails with an
/// exception, as opposed to a usage error.
fn fails(ns: &str, tool: &str, properties: &str) -> anyhow::Result<String> {
    let (class, arguments) = tool.split_once(' ').context("no arguments")?;
    let script = format!(
        "cat > /tmp/stranger.properties <<'END'\n{properties}END\n\
         java -Xmx128m -XX:TieredStopAtLevel=1 -cp '/opt/kafka/libs/*' org.apache.kafka.tools.{class} \
         --command-config /tmp/stranger.properties {arguments} 2>&1 || echo DENIED"
    );
    let printed = kubectl(&["exec", "stranger", "-n", ns, "--", "sh", "-c", &script])?;
    ensure!(
        printed.trim_end().ends_with("DENIED") && printed.contains("Exception"),
        "{tool}: {printed}"
    );
    Ok(printed)
}
