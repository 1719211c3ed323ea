//! Tests of renewals, and of the condition `BrokerCertificateValid`.

use super::*;
use crate::observed::Certificate;

const DAY: i64 = 86_400;

fn valid_for(days: i64) -> ListenerCertificate {
    ListenerCertificate {
        copy: Some(Certificate {
            fingerprint: String::new(),
            not_before: at(0).0,
            not_after: at(days * DAY).0,
            names: BTreeSet::new(),
        }),
        ..ListenerCertificate::default()
    }
}

fn reason(certificate: &ListenerCertificate, observed: &ObservedBrokers, now: i64) -> String {
    let (status, reason, _) = certificate.verdict(observed, at(now).0);
    format!("{status} {reason}")
}

#[test]
fn renewal_replaces_each_older_pod_once_it_is_ready() {
    let mut observed = healthy();
    for (id, created) in [50, 105, 111].into_iter().enumerate() {
        observed.pod(id).metadata.creation_timestamp = Some(at(created));
    }
    let mut certificate = valid_for(90);
    observed.set_certificate(certificate.clone());
    assert_eq!(observed.next(), "wait");

    certificate.renewed_at = Some(at(100).0);
    assert_eq!(
        [105, 111].map(|now| certificate.is_ready_for_pods(at(now).0)),
        [false, true]
    );
    let mut recovering = observed.clone();
    observed.set_certificate(certificate.clone());
    assert_eq!((observed.outdated.len(), &*observed.next()), (2, "evict 1"));
    assert_eq!(
        reason(&certificate, &observed, 200),
        "False CertificateRenewing"
    );
    certificate.previous_expiry = Some(at(150).0);
    assert_eq!(
        reason(&certificate, &observed, 200),
        "False CertificateExpired"
    );
    assert_eq!(reason(&certificate, &healthy(), 200), "True AsExpected");

    recovering.fence(0);
    recovering.pod(0).status = None;
    recovering.set_certificate(certificate);
    assert_eq!(recovering.next(), "wait");
}

#[test]
fn certificate_is_reported_before_it_expires() {
    for (lifetime, day, expected) in [
        (90, 75, "True AsExpected"),
        (90, 77, "False CertificateExpiring"),
        (10, 7, "True AsExpected"),
        (10, 9, "False CertificateExpiring"),
        (10, 10, "False CertificateExpired"),
    ] {
        assert_eq!(
            reason(&valid_for(lifetime), &healthy(), day * DAY),
            expected
        );
    }
}

#[test]
fn invalid_source_blocks_updates_only_if_it_has_no_copy() {
    for mut certificate in [valid_for(90), ListenerCertificate::default()] {
        certificate.rejection = Some("bad".to_owned());
        assert_eq!(
            reason(&certificate, &healthy(), 1),
            "False CertificateUnusable"
        );
        assert_eq!(
            certificate.is_ready_for_pods(at(1).0),
            certificate.copy.is_some()
        );
        certificate.is_from_other_source = true;
        assert!(!certificate.is_ready_for_pods(at(1).0));
    }
    let without_copy =
        |it: &mut ObservedBrokers| it.set_certificate(ListenerCertificate::default());
    check(without_copy, "no certificate", &[], "wait");
}
