//! Builds and caches cert-manager and kstatus from the Go module in `tests/cluster/addons`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context as _;

use crate::go::go;
use crate::sha256::hash;
use crate::{process, tools, workspace};

const CERT_MANAGER_MODULE: &str = "github.com/cert-manager/cert-manager";

/// Returns the variable through which tests find cert-manager, and the binary's path. The directory
/// `crds` is next to the binary.
pub fn cert_manager() -> anyhow::Result<(&'static str, PathBuf)> {
    let binary = provide("cert-manager", |bin| copy_crds(&bin.join("crds")))?;
    Ok(("DMQ_TEST_CERT_MANAGER", binary))
}

/// Returns the variable through which tests find kstatus, and the binary's path.
pub fn kstatus() -> anyhow::Result<(&'static str, PathBuf)> {
    Ok(("DMQ_TEST_KSTATUS", provide("kstatus", |_| Ok(()))?))
}

/// Builds a command unless it is cached, and lets `add_files` complete its directory.
fn provide(
    name: &str,
    add_files: impl FnOnce(&Path) -> anyhow::Result<()>,
) -> anyhow::Result<PathBuf> {
    let mut sources = Vec::new();
    for file in ["go.mod", "go.sum", &format!("{name}/main.go")] {
        let file = module().join(file);
        let source = fs::read(&file).with_context(|| format!("failed to read {}", file.display()));
        sources.extend(source?);
    }
    tools::provide(name, &hash(&sources)[..16], |prefix| {
        let bin = prefix.join("bin");
        let mut install = go_command()?;
        install.args(["install", "-buildvcs=false", "-ldflags=-s -w"]);
        install.arg(format!("./{name}")).env("GOBIN", &bin);
        process::step(&format!("building {name}"), install)?;
        add_files(&bin)
    })
}

/// Copies the CRDs out of Go's module cache, which `go clean` may empty.
fn copy_crds(target: &Path) -> anyhow::Result<()> {
    let mut list = go_command()?;
    list.args(["list", "-m", "-f", "{{.Dir}}", CERT_MANAGER_MODULE]);
    let source = Path::new(process::output(list)?.trim_end()).join("deploy/crds");
    fs::create_dir(target)?;
    for entry in fs::read_dir(source).context("failed to list cert-manager's CRDs")? {
        let entry = entry?;
        if entry.path().extension().is_some_and(|it| it == "yaml") {
            fs::copy(entry.path(), target.join(entry.file_name()))?;
        }
    }
    Ok(())
}

fn go_command() -> anyhow::Result<Command> {
    let mut command = Command::new(go(&module())?);
    command
        .current_dir(module())
        .env("GOFLAGS", "-mod=readonly");
    Ok(command)
}

fn module() -> PathBuf {
    workspace::root().join("tests/cluster/addons")
}
