//! `cargo xtask fix` fixes what `lint` reports where it can, and regenerates all generated files.

use std::process::Command;

use crate::check::Component;
use crate::generated::{PROTOBUF, all};
use crate::workspace::cargo;
use crate::{charts, process};

/// Selects the tests that generate files. `dmq-golden` requires it in their names.
const GENERATORS: &str = "up_to_date";

/// Applies Clippy's suggestions, formats the code and regenerates the generated files.
pub(crate) fn fix() -> anyhow::Result<()> {
    if Component::Clippy.is_installed() {
        let mut clippy = cargo(&["clippy", "--workspace", "--all-targets"]);
        clippy.args([crate::bench::SERVER_FEATURES, PROTOBUF]);
        clippy.args(["--fix", "--allow-dirty"]);
        process::run(clippy)?;
    }
    if Component::Rustfmt.is_installed() {
        process::run(cargo(&["fmt", "--all"]))?;
    }
    for generated in all() {
        generated.run(true)?;
    }
    charts::regenerate()?;
    run_generating_tests()
}

/// Updates the tables in the manual and the expected output of tests. They depend on the other
/// generated files, so they come last.
fn run_generating_tests() -> anyhow::Result<()> {
    let mut unit_tests = cargo(&["test", "--workspace", "--exclude=dmq-tests"]);
    unit_tests.args(["--quiet", "--", GENERATORS]);
    // This suite installs Helm.
    let mut chart_tests = Command::new(std::env::current_exe()?);
    chart_tests.args(["test", "chart", "--", GENERATORS]);
    for mut tests in [unit_tests, chart_tests] {
        tests.env("DMQ_WRITE", "1");
        process::run(tests)?;
    }
    Ok(())
}
