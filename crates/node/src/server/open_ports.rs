//! Warns at startup about unprotected ports that other machines can reach.

use dmq_runtime::config::{Config, KafkaConfig};

pub(super) fn warn(config: &Config) {
    let address = config.server.host;
    if config
        .kafka
        .as_ref()
        .is_some_and(KafkaConfig::exposes_passwords)
    {
        tracing::warn!(%address, "the Kafka port accepts SASL PLAIN without TLS, so passwords can be intercepted; set \
             `tls.kafka.mode` to `required`");
    }
    if !config.listens_beyond_loopback() {
        return;
    }
    if config.accounts_file.is_none() {
        tracing::warn!(%address, "REST authentication is disabled, so any client can read and write; see \
             docs/guides/secure.md");
    } else if !config
        .server_tls
        .as_ref()
        .is_some_and(|tls| tls.is_required)
    {
        tracing::warn!(%address, "the REST port accepts plaintext, so tokens can be intercepted");
    }
    if config.java.is_some() && config.accounts_file.is_some() {
        tracing::warn!(%address, "the Java broker routes do not require an account; see docs/guides/java-brokers.md");
    }
    if let Some(kafka) = &config.kafka
        && !kafka.authenticates_clients()
    {
        let problem = if kafka.tls.as_ref().is_some_and(|tls| tls.is_required) {
            "requires neither client certificates nor SASL"
        } else {
            "accepts plaintext"
        };
        tracing::warn!(%address, "the Kafka port {problem}, so anyone who can reach it can change topics and read \
             sensitive configs, unless ACLs prevent it; see docs/guides/secure-kafka.md");
    }
    if !config.peer_tls.as_ref().is_some_and(|tls| tls.is_required) {
        let peers = "TLS is not required on the peer port, so anyone who can reach it has full control; \
             see docs/guides/secure.md";
        tracing::warn!(%address, "{peers}");
    }
}
