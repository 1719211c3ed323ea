//! Runs Apache Kafka's own integration tests, with real nodes in place of the KRaft controllers.
//! The harness is in Java, and is described in `docs/development/conformance.md`.

use std::path::Path;
use std::process::Command;

use anyhow::ensure;

#[test]
#[ignore = "needs Kafka's tests and namespaces: cargo xtask test conformance"]
fn kafka_tests_pass_unless_they_are_listed() -> anyhow::Result<()> {
    let tests = std::env::var("DMQ_CONFORMANCE_TESTS").unwrap_or_else(|_| "short".to_owned());
    let status = Command::new("bash")
        .arg("conformance/run.sh")
        .arg(Path::new(env!("CARGO_TARGET_TMPDIR")).join("conformance"))
        .args(tests.split_whitespace())
        .status()?;
    ensure!(status.success(), "the harness failed ({status}); see above");
    Ok(())
}
