//! Checks that generated files are up to date: the OpenAPI document, CRDs, protobuf code and
//! charts.

use super::{Verdict, verdict};
use crate::charts;
use crate::generated::{all, is_stored};

pub(super) fn check() -> anyhow::Result<Verdict> {
    let mut drifted = Vec::new();
    for generated in all() {
        if !is_stored(generated.file, &(generated.generate)()?) {
            drifted.push((generated.file.to_owned(), generated.command));
        }
    }
    drifted.extend(charts::drifted()?.into_iter().map(|file| (file, "charts")));
    let finding =
        |(file, command)| format!("{file} is out of date; run `cargo xtask {command} --write`");
    let findings: Vec<String> = drifted.into_iter().map(finding).collect();
    Ok(verdict(&findings))
}
