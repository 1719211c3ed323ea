//! Tests that Kafka brokers, which read their certificates only at startup, stay connected.

use std::sync::Arc;

use dmq_api::rest::security::TlsMode;
use dmq_crd::TlsPort::Kafka;
use jiff::SignedDuration;
use proptest::collection::vec;
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};

use super::condition;
use super::model::TlsModel;
use crate::observed::{Bundle, OutlivingCertificate, Protection, Source};
use crate::plan::{Action, SecretChange, broker_restart_deadline, plan};

fn with_kafka(spec: &str) -> TlsModel {
    let mut quorum = TlsModel::plain();
    quorum.ask_for_kafka(spec);
    quorum.settle();
    quorum
}

/// Returns what a broker that starts now would load.
fn start_broker(quorum: &TlsModel) -> Bundle {
    quorum.observed.security.kafka.published.clone().unwrap()
}

fn connects(quorum: &mut TlsModel, broker: &Bundle) -> bool {
    let (nodes, now) = (quorum.mounted(Kafka), quorum.observed.now);
    let accepts = |one: &Bundle, other: &Bundle| {
        one.authorities.contains(&other.signer.fingerprint)
            && now < other.leaf.not_after.min(other.signer.not_after)
    };
    accepts(&nodes, broker) && accepts(broker, &nodes)
}

/// Lets an external source provide both certificates, from a new CA.
fn provide(quorum: &mut TlsModel, days: i32) {
    let nodes = quorum.bundle(days);
    quorum.observed.security.kafka.given = Some(Bundle {
        leaf: quorum.certificate(&nodes.signer.fingerprint, 3_650),
        ..nodes.clone()
    });
    quorum.port(Kafka).source = Source::Given(Ok(nodes));
}

fn delete_trust_secret(quorum: &mut TlsModel) {
    let kafka = &mut quorum.observed.security.kafka;
    kafka.signers.clear();
    kafka.trusted.clear();
}

#[test]
fn enabling_kafka_changes_the_template_once() {
    for (spec, mode) in [
        ("{}", TlsMode::Required),
        ("tls: {mode: Disabled}", TlsMode::Disabled),
    ] {
        let mut quorum = TlsModel::plain();
        quorum.ask_for_kafka(spec);
        let mut templates = vec![Protection::default()];
        for _ in 0..8 {
            quorum.reconcile(&[]);
            templates.extend(quorum.observed.security.template);
        }
        templates.dedup();
        let modes: Vec<_> = templates.iter().map(|template| template.kafka).collect();
        assert_eq!(modes, [None, Some(mode)]);
    }
}

#[test]
fn brokers_that_restart_when_told_stay_connected_in_any_order_of_events() {
    let config = Config {
        cases: if super::super::is_exhaustive() {
            60
        } else {
            10
        },
        failure_persistence: None,
        max_shrink_iters: 200,
        ..Config::default()
    };
    let mut runner =
        TestRunner::new_with_rng(config, TestRng::deterministic_rng(RngAlgorithm::ChaCha));
    let walked = runner.run(&vec(0..12_u8, 0..80), |events| {
        let mut quorum = with_kafka("tls: {certificateDays: 6, authorityDays: 18}");
        let mut brokers = vec![start_broker(&quorum)];
        for event in events {
            match event {
                0 => quorum.port(Kafka).source = Source::Own(None),
                1 => quorum.port(Kafka).mounted = None,
                2 => quorum.observed.security.kafka.published = None,
                3 => brokers.push(start_broker(&quorum)),
                _ => {
                    let secrets = quorum.port(Kafka).clone();
                    let deadline = broker_restart_deadline(&quorum.observed, &secrets);
                    let latest = start_broker(&quorum);
                    quorum.wait_days(1);
                    if deadline.is_some_and(|deadline| deadline <= quorum.observed.now) {
                        brokers = vec![latest];
                    }
                }
            }
            quorum.reconcile_secrets();
            assert!(brokers.iter().all(|broker| connects(&mut quorum, broker)));
        }
        Ok(())
    });
    walked.unwrap();
}

#[test]
fn ca_rotation_keeps_the_first_broker_connected_until_its_ca_expires() {
    let mut quorum = with_kafka("{}");
    let first = start_broker(&quorum);
    for day in (20..=1_820).step_by(20) {
        quorum.wait_days(20);
        quorum.reconcile_secrets();
        assert!(connects(&mut quorum, &first), "day {day}");
        let (summary, message) = condition(&quorum);
        assert_eq!(message.contains("must be restarted"), day > 1_217, "{day}");
        assert_eq!(summary == "True AsExpected", day < 1_794, "{message}");
    }
    let second = start_broker(&quorum);
    quorum.wait_days(5);
    quorum.reconcile_secrets();
    assert!(connects(&mut quorum, &second));
    assert_eq!(quorum.mounted(Kafka).authorities.len(), 1);
    assert_eq!(condition(&quorum).0, "True AsExpected");
}

#[test]
fn broker_outlasts_later_rotations_until_its_own_ca_expires() {
    let mut quorum = with_kafka("tls: {certificateDays: 6, authorityDays: 18}");
    quorum.wait_days(5);
    quorum.port(Kafka).source = Source::Own(None);
    quorum.reconcile_secrets();
    let broker = start_broker(&quorum);
    // On day 17, the nodes leave the first CA, and a third one replaces the broker's.
    for day in 6..=22 {
        quorum.wait_days(1);
        quorum.reconcile_secrets();
        assert_eq!(connects(&mut quorum, &broker), day < 22, "day {day}");
    }
}

#[test]
fn external_ca_is_served_only_once_the_old_certificate_is_about_to_expire() {
    let mut quorum = TlsModel::plain();
    quorum.ask_for_kafka("tls: {mode: Secrets}");
    provide(&mut quorum, 90);
    quorum.settle();
    let old = start_broker(&quorum);
    provide(&mut quorum, 365);
    for (days, is_old_served) in [(0, true), (88, true), (1, false)] {
        quorum.wait_days(days);
        quorum.reconcile_secrets();
        let new = start_broker(&quorum);
        assert!(new.leaf != old.leaf && connects(&mut quorum, &new));
        assert_eq!(connects(&mut quorum, &old), is_old_served);
    }
}

#[test]
fn external_ca_is_served_as_soon_as_all_brokers_trust_it() {
    let mut quorum = TlsModel::plain();
    quorum.ask_for_kafka("tls: {mode: Secrets}");
    provide(&mut quorum, 90);
    quorum.settle();
    let old = start_broker(&quorum);
    provide(&mut quorum, 365);
    quorum.reconcile_secrets();
    let new = start_broker(&quorum);
    for (loaded, is_old_served) in [(&old, true), (&new, false)] {
        quorum.observed.security.kafka.trusted_by_brokers = loaded.authorities.clone();
        quorum.reconcile_secrets();
        assert_eq!(quorum.mounted(Kafka).signer == old.signer, is_old_served);
        assert!(connects(&mut quorum, &new));
        assert_eq!(
            condition(&quorum).1.contains("must be restarted"),
            is_old_served
        );
    }
}

#[test]
fn certificate_that_outlives_its_ca_is_reissued_more_and_more_often() {
    let mut quorum = with_kafka("{}");
    let (start, day) = (quorum.observed.now, SignedDuration::from_hours(24));
    quorum.port(Kafka).outliving = vec![OutlivingCertificate {
        name: "issued".to_owned(),
        ca_lifetime: start..start + day * 90,
        attempted_at: start + day * 55,
    }];
    let reissue = Action::ChangeSecret(SecretChange::Reissue("issued".to_owned()));
    let mut days = Vec::new();
    for number in 56..90 {
        quorum.observed.now = start + day * number;
        if plan(&quorum.observed).actions.contains(&reissue) {
            quorum.port(Kafka).outliving[0].attempted_at = quorum.observed.now;
            days.push(number);
        }
    }
    assert_eq!(days, [63, 77, 84, 87, 89]);
}

#[test]
fn switch_to_an_external_source_keeps_issuing_from_the_own_ca() {
    let mut quorum = with_kafka("{}");
    let old = start_broker(&quorum);
    quorum.ask_for_kafka("tls: {mode: Secrets}");
    provide(&mut quorum, 3_650);
    for _ in 0..10 {
        quorum.wait_days(30);
        quorum.reconcile_secrets();
        let new = start_broker(&quorum);
        assert!(connects(&mut quorum, &old) && connects(&mut quorum, &new));
    }
}

#[test]
fn deleting_the_trust_secret_revokes_only_the_earlier_cas() {
    let mut quorum = with_kafka("{}");
    let leaked = start_broker(&quorum);
    delete_trust_secret(&mut quorum);
    quorum.reconcile_secrets();
    assert!(connects(&mut quorum, &leaked));
    quorum.port(Kafka).source = Source::Own(None);
    quorum.reconcile_secrets();
    let restarted = start_broker(&quorum);
    delete_trust_secret(&mut quorum);
    quorum.reconcile_secrets();
    assert!(connects(&mut quorum, &restarted));
    let trusted = quorum.mounted(Kafka).authorities;
    assert!(!trusted.contains(&leaked.signer.fingerprint));
}

#[test]
fn pods_are_notified_once_of_a_new_certificate() {
    let mut quorum = with_kafka("{}");
    quorum.wait_days(60);
    quorum.reconcile_secrets();
    let notifies = |quorum: &TlsModel| {
        let mut actions = plan(&quorum.observed).actions.into_iter();
        actions.any(|action| matches!(action, Action::RefreshSecrets { .. }))
    };
    assert!(notifies(&quorum));
    let now = quorum.observed.now;
    quorum.observed.security.notified_at = (0..3).map(|ordinal| (ordinal, now)).collect();
    quorum.wait_days(1);
    assert!(!notifies(&quorum));
}

#[test]
fn lost_secret_outdates_the_brokers_but_the_first_one_does_not() {
    let mut quorum = with_kafka("{}");
    let next = quorum.observed.security.kafka.published.take().unwrap();
    let online = serde_json::json!({
        "type": "BrokersOnline", "status": "True", "reason": "", "message": "",
        "lastTransitionTime": quorum.observed.now,
    });
    for (conditions, is_outdated) in [(vec![], false), (vec![online], true)] {
        let status = serde_json::json!({"conditions": conditions});
        Arc::make_mut(&mut quorum.observed.cluster).status =
            Some(serde_json::from_value(status).unwrap());
        let mut earlier = crate::brokers::EarlierVersions::default();
        crate::plan::record_publication(&quorum.observed, &next, &mut earlier);
        assert_eq!(
            earlier != crate::brokers::EarlierVersions::default(),
            is_outdated
        );
    }
}
