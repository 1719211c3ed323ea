//! Scrapes the chart's brokers with a real Prometheus, and runs the dashboard's queries about them.

use std::fs;

use anyhow::{Context as _, ensure};
use dmq_harness::checkout;
use dmq_harness::kube::{chart, get, helm, kubectl, until};
use dmq_harness::local::{Process, free_port};
use serde_json::{Value, json};

use super::pods::{IMAGE, wait_ready};
use super::release::Release;

/// Serves the exporter in place of Maven Central, and returns its URL.
pub(super) fn start_mirror(kafka: &Release) -> anyhow::Result<String> {
    let ns = kafka.quorum.namespace();
    kafka.shell.out(&format!(
        "kubectl run mirror -n {ns} --image={IMAGE} --expose --port=8080 --command -- \
         busybox httpd -f -p 8080 -h /srv"
    ))?;
    wait_ready(ns, "mirror")?;
    Ok(format!(
        "http://mirror.{ns}.svc:8080/jmx_prometheus_javaagent-1.0.1.jar"
    ))
}

pub(super) fn stop_mirror(kafka: &Release) -> anyhow::Result<()> {
    kubectl(&[
        "delete",
        "pod",
        "mirror",
        "--now",
        "-n",
        kafka.quorum.namespace(),
    ])
    .map(drop)
}

pub(super) fn check(kafka: &Release) -> anyhow::Result<()> {
    let (shell, ns) = (&kafka.shell, kafka.quorum.namespace());
    let start =
        |line: String, log| Process::start(&mut shell.command(&line), shell.dir().join(log));
    let proxy = free_port()?;
    let _proxy = start(format!("exec kubectl proxy --port={proxy}"), "proxy.log")?;
    fs::write(
        shell.dir().join("prometheus.yml"),
        config(ns, proxy)?.to_string(),
    )?;
    let address = format!("127.0.0.1:{}", free_port()?);
    let _server = start(
        format!(
            "exec prometheus --config.file=prometheus.yml --storage.tsdb.path=data --web.listen-address={address}"
        ),
        "prometheus.log",
    )?;

    let dashboard = fs::read(checkout().join("manifests/monitoring/dashboard.json"))?;
    let dashboard: Value = serde_json::from_slice(&dashboard)?;
    let targets = items(&dashboard["panels"]).flat_map(|it| items(&it["targets"]));
    let queries: Vec<String> = (targets.filter_map(|it| it["expr"].as_str()))
        .filter(|it| it.contains("job=\"kafka/"))
        .map(|it| {
            it.replace("$job", &format!("{ns}/kafka-meta"))
                .replace("$__rate_interval", "5m")
        })
        .collect();
    ensure!(queries.len() == 4, "{queries:?}");
    let brokers = kafka.pods()?.len();
    let complete = queries
        .iter()
        .map(|it| format!("count by (job) ({it}) == {brokers}"));
    // Only a producer is running.
    let of_writes = [&queries[0], &queries[2]].map(|it| format!("{it} > 0"));
    for query in complete.chain(of_writes) {
        until(&query, || {
            let found = shell.out(&format!(
                "promtool query instant http://{address} '{query}'"
            ))?;
            Ok(found.contains("=>").then_some(()))
        })?;
    }
    Ok(())
}

/// Translates the chart's `PodMonitor` as the Prometheus Operator would, except that the pods are
/// reached through the API server.
fn config(ns: &str, proxy: u16) -> anyhow::Result<Value> {
    let monitor: Value = serde_yaml::from_str(&helm(&[
        "template",
        "kafka",
        &chart("dmq-kafka"),
        "-n",
        ns,
        "--kube-version=1.29.0",
        "--set=metrics.enabled=true,metrics.podMonitor.enabled=true",
        "--show-only=templates/podmonitor.yaml",
    ])?)?;
    let endpoint = &monitor["spec"]["podMetricsEndpoints"][0];
    let selector = monitor["spec"]["selector"]["matchLabels"]
        .as_object()
        .context("no selector")?;
    let pods = get(&["pods", "-n", ns])?;
    let target = |pod: &Value| {
        let name = pod["metadata"]["name"].as_str()?;
        let mut ports = items(&pod["spec"]["containers"][0]["ports"]);
        let port = &ports.find(|it| it["name"] == endpoint["port"])?["containerPort"];
        let path = format!("/api/v1/namespaces/{ns}/pods/{name}:{port}/proxy/metrics");
        let labels = json!({"__metrics_path__": path, "__meta_kubernetes_pod_name": name});
        Some(json!({"targets": [format!("127.0.0.1:{proxy}")], "labels": labels}))
    };
    let targets: Vec<Value> = items(&pods["items"])
        .filter(|pod| {
            selector
                .iter()
                .all(|(key, value)| pod["metadata"]["labels"][key] == *value)
        })
        .filter_map(target)
        .collect();
    let rules: Value = endpoint["relabelings"]
        .to_string()
        .replace("Label", "_label")
        .parse()?;
    Ok(json!({"scrape_configs": [{
        "job_name": "pods", "scrape_interval": "15s", "scrape_timeout": "15s",
        "static_configs": targets, "relabel_configs": rules,
    }]}))
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}
