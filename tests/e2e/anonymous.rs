//! Tries every port of a quorum without credentials, from a pod in another namespace.

use anyhow::{Context as _, ensure};
use dmq_harness::kube::{Namespace, Quorum, apply, get, kubectl, until};
use serde_json::{Value, json};

const NODE_IMAGE: &str = concat!("ghcr.io/dmq-io/dmq-metadata:", env!("CARGO_PKG_VERSION"));
const POSTGRES_IMAGE: &str = "docker.io/library/postgres:15";

/// A command that must fail, and text that its output must have.
type Attempt = (String, &'static str);

/// Checks that the client can neither read nor write, although it has the public CA certificate.
pub(crate) fn is_denied(quorum: &Quorum) -> anyhow::Result<()> {
    let namespace = Namespace::new("e2e-anonymous")?;
    let (ours, theirs) = (namespace.name(), quorum.namespace());
    let name = quorum.name();
    let ca = get(&["secret", &format!("{name}-client-ca"), "-n", theirs])?["data"].take();
    let ca = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "ca"}, "data": ca});
    apply(ours, &ca.to_string())?;
    let attempts = attempts(name, theirs);
    let containers = attempts.iter().enumerate().map(container);
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "anonymous"},
        "spec": {
            "restartPolicy": "Never",
            "containers": containers.collect::<Vec<_>>(),
            "volumes": [{"name": "ca", "secret": {"secretName": "ca"}}],
        },
    });
    apply(ours, &pod.to_string())?;
    let ended = until("all attempts have ended", || {
        let mut pod = get(&["pod", "anonymous", "-n", ours])?;
        Ok((pod["status"]["phase"] == "Failed").then(|| pod["status"].take()))
    })?;
    for status in ended["containerStatuses"].as_array().context("no status")? {
        let name = status["name"].as_str().context("no name")?;
        let (command, expected) = &attempts[name.parse::<usize>()?];
        let output = kubectl(&["logs", "anonymous", "-c", name, "-n", ours])?;
        println!("$ {command}\n{output}");
        let has_failed = status["state"]["terminated"]["exitCode"] != 0;
        ensure!(
            has_failed && output.contains(expected),
            "{command}: {output}"
        );
    }
    // The NetworkPolicy keeps the client from the peer port, but not every cluster enforces it.
    let loaded = &quorum.read_pod(&format!("{name}-0"), "/quorum")?["security"];
    assert_eq!(loaded["peers"]["mode"], "required");
    namespace.passed();
    Ok(())
}

fn attempts(name: &str, namespace: &str) -> Vec<Attempt> {
    let pod = format!("{name}-0.{name}-raft.{namespace}.svc.cluster.local");
    let dmqctl = |command: &str, url: &str| format!("dmqctl {command} --timeout=3 --url={url}");
    let mut all = vec![
        (dmqctl("topics list", &format!("http://{pod}:8080")), "TLS"),
        // The port for health and metrics has no other routes.
        (
            dmqctl("topics list", &format!("http://{pod}:8090")),
            "NOT_FOUND",
        ),
    ];
    for service in [name, &format!("{name}-controller")] {
        for command in ["topics list", "topics create planted"] {
            let url = format!("https://{service}.{namespace}.svc:8080");
            let command = dmqctl(command, &url) + " --ca-file=/ca/ca.crt";
            all.push((command, "UNAUTHENTICATED"));
        }
    }
    let psql = format!("psql postgres://postgres@{pod}/postgres?connect_timeout=3 --list");
    all.push((psql, "connection to server"));
    all
}

fn container((number, (command, _)): (usize, &Attempt)) -> Value {
    let words: Vec<&str> = command.split(' ').collect();
    json!({
        "name": number.to_string(),
        "image": if words[0] == "psql" { POSTGRES_IMAGE } else { NODE_IMAGE },
        "imagePullPolicy": "IfNotPresent",
        "command": words,
        "volumeMounts": [{"name": "ca", "mountPath": "/ca"}],
    })
}
