//! Runs `cargo xtask demo` on a host without its tools. The `e2e` suite runs it with them.

use std::process::Command;

use anyhow::Context as _;

#[test]
#[ignore = "needs xtask: cargo xtask test tour"]
fn demo_names_every_missing_prerequisite() -> anyhow::Result<()> {
    let empty = tempfile::tempdir()?;
    let xtask = std::env::var_os("DMQ_XTASK_BIN").context("DMQ_XTASK_BIN is not set")?;
    let output = Command::new(xtask)
        .arg("demo")
        .env_clear()
        .envs(["HOME", "PATH"].map(|name| (name, empty.path())))
        .output()?;
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    let error = String::from_utf8(output.stderr)?;
    for name in ["docker", "kind", "kubectl", "helm", "a C compiler"] {
        assert!(error.contains(&format!("- {name}: install")), "{error}");
    }
    Ok(())
}
