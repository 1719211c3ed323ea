//! Checks the prerequisites of the `demo` command, and reports all missing ones at once.

use std::process::Command;

use anyhow::ensure;

use super::options::Provider;
use crate::{image, process};

/// Each tool that a kind cluster needs, arguments that contact no server, and its install guide.
const TOOLS: [(&str, &[&str], &str); 4] = [
    (
        "docker",
        &["--version"],
        "https://docs.docker.com/get-docker/",
    ),
    ("kind", &["version"], "https://kind.sigs.k8s.io"),
    (
        "kubectl",
        &["version", "--client"],
        "https://kubernetes.io/docs/tasks/tools/",
    ),
    ("helm", &["version"], "https://helm.sh/docs/intro/install/"),
];

pub(super) fn check(provider: Provider) -> anyhow::Result<()> {
    let mut missing = match provider {
        Provider::Kind => missing_for_kind(),
        Provider::Local => missing_for_local(),
    };
    if run("cc", &["--version"]).is_err() {
        missing.push("a C compiler: install GCC or Clang as `cc`".to_owned());
    }
    ensure!(
        missing.is_empty(),
        "missing prerequisites:\n  - {}",
        missing.join("\n  - ")
    );
    Ok(())
}

fn missing_for_kind() -> Vec<String> {
    let mut missing = Vec::new();
    for (tool, arguments, guide) in TOOLS {
        if run(tool, arguments).is_err() {
            missing.push(format!("{tool}: install it from {guide}"));
        } else if tool == "docker"
            && let Err(error) = run(tool, &["ps", "--quiet"])
        {
            missing.push(format!(
                "a reachable Docker daemon: start it, and give your user access to it ({error:#})"
            ));
        }
    }
    missing
}

/// The local provider installs everything else itself.
fn missing_for_local() -> Vec<String> {
    let mut missing = Vec::new();
    if !rustix::process::geteuid().is_root() {
        missing.push("root: run as root, or use `--provider kind`".to_owned());
    }
    if !image::links_statically() {
        missing.push("Linux with a static C library: use `--provider kind` instead".to_owned());
    }
    missing
}

fn run(tool: &str, arguments: &[&str]) -> anyhow::Result<String> {
    let mut command = Command::new(tool);
    command.args(arguments);
    process::output(command)
}
