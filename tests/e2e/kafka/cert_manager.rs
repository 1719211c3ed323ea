//! Runs the `dmq-kafka` chart with every certificate that cert-manager can issue, on lifetimes of
//! minutes.

use std::thread;

use anyhow::{Context as _, anyhow, ensure};
use dmq_harness::kube::{
    CertManager, Namespace, Operator, apply, chart, get, helm, kubectl, until,
};
use dmq_harness::terminal::Shell;
use k8s_openapi::jiff::Timestamp;
use serde_json::{Value, json};

use super::pods::{IMAGE, print_logs};
use super::release::{Release, guide, node_addresses, values};
use super::settle;

/// The quorum's ports. Each has a CA and an Issuer of this name.
const PORTS: [&str; 3] = ["peers", "clients", "kafka"];
const BROKERS: &str = "kafka-meta-kafka-broker-issued";
const ISSUED: [&str; 4] = [
    "kafka-meta-peers-issued",
    "kafka-meta-clients-issued",
    "kafka-meta-kafka-issued",
    BROKERS,
];

struct Lifetimes {
    ca: &'static str,
    certificate: &'static str,
}

/// The certificates are renewed after six minutes, from CAs that they then outlive. Those get new
/// keys after eight minutes, and expire after twelve.
const SHORT: Lifetimes = Lifetimes {
    ca: "12m",
    certificate: "9m",
};
const LONG: Lifetimes = Lifetimes {
    ca: "2160h",
    certificate: "720h",
};

#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn cluster_outlives_its_first_certificates_and_cas() -> anyhow::Result<()> {
    let _cert_manager = CertManager::start()?;
    let _operator = Operator::install()?;
    let namespace = Namespace::new("e2e-cert-manager")?;
    let run = || {
        let mut kafka = install(namespace.name(), &SHORT)?;
        let first_expiry = latest_expiry(namespace.name(), &[])?;
        wait_until_after(&mut kafka, first_expiry)?;
        // Open connections would hide a certificate that is no longer accepted.
        delete_controller(&kafka)?;
        // The brokers' certificate is due again at this time, so one of them may be restarting.
        until("a topic is created on every broker", || {
            let create = "topics create after --replica-assignment 0,1,2 --if-not-exists";
            kafka.plugin(create).map(Some)
        })?;
        kafka.run(&["produce", "after", "a b c d e f"])?;
        ensure!(kafka.run(&["consume", "after", "read_uncommitted"])? == "a b c d e f");
        kafka.run(&["load-progress"])?;
        println!("all {} records are stored", kafka.run(&["load-finish"])?);
        clean_up(&kafka)
    };
    run().inspect_err(|_| print_logs(namespace.name()))?;
    namespace.passed();
    Ok(())
}

#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn missed_renewal_is_reported_and_repaired() -> anyhow::Result<()> {
    let mut cert_manager = CertManager::start()?;
    let _operator = Operator::install()?;
    let namespace = Namespace::new("e2e-missed-renewal")?;
    let ns = namespace.name();
    let mut run = || {
        let mut kafka = install(ns, &LONG)?;
        let long = latest_expiry(ns, &[BROKERS])?;
        set_lifetime(ns, BROKERS, "3m")?;
        let expiry = until("the certificate is reissued", || {
            Ok(Some(latest_expiry(ns, &[BROKERS])?).filter(|it| *it < long))
        })?;
        cert_manager.stop();
        kafka.wait_condition("BrokerCertificateValid", "False", &expiry.to_string())?;
        wait_until_after(&mut kafka, expiry)?;
        println!("all {} records are stored", kafka.run(&["load-finish"])?);
        kafka.wait_condition("BrokerCertificateValid", "False", "expired at")?;

        // Its successor cannot register, so it never becomes Ready.
        kubectl(&["delete", "pod", "kafka-0", "-n", ns])?;
        delete_controller(&kafka)?;
        kafka.wait_condition("BrokerPodsHealthy", "False", "rejects the certificate")?;
        let failure = kafka.wait_kstatus("Failed")?;
        ensure!(failure.contains("rejects the certificate"), "{failure}");
        let status = kafka.plugin("status")?;
        println!("{status}");
        ensure!(status.contains("rejects the certificate") && !status.contains("no heartbeats"));

        set_lifetime(ns, BROKERS, LONG.certificate)?;
        let _cert_manager = CertManager::start()?;
        // Left alone, that broker would exit after ten minutes, and restart with the new certificate.
        kafka.plugin("wait --max-wait 8m")?;
        kafka.wait_kstatus("Current")?;
        kafka.run(&["load-verify"]).map(drop)
    };
    run().inspect_err(|_| print_logs(ns))?;
    namespace.passed();
    Ok(())
}

/// Shortens the operator's Certificates before they have an issuer, so that even the first ones get
/// these lifetimes.
fn install(ns: &str, lifetimes: &Lifetimes) -> anyhow::Result<Release> {
    let shell = Shell::new("")?;
    let mut values = values();
    let issuer = |name| json!({"mode": "CertManager", "issuerRef": {"name": name}});
    values["image"] = IMAGE.into();
    values["tls"] = json!({"secretName": "kafka-tls", "replication": true});
    values["quorum"]["tls"] = json!({"peers": issuer("peers"), "clients": issuer("clients")});
    values["quorum"]["kafka"] = json!({"tls": issuer("kafka")});
    let file = shell.dir().join("values.json");
    std::fs::write(&file, values.to_string())?;
    let (chart, values) = (chart("dmq-kafka"), format!("--values={}", file.display()));
    let install = [
        "install",
        "kafka",
        &chart,
        "-n",
        ns,
        &values,
        "--wait",
        "--timeout=8m",
    ];
    thread::scope(|scope| {
        let helm = scope.spawn(|| helm(&install));
        for name in ISSUED {
            until(&format!("{name} is requested"), || {
                set_lifetime(ns, name, lifetimes.certificate).map(Some)
            })?;
        }
        create_issuers(&shell, ns, lifetimes)?;
        helm.join().map_err(|_| anyhow!("helm panicked"))?
    })?;
    Release::connect(ns, shell, 3)
}

/// The key of the guide's Certificate has cert-manager's default format, PKCS#1.
fn create_issuers(shell: &Shell, ns: &str, lifetimes: &Lifetimes) -> anyhow::Result<()> {
    let additions = format!(
        "  duration: {}\n  ipAddresses: {}\n  dnsNames:",
        lifetimes.certificate,
        json!(node_addresses()?)
    );
    let script = guide("cert-manager", ns)?.replace("87600h", lifetimes.ca);
    shell.out(&script.replace("  dnsNames:", &additions))?;
    for port in PORTS {
        let resources = format!(
            "apiVersion: cert-manager.io/v1
kind: Certificate
metadata: {{name: {port}}}
spec: {{secretName: {port}, issuerRef: {{name: self-signed}}, isCA: true, commonName: {port}, duration: {}}}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata: {{name: {port}}}
spec: {{ca: {{secretName: {port}}}}}",
            lifetimes.ca
        );
        apply(ns, &resources)?;
    }
    Ok(())
}

/// Does what an issuer may do. The operator does not undo it.
fn set_lifetime(ns: &str, name: &str, lifetime: &str) -> anyhow::Result<()> {
    let patch = json!({"spec": {"duration": lifetime}}).to_string();
    kubectl(&[
        "patch",
        "certificate",
        name,
        "-n",
        ns,
        "--type=merge",
        "-p",
        &patch,
    ])
    .map(drop)
}

/// Returns when the last of these Certificates expires, or of all if `names` is empty.
fn latest_expiry(ns: &str, names: &[&str]) -> anyhow::Result<Timestamp> {
    let list = get(&["certificates", "-n", ns])?;
    let is_named =
        |it: &&Value| names.is_empty() || names.iter().any(|name| it["metadata"]["name"] == *name);
    let all = list["items"]
        .as_array()
        .into_iter()
        .flatten()
        .filter(is_named);
    let expiries = all.filter_map(|it| it["status"]["notAfter"].as_str()?.parse().ok());
    expiries.max().context("no certificate has been issued")
}

/// Keeps writing, and prints each change of the conditions about certificates.
fn wait_until_after(kafka: &mut Release, expiry: Timestamp) -> anyhow::Result<()> {
    let mut shown = Vec::new();
    while Timestamp::now() <= expiry {
        kafka.run(&["load-progress"])?;
        let status = kafka.quorum.status()?;
        let conditions = status["conditions"].as_array().context("no conditions")?;
        let current = conditions
            .iter()
            .filter(|it| it["type"].to_string().contains("Certificate"));
        let current: Vec<String> = current
            .map(|it| format!("{} {} {}", it["type"], it["reason"], it["message"]))
            .collect();
        for line in current.iter().filter(|it| !shown.contains(*it)) {
            println!("{:.0} {line}", Timestamp::now());
        }
        shown = current;
    }
    Ok(())
}

fn delete_controller(kafka: &Release) -> anyhow::Result<()> {
    let quorum = &kafka.quorum;
    let (pod, term) = quorum.leader()?;
    kubectl(&["delete", "pod", &pod, "-n", quorum.namespace()])?;
    quorum.wait_status("a new term begins", |it| it["term"].as_i64() > Some(term))?;
    settle(quorum).map(drop)
}

fn clean_up(kafka: &Release) -> anyhow::Result<()> {
    let ns = kafka.quorum.namespace();
    helm(&["uninstall", "kafka", "--wait", "-n", ns])?;
    kubectl(
        &[
            &["delete", "certificates,issuers,secrets", "-n", ns][..],
            &PORTS,
        ]
        .concat(),
    )?;
    kafka.run_guide("clean-up")?;
    kafka.run_guide("clean-up-cert-manager")?;
    until("nothing is left", || {
        let kinds = "all,pvc,configmaps,secrets,certificates,issuers";
        let left = kubectl(&["get", kinds, "-n", ns, "-o", "name"])?;
        ensure!(left.lines().eq(["configmap/kube-root-ca.crt"]), "{left}");
        Ok(Some(()))
    })
}
