//! Delegation tokens, one in the snapshots and one in the logs. They last for a century.

use std::collections::BTreeMap;
use std::fs;

use anyhow::ensure;
use dmq_harness::kafka::differential::Caller;
use dmq_harness::local::{Quorum, QuorumOptions};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::{CreateDelegationTokenRequest, RenewDelegationTokenRequest};

use super::Release;

pub(super) const IN_SNAPSHOT: &str = "in-snapshot";
pub(super) const IN_LOG: &str = "in-log";

const KEY_FILE: &str = "token-key.txt";
/// Has the HMAC of each owner's token, in hexadecimal.
const FILE: &str = "tokens.json";
const CENTURY_MS: &str = "3155760000000";

pub(super) fn configure(release: Release, options: QuorumOptions) -> QuorumOptions {
    let key = release.golden(KEY_FILE);
    options
        .with("kafka.tokens.secret-key-file", key.to_string_lossy())
        .with("kafka.tokens.expiry-time-ms", CENTURY_MS)
        .with("kafka.tokens.max-lifetime-ms", CENTURY_MS)
}

/// Writes the key, which the nodes need to start.
pub(super) fn prepare(release: Release) -> anyhow::Result<()> {
    fs::write(release.golden(KEY_FILE), "only-a-test\n")?;
    Ok(fs::write(release.golden(FILE), "{}")?)
}

pub(super) async fn issue(
    release: Release,
    quorum: &mut Quorum,
    owner: &'static str,
) -> anyhow::Result<()> {
    let mut connection = quorum.kafka_connection().await?;
    let request = CreateDelegationTokenRequest::default();
    let token = Caller::user(owner)
        .forward(&mut connection, &request, 3)
        .await?;
    ensure!(token.error_code == 0, "{token:?}");
    let mut hmacs = recorded(release)?;
    hmacs.insert(owner.to_owned(), hex::encode(token.hmac));
    let text = serde_json::to_string_pretty(&hmacs)? + "\n";
    Ok(fs::write(release.golden(FILE), text)?)
}

/// Checks that each recorded token can be renewed, and only by its owner.
pub(super) async fn renew_all(release: Release, quorum: &mut Quorum) -> anyhow::Result<()> {
    let hmacs = recorded(release)?;
    let mut connection = quorum.kafka_connection().await?;
    let mismatch = ResponseError::DelegationTokenOwnerMismatch.code();
    for owner in [IN_SNAPSHOT, IN_LOG] {
        let hmac = hex::decode(&hmacs[owner])?;
        let request = RenewDelegationTokenRequest::default().with_hmac(hmac.into());
        for (user, code) in [("other", mismatch), (owner, 0)] {
            let response = Caller::user(user)
                .forward(&mut connection, &request, 2)
                .await?;
            ensure!(response.error_code == code, "{user}: {response:?}");
        }
    }
    Ok(())
}

fn recorded(release: Release) -> anyhow::Result<BTreeMap<String, String>> {
    let text = fs::read_to_string(release.golden(FILE))?;
    Ok(serde_json::from_str(&text)?)
}
