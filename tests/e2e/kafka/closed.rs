//! Installs the chart and the example as their guides do. A `DmqUser` connects with its Secret alone,
//! and a pod in another namespace is denied.

use anyhow::{Context as _, ensure};
use dmq_harness::kube::{Namespace, Operator, Quorum, get, kubectl, until};
use dmq_harness::terminal::Shell;
use serde_json::json;

use super::entities::{self, connect_as_shop};
use super::pods::{self, IMAGE, apply_all, print_logs, wait_ready};
use super::release::{Release, block, guide};
use super::secret;

/// What the Java client prints for a wrong password. It also shows that the port was reached.
const WRONG_PASSWORD: &str = "Authentication failed";
const NEW_CERTIFICATE: &str =
    "openssl req -x509 -nodes -days 1 -newkey ec -pkeyopt ec_paramgen_curve:P-256";

#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn default_chart_serves_a_user_and_denies_anonymous_clients() -> anyhow::Result<()> {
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
        deny_anonymous_client(&Quorum::named(ns, "kafka-meta"), &listeners)
    };
    run().inspect_err(|_| print_logs(ns))?;
    namespace.passed();
    Ok(())
}

#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn example_serves_a_user_and_denies_anonymous_clients() -> anyhow::Result<()> {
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
        deny_anonymous_client(&Quorum::named(ns, "meta"), &listeners)
    };
    run().inspect_err(|_| print_logs(ns))?;
    namespace.passed();
    Ok(())
}

/// The client reads its trust store once, before the renewal.
#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn client_with_a_certificate_outlasts_a_renewal() -> anyhow::Result<()> {
    let _operator = Operator::install()?;
    let namespace = Namespace::new("e2e-client-certificate")?;
    let ns = namespace.name();
    let run = || {
        let shell = Shell::new("")?;
        shell.out(&format!(
            "{NEW_CERTIFICATE} -subj /CN=clients -keyout ca.key -out ca.crt
             {NEW_CERTIFICATE} -subj /CN=shop -keyout shop.key -out shop.crt -CA ca.crt \
               -CAkey ca.key -addext basicConstraints=CA:FALSE
             kubectl create secret generic clients --from-file=ca.crt -n {ns}"
        ))?;
        let values = format!(
            "--values charts/dmq-kafka/values-small.yaml --set image={IMAGE} \
             --set external.enabled=true,tls.clientCaSecretName=clients --timeout"
        );
        shell.out(&guide("install", ns)?.replace("--timeout", &values))?;
        let mut kafka = Release::wait(ns, shell, 3)?;
        log_in_with_certificate(&mut kafka)?;
        kafka.start_load()?;
        renew(&kafka)?;
        kafka.run(&["load-progress"])?;
        println!("all {} records are stored", kafka.run(&["load-finish"])?);
        let tool = format!("TopicCommand --bootstrap-server kafka.{ns}.svc:9092 --list");
        let without = impatient(&trust(&kafka.quorum, "kafka-meta-broker-tls")?);
        let printed = with_anonymous_pod(|ours| fails(ours, &tool, &without))?;
        ensure!(printed.contains("SslAuthenticationException"), "{printed}");
        Ok(())
    };
    run().inspect_err(|_| print_logs(ns))?;
    namespace.passed();
    Ok(())
}

fn log_in_with_certificate(kafka: &mut Release) -> anyhow::Result<()> {
    let ca = secret(&kafka.quorum, "kafka-meta-broker-tls", "ca.crt")?;
    let (key, certificate) = (
        kafka.shell.out("cat shop.key")?,
        kafka.shell.out("cat shop.crt")?,
    );
    for (name, value) in [
        ("security.protocol", "SSL"),
        ("ssl.truststore.type", "PEM"),
        ("ssl.truststore.certificates", &ca),
        ("ssl.keystore.type", "PEM"),
        ("ssl.keystore.key", &key),
        ("ssl.keystore.certificate.chain", &certificate),
    ] {
        kafka.run(&["client-config", name, value])?;
    }
    let acl = "acls add --allow-principal User:CN=shop --topic load --operation all";
    kafka.plugin(acl).map(drop)
}

/// Asks for another host, which has the same effect as the certificate's age.
fn renew(kafka: &Release) -> anyhow::Result<()> {
    const HOSTS: &str = "dmq.io/kafka-certificate-hosts";
    let read = |key| secret(&kafka.quorum, "kafka-meta-broker-tls", key);
    let (ca, certificate, before) = (read("ca.crt")?, read("tls.crt")?, kafka.broker_processes()?);
    let hosts = kafka.quorum.object()?["metadata"]["annotations"][HOSTS].take();
    let hosts = hosts.as_str().context("no hosts")?;
    kafka
        .quorum
        .annotate(&format!("{HOSTS}={hosts},new.example"))?;
    for (id, old) in before.iter().enumerate().rev() {
        until("the broker is replaced", || {
            Ok((kafka
                .broker_processes()?
                .get(id)
                .is_some_and(|new| new != old))
            .then_some(()))
        })?;
    }
    ensure!(read("tls.crt")? != certificate && read("ca.crt")? == ca);
    kafka.settle(3)
}

/// Tries the quorum's ports, and the brokers' listeners. Each of those has a port, the Secret with
/// its public CA, and a SASL mechanism.
fn deny_anonymous_client(quorum: &Quorum, listeners: &[(u16, &str, &str)]) -> anyhow::Result<()> {
    with_anonymous_pod(|ours| try_listeners(ours, quorum, listeners))?;
    crate::anonymous::is_denied(quorum)
}

/// Starts the pod `anonymous` in a namespace of its own, and passes that to `work`.
fn with_anonymous_pod<T>(work: impl FnOnce(&str) -> anyhow::Result<T>) -> anyhow::Result<T> {
    let namespace = Namespace::new("e2e-kafka-anonymous")?;
    let ours = namespace.name();
    let container = json!({"name": "anonymous", "image": IMAGE, "command": ["sleep", "86400"]});
    let spec = json!({"terminationGracePeriodSeconds": 1, "containers": [container]});
    let metadata = json!({"name": "anonymous"});
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec});
    apply_all(ours, &[pod])?;
    wait_ready(ours, "anonymous")?;
    let result = work(ours)?;
    namespace.passed();
    Ok(result)
}

fn try_listeners(
    ours: &str,
    quorum: &Quorum,
    listeners: &[(u16, &str, &str)],
) -> anyhow::Result<()> {
    let theirs = quorum.namespace();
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
    Ok(())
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

/// Runs one of Kafka's tools in the anonymous pod, and returns its output if it fails with an
/// exception, as opposed to a usage error.
fn fails(ns: &str, tool: &str, properties: &str) -> anyhow::Result<String> {
    let (class, arguments) = tool.split_once(' ').context("no arguments")?;
    let script = format!(
        "cat > /tmp/anonymous.properties <<'END'\n{properties}END\n\
         java -Xmx128m -XX:TieredStopAtLevel=1 -cp '/opt/kafka/libs/*' org.apache.kafka.tools.{class} \
         --command-config /tmp/anonymous.properties {arguments} 2>&1 || echo DENIED"
    );
    let printed = kubectl(&["exec", "anonymous", "-n", ns, "--", "sh", "-c", &script])?;
    ensure!(
        printed.trim_end().ends_with("DENIED") && printed.contains("Exception"),
        "{tool}: {printed}"
    );
    Ok(printed)
}
