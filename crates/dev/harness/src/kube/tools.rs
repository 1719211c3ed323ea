//! Wrappers around `kubectl` and `helm`.

use std::io::Write as _;
use std::process::{Command, Output, Stdio};
use std::time::Instant;

use anyhow::{Context as _, bail};
use serde_json::Value;

use super::proxy;
use super::wait::log_if_slow;

/// Runs `kubectl` and returns its stdout. On failure, the error includes its stderr.
pub fn kubectl(arguments: &[&str]) -> anyhow::Result<String> {
    success("kubectl", arguments, None)
}

/// Runs `kubectl`, expects it to fail, and returns its stderr.
pub fn kubectl_rejected(arguments: &[&str]) -> anyhow::Result<String> {
    rejected("kubectl", arguments, None)
}

/// Runs `helm` and returns its stdout. On failure, the error includes its stderr.
pub fn helm(arguments: &[&str]) -> anyhow::Result<String> {
    success("helm", arguments, None)
}

/// Like [`helm`], with Helm 3.
pub fn helm3(arguments: &[&str]) -> anyhow::Result<String> {
    success("helm3", arguments, None)
}

/// Fetches a resource or list as JSON, for example `get(&["pod", "meta-0", "-n", "x"])`.
pub fn get(arguments: &[&str]) -> anyhow::Result<Value> {
    if let Some(path) = proxy::path(arguments) {
        return proxy::read(&path);
    }
    let arguments = [&["get", "-o", "json"], arguments].concat();
    serde_json::from_str(&kubectl(&arguments)?).context("kubectl printed invalid JSON")
}

/// Applies YAML with `kubectl apply -f -`.
pub fn apply(namespace: &str, yaml: &str) -> anyhow::Result<String> {
    success(
        "kubectl",
        &["apply", "-n", namespace, "-f", "-"],
        Some(yaml),
    )
}

/// Applies YAML, expects it to be rejected, and returns the error message.
pub fn apply_rejected(namespace: &str, yaml: &str) -> anyhow::Result<String> {
    rejected(
        "kubectl",
        &["apply", "-n", namespace, "-f", "-"],
        Some(yaml),
    )
}

/// Runs `kubectl` with `input` on stdin.
pub(super) fn with_input(arguments: &[&str], input: &str) -> anyhow::Result<String> {
    success("kubectl", arguments, Some(input))
}

/// Evicts a pod, as a drain would. Fails if the eviction is denied.
pub fn evict(namespace: &str, pod: &str) -> anyhow::Result<()> {
    let path = format!("/api/v1/namespaces/{namespace}/pods/{pod}/eviction");
    let body = serde_json::json!({
        "apiVersion": "policy/v1",
        "kind": "Eviction",
        "metadata": {"name": pod, "namespace": namespace},
    });
    with_input(&["create", "--raw", &path, "-f", "-"], &body.to_string()).map(drop)
}

/// Returns the directory of a chart in this checkout.
pub fn chart(name: &str) -> String {
    let charts = crate::checkout().join("charts");
    charts.join(name).display().to_string()
}

pub(super) fn success(
    program: &str,
    arguments: &[&str],
    input: Option<&str>,
) -> anyhow::Result<String> {
    let output = run(program, arguments, input)?;
    if !output.status.success() {
        bail!(
            "`{program} {}`: {}",
            arguments.join(" "),
            text(&output.stderr)
        );
    }
    Ok(text(&output.stdout))
}

fn rejected(program: &str, arguments: &[&str], input: Option<&str>) -> anyhow::Result<String> {
    let output = run(program, arguments, input)?;
    if output.status.success() {
        bail!(
            "`{program} {}` unexpectedly succeeded: {}",
            arguments.join(" "),
            text(&output.stdout)
        );
    }
    Ok(text(&output.stderr))
}

fn run(program: &str, arguments: &[&str], input: Option<&str>) -> anyhow::Result<Output> {
    let started = Instant::now();
    let mut child = Command::new(program)
        .args(arguments)
        .stdin(if input.is_some() {
            Stdio::piped()
        } else {
            Stdio::null()
        })
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .with_context(|| format!("failed to start `{program}`"))?;
    if let (Some(input), Some(mut pipe)) = (input, child.stdin.take()) {
        pipe.write_all(input.as_bytes())?;
    }
    let output = child.wait_with_output()?;
    log_if_slow(started, &format!("for {program} {}", arguments.join(" ")));
    Ok(output)
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).trim_end().to_owned()
}
