//! Installs and caches the object stores for backup tests.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::Context as _;

use crate::go::go;
use crate::sha256::hash;
use crate::tools::install_once;
use crate::{conda, process, workspace};

const BINARY: &str = "gofakes3";
const PACKAGE: &str = "github.com/johannesboyne/gofakes3/cmd/gofakes3";
const MINIO: &str = "2025.01.20.14.49.07";
const AZURITE: &str = "3.38.0";

/// Installs all stores, and returns the environment variable and the binary of each.
pub fn servers() -> anyhow::Result<[(&'static str, PathBuf); 3]> {
    Ok([
        ("DMQ_TEST_S3_BIN", server()?),
        ("DMQ_TEST_MINIO_BIN", minio()?),
        ("DMQ_TEST_AZURITE_BIN", azurite()?),
    ])
}

/// Returns the path of a small, statically linked S3 server that also runs in pods. It is built
/// from the Go module in `tests/s3/go.mod`.
pub fn server() -> anyhow::Result<PathBuf> {
    let module = workspace::root().join("tests/s3");
    let versions = fs::read(module.join("go.sum")).context("failed to read tests/s3/go.sum")?;
    let dir = directory(&hash(&versions)[..16])?;
    fs::create_dir_all(&dir).with_context(|| format!("failed to create {}", dir.display()))?;
    // Another process may be building it.
    let lock = fs::File::open(&dir)?;
    lock.lock()?;
    let binary = dir.join(BINARY);
    if !binary.is_file() {
        // Use a staging directory, so that a killed build leaves no partial binary.
        let building = dir.join(".building");
        let mut command = Command::new(go(&module)?);
        command
            .args(["install", "-trimpath", "-ldflags", "-s -w", PACKAGE])
            .current_dir(&module)
            .env("GOFLAGS", "-mod=readonly")
            .env("CGO_ENABLED", "0")
            .env("GOBIN", &building);
        process::step("building the test S3 server", command)
            .context("failed to build the test S3 server, which requires Go 1.27")?;
        fs::rename(building.join(BINARY), &binary)?;
    }
    Ok(binary)
}

fn minio() -> anyhow::Result<PathBuf> {
    let prefix = install_once(&directory(&format!("minio-{MINIO}"))?, |prefix| {
        conda::install(prefix, &[&format!("minio-server={MINIO}")])
    });
    let prefix = prefix.context("failed to install MinIO, which requires micromamba")?;
    Ok(prefix.join("bin/minio"))
}

fn azurite() -> anyhow::Result<PathBuf> {
    let prefix = install_once(&directory(&format!("azurite-{AZURITE}"))?, |prefix| {
        let mut command = Command::new("npm");
        command.args(["install", "--ignore-scripts", "--no-audit", "--no-fund"]);
        command.args(["--loglevel=error", "--prefix"]).arg(prefix);
        command.arg(format!("azurite@{AZURITE}"));
        process::run(command)
    });
    let prefix = prefix.context("failed to install Azurite, which requires Node.js 26 and npm")?;
    Ok(prefix.join("node_modules/.bin/azurite-blob"))
}

fn directory(name: &str) -> anyhow::Result<PathBuf> {
    Ok(workspace::cache()?.join("s3").join(name))
}
