//! Runs the real server with the node configs that the operator generates, taken from its
//! golden files. This catches a key that is renamed on only one side.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context as _;
use dmq_harness::checkout;
use dmq_harness::local::server_binary;

const DATA_DIRECTORY: i32 = 3;
const USAGE: i32 = 2;

/// Returns the `node.yaml` of each golden test case.
fn files() -> anyhow::Result<Vec<PathBuf>> {
    let dir = checkout().join("crates/operator-core/testdata/desired");
    let cases = std::fs::read_dir(&dir).with_context(|| dir.display().to_string())?;
    let file = |case: std::io::Result<std::fs::DirEntry>| Ok(case?.path().join("node.yaml"));
    cases.map(file).collect()
}

/// Runs the server as the pod with index 0 would, with the pod's paths relocated under `root`.
fn run(command: &[&str], file: &Path, root: &Path) -> anyhow::Result<(i32, String)> {
    let flag = |key: &str, path: &str| format!("--{key}={}", root.join(path).display());
    let mut server = Command::new(server_binary()?);
    server.args(command).arg("--config").arg(file);
    server.arg(flag("dmq.kraft.raft.log-dir", "log"));
    server.env("DMQ_KRAFT_POD_INDEX", "0");
    if command.contains(&"serve") {
        // The pod's security settings are in its environment, not in the file.
        server.env("DMQ_INSECURE", "true");
        std::fs::write(root.join("token"), "secret")?;
        server.arg(flag("auth.admin-token-file", "token"));
        let text = std::fs::read_to_string(file)?;
        if text.contains("password-file") {
            std::fs::write(root.join("password"), "secret")?;
            server.arg(flag("store.password-file", "password"));
            server.env("STORE_USER", "dmq");
        }
        if text.contains("sqlite:") {
            let url = format!("--store.url=sqlite:{}", root.join("metadata.db").display());
            server.arg(url);
        }
    }
    let output = server.output()?;
    let printed = [output.stdout, output.stderr].concat();
    let code = output.status.code().context("killed by a signal")?;
    Ok((code, String::from_utf8_lossy(&printed).into_owned()))
}

#[test]
#[ignore = "needs a server: cargo xtask test api"]
fn node_accepts_every_generated_config() -> anyhow::Result<()> {
    let files = files()?;
    assert!(files.len() >= 6, "{files:?}");
    for file in files {
        let root = tempfile::tempdir()?;
        // The config is valid, so `serve` fails only because the data directory is not formatted.
        let (code, printed) = run(&["serve"], &file, root.path())?;
        assert_eq!(code, DATA_DIRECTORY, "{}: {printed}", file.display());
        for step in ["is mounted", "serve --bootstrap", "format --join"] {
            assert!(printed.contains(step), "{printed}");
        }
        let (code, printed) = run(&["format", "--if-empty"], &file, root.path())?;
        assert_eq!(code, 0, "{}: {printed}", file.display());
        assert!(root.path().join("log/node-1").is_dir(), "{printed}");
        let (code, printed) = run(&["format", "--if-empty"], &file, root.path())?;
        assert!(code == 0 && printed.contains("unchanged"), "{printed}");
    }
    Ok(())
}

#[test]
#[ignore = "needs a server: cargo xtask test api"]
fn unknown_key_in_a_generated_config_is_rejected() -> anyhow::Result<()> {
    let root = tempfile::tempdir()?;
    for file in files()? {
        let text = std::fs::read_to_string(&file)?;
        let broken = root.path().join("node.yaml");
        std::fs::write(&broken, text.replace("admin-token-file", "token-file"))?;
        let (code, printed) = run(&["serve"], &broken, root.path())?;
        assert_eq!(code, USAGE, "{printed}");
        assert!(printed.contains("auth.token-file"), "{printed}");
    }
    Ok(())
}
