//! The `report` subcommand: archives resources, events, logs and each node's view of the quorum.
//! Secrets are never included.

use std::fs::File;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use dmq_crd::names::{self, APP, label};
use flate2::Compression;
use flate2::write::GzEncoder;
use jiff::Timestamp;
use serde_json::{Value, json};

use super::forward::Forwarder;
use super::kubectl::{KIND, Kubectl, name_of};
use crate::output::{line, print_stderr, yaml};

const OWNED_KINDS: &str =
    "statefulsets,pods,services,persistentvolumeclaims,poddisruptionbudgets,networkpolicies";
const TAIL: &str = "--tail=10000";
/// Only these containers are trusted: the logs and arguments of an injected one may hold secrets.
const OUR_CONTAINERS: [&str; 3] = [APP, "format", "postgres"];
const REDACTED: &str = "REDACTED";

/// A file name in the archive, with its contents or the error that prevented collecting it.
type Part = (String, anyhow::Result<String>);

pub(super) async fn run(forwarder: &Forwarder<'_>, file: Option<PathBuf>) -> anyhow::Result<()> {
    let directory = format!(
        "{}-report-{}",
        forwarder.cluster.instance(),
        Timestamp::now().strftime("%Y%m%d-%H%M%S")
    );
    let file = file.unwrap_or_else(|| format!("{directory}.tar.gz").into());
    step("1/3 collecting resources and events");
    let mut parts = objects(forwarder).await;
    step("2/3 querying the nodes");
    for (pod, view) in forwarder.views().await.unwrap_or_default() {
        parts.push((
            format!("nodes/{pod}.yaml"),
            as_yaml(view.map(|view| json!(view)).map_err(anyhow::Error::msg)),
        ));
    }
    step("3/3 collecting logs");
    for pod in forwarder
        .kubectl
        .pods(forwarder.cluster)
        .await
        .unwrap_or_default()
    {
        parts.extend(logs(forwarder.kubectl, &pod).await);
    }
    parts.push((
        "logs/operator.log".to_owned(),
        operator_log(forwarder).await,
    ));
    pack(&file, &directory, parts).with_context(|| format!("cannot write {}", file.display()))?;
    line(&file.display().to_string())
}

fn step(what: &str) {
    if console::user_attended_stderr() {
        print_stderr(what);
    }
}

async fn objects(forwarder: &Forwarder<'_>) -> Vec<Part> {
    let (kubectl, name) = (forwarder.kubectl, forwarder.cluster.instance());
    let selectors = [
        names::selector(name),
        format!("{}={APP},{}={name}", label::NAME, label::CLUSTER),
    ];
    let cluster = kubectl.get(&[KIND, name]).await;
    let owned = kubectl
        .get(&[OWNED_KINDS, "--selector", &selectors[0]])
        .await;
    let kept = kubectl
        .get(&["persistentvolumeclaims,pods", "--selector", &selectors[1]])
        .await;
    let backups = kubectl.list(&["dmqmetadatabackups.dmq.io"]).await;
    let backups = backups.map(|all| {
        all.into_iter()
            .filter(|backup| backup["spec"]["clusterName"] == name)
            .collect()
    });
    // Exclude the events of other applications.
    let listed = [&owned, &kept]
        .into_iter()
        .flatten()
        .filter_map(|list| list["items"].as_array());
    let ours: Vec<&str> = listed.flatten().map(name_of).chain([name]).collect();
    let is_ours = |event: &Value| {
        ours.iter()
            .any(|name| event["involvedObject"]["name"] == *name)
    };
    let events = kubectl
        .list(&["events"])
        .await
        .map(|all| all.into_iter().filter(is_ours).collect());
    let versions = kubectl
        .text(&["version"])
        .await
        .map(|text| format!("kubectl-dmq {}\n{text}", env!("CARGO_PKG_VERSION")));
    let found = [
        ("cluster", cluster),
        ("children", owned),
        ("claims-and-tasks", kept),
        ("backups", backups),
        ("events", events),
    ];
    let parts = found
        .into_iter()
        .map(|(file, value)| (format!("{file}.yaml"), as_yaml(value)));
    parts
        .chain([("versions.txt".to_owned(), versions)])
        .collect()
}

async fn logs(kubectl: &Kubectl, pod: &Value) -> Vec<Part> {
    let (name, mut parts) = (name_of(pod), Vec::new());
    let lists =
        ["initContainerStatuses", "containerStatuses"].map(|list| pod["status"][list].as_array());
    for status in lists.into_iter().flatten().flatten() {
        let Some(container) = OUR_CONTAINERS
            .into_iter()
            .find(|ours| status["name"] == *ours)
        else {
            continue;
        };
        let command = ["logs", name, "--container", container, TAIL];
        parts.push((
            format!("logs/{name}-{container}.log"),
            kubectl.text(&command).await,
        ));
        if status["restartCount"] != 0 {
            parts.push((
                format!("logs/{name}-{container}-previous.log"),
                kubectl
                    .text(&[&command[..], &["--previous"]].concat())
                    .await,
            ));
        }
    }
    parts
}

/// Returns the operator's log lines that mention both the quorum and its namespace.
async fn operator_log(forwarder: &Forwarder<'_>) -> anyhow::Result<String> {
    let cluster = forwarder.cluster;
    let lease = cluster
        .status
        .as_ref()
        .and_then(|status| status.operator.as_ref()?.split_once('/'));
    let (namespace, _) = lease.context("the status does not identify the operator")?;
    let operators = format!("--selector={}=dmq-operator", label::NAME);
    let log = forwarder
        .kubectl
        .text(&["logs", "--namespace", namespace, &operators, TAIL])
        .await?;
    let quoted = [cluster.in_namespace(), cluster.instance()].map(|name| format!("\"{name}\""));
    Ok(log
        .split_inclusive('\n')
        .filter(|line| quoted.iter().all(|name| line.contains(name)))
        .collect())
}

fn as_yaml(value: anyhow::Result<Value>) -> anyhow::Result<String> {
    let mut value = value?;
    redact(&mut value);
    yaml(&value)
}

/// Redacts fields that may hold secrets. Users put passwords in environment variables and
/// annotations, and `kubectl apply` copies the whole resource into an annotation.
fn redact(value: &mut Value) {
    if let Some(variables) = value.get_mut("env").and_then(Value::as_array_mut) {
        for given in variables
            .iter_mut()
            .filter_map(|variable| variable.get_mut("value"))
        {
            *given = REDACTED.into();
        }
    }
    if let Some(annotations) = value.get_mut("annotations").and_then(Value::as_object_mut) {
        for (_, given) in annotations
            .iter_mut()
            .filter(|(key, _)| !key.starts_with("dmq.io/"))
        {
            *given = REDACTED.into();
        }
    }
    if OUR_CONTAINERS
        .iter()
        .all(|ours| value.get("name").is_none_or(|name| name != ours))
    {
        for field in ["args", "command"] {
            if let Some(given) = value.get_mut(field) {
                *given = REDACTED.into();
            }
        }
    }
    match value {
        Value::Array(items) => items.iter_mut().for_each(redact),
        Value::Object(fields) => fields.values_mut().for_each(redact),
        _ => {}
    }
}

fn pack(file: &Path, directory: &str, parts: Vec<Part>) -> anyhow::Result<()> {
    let mut archive = tar::Builder::new(GzEncoder::new(
        File::create_new(file)?,
        Compression::default(),
    ));
    for (name, content) in parts {
        let content = content.unwrap_or_else(|error| {
            print_stderr(&format!("failed to collect {name}: {error:#}"));
            format!("# missing: {error:#}\n")
        });
        let mut header = tar::Header::new_gnu();
        header.set_size(content.len() as u64);
        header.set_mode(0o644);
        header.set_mtime(Timestamp::now().as_second().unsigned_abs());
        archive.append_data(
            &mut header,
            format!("{directory}/{name}"),
            content.as_bytes(),
        )?;
    }
    archive.into_inner()?.finish()?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_of_injected_containers_are_redacted() {
        let probe = json!({"exec": {"command": ["login", "secret"]}});
        let mut containers = json!([
            {"name": APP, "args": ["serve"]},
            {"name": "injected", "args": ["--password=secret"], "livenessProbe": probe},
        ]);
        redact(&mut containers);
        assert_eq!(containers[0]["args"], json!(["serve"]));
        assert!(!containers.to_string().contains("secret"), "{containers}");
    }
}
