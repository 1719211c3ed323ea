//! Tests that nodes stay connected while TLS is enabled or disabled, certificates are renewed and
//! CAs are replaced.

mod kafka;
mod model;

use std::sync::Arc;

use dmq_api::rest::security::TlsMode;
use dmq_crd::TlsPort::{self, Clients, Peers};
use dmq_crd::{Auth, CertificateSource, Reason, TokenRole};
use proptest::collection::vec;
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};

use self::model::TlsModel;
use super::fixture::{Fixture, PlanExt as _};
use crate::observed::{AccountSecrets, Author, Conflict, PendingCertificate, Source};
use crate::plan::security_mode::wanted;
use crate::plan::{
    Action, Requeue, Rotation, SecretChange, certificates, plan, protection, rotation,
};
use crate::report;

const SPECS: [&str; 3] = [
    "{peers: {}, clients: {authorityNoticeSeconds: 0}}",
    "{peers: {mode: Disabled}}",
    "{clients: {authorityNoticeSeconds: 0, allowPlaintext: true}}",
];

#[test]
fn nodes_stay_connected_in_any_order_of_events() {
    let config = Config {
        cases: if super::is_exhaustive() { 300 } else { 20 },
        failure_persistence: None,
        max_shrink_iters: 200,
        ..Config::default()
    };
    let mut runner =
        TestRunner::new_with_rng(config, TestRng::deterministic_rng(RngAlgorithm::ChaCha));
    let walked = runner.run(&vec((0..20_u8, 0..3_u8), 0..150), |events| {
        let mut quorum = TlsModel::plain();
        if events.len() % 2 == 1 {
            quorum.ask_for_kafka("{}");
        }
        for (kind, which) in events {
            apply_event(&mut quorum, kind, which);
            quorum.assert_connected();
        }
        quorum.settle();
        let (observed, security) = (&quorum.observed, &quorum.observed.security);
        assert!(security.pods.values().all(|pod| *pod == wanted(observed)));
        for (port, secrets) in &security.ports {
            assert_eq!(rotation(observed, *port, secrets), Rotation::Done);
            assert_eq!(secrets.mounted.as_ref().unwrap().authorities.len(), 1);
        }
        Ok(())
    });
    walked.unwrap();
}

fn apply_event(quorum: &mut TlsModel, kind: u8, which: u8) {
    match kind {
        0 => quorum.ask(SPECS[usize::from(which)]),
        1 | 2 => {
            let source = if which == 0 {
                Source::Given(Ok(quorum.bundle(90)))
            } else {
                Source::Own(None)
            };
            if let Some(secrets) = quorum
                .observed
                .security
                .ports
                .get_mut(&TlsPort::ALL[usize::from(kind - 1)])
            {
                secrets.source = source;
            }
        }
        3..=6 => quorum.restart(which.into()),
        7..=11 => quorum.load(which.into()),
        12..=14 => drop(quorum.reconcile(&[which.into()])),
        _ => drop(quorum.reconcile(&[])),
    }
}

#[test]
fn peer_tls_is_default_only_for_new_quorums() {
    let mode = |fixture: Fixture, port| certificates(&fixture.observed, port).map(|spec| spec.mode);
    assert_eq!(
        mode(Fixture::created(3), Peers),
        Some(CertificateSource::SelfManaged)
    );
    assert_eq!(mode(Fixture::created(3), Clients), None);
    assert_eq!(mode(Fixture::running(3), Peers), None);
    let mut without_pods = Fixture::running(3);
    without_pods.observed.stateful_set = None;
    without_pods.observed.pods.clear();
    assert_eq!(mode(without_pods, Peers), None);
}

#[test]
fn new_quorum_waits_for_certificate_before_creating_pods() {
    let mut quorum = TlsModel::plain();
    let observed = &mut quorum.observed;
    (
        observed.stateful_set,
        observed.leader,
        observed.security.template,
    ) = (None, None, None);
    observed.pods.clear();
    observed.members.clear();
    observed.security.pods.clear();
    quorum.ask("peers: {}");
    quorum.port(Peers).source = Source::Given(Err("no Secret".to_owned()));
    quorum.reconcile(&[]);
    assert_eq!(quorum.observed.security.template, None);
    assert_eq!(plan(&quorum.observed).waits(), Some("CertificateUnusable"));
    quorum.port(Peers).source = Source::Given(Ok(quorum.bundle(90)));
    quorum.reconcile(&[]);
    quorum.reconcile(&[]);
    assert_eq!(
        quorum.observed.security.template.unwrap().peers,
        TlsMode::Required
    );
}

#[test]
fn maintenance_window_does_not_delay_tls_rollout() {
    let mut quorum = TlsModel::plain();
    let window = serde_yaml::from_str("schedule: 0 0 29 2 *").unwrap();
    Arc::make_mut(&mut quorum.observed.cluster)
        .spec
        .update_strategy
        .maintenance_window = Some(window);
    quorum
        .observed
        .stateful_set
        .as_mut()
        .unwrap()
        .template_change = Some(Author::Operator);
    quorum.ask("peers: {}");
    quorum.settle();
    assert_eq!(quorum.observed.security.pods[&0].peers, TlsMode::Required);
}

#[test]
fn certificate_is_renewed_on_schedule_while_member_is_down() {
    let mut quorum = TlsModel::with("peers: {}");
    let before = quorum.mounted(Peers);
    quorum.wait_days(59);
    assert_eq!(quorum.reconcile(&[2]), []);
    quorum.wait_days(1);
    assert_eq!(
        quorum.reconcile(&[2]),
        [SecretChange::Issue(Peers, before.authorities)]
    );
    let next = plan(&quorum.observed);
    assert!(next.is_harmless());
    assert!(
        next.actions
            .iter()
            .any(|action| matches!(action, Action::RefreshSecrets { pods } if pods.len() == 3))
    );
}

#[test]
fn certificates_never_expire_over_ten_years() {
    let mut quorum = TlsModel::with("{peers: {}, clients: {}}");
    let mut authorities = Vec::new();
    for _ in 0..3_650 {
        quorum.wait_days(1);
        quorum.reconcile(&[]);
        for ordinal in 0..3 {
            quorum.load(ordinal);
            quorum.assert_connected();
        }
        let mounted = quorum.mounted(Clients);
        assert!(
            quorum.observed.now < mounted.leaf.not_after
                && mounted.leaf.not_after <= mounted.signer.not_after
        );
        authorities.push(mounted.signer);
    }
    authorities.dedup();
    assert_eq!(authorities.len(), 3);
}

#[test]
fn unresponsive_member_delays_ca_rotation_until_expiry_is_near() {
    let mut quorum = TlsModel::with("peers: {}");
    quorum.port(Peers).source = Source::Own(None);
    assert_eq!(
        quorum.reconcile(&[2]),
        [SecretChange::CreateAuthority(Peers)]
    );
    assert!(matches!(
        quorum.reconcile(&[2])[..],
        [SecretChange::Trust(..)]
    ));
    quorum.load(0);
    quorum.load(1);
    assert!(
        condition(&quorum)
            .1
            .contains("waiting for pod meta-2 to load")
    );
    quorum.wait_days(88);
    assert_eq!(quorum.reconcile(&[2]), []);
    quorum.wait_days(1);
    assert!(matches!(
        quorum.reconcile(&[2])[..],
        [SecretChange::Issue(..)]
    ));
}

#[test]
fn clients_get_a_week_to_trust_new_ca() {
    let mut quorum = TlsModel::with("clients: {}");
    let before = quorum.mounted(Clients).leaf;
    quorum.port(Clients).source = Source::Own(None);
    for (days, published, is_old) in [(0, 2, true), (6, 2, true), (1, 1, false)] {
        quorum.wait_days(days);
        quorum.settle();
        assert_eq!(
            quorum.port(Clients).published.as_ref().unwrap().0.len(),
            published
        );
        assert_eq!(quorum.mounted(Clients).leaf == before, is_old);
    }
}

#[test]
fn notice_period_ends_before_the_old_certificate_expires() {
    let mut quorum = TlsModel::with("clients: {certificateDays: 3}");
    let expiry = quorum.mounted(Clients).leaf.not_after;
    quorum.port(Clients).source = Source::Own(None);
    quorum.settle();
    let observed = &quorum.observed;
    let step = rotation(observed, Clients, &observed.security.ports[&Clients]);
    assert!(
        matches!(step, Rotation::WaitForClients(end) if end < expiry),
        "{step:?}"
    );
}

#[test]
fn recreated_resource_keeps_the_notice_period_of_a_new_client_ca() {
    let mut quorum = TlsModel::with("clients: {}");
    let before = quorum.mounted(Clients).leaf;
    quorum.port(Clients).source = Source::Own(None);
    quorum.settle();
    let observed = &mut quorum.observed;
    let cluster = Arc::make_mut(&mut observed.cluster);
    (cluster.status, cluster.metadata.uid) = (None, Some("another".to_owned()));
    (
        observed.stateful_set,
        observed.leader,
        observed.security.template,
    ) = (None, None, None);
    observed.pods.clear();
    observed.members.clear();
    observed.security.pods.clear();
    for _ in 0..6 {
        quorum.reconcile(&[]);
    }
    assert_eq!(quorum.mounted(Clients).leaf, before);
    let template = quorum
        .observed
        .security
        .template
        .expect("the pods can start");
    assert_eq!(template.clients, TlsMode::Required);
}

#[test]
fn user_certificate_triggers_one_warning_30_days_before_expiry() {
    let mut quorum = TlsModel::with("peers: {mode: Secrets}");
    quorum.port(Peers).source = Source::Given(Ok(quorum.bundle(365)));
    quorum.settle();
    let mut last = None;
    for (days, summary, events) in [
        (334, "True AsExpected", 0),
        (1, "True CertificateExpiring", 1),
        (1, "True CertificateExpiring", 0),
        (29, "False CertificateExpired", 1),
    ] {
        quorum.wait_days(days);
        assert_eq!(condition(&quorum).0, summary);
        let plan = plan(&quorum.observed);
        let next = report::status(&quorum.observed, &plan, last.as_ref());
        let notes = report::events("meta", last.as_ref(), &next, &plan, &[]);
        assert_eq!(
            notes.iter().filter(|note| note.is_warning).count(),
            events,
            "{notes:?}"
        );
        last = Some(next);
    }
}

#[test]
fn auth_waits_for_the_accounts_file_and_ignores_invalid_updates() {
    let mut quorum = TlsModel::plain();
    Arc::make_mut(&mut quorum.observed.cluster).spec.auth = Some(Auth::default());
    let reader = TokenRole::Reader;
    for (missing, wanted, mounted, change) in [
        (
            Some(reader),
            Ok("a"),
            None,
            Some(SecretChange::CreateToken(reader)),
        ),
        (None, Ok("b"), None, Some(SecretChange::WriteAccounts)),
        (None, Ok("b"), Some("b"), None),
        (None, Err("line 2"), Some("b"), None),
    ] {
        quorum.observed.security.accounts = Some(AccountSecrets {
            missing_tokens: missing.into_iter().collect(),
            wanted: wanted.ok().map(str::to_owned),
            problem: wanted.err().map(str::to_owned),
            mounted: mounted.map(str::to_owned),
        });
        assert_eq!(quorum.reconcile(&[]), change.as_slice());
        assert_eq!(protection(&quorum.observed).accounts, mounted.is_some());
    }
    assert_eq!(
        plan(&quorum.observed).report.rejected[0].reason,
        Reason::AccountsUnusable
    );
}

#[test]
fn ca_rotation_waits_for_reachable_nodes_even_just_before_expiry() {
    let mut quorum = TlsModel::with("peers: {}");
    quorum.port(Peers).source = Source::Given(Ok(quorum.bundle(365)));
    quorum.wait_days(89);
    assert!(matches!(
        quorum.reconcile(&[])[..],
        [SecretChange::Trust(..)]
    ));
    assert_eq!(quorum.reconcile(&[]), []);
    quorum.wait_days(1);
    assert!(matches!(
        quorum.reconcile(&[])[..],
        [SecretChange::Issue(..)]
    ));
}

#[test]
fn name_conflict_blocks_renewal_only_if_it_affects_the_tls_secrets() {
    for (object, changes) in [
        ("Service/meta", 1),
        ("Secret/meta-client-ca", 1),
        ("Secret/meta-mounted-peers", 0),
    ] {
        let mut quorum = TlsModel::with("peers: {}");
        Arc::make_mut(&mut quorum.observed.cluster).spec.hibernate = true;
        quorum.observed.invalid.push("a rule is broken".to_owned());
        quorum.observed.conflicts.push(Conflict {
            object: object.to_owned(),
            owner: "a user".to_owned(),
            leaving: false,
        });
        quorum.wait_days(60);
        assert_eq!(quorum.reconcile(&[]).len(), changes, "{object}");
    }
}

#[test]
fn pods_are_not_stopped_while_their_secret_is_missing() {
    let mut quorum = TlsModel::with("peers: {}");
    let roll = |quorum: &TlsModel| {
        Fixture {
            observed: quorum.observed.clone(),
        }
        .new_template()
        .plan()
    };
    assert!(roll(&quorum).deletes().is_some());
    quorum.port(Peers).source = Source::Given(Err("no Secret".to_owned()));
    quorum.port(Peers).mounted = None;
    assert!(roll(&quorum).is_harmless());
}

#[test]
fn unissued_certificate_is_reported_while_the_old_one_is_usable() {
    let mut quorum = TlsModel::with("peers: {mode: CertManager}");
    quorum.port(Peers).source = Source::Given(Ok(quorum.bundle(90)));
    quorum.settle();
    assert_eq!(condition(&quorum).0, "True AsExpected");
    let (since, why) = (quorum.observed.now, "no such issuer".to_owned());
    quorum.port(Peers).unissued = Some(PendingCertificate { since, why });
    assert_eq!(condition(&quorum).0, "Unknown ChangingProtection");
    quorum.wait_days(1);
    let (summary, message) = condition(&quorum);
    assert_eq!(summary, "False CertificateUnusable");
    assert!(message.ends_with("no such issuer."), "{message}");
    assert_eq!(plan(&quorum.observed).stalled(), None);
}

/// Either problem can last for days, and the watch of the Secrets reports its fix.
#[test]
fn failed_renewal_or_unusable_secret_does_not_speed_up_reconciles() {
    let mut quorum = TlsModel::with("peers: {mode: CertManager}");
    quorum.port(Peers).source = Source::Given(Ok(quorum.bundle(90)));
    quorum.settle();
    let (since, why) = (quorum.observed.now, "the issuer is not ready".to_owned());
    quorum.port(Peers).unissued = Some(PendingCertificate { since, why });
    assert_eq!(plan(&quorum.observed).requeue, Requeue::Idle);
    quorum.port(Peers).source = Source::Given(Err("not found".to_owned()));
    assert_eq!(plan(&quorum.observed).requeue, Requeue::Idle);
}

#[test]
fn enabling_tls_does_not_reuse_leftover_certificate() {
    let mut quorum = TlsModel::plain();
    quorum.ask("clients: {}");
    let left = quorum.bundle(90);
    quorum.port(Clients).mounted = Some(left.clone());
    quorum.settle();
    assert_eq!(quorum.observed.security.pods[&0].clients, TlsMode::Required);
    assert_ne!(quorum.mounted(Clients).leaf, left.leaf);
}

/// Returns the status and reason of `CertificatesValid`, and its message.
fn condition(quorum: &TlsModel) -> (String, String) {
    let status = report::status(&quorum.observed, &plan(&quorum.observed), None);
    let found = status.condition("CertificatesValid").unwrap();
    (
        format!("{} {}", found.status, found.reason),
        found.message.clone(),
    )
}
