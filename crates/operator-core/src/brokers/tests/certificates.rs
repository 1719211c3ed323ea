//! Tests of renewals, and of the condition `BrokerCertificateValid`.

use dmq_crd::names::annotation;

use super::*;
use crate::observed::{Bundle, Certificate};

const DAY: i64 = 86_400;

fn valid_for(days: i64) -> Certificate {
    Certificate {
        fingerprint: String::new(),
        not_before: at(0).0,
        not_after: at(days * DAY).0,
        names: BTreeSet::new(),
    }
}

/// Takes when each version was replaced, and its deadline.
fn versions(all: &[(i64, i64)]) -> EarlierVersions {
    let mut earlier = EarlierVersions::default();
    for (replaced_at, deadline) in all {
        earlier.push(at(*replaced_at).0, Some(at(*deadline).0));
    }
    earlier
}

fn listener(days: i64, earlier: EarlierVersions) -> BrokerSecrets {
    let listener = ListenerCertificate {
        copy: Some(valid_for(days)),
        earlier,
        ..ListenerCertificate::default()
    };
    BrokerSecrets {
        listener: Some(listener),
        ..BrokerSecrets::default()
    }
}

fn client(days: i64, earlier: EarlierVersions) -> BrokerSecrets {
    let bundle = Bundle {
        leaf: valid_for(days),
        signer: valid_for(3_650),
        authorities: ["ca".to_owned()].into(),
        limiting_ca: None,
    };
    let secret = "meta-kafka".to_owned();
    BrokerSecrets {
        client: Some(ClientCertificate {
            secret,
            bundle,
            earlier,
        }),
        ..BrokerSecrets::default()
    }
}

/// Returns brokers that mount the Secret `meta-kafka`, and whose pods were created at these times.
fn created_at(times: [i64; 3], secrets: BrokerSecrets) -> ObservedBrokers {
    let mut observed = healthy();
    for (id, created) in times.into_iter().enumerate() {
        let pod = observed.pod(id);
        pod.metadata.creation_timestamp = Some(at(created));
        let volume = match id {
            0 => json!({"projected": {"sources": [{"secret": {"name": "meta-kafka"}}]}}),
            _ => json!({"secret": {"secretName": "meta-kafka"}}),
        };
        pod.spec.as_mut().unwrap().volumes = serde_json::from_value(json!([volume])).unwrap();
    }
    observed.set_secrets(secrets, at(0).0);
    observed
}

fn reason(observed: &ObservedBrokers, now: i64) -> String {
    let (status, reason, _) = observed.certificate_verdict(at(now).0).unwrap();
    format!("{status} {reason}")
}

#[test]
fn renewal_replaces_each_older_pod_once_it_is_ready() {
    for secrets in [listener, client] {
        assert_eq!(
            created_at([50, 105, 111], secrets(90, versions(&[]))).next(),
            "wait"
        );
        let renewed = secrets(90, versions(&[(100, 300)]));
        let mut observed = created_at([50, 105, 111], renewed.clone());
        assert_eq!(
            [105, 111].map(|now| observed.have_certificates_for_new_pods(at(now).0)),
            [false, true]
        );
        assert_eq!((observed.outdated.len(), &*observed.next()), (2, "evict 1"));
        assert_eq!(reason(&observed, 200), "False CertificateRenewing");
        assert_eq!(reason(&observed, 300), "False CertificateExpired");
        assert_eq!(
            reason(&created_at([111; 3], renewed.clone()), 300),
            "True AsExpected"
        );

        observed.outdated.clear();
        observed.fence(0);
        observed.pod(0).status = None;
        observed.set_secrets(renewed, at(299).0);
        assert_eq!(observed.next(), "wait");
    }
}

/// Returns fenced brokers, after a certificate expired at 300 and was renewed at 400. The first is
/// not Ready, and its container started at `start`.
fn renewed_too_late(
    secrets: fn(i64, EarlierVersions) -> BrokerSecrets,
    start: i64,
) -> ObservedBrokers {
    let mut observed = created_at([350, 50, 50], BrokerSecrets::default());
    (0..3).for_each(|id| observed.fence(id));
    let status = observed.pod(0).status.as_mut().unwrap();
    status.conditions = None;
    let container = &mut status.container_statuses.as_mut().unwrap()[0];
    let running = json!({"running": {"startedAt": at(start)}});
    container.state = serde_json::from_value(running).unwrap();
    observed.set_secrets(secrets(90, versions(&[(400, 300)])), at(420).0);
    observed
}

/// Such a pod never becomes Ready, and would look like a bad update that holds back the others.
#[test]
fn pod_that_started_with_an_expired_certificate_is_replaced_with_the_others() {
    let mut observed = renewed_too_late(client, 350);
    for id in 0..3 {
        assert_eq!(observed.next(), format!("delete {id}"));
        observed.pod(id).metadata.deletion_timestamp = Some(at(420));
    }
}

#[test]
fn late_renewal_interrupts_no_recovery_that_can_finish() {
    // This container has loaded the new certificate.
    assert_eq!(renewed_too_late(client, 415).next(), "wait");
    // A broker becomes Ready without its certificate for clients.
    assert_eq!(renewed_too_late(listener, 350).next(), "wait");
}

#[test]
fn deadline_is_that_of_the_version_that_each_pod_has_loaded() {
    let earlier = versions(&[(100, 9_000), (200, 500), (300, 600)]);
    for (times, deadline) in [
        ([50, 50, 50], 9_000),
        ([50, 150, 250], 500),
        ([250, 350, 350], 600),
        ([350, 350, 350], DAY),
    ] {
        let observed = created_at(times, client(1, earlier.clone()));
        assert_eq!(observed.certificate_deadline(), Some(at(deadline).0));
    }
    let many: Vec<_> = (1..100).map(|it| (100 * it, 100 * it + 50)).collect();
    assert!(json!(versions(&many)).to_string().len() < 1_000);
    let observed = created_at([0; 3], client(1, versions(&many)));
    assert_eq!(observed.certificate_deadline(), Some(at(150).0));
}

#[test]
fn second_renewal_does_not_delay_the_pod_that_has_missed_the_first() {
    let earlier = versions(&[(100, 500), (200, 600)]);
    assert_eq!(
        created_at([0, 150, 150], client(1, earlier)).next(),
        "evict 0"
    );
}

#[test]
fn pods_that_have_not_opted_in_get_a_deadline_and_no_restart() {
    let mut observed = created_at([50; 3], BrokerSecrets::default());
    for id in 0..3 {
        (observed.pod(id).metadata.labels.as_mut().unwrap()).remove(label::SAFE_STOP);
    }
    observed.set_secrets(client(90, versions(&[(100, 30 * DAY)])), at(DAY).0);
    assert!(observed.outdated.is_empty());
    assert_eq!(reason(&observed, DAY), "True AsExpected");
    assert_eq!(reason(&observed, 20 * DAY), "False CertificateExpiring");
    let (_, _, message) = observed.certificate_verdict(at(20 * DAY).0).unwrap();
    assert!(
        message.contains("1970-01-31T00:00:00Z") && message.contains("kafka-0"),
        "{message}"
    );
}

#[test]
fn change_by_an_earlier_release_outdates_the_pods_from_before_it() {
    for (changed_at, outdated) in [(3, 0), (100, 2)] {
        let annotations = json!({annotation::CHANGED_AT: at(changed_at)});
        let secret = json!({"creationTimestamp": at(2), "annotations": annotations});
        let earlier = EarlierVersions::of(&serde_json::from_value(secret).unwrap());
        let observed = created_at([0, 0, 200], client(90, earlier));
        assert_eq!(observed.outdated.len(), outdated);
    }
}

#[test]
fn certificate_or_its_ca_is_reported_before_it_expires() {
    for (lifetime, day, expected) in [
        (90, 75, "True AsExpected"),
        (90, 77, "False CertificateExpiring"),
        (10, 7, "True AsExpected"),
        (10, 9, "False CertificateExpiring"),
        (10, 10, "False CertificateExpired"),
    ] {
        let mut of_ca = client(1_000, versions(&[]));
        of_ca.client.as_mut().unwrap().bundle.limiting_ca = Some(at(0).0..at(lifetime * DAY).0);
        let both = BrokerSecrets {
            listener: listener(1_000, versions(&[])).listener,
            ..client(lifetime, versions(&[]))
        };
        for secrets in [listener(lifetime, versions(&[])), of_ca, both] {
            assert_eq!(reason(&created_at([0; 3], secrets), day * DAY), expected);
        }
    }
}

#[test]
fn invalid_source_blocks_updates_only_if_it_has_no_copy() {
    for copy in [Some(valid_for(90)), None] {
        let mut observed = healthy();
        let certificate = observed
            .secrets
            .listener
            .insert(ListenerCertificate::default());
        certificate.rejection = Some("bad".to_owned());
        certificate.copy.clone_from(&copy);
        assert_eq!(reason(&observed, 1), "False CertificateUnusable");
        assert_eq!(
            observed.have_certificates_for_new_pods(at(1).0),
            copy.is_some()
        );
        observed
            .secrets
            .listener
            .as_mut()
            .unwrap()
            .is_from_other_source = true;
        assert!(!observed.have_certificates_for_new_pods(at(1).0));
    }
    let without_copy =
        |it: &mut ObservedBrokers| it.secrets.listener = Some(ListenerCertificate::default());
    check(without_copy, "no certificate", &[], "wait");
}

#[test]
fn no_broker_is_stopped_for_an_expired_certificate() {
    let observed = created_at([0; 3], client(1, versions(&[(100, 90 * DAY)])));
    let obstacle = Stops::decide(&observed, at(DAY).0).obstacle.unwrap();
    assert!(obstacle.contains("expired certificate"), "{obstacle}");
    assert!(!observed.have_certificates_for_new_pods(at(DAY).0));
}

#[test]
fn cas_count_as_loaded_only_if_every_broker_is_known_to_have_them() {
    let secrets = client(90, versions(&[(100, 300)]));
    assert_eq!(
        created_at([200, 200, 50], secrets.clone()).authorities_of_all(),
        None
    );
    let mut observed = created_at([200; 3], secrets);
    assert!(observed.authorities_of_all().unwrap().contains("ca"));
    observed.pod(1).spec.as_mut().unwrap().volumes = None;
    assert_eq!(observed.authorities_of_all(), None);
}

#[test]
fn changed_password_blocks_every_stop() {
    for (current, obstacle, next) in [
        ("aaaa", "", "evict 2"),
        ("bbbb", "since pod kafka-1", "wait"),
    ] {
        let change = |it: &mut ObservedBrokers| {
            let annotations = [(annotation::CREDENTIALS.to_owned(), "aaaa".to_owned())];
            it.pod(1).metadata.annotations = Some(annotations.into());
            it.secrets.credentials = Some(current.to_owned());
        };
        check(change, obstacle, &[], next);
    }
}

#[test]
fn rejected_certificate_is_named_as_the_cause() {
    let mut observed = healthy();
    for id in 0..2_u32 {
        observed.fence(id);
        let running = json!([{"type": "ContainersReady", "status": "True"}]);
        let status = json!({"podIPs": [{"ip": format!("10.0.0.{id}")}], "conditions": running});
        observed.pod(id as usize).status = serde_json::from_value(status).unwrap();
    }
    let finding = FindingKind::TlsRejected.finding("its certificate has expired", "");
    observed.view().health.warnings = vec![finding.about("client", "10.0.0.1")];
    let notes = observed.report(&[]);
    assert!(notes[0].contains("sends no heartbeats"), "{notes:?}");
    assert!(
        notes[1].contains("is fenced: its certificate has expired."),
        "{notes:?}"
    );
    let finding = FindingKind::KafkaVersion.finding("its Kafka is too old", "");
    observed.view().health.warnings = vec![finding.about("broker", 0)];
    let notes = observed.report(&[]);
    assert!(notes[0].contains("its Kafka is too old"), "{notes:?}");
}
