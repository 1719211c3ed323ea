//! Sample data for tests of user-facing output.

use std::path::Path;

use dmq_api::rest::security::fingerprint;
use serde_json::{Value, json};

use super::{Quorum, QuorumOptions, start_fake_brokers};

/// The token for [`reader_account`].
pub const READER_TOKEN: &str = "r3ader-token";

impl Quorum {
    /// Starts a quorum with brokers 101 to 103 and the topics `audit`, `orders` and `sessions`.
    pub async fn with_sample_data(options: QuorumOptions) -> anyhow::Result<Self> {
        let mut quorum = Self::start(&options.with("broker.session-timeout-ms", "3600000")).await?;
        let controller = quorum.controller().await?;
        start_fake_brokers(&quorum.rest(controller)?).await?;
        for (name, assignments) in [
            ("audit", json!([[101, 102]])),
            ("orders", json!([[101, 102], [102, 103], [103, 101]])),
            ("sessions", json!([[101], [103]])),
        ] {
            quorum
                .post(
                    "/topics",
                    &json!({"topicName": name, "assignments": assignments}),
                )
                .await?;
        }
        Ok(quorum)
    }

    /// Fences broker 103, which takes `sessions:1` offline and leaves `orders:1` and `orders:2`
    /// under-replicated.
    pub async fn fence_broker(&mut self) -> anyhow::Result<()> {
        let controller = self.controller().await?;
        let epoch = self
            .rest(controller)?
            .get("/brokers/103")
            .await?
            .number("brokerEpoch")?;
        let heartbeat = json!({"brokerEpoch": epoch, "wantFence": true});
        let response = self.post("/brokers/103/heartbeat", &heartbeat).await?;
        anyhow::ensure!(response["isFenced"] == true, "{response}");
        Ok(())
    }

    /// Sends a POST request to the current controller and fails unless it succeeds.
    pub async fn post(&self, path: &str, body: &Value) -> anyhow::Result<Value> {
        let urls = self
            .rest_ports()
            .into_iter()
            .map(|port| format!("http://127.0.0.1:{port}"));
        let client = dmq_api::client::Client::new(urls)?.with_deadline(super::WAIT_TIMEOUT);
        Ok(client
            .write(reqwest::Method::POST, path, Some(body))
            .await?
            .body)
    }
}

/// Writes an `auth.file` with a single reader account to `dir` and returns its path.
pub fn reader_account(dir: &Path) -> anyhow::Result<String> {
    let (file, hash) = (
        dir.join("accounts.yaml"),
        fingerprint(READER_TOKEN.as_bytes()),
    );
    std::fs::write(
        &file,
        format!("accounts: [{{name: viewer, role: reader, tokens: ['sha256:{hash}']}}]"),
    )?;
    Ok(file.display().to_string())
}
