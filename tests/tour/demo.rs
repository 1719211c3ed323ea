//! Runs `cargo xtask demo` against stubs of kind, Docker and the other tools. The `e2e` suite runs
//! it on a real cluster.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context as _, ensure};
use dmq_harness::checkout;

/// Without `rustc`, the host cannot link statically, so the images come from the Dockerfile.
const TOOLS: [&str; 6] = ["cargo", "cc", "docker", "helm", "kind", "kubectl"];
const KUBECONFIG: &str = "cluster-run/dmq-demo/kubeconfig";
const DOWN: [&str; 3] = ["cluster", "down", "--name=dmq-demo"];

/// One directory that serves as the home, the cache and the whole `PATH`.
struct Host(tempfile::TempDir);

impl Host {
    fn with(tools: &[&str]) -> anyhow::Result<Self> {
        let host = Self(tempfile::tempdir()?);
        for tool in tools {
            symlink(checkout().join("tests/tour/demo.sh"), host.path(tool))?;
        }
        fs::write(host.path("source"), "original")?;
        Ok(host)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    /// Returns the command's stderr, and the calls that the stubs received.
    fn xtask(&self, arguments: &[&str], code: i32) -> anyhow::Result<(String, String)> {
        fs::write(self.path("calls"), "")?;
        let binary = std::env::var_os("DMQ_XTASK_BIN").context("DMQ_XTASK_BIN is not set")?;
        let output = Command::new(binary)
            .args(arguments)
            .env_clear()
            .envs(["HOME", "PATH", "DMQ_CACHE_DIR"].map(|name| (name, self.0.path())))
            .envs(["KUBECONFIG", "HELM_KUBEAPISERVER"].map(|name| (name, "of-the-user")))
            .output()?;
        ensure!(output.status.code() == Some(code), "{output:?}");
        let calls = fs::read_to_string(self.path("calls"))?;
        Ok((String::from_utf8(output.stderr)?, calls))
    }

    /// Runs the demo, which must succeed, and returns the calls.
    fn demo(&self) -> anyhow::Result<String> {
        Ok(self.xtask(&["demo"], 0)?.1)
    }

    /// Runs the demo, which must fail before it builds anything, and returns the error.
    fn rejection(&self) -> anyhow::Result<String> {
        let (error, calls) = self.xtask(&["demo"], 1)?;
        ensure!(!calls.contains(" build "), "{calls}");
        Ok(error)
    }
}

fn lines_with<'a>(calls: &'a str, text: &str) -> Vec<&'a str> {
    calls.lines().filter(|line| line.contains(text)).collect()
}

#[test]
#[ignore = "needs xtask: cargo xtask test tour"]
fn demo_names_every_missing_prerequisite() -> anyhow::Result<()> {
    let error = Host::with(&["cargo"])?.rejection()?;
    for name in ["docker", "kind", "kubectl", "helm", "a C compiler"] {
        assert!(error.contains(&format!("- {name}: install")), "{error}");
    }
    let host = Host::with(&TOOLS)?;
    fs::write(host.path("docker-is-down"), "")?;
    let error = host.rejection()?;
    assert!(error.contains("a reachable Docker daemon"), "{error}");
    assert!(!error.contains("install"), "{error}");
    Ok(())
}

#[test]
#[ignore = "needs xtask: cargo xtask test tour"]
fn demo_touches_no_other_cluster() -> anyhow::Result<()> {
    let host = Host::with(&TOOLS)?;
    let calls = host.demo()?;
    let ours = format!("[{}]", host.path(KUBECONFIG).display());
    let is_client = |call: &&str| call.starts_with("helm") || call.starts_with("kubectl");
    for call in calls.lines().filter(is_client) {
        let is_pinned = call.contains("context kind-dmq-demo") && call.ends_with(&ours);
        assert!(is_pinned || call.contains(" version "), "{call}");
    }

    // The user replaces our cluster with one of the same name.
    fs::write(host.path("mounts"), "[]")?;
    assert!(host.rejection()?.contains("did not create it"));
    host.xtask(&DOWN, 0)?;
    assert!(host.rejection()?.contains("did not create it"));
    assert!(host.path("mounts").exists());
    Ok(())
}

#[test]
#[ignore = "needs xtask: cargo xtask test tour"]
fn demo_can_be_repeated_after_an_edit_or_an_interruption() -> anyhow::Result<()> {
    let host = Host::with(&TOOLS)?;
    let first = host.demo()?;
    for text in ["PROFILE=quick", "kind load", "demo-image"] {
        assert_eq!(lines_with(&first, text).len(), 2, "{text}: {first}");
    }
    let annotated = lines_with(&first, "demo-image");
    assert_eq!(lines_with(&host.demo()?, "demo-image"), annotated);

    fs::write(host.path("source"), "edited")?;
    let edited = host.demo()?;
    assert!(!edited.contains("kind delete"), "{edited}");
    assert!(annotated.iter().all(|it| !edited.contains(it)), "{edited}");

    // An interrupted `kind create cluster` leaves a container, but no kubeconfig.
    fs::remove_file(host.path(KUBECONFIG))?;
    assert!(host.demo()?.contains("kind create"));
    host.xtask(&DOWN, 0)?;
    assert!(!host.path("mounts").exists());
    Ok(())
}
