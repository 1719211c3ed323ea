//! Loads `manifests/monitoring` into a real Prometheus that scrapes a quorum.
#![allow(clippy::unwrap_used, reason = "test code")]

use std::collections::BTreeSet;
use std::fs;

use anyhow::{Context as _, ensure};
use dmq_harness::checkout;
use dmq_harness::kafka::FakeBroker;
use dmq_harness::local::{Process, Quorum, QuorumOptions, Rest, free_port, wait_until};
use dmq_harness::terminal::Shell;
use dmq_operator::certificates::{issue, new_authority};
use k8s_openapi::jiff::Timestamp;
use reqwest::{Method, Url};
use serde_json::{Value, json};

fn read(file: &str) -> String {
    fs::read_to_string(checkout().join(file)).unwrap()
}

fn rules() -> Vec<Value> {
    let file: Value = serde_yaml::from_str(&read("manifests/monitoring/alerts.yaml")).unwrap();
    file["groups"][0]["rules"].as_array().unwrap().clone()
}

#[test]
#[ignore = "needs a server and Prometheus: cargo xtask test monitoring"]
fn every_alert_has_a_test_case_and_a_runbook() -> anyhow::Result<()> {
    let (cases, manual) = (
        read("tests/monitoring/alerts.yaml"),
        read("docs/guides/monitor.md"),
    );
    for rule in rules() {
        let name = rule["alert"].as_str().unwrap();
        assert!(
            cases.contains(&format!("alertname=\"{name}\""))
                && manual.contains(&format!("\n### {name}\n")),
            "{name}"
        );
        assert!(
            rule["annotations"]["runbook_url"]
                .as_str()
                .unwrap()
                .ends_with(&name.to_lowercase())
        );
    }
    let line = "promtool check config manifests/monitoring/prometheus.yaml; promtool test rules tests/monitoring/alerts.yaml";
    let output = Shell::new("")?
        .command(line)
        .current_dir(checkout())
        .output()?;
    ensure!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat())
    );
    Ok(())
}

#[tokio::test]
#[ignore = "needs a server and Prometheus: cargo xtask test monitoring"]
async fn dashboard_and_alert_queries_match_exported_metrics() -> anyhow::Result<()> {
    let shell = Shell::new("")?;
    let mut quorum = Quorum::with_sample_data(with_certificate(&shell)?.with_kafka()).await?;
    quorum.serves_kafka(&[1, 2, 3]).await?;
    let controller = quorum.controller().await?;
    let mut broker = FakeBroker::start(quorum.kafka_port(controller)?, 0).await?;
    let (_process, port) = prometheus(&shell, &quorum.rest_ports())?;
    let dashboard: Value = serde_json::from_str(&read("manifests/monitoring/dashboard.json"))?;
    let targets = dashboard["panels"]
        .as_array()
        .unwrap()
        .iter()
        .flat_map(|panel| panel["targets"].as_array().unwrap());
    let queries = targets.map(|target| {
        target["expr"]
            .as_str()
            .unwrap()
            .replace("$job", "dmq-metadata")
            .replace("$__rate_interval", "5m")
    });
    // The `e2e` suite runs those about the brokers' own metrics.
    let queries = queries.filter(|query| !query.contains("job=\"kafka/"));
    wait_for(port, "sum(up) == 3").await?;
    // Latency queries return data only if a write happens between two scrapes.
    quorum
        .post(
            "/topics",
            &json!({"topicName": "more", "assignments": [[101]]}),
        )
        .await?;
    broker.heartbeat().await?;
    for query in queries.chain(alert_metrics()) {
        wait_for(port, &query).await?;
    }
    wait_for(
        port,
        "count(round((dmq_tls_certificate_expiry_timestamp_seconds - time()) / 86400) == 90) == 3",
    )
    .await?;
    // The test host's disk may be slow or almost full.
    wait_for(port, "absent(ALERTS{alertname!~'DmqSlowFsync|DmqDiskAlmostFull'}) and on () dmq_raft_healthy_voters == 3").await?;
    let controller = quorum.controller().await?;
    names_follow_the_conventions(&shell, &quorum.rest(controller)?).await?;

    quorum.fence_broker().await?;
    wait_for(port, "ALERTS{alertname='DmqOfflinePartitions'}").await?;
    quorum.node(3)?.kill()?;
    wait_for(port, "ALERTS{alertname='DmqOneFailureLeft'}").await?;
    quorum.node(2)?.kill()?;
    wait_for(port, "ALERTS{alertname='DmqNoController'}").await
}

/// Returns the metrics used by the alert rules, except those that nodes do not export,
/// those that a healthy cluster omits, and those of log directories and brokers' certificates,
/// which need real brokers.
fn alert_metrics() -> BTreeSet<String> {
    let text: String = rules()
        .iter()
        .filter_map(|rule| rule["expr"].as_str())
        .collect();
    let words = text.split(|letter: char| !letter.is_ascii_lowercase() && letter != '_');
    words
        .filter(|word| {
            word.starts_with("dmq_") && !word.starts_with("dmq_backup_") && *word != "dmq_alarm"
        })
        .filter(|word| !["dmq_broker_pods_condition", "dmq_stalled_resources"].contains(word))
        .filter(|word| *word != "dmq_kafka_broker_awaited_partitions")
        .filter(|word| !word.starts_with("dmq_kafka_log_directory_"))
        .filter(|word| !word.starts_with("dmq_kafka_broker_certificate_"))
        .filter(|word| !["dmq_kafka_broker_quarantine", "dmq_kafka_broker_sick"].contains(word))
        .map(str::to_owned)
        .collect()
}

/// Lints the metric names. The released Kafka-style `_count` names are exempt; each has a
/// conforming alias.
async fn names_follow_the_conventions(shell: &Shell, rest: &Rest) -> anyhow::Result<()> {
    let mut text = rest.send(Method::GET, "/metrics", None, &[]).await?.text;
    // `promtool` reads the older text format, whose `# TYPE` and `# HELP` lines include a counter's
    // `_total` suffix.
    for name in text
        .clone()
        .lines()
        .filter_map(|line| line.strip_prefix("# TYPE ")?.strip_suffix(" counter"))
    {
        text = text.replace(&format!(" {name} "), &format!(" {name}_total "));
    }
    fs::write(shell.dir().join("metrics"), text)?;
    let findings = shell.exits(3, "promtool check metrics < metrics")?;
    let is_kafka_name =
        |line: &str| line.starts_with("dmq_controller_") && line.ends_with("\"_count\" suffix");
    ensure!(
        findings.lines().all(is_kafka_name) && findings.lines().count() == 7,
        "{findings}"
    );
    Ok(())
}

fn with_certificate(shell: &Shell) -> anyhow::Result<QuorumOptions> {
    let ca = new_authority("test", 365, Timestamp::now())?;
    let pair = issue(&ca, &["localhost".to_owned()].into(), 90, Timestamp::now())?;
    let mut options = QuorumOptions::default().with("tls.server.mode", "permissive");
    for (name, pem) in [
        ("certificate", pair.certificate),
        ("key", pair.key),
        ("ca", ca.certificate),
    ] {
        let file = shell.dir().join(name);
        fs::write(&file, pem)?;
        options = options.with(
            &format!("tls.server.{name}-file"),
            file.display().to_string(),
        );
    }
    Ok(options)
}

/// Starts Prometheus with our config and alert rules, using the test's ports and a shorter scrape
/// interval.
fn prometheus(shell: &Shell, ports: &[u16]) -> anyhow::Result<(Process, u16)> {
    let mut config = read("manifests/monitoring/prometheus.yaml").replace("15s", "1s");
    for (usual, port) in (8080..).zip(ports) {
        config = config.replace(&format!("localhost:{usual}"), &format!("127.0.0.1:{port}"));
    }
    fs::write(shell.dir().join("prometheus.yaml"), config)?;
    fs::write(
        shell.dir().join("alerts.yaml"),
        read("manifests/monitoring/alerts.yaml"),
    )?;
    let port = free_port()?;
    let line = format!(
        "exec prometheus --config.file=prometheus.yaml --storage.tsdb.path=data --web.listen-address=127.0.0.1:{port}"
    );
    Ok((
        Process::start(&mut shell.command(&line), shell.dir().join("log"))?,
        port,
    ))
}

/// Waits until a query returns a number.
async fn wait_for(port: u16, query: &str) -> anyhow::Result<()> {
    let url = Url::parse_with_params(
        &format!("http://127.0.0.1:{port}/api/v1/query"),
        [("query", query)],
    )?;
    let http = dmq_api::client::http_builder().build()?;
    let found = wait_until("the query has a result", async || {
        let Ok(response) = http.get(url.clone()).send().await else {
            return Ok(None);
        };
        let body: Value = response.json().await.unwrap_or_default();
        ensure!(
            body["errorType"].is_null() || body["errorType"] == "unavailable",
            "{body}"
        );
        let series = body["data"]["result"].as_array().into_iter().flatten();
        let mut values = series.filter_map(|it| it["value"][1].as_str());
        Ok(values.any(|number| number != "NaN").then_some(()))
    });
    found.await.with_context(|| query.to_owned())
}
