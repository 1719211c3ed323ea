//! Checks that generated files are up to date: the OpenAPI document, CRDs, protobuf code and
//! charts.

use super::{Verdict, verdict};
use crate::charts;
use crate::generated::{all, is_stored};

pub(super) fn check() -> anyhow::Result<Verdict> {
    let mut drifted = Vec::new();
    for generated in all() {
        if !is_stored(generated.file, &(generated.generate)()?) {
            drifted.push(generated.file.to_owned());
        }
    }
    drifted.extend(charts::drifted()?);
    let finding = |file| format!("{file} is out of date; run `cargo xtask fix`");
    let findings: Vec<String> = drifted.into_iter().map(finding).collect();
    Ok(verdict(&findings))
}
