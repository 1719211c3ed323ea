//! Replaces the brokers' certificate, first with an invalid one.

use std::process::Command;

use anyhow::ensure;
use dmq_harness::kube::{evict, until};
use k8s_openapi::jiff::{SignedDuration, Timestamp};

use super::pods::wait_ready;
use super::release::{Release, issue_certificate, node_addresses, outside, store_certificate};

const CONDITION: &str = "BrokerCertificateValid";

/// The current certificate must be valid for one day.
pub(super) fn check(kafka: &mut Release) -> anyhow::Result<()> {
    let ns = &kafka.quorum.namespace().to_owned();
    let before = kafka.broker_processes()?;
    issue_certificate(&kafka.shell, ns, 90)?;
    store_certificate(&kafka.shell, ns, "ca.key")?;
    kafka.wait_condition(CONDITION, "False", "does not match")?;
    let status = kafka.plugin("status")?;
    ensure!(status.contains("Secret tls cannot be used"), "{status}");
    let uid = wait_ready(ns, "kafka-0")?;
    until("a broker is evicted", || evict(ns, "kafka-0").map(Some))?;
    until("it is back", || {
        Ok((wait_ready(ns, "kafka-0")? != uid).then_some(()))
    })?;
    ensure!(
        kafka.broker_processes()?[1..] == before[1..],
        "another broker has restarted"
    );
    expect_in_two_days(kafka, "certificate has expired")?;

    store_certificate(&kafka.shell, ns, "tls.key")?;
    kafka.wait_condition(CONDITION, "False", "get the new one")?;
    kafka.plugin("wait")?;
    expect_in_two_days(kafka, "Verification: OK")?;
    kafka.run(&["load-progress"]).map(drop)
}

/// Connects to every broker as a client whose clock is past the first certificate's expiry. Waiting
/// for a real expiry would make the result depend on the machine's speed.
fn expect_in_two_days(kafka: &Release, expected: &str) -> anyhow::Result<()> {
    let time = (Timestamp::now() + SignedDuration::from_hours(48)).as_second();
    let address = node_addresses()?.remove(0);
    for port in (31090..).take(kafka.pods()?.len()) {
        let mut client = Command::new("openssl");
        let line = format!("s_client -brief -CAfile ca.crt -attime {time} {address}:{port}");
        client.args(line.split(' '));
        let output = outside(client).current_dir(kafka.shell.dir()).output()?;
        let printed = String::from_utf8_lossy(&output.stderr);
        ensure!(printed.contains(expected), "port {port}: {printed}");
    }
    Ok(())
}
