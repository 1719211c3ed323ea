//! `cargo xtask fix` automatically fixes problems that `lint` reports.

use crate::check::Component;
use crate::generated::{PROTOBUF, all};
use crate::workspace::cargo;
use crate::{charts, process};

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
    charts::regenerate()
}
