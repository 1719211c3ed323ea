//! Upgrades an open release of the previous version, and then secures it by the guide, under load.

use anyhow::{Context as _, ensure};
use dmq_harness::kube::{Namespace, Operator, chart, helm, kubectl};
use dmq_harness::terminal::Shell;
use serde_json::json;

use super::{PREVIOUS, wait_upgraded};
use crate::kafka::pods::{IMAGE, print_logs};
use crate::kafka::release::Release;

#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn open_release_is_upgraded_and_secured_without_a_failed_write() -> anyhow::Result<()> {
    let operator = Operator::install()?;
    let sources = tempfile::tempdir()?;
    PREVIOUS.extract("charts", sources.path())?;
    let released = |name| format!("{}/charts/{name}", sources.path().display());
    operator.replace_with(&released("dmq-operator"))?;
    let namespace = Namespace::new("e2e-kafka-open")?;
    let ns = namespace.name();
    let small = format!("--values={}/values-small.yaml", released("dmq-kafka"));
    let set = format!("--set=image={IMAGE},external.enabled=true");
    let run = || {
        helm(&[
            "install",
            "kafka",
            &released("dmq-kafka"),
            "-n",
            ns,
            &small,
            &set,
        ])?;
        let mut kafka = Release::wait(ns, Shell::new("")?, 3)?;
        kafka.start_load()?;

        println!("upgrading the operator and the chart");
        operator.replace_with(&chart("dmq-operator"))?;
        wait_upgraded(&kafka)?;
        expect_rejected(ns, &["--reuse-values"])?;
        expect_rejected(ns, &[&small, &set])?;
        kafka.run_guide("keep-open")?;
        kafka.run(&["load-progress"])?;
        secure(&mut kafka, ns)
    };
    run().inspect_err(|_| print_logs(ns))?;
    namespace.passed();
    Ok(())
}

fn expect_rejected(ns: &str, flags: &[&str]) -> anyhow::Result<()> {
    let chart = chart("dmq-kafka");
    let result = helm(&[&["upgrade", "kafka", &chart, "-n", ns], flags].concat());
    let error = result.err().context("the upgrade succeeded")?.to_string();
    for part in ["--set insecure=true", "#secure-a-running-release"] {
        ensure!(error.contains(part), "{error}");
    }
    let status = helm(&["status", "kafka", "-n", ns])?;
    ensure!(status.contains("REVISION: 1"), "{status}");
    Ok(())
}

fn secure(kafka: &mut Release, ns: &str) -> anyhow::Result<()> {
    // Runs one of Kafka's tools on port 9092, without a login.
    let anonymously = |tool: &str| {
        let script = format!(
            "echo default.api.timeout.ms=30000 > /tmp/anonymous.properties
             KAFKA_HEAP_OPTS=-Xmx128m /opt/kafka/bin/{tool} --bootstrap-server kafka.{ns}.svc:9092 \
             --command-config /tmp/anonymous.properties"
        );
        kubectl(&["exec", "kafka-0", "-n", ns, "--", "sh", "-c", &script])
    };
    anonymously(
        "kafka-configs.sh --alter --entity-type users --entity-name planted \
         --add-config 'SCRAM-SHA-512=[password=secret]'",
    )?;

    println!("adding the secure listener, and moving the client");
    kafka.run_guide("add-listener")?;
    kafka.run(&["load-progress"])?;
    anonymously("kafka-topics.sh --create --topic moved --partitions 3")?;
    kafka.log_in()?;
    kafka.bootstrap(31190)?;
    kafka.run(&["load-start", "moved", "delivery.timeout.ms=120000"])?;
    kafka.run(&["load-progress"])?;
    kafka.run(&["load-select", "load"])?;
    println!("all {} records are stored", kafka.run(&["load-finish"])?);

    println!("closing the open listener");
    kafka.run_guide("close")?;
    kafka.run(&["load-select", "moved"])?;
    kafka.run(&["load-progress"])?;
    println!("all {} records are stored", kafka.run(&["load-finish"])?);
    let listed = anonymously("kafka-topics.sh --list");
    ensure!(listed.is_err(), "port 9092 is open: {listed:?}");
    let spec = kafka.quorum.object()?["spec"].take();
    let expected = json!(["User:broker", "User:admin"]);
    ensure!(spec["kafka"]["superUsers"] == expected, "{spec}");
    let printed = kafka.run_guide("audit")?;
    ensure!(printed.contains("planted"), "{printed}");
    helm(&["test", "kafka", "-n", ns]).map(drop)
}
