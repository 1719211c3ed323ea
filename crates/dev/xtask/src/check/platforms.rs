//! Checks the README's commands for other platforms: they type-check for macOS, and on Windows
//! they stop with advice.

use std::path::Path;
use std::process::Command;

use dmq_testenv::tools;

use super::Verdict;
use crate::process;
use crate::workspace::{cargo, metadata};

const MACOS: &str = "aarch64-apple-darwin";
const WINDOWS: &str = "x86_64-pc-windows-msvc";

/// Type-checks everything that `cargo run`, `cargo test` and `cargo xtask` compile.
pub(super) fn macos() -> anyhow::Result<Verdict> {
    if let Err(error) = tools::add_rust_target(MACOS) {
        return Ok(Verdict::NotRun(format!("{error:#}")));
    }
    let metadata = metadata()?;
    // With a directory of its own, the check does not block the suites' builds.
    let dir = metadata.target_directory.join("macos");
    let mut check = type_check(MACOS, dir.as_std_path());
    check.args(["--lib", "--bins", "--tests", "--examples", "--keep-going"]);
    for package in metadata.workspace_default_packages() {
        check.arg(format!("--package={}", package.name));
    }
    // Nothing is linked, so the C sources need neither a compiler nor Apple's SDK.
    for tool in ["CC", "AR"] {
        check.env(format!("{tool}_{}", MACOS.replace('-', "_")), "true");
    }
    check.env("CRATE_CC_NO_DEFAULTS", "1");
    process::run(check)?;
    Ok(Verdict::Passed)
}

/// Checks that a build for Windows points to WSL before it compiles anything.
pub(super) fn windows() -> anyhow::Result<Verdict> {
    let dir = tempfile::tempdir()?;
    Ok(match process::output(type_check(WINDOWS, dir.path())) {
        Err(error) if error.to_string().contains("use WSL") => Verdict::Passed,
        other => Verdict::Failed(format!("the build does not point to WSL: {other:?}")),
    })
}

fn type_check(target: &str, dir: &Path) -> Command {
    let mut check = cargo(&["check", "--package=dmq-xtask", "--target", target]);
    check.arg("--target-dir").arg(dir);
    // These flags are meant for the host, and would replace those of `.cargo/config.toml`.
    check.env_remove("RUSTFLAGS");
    check.env_remove("CARGO_ENCODED_RUSTFLAGS");
    check
}
