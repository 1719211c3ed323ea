//! `compat.dmq-java`. The tests are in `requests` and `failures`. They use Java-style requests
//! (`wire`), a fake broker (`broker`), JWTs (`token`) and expected bodies (`golden`).

mod broker;
mod failures;
mod golden;
mod requests;
mod token;
mod wire;

use dmq_harness::local::{Quorum, QuorumOptions};
use serde_json::{Value, json};
use tempfile::TempDir;

use self::broker::Broker;

const USERS: &str = "users:
- {username: root, password: root-word, roles: [ADMIN]}
- {username: writer, password: writer-word, roles: [PRODUCER]}
- {username: reader, password: reader-word, roles: [CONSUMER]}
";

/// The services and users files that `compat.dmq-java` needs.
pub(crate) struct Files(pub(crate) TempDir);

impl Files {
    pub(crate) fn new(brokers: &[&Broker]) -> anyhow::Result<Self> {
        let files = Self(tempfile::tempdir()?);
        std::fs::write(files.path("users.yaml"), USERS)?;
        files.list(brokers)?;
        Ok(files)
    }

    /// Atomically replaces `services.json` with one that lists these brokers.
    pub(crate) fn list(&self, brokers: &[&Broker]) -> anyhow::Result<()> {
        let entry = |Broker { id, port, .. }: &Broker| {
            let url = format!("http://127.0.0.1:{port}");
            json!({"id": id, "host": "127.0.0.1", "port": port, "url": url})
        };
        let listed: Value = brokers.iter().map(|broker| entry(broker)).collect();
        let services = json!({
            "services": {"metadata-services": [], "storage-services": listed},
            "jwt": {"secret": token::SECRET, "algorithm": "HS256", "access-token-expiry-seconds": 900},
        });
        std::fs::write(self.path("next.json"), services.to_string())?;
        Ok(std::fs::rename(
            self.path("next.json"),
            self.path("services.json"),
        )?)
    }

    /// Returns options with a long session timeout, so that brokers are fenced only when a test
    /// asks.
    pub(crate) fn options(&self, nodes: u32) -> QuorumOptions {
        self.options_with_session(nodes, 3_600_000)
    }

    fn options_with_session(&self, nodes: u32, timeout_ms: u32) -> QuorumOptions {
        QuorumOptions::of(nodes)
            .with("compat.dmq-java", "true")
            .with("compat.services-file", self.path("services.json"))
            .with("compat.users-file", self.path("users.yaml"))
            .with("broker.session-timeout-ms", timeout_ms.to_string())
    }

    fn path(&self, name: &str) -> String {
        self.0.path().join(name).display().to_string()
    }
}

/// Returns the URL that a node advertises to clients.
pub(crate) fn url(quorum: &mut Quorum, node: u32) -> anyhow::Result<String> {
    Ok(format!("http://127.0.0.1:{}", quorum.node(node)?.rest_port))
}
