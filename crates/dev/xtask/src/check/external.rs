//! The checks that third-party tools perform: `actionlint` on the GitHub workflows, and
//! `cargo-deny` on the dependencies.

use std::process::Command;

use dmq_testenv::tools;

use super::Verdict;
use crate::process;
use crate::workspace::{cargo, files, root};

/// Checks the workflows. `actionlint` also checks their scripts if `shellcheck` is on `PATH`.
pub(super) fn workflows() -> anyhow::Result<Verdict> {
    let mut actionlint = match tools::actionlint() {
        Ok(binary) => Command::new(binary),
        Err(error) => return Ok(Verdict::NotRun(format!("{error:#}"))),
    };
    actionlint.args(files(&[".github/workflows"])?);
    actionlint.current_dir(root());
    process::run(actionlint)?;
    Ok(Verdict::Passed)
}

/// Checks the licences, duplicate versions and sources of the dependencies against `.deny.toml`.
pub(super) fn dependencies() -> anyhow::Result<Verdict> {
    let mut deny = match tools::cargo_deny() {
        Ok(binary) => Command::new(binary),
        Err(error) => return Ok(Verdict::NotRun(format!("{error:#}"))),
    };
    // The check reads crates that no build has needed yet. This uses the network only for those.
    process::output(cargo(&["fetch", "--locked"]))?;
    deny.args(["--locked", "--offline", "check", "--deny=warnings"]);
    deny.args(["licenses", "bans", "sources"]);
    deny.current_dir(root());
    process::run(deny)?;
    Ok(Verdict::Passed)
}
