//! Compiles the Rust examples of the manual. Programs that follow them must keep compiling, so an
//! example that a release has shown stays here unchanged until the next release has been published.
#![allow(clippy::unwrap_used, reason = "test code")]

use std::fs;
use std::path::Path;

use dmq_api::client::{ChangePosition, Client, ClientError};
use dmq_api::rest::changes::ChangedRow;

/// Stands for the reader's own copy of the metadata.
trait Mirror {
    fn load(&mut self, rows: &[ChangedRow]);
    fn apply(&mut self, rows: &[ChangedRow], position: &ChangePosition);
}

/// From `reference/change-stream.md`, as released in 0.6.0.
#[rustfmt::skip]
#[expect(dead_code, reason = "the examples are only compiled")]
async fn follow_changes(
    client: &Client,
    node: &str,
    mirror: &mut impl Mirror,
) -> Result<(), ClientError> {
    let snapshot = client.state().await?.body;
    mirror.load(&snapshot.changes);
    let mut stream = client.changes_of(node, ChangePosition::of(&snapshot)).await?;
    while let Some(event) = stream.next().await? {
        // Pass the stored position to `changes_of` to resume on any node.
        mirror.apply(&event.changes, stream.position());
    }
    Ok(())
}

#[test]
fn rust_examples_of_the_manual_compile() {
    let compiled = without_indentation(include_str!("manual_examples.rs"));
    let examples = examples_in(Path::new("../../docs"));
    assert!(!examples.is_empty());
    for example in examples {
        assert!(
            compiled.contains(&without_indentation(&example)),
            "add this example to {}:\n{example}",
            file!()
        );
    }
}

/// Returns the Rust code blocks of a page, or of all pages under a directory.
fn examples_in(path: &Path) -> Vec<String> {
    if path.is_dir() {
        let entries = fs::read_dir(path).unwrap();
        return entries
            .flat_map(|entry| examples_in(&entry.unwrap().path()))
            .collect();
    }
    if path.extension().is_none_or(|extension| extension != "md") {
        return Vec::new();
    }
    let page = fs::read_to_string(path).unwrap();
    let blocks = page.split("```rust\n").skip(1);
    blocks
        .map(|rest| rest.split_once("```").unwrap().0.to_owned())
        .collect()
}

fn without_indentation(code: &str) -> String {
    let lines: Vec<&str> = code.trim().lines().map(str::trim).collect();
    lines.join("\n")
}
