//! Follows the guides for hosts with real brokers, and tries every port without credentials.

#[path = "../tour/guides/walk.rs"]
mod walk;

use dmq_harness::kafka::Distribution;

use self::walk::Walk;

/// Also adds a broker and nodes, and renews the certificates.
#[test]
#[ignore = "needs Kafka, curl, jq, openssl and systemd: cargo xtask test kafka"]
fn provisioned_cluster_serves_only_clients_with_credentials() -> anyhow::Result<()> {
    Walk {
        guides: &[
            "install",
            "kafka-brokers",
            "scale",
            "secure",
            "secure-kafka",
        ],
        is_open: false,
        java: Some(Distribution::newest()?.java()),
    }
    .follow()
}

#[test]
#[ignore = "needs Kafka, curl, jq, openssl and systemd: cargo xtask test kafka"]
fn open_cluster_is_secured_without_denying_a_follower() -> anyhow::Result<()> {
    Walk {
        guides: &["upgrade", "secure"],
        is_open: true,
        java: Some(Distribution::newest()?.java()),
    }
    .follow()
}
