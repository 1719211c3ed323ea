//! Crashes and restarts of real brokers under load. Most sessions last an hour, so that a broker can
//! only be fenced early.

mod addresses;
mod proxy;

use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use dmq_harness::kafka::FakeBroker;
use dmq_harness::local::{Process, Quorum, QuorumOptions, free_port};
use dmq_harness::terminal::Shell;
use reqwest::Method;
use serde_json::json;

use crate::cluster::{BOOTSTRAP_SERVERS, Cluster};
use crate::faults::{self, progress, recover};
use crate::restore::wait_for_records;

const CRASHED: &str = r#"reason="CRASHED""#;
/// Several times as long as any early fencing takes.
const OBSERVATION: Duration = Duration::from_secs(4);
/// Set in the process that runs in a namespace of its own.
pub(crate) const ISOLATED: &str = "DMQ_TEST_ISOLATED";

async fn cluster(options: QuorumOptions) -> anyhow::Result<Cluster> {
    let options = options.with_kafka().with_long_sessions();
    Cluster::new(Quorum::start(&options).await?)
}

#[tokio::test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
async fn crashed_broker_is_fenced_at_once_and_restarts_block_no_write() -> anyhow::Result<()> {
    let steps = async |cluster: &mut Cluster| {
        cluster.add_mixed_brokers()?;
        cluster.start_brokers().await?;
        faults::start_load(cluster).await?;
        crash_is_explained(cluster).await?;
        crash_with_the_controller(cluster).await?;
        rolling_restart(cluster).await?;
        faults::finish_load(cluster).await
    };
    cluster(QuorumOptions::default()).await?.test(steps).await
}

/// Returns what the command printed, on both streams, and whether it succeeded.
fn dmqctl(cluster: &mut Cluster, arguments: &str) -> anyhow::Result<(bool, String)> {
    let ports = cluster.quorum.rest_ports().into_iter();
    let urls: Vec<String> = ports
        .map(|port| format!("http://127.0.0.1:{port}"))
        .collect();
    let printed = Shell::new(&urls.join(","))?
        .out(&format!("dmqctl {arguments} 2>&1 && echo 0 || echo 1"))?;
    Ok((printed.lines().last() == Some("0"), printed))
}

fn wait_for_broker(cluster: &mut Cluster, condition: &str, id: usize) -> anyhow::Result<()> {
    let arguments = format!("brokers wait --{condition} {id} --max-wait 120");
    let (is_met, printed) = dmqctl(cluster, &arguments)?;
    ensure!(is_met, "{printed}");
    Ok(())
}

/// Waits until every node has reached the broker's current instance.
async fn watched(cluster: &mut Cluster, id: usize) -> anyhow::Result<()> {
    let broker = cluster.rest().await?.get(&format!("/brokers/{id}")).await?;
    let epoch = broker.number("brokerEpoch")?;
    let line = format!("for crashes broker={id} epoch={epoch} ");
    let is_watched = async |cluster: &mut Cluster| {
        Ok(cluster
            .quorum
            .nodes()
            .iter()
            .all(|node| node.log().contains(&line)))
    };
    cluster
        .until("all nodes watch the broker", is_watched)
        .await
}

fn early_fencings(cluster: &mut Cluster) -> usize {
    let logs = cluster
        .quorum
        .nodes()
        .iter()
        .map(dmq_harness::local::Node::log);
    logs.map(|log| log.matches(CRASHED).count()).sum()
}

async fn restart(cluster: &mut Cluster, id: usize) -> anyhow::Result<()> {
    cluster.brokers[id].start()?;
    cluster.brokers[id].wait_until_ready().await?;
    wait_for_broker(cluster, "caught-up", id)
}

async fn crash_is_explained(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("killing broker 0");
    watched(cluster, 0).await?;
    let controller = cluster.quorum.controller().await?;
    let port = cluster.quorum.kafka_port(controller)?;
    let end_offset = FakeBroker::connect(port, 77).await?.end_offset;
    cluster.brokers[0].kill()?;
    progress(cluster).await?;
    ensure!(early_fencings(cluster) == 1, "the reason was not logged");
    send_late_heartbeats(cluster, end_offset).await?;
    let metrics = cluster
        .rest()
        .await?
        .send(Method::GET, "/metrics", None, &[])
        .await?
        .text;
    let counted = format!("dmq_controller_broker_fencings_total{{{CRASHED}}} 1");
    ensure!(metrics.contains(&counted), "{metrics}");
    for node in 1..=3 {
        let is_explained = async |cluster: &mut Cluster| {
            let history = cluster
                .quorum
                .rest(node)?
                .get("/events?kind=BROKER_FENCED&broker=0")
                .await?;
            let mut events = history.json["events"].as_array().into_iter().flatten();
            Ok(events.any(|event| event["evidence"] == "CRASHED"))
        };
        cluster
            .until("the event has a reason", is_explained)
            .await?;
    }
    let (is_healthy, printed) = dmqctl(cluster, "check")?;
    let cause = printed
        .find("broker 0 is fenced")
        .context(printed.clone())?;
    ensure!(
        !is_healthy && Some(cause) < printed.find("under-replicated"),
        "{printed}"
    );
    let (is_safe, printed) = dmqctl(cluster, "brokers wait --safe-to-restart 1 --max-wait 0")?;
    ensure!(!is_safe && printed.contains("load-0"), "{printed}");
    restart(cluster, 0).await?;
    recover(cluster).await
}

/// Sends every front end a heartbeat of broker 0 from when the log ended at `end_offset`.
async fn send_late_heartbeats(cluster: &mut Cluster, end_offset: i64) -> anyhow::Result<()> {
    let controller = cluster.quorum.controller().await?;
    let rest = cluster.rest().await?;
    let epoch = rest.get("/brokers/0").await?.number("brokerEpoch")?;
    rest.post("/heartbeat/0", &json!({})).await?.success()?;
    let body = json!({ "brokerEpoch": epoch });
    let response = rest.post("/brokers/0/heartbeat", &body).await?.success()?;
    ensure!(response.json["isFenced"] == true, "{}", response.json);
    let mut late = FakeBroker::connect_only(cluster.quorum.kafka_port(controller)?, 0).await?;
    (late.epoch, late.end_offset) = (i64::try_from(epoch)?, end_offset);
    ensure!(late.heartbeat().await?, "the dead broker was unfenced");
    Ok(())
}

async fn crash_with_the_controller(cluster: &mut Cluster) -> anyhow::Result<()> {
    watched(cluster, 2).await?;
    faults::kill_controller_and_broker(cluster, 2).await?;
    ensure!(early_fencings(cluster) == 2, "a live broker was fenced");
    Ok(())
}

/// Follows the guide, and checks after each stop that every partition is still writable.
async fn rolling_restart(cluster: &mut Cluster) -> anyhow::Result<()> {
    for id in [1, 0] {
        cluster.step(&format!("restarting broker {id}"));
        wait_for_broker(cluster, "safe-to-restart", id)?;
        cluster.brokers[id].stop().await?;
        let health = cluster.rest().await?.get("/broker-health").await?;
        ensure!(
            health.number("underMinIsrPartitions")? == 0,
            "{}",
            health.json
        );
        progress(cluster).await?;
        restart(cluster, id).await?;
    }
    ensure!(
        early_fencings(cluster) == 2,
        "a shutdown counted as a crash"
    );
    Ok(())
}

#[tokio::test]
#[ignore = "needs Apache Kafka: cargo xtask test kafka"]
async fn setting_turns_probes_and_early_fencing_off() -> anyhow::Result<()> {
    let options = QuorumOptions::of(1).with("kafka.fence-crashed-brokers", "false");
    let steps = async |cluster: &mut Cluster| {
        cluster.add_single_broker()?;
        cluster.start_brokers().await?;
        tokio::time::sleep(OBSERVATION).await;
        cluster.brokers[0].kill()?;
        tokio::time::sleep(OBSERVATION).await;
        let log = cluster.quorum.node(1)?.log();
        ensure!(
            !log.contains("for crashes") && !log.contains(CRASHED),
            "{log}"
        );
        Ok(())
    };
    cluster(options).await?.test(steps).await
}

#[tokio::test]
#[ignore = "needs Apache Kafka and root: cargo xtask test kafka"]
async fn live_broker_is_never_fenced_early() -> anyhow::Result<()> {
    if std::env::var_os(ISOLATED).is_none() {
        return run_isolated("--net", "crashes::live_broker_is_never_fenced_early");
    }
    enable_loopback()?;
    let steps = async |cluster: &mut Cluster| {
        cluster.add_mixed_brokers()?;
        let (port, mut forwarder) = (free_port()?, Command::new("socat"));
        forwarder.arg(format!("TCP-LISTEN:{port},fork,reuseaddr"));
        forwarder.arg(format!("TCP:{}", cluster.brokers[1].address()));
        let log = cluster.quorum.dir().join("socat.log");
        let mut forwarding = Process::start(&mut forwarder, log.clone())?;
        cluster.brokers[1].set(
            "advertised.listeners",
            &format!("PLAINTEXT://127.0.0.1:{port}"),
        );
        cluster.start_brokers().await?;
        faults::start_load(cluster).await?;
        for id in 0..3 {
            watched(cluster, id).await?;
        }
        survive_resets(cluster, "all connections are reset").await?;
        survive_firewall_in_both_directions(cluster).await?;
        forwarding.kill()?;
        survive_resets(cluster, "a forwarded port is closed").await?;
        let _forwarding = Process::start(&mut forwarder, log)?;
        let ports = format!(
            "{{ {}, {} }}",
            cluster.brokers[0].port, cluster.brokers[2].port
        );
        let probes = format!("tcp dport {ports} tcp flags syn / syn,ack");
        filter("probes", &format!("{probes} reject with tcp reset"))?;
        survive_resets(cluster, "a firewall rejects probes").await?;
        cluster.step("the controller fails over behind that firewall");
        let old = cluster.quorum.controller().await?;
        cluster.quorum.node(old)?.kill()?;
        cluster.quorum.controller().await?;
        cluster.quorum.node(old)?.start()?;
        survive_resets(cluster, "the new controller's connections are reset").await?;
        filter("probes", &format!("{probes} drop"))?;
        survive_resets(cluster, "the listeners are unreachable").await?;
        filter("probes", "")?;
        cluster.brokers[2].pause()?;
        survive_resets(cluster, "a JVM is paused").await?;
        cluster.brokers[2].resume()?;
        let noise = cluster.brokers.iter().map(dmq_harness::kafka::Broker::log);
        let noise: String = noise.collect();
        ensure!(
            !noise.contains("Unexpected error from"),
            "probes were logged"
        );
        faults::finish_load(cluster).await
    };
    cluster(QuorumOptions::default()).await?.test(steps).await
}

/// Only the way in which its connections ended shows that broker 0 has not crashed.
async fn survive_firewall_in_both_directions(cluster: &mut Cluster) -> anyhow::Result<()> {
    let controller = cluster.quorum.controller().await?;
    let listener = cluster.quorum.kafka_port(controller)?;
    let ports = format!("tcp dport {{ {listener}, {} }}", cluster.brokers[0].port);
    filter(
        "both",
        &format!("{ports} tcp flags syn / syn,ack reject with tcp reset"),
    )?;
    survive_resets(cluster, "a firewall rejects both directions").await?;
    filter("both", "")?;
    // The nodes reach the brokers again after their backoff.
    tokio::time::sleep(3 * OBSERVATION).await;
    Ok(())
}

/// Broker 1 takes longer than its session to find the new controller. In practice that is a matter of
/// chance, because a broker asks its bootstrap servers in random order, including the vanished one.
/// Here it has a long timeout instead, and the newer brokers can only ask the surviving nodes.
#[tokio::test]
#[ignore = "needs Apache Kafka and root: cargo xtask test kafka"]
async fn vanished_controller_gets_no_broker_fenced() -> anyhow::Result<()> {
    if std::env::var_os(ISOLATED).is_none() {
        return run_isolated(
            "--net",
            "crashes::vanished_controller_gets_no_broker_fenced",
        );
    }
    enable_loopback()?;
    let steps = async |cluster: &mut Cluster| {
        cluster.add_mixed_brokers()?;
        let (old, survivors) = (1, [2, 3]);
        let address = |id| Ok(format!("127.0.0.1:{}", cluster.quorum.kafka_port(id)?));
        let addresses: anyhow::Result<Vec<_>> = survivors.into_iter().map(address).collect();
        let addresses = addresses?.join(",");
        for broker in &mut cluster.brokers[1..] {
            broker.set(BOOTSTRAP_SERVERS, &addresses);
        }
        cluster.brokers[1].set("controller.quorum.request.timeout.ms", "14000");
        cluster.start_brokers().await?;
        faults::start_load(cluster).await?;
        faults::make_controller(cluster, old).await?;
        // The brokers must have found it before it vanishes.
        wait_for_records(cluster, 4).await?;

        cluster.step("the controller's host vanishes");
        let port = cluster.quorum.kafka_port(old)?;
        filter("inbound", &format!("tcp dport {port} drop"))?;
        filter("outbound", &format!("tcp sport {port} drop"))?;
        cluster.quorum.node(old)?.pause()?;
        let new = cluster.quorum.controller_among(&survivors).await?;
        cluster.quorum.node(old)?.kill()?;
        // These take longer than the controller waits for a first heartbeat.
        wait_for_records(cluster, 44).await?;
        let log = cluster.quorum.node(new)?.log();
        ensure!(!log.contains("SESSION_TIMEOUT"), "a live broker was fenced");
        ensure!(
            !log.contains("changed a broker's quarantine"),
            "a healthy broker was quarantined"
        );
        filter("inbound", "")?;
        filter("outbound", "")?;
        cluster.quorum.node(old)?.start()?;
        cluster.quorum.node(old)?.wait_until_ready().await?;
        progress(cluster).await?;
        faults::finish_load(cluster).await
    };
    let quorum = Quorum::start(&QuorumOptions::default().with_kafka()).await?;
    Cluster::new(quorum)?.test(steps).await
}

pub(crate) fn enable_loopback() -> anyhow::Result<()> {
    let status = Command::new("ip")
        .args(["link", "set", "lo", "up"])
        .status()?;
    ensure!(status.success(), "failed to enable the loopback interface");
    Ok(())
}

/// Runs a test of this binary in a new namespace, which `kind` selects as a flag of `unshare`.
#[allow(clippy::print_stdout, reason = "relays the output of the test")]
pub(crate) fn run_isolated(kind: &str, name: &str) -> anyhow::Result<()> {
    let (output, writer) = std::io::pipe()?;
    let mut test = Command::new("unshare")
        .args([kind, "--"])
        .arg(std::env::current_exe()?)
        .args(["--include-ignored", "--nocapture", "--exact", name])
        .env(ISOLATED, "1")
        .stdout(writer.try_clone()?)
        .stderr(writer)
        .spawn()?;
    // A name that matches no test would also exit successfully.
    let mut has_passed = false;
    for line in BufReader::new(output).lines().map_while(Result::ok) {
        has_passed |= line.starts_with("test result: ok. 1 passed");
        // The summary and an unindented status line would count the test twice.
        if !line.starts_with("test result: ") {
            println!("  {line}");
        }
    }
    let status = test.wait()?;
    ensure!(has_passed, "{name} failed in its namespace ({status})");
    Ok(())
}

/// Replaces the only rule of an nftables table in the test's namespace.
fn filter(table: &str, rule: &str) -> anyhow::Result<()> {
    let script = format!(
        "table inet {table}\ndelete table inet {table}\ntable inet {table} {{\n\
         chain input {{\ntype filter hook input priority 0;\n{rule}\n}}\n}}\n"
    );
    let mut nft = Command::new("nft")
        .args(["-f", "-"])
        .stdin(Stdio::piped())
        .spawn()?;
    nft.stdin
        .take()
        .context("no stdin")?
        .write_all(script.as_bytes())?;
    ensure!(nft.wait()?.success(), "nft rejected {script}");
    Ok(())
}

/// Resets every connection to the controller's Kafka listener, as a proxy in front of it would.
async fn survive_resets(cluster: &mut Cluster, what: &str) -> anyhow::Result<()> {
    cluster.step(what);
    let controller = cluster.quorum.controller().await?;
    let port = format!(":{}", cluster.quorum.kafka_port(controller)?);
    let reset = Command::new("ss")
        .args(["--kill", "--tcp", "--no-header", "dst", &port])
        .output()?;
    ensure!(
        !reset.stdout.is_empty(),
        "no connection was reset: {reset:?}"
    );
    tokio::time::sleep(OBSERVATION).await;
    ensure!(early_fencings(cluster) == 0, "a live broker was fenced");
    Ok(())
}
