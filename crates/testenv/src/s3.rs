//! An S3 server for the tests of backups, built once with Go from the module that `tests/s3/go.mod` names.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::Context as _;

use crate::go::go;
use crate::sha256::hash;
use crate::{process, workspace};

const PROGRAM: &str = "gofakes3";
const PACKAGE: &str = "github.com/johannesboyne/gofakes3/cmd/gofakes3";

/// The path of the program, which is static. It is built if it is missing.
pub fn server() -> anyhow::Result<PathBuf> {
    let module = workspace::root().join("tests/s3");
    let versions = fs::read(module.join("go.sum")).context("tests/s3/go.sum")?;
    let folder = workspace::cache()?.join("s3").join(&hash(&versions)[..16]);
    fs::create_dir_all(&folder).with_context(|| format!("cannot make {}", folder.display()))?;
    // Another process may be building it.
    let turn = fs::File::open(&folder)?;
    turn.lock()?;
    let program = folder.join(PROGRAM);
    if !program.is_file() {
        // A killed build leaves no half-written program.
        let building = folder.join(".building");
        let mut command = Command::new(go(&module)?);
        command
            .args(["install", "-trimpath", "-ldflags", "-s -w", PACKAGE])
            .current_dir(&module)
            .env("GOFLAGS", "-mod=readonly")
            .env("CGO_ENABLED", "0")
            .env("GOBIN", &building);
        process::run(command)
            .context("the S3 server of the tests is built with Go 1.24 or newer")?;
        fs::rename(building.join(PROGRAM), &program)?;
    }
    Ok(program)
}
