//! Keeps the operator's table in the metrics reference in sync with its registry.

#[path = "../../../../../runtime/src/metrics/tests/page.rs"]
mod page;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use dmq_crd::condition::{BACKUP_HEALTHY, BROKERS_SAFE_TO_STOP, CERTIFICATES_VALID};
use dmq_crd::status::OperationType;
use dmq_crd::{Certificates, DmqMetadataClusterStatus, TlsPort};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use serde_json::json;

use crate::context::metrics::Metrics;
use crate::key::Key;
use crate::observed::{Bundle, Certificate, PortSecrets, Security, Source};

#[test]
fn table_of_metrics_is_up_to_date() {
    // Every metric needs a sample, which is what reveals its labels.
    let metrics = Metrics::default();
    metrics.record_reconcile(Duration::ZERO, Some("conflict"));
    metrics.record_action("apply");
    metrics.record_request(Some(200));
    metrics.operation_ended(OperationType::Restart, Duration::ZERO);
    let key = Key {
        namespace: "default".to_owned(),
        name: "meta".to_owned(),
    };
    let status = DmqMetadataClusterStatus {
        conditions: [BACKUP_HEALTHY, BROKERS_SAFE_TO_STOP, CERTIFICATES_VALID]
            .map(condition)
            .into(),
        ..DmqMetadataClusterStatus::default()
    };
    metrics.show(&key, &status);
    metrics.entities.show(&key, "DmqTopic", 0);
    metrics.show_backups(&key, Some(&status));
    metrics.certificates.show(&key, &peer_tls(), &status);
    (metrics.certificates).show_broker_deadline(&key, Some(Timestamp::UNIX_EPOCH));
    page::check("operator", &metrics.registry);
}

fn condition(name: &str) -> Condition {
    let condition = json!({
        "type": name,
        "status": "True",
        "reason": "AsExpected",
        "message": "",
        "lastTransitionTime": "2026-01-01T00:00:00Z",
    });
    serde_json::from_value(condition).unwrap()
}

/// Returns a peer certificate that the operator manages, so that it has a renewal time.
fn peer_tls() -> Security {
    let certificate = Certificate {
        fingerprint: String::new(),
        not_before: Timestamp::from_second(1_800_000_000).unwrap(),
        not_after: Timestamp::from_second(1_900_000_000).unwrap(),
        names: BTreeSet::new(),
    };
    let secrets = PortSecrets {
        spec: Certificates::default(),
        names: BTreeSet::new(),
        source: Source::Own(None),
        needs_request: false,
        unissued: None,
        outliving: Vec::new(),
        mounted: Some(Bundle {
            limiting_ca: None,
            leaf: certificate.clone(),
            signer: certificate,
            authorities: BTreeSet::new(),
        }),
        published: None,
    };
    Security {
        ports: BTreeMap::from([(TlsPort::Peers, secrets)]),
        ..Security::default()
    }
}
