//! Data-driven tests in the style of etcd-io/raft. Each `testdata/*.txt` file lists commands and
//! their expected output; see `testdata/README.md` for the syntax.
#![allow(
    clippy::unwrap_used,
    clippy::panic,
    reason = "a scenario that cannot be read or run must fail the test"
)]

mod scenario;

use std::fs;
use std::path::PathBuf;

#[test]
fn scenario_output_is_up_to_date() {
    let mut files = files();
    files.sort();
    let mismatches: Vec<String> = files
        .iter()
        .filter_map(|file| dmq_golden::mismatch(file, &scenario::script::replay(file)))
        .collect();
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n"));
    assert!(files.len() >= 25, "only {} scenarios found", files.len());
}

fn files() -> Vec<PathBuf> {
    let directory = std::path::absolute("testdata").unwrap();
    let entries = fs::read_dir(directory)
        .unwrap()
        .map(|entry| entry.unwrap().path());
    entries
        .filter(|path| path.extension().is_some_and(|ext| ext == "txt"))
        .collect()
}
