//! Models a three-node quorum and its Secrets. Tests control when nodes reload files and when pods
//! are recreated.

use std::collections::BTreeSet;
use std::sync::{Arc, LazyLock};

use dmq_api::rest::security::{SecurityResponse, TlsMode, TlsResponse};
use dmq_crd::{Tls, TlsPort};
use jiff::SignedDuration;

use crate::observed::{Bundle, Certificate, Observed, PortSecrets, Protection, Source};
use crate::plan::tests::fixture::Fixture;
use crate::plan::{Action, SecretChange, certificates, plan, protection};

/// The ports on which nodes connect to each other.
const BETWEEN_NODES: [TlsPort; 2] = [TlsPort::Peers, TlsPort::Clients];

/// All state is kept in the observation, so each reconcile could come from a different operator
/// instance.
pub(super) struct TlsModel {
    pub(super) observed: Observed,
    made: u32,
}

impl TlsModel {
    /// Returns a quorum without TLS.
    pub(super) fn plain() -> Self {
        static RUNNING: LazyLock<Observed> = LazyLock::new(|| Fixture::running(3).observed);
        let mut quorum = Self {
            observed: RUNNING.clone(),
            made: 0,
        };
        quorum.observed.security.template = Some(Protection::default());
        quorum.settle();
        quorum
    }

    /// Returns a quorum that has converged on this `spec.tls`.
    pub(super) fn with(tls: &str) -> Self {
        let mut quorum = Self::plain();
        quorum.ask(tls);
        quorum.settle();
        quorum
    }

    /// Changes `spec.tls`, as a user would.
    pub(super) fn ask(&mut self, tls: &str) {
        let tls: Tls = serde_yaml::from_str(tls).unwrap();
        Arc::make_mut(&mut self.observed.cluster).spec.tls = Some(tls);
        self.observe();
    }

    /// Sets `spec.kafka`, as a user would.
    pub(super) fn ask_for_kafka(&mut self, kafka: &str) {
        let kafka = serde_yaml::from_str(kafka).unwrap();
        Arc::make_mut(&mut self.observed.cluster).spec.kafka = Some(kafka);
        self.observe();
    }

    /// Reconciles until no Secret changes.
    pub(super) fn reconcile_secrets(&mut self) {
        assert!((0..8).any(|_| self.reconcile(&[]).is_empty()));
    }

    pub(super) fn port(&mut self, port: TlsPort) -> &mut PortSecrets {
        self.observed.security.ports.get_mut(&port).unwrap()
    }

    pub(super) fn mounted(&mut self, port: TlsPort) -> Bundle {
        self.port(port).mounted.clone().unwrap()
    }

    pub(super) fn wait_days(&mut self, days: i64) {
        self.observed.now += SignedDuration::from_hours(24 * days);
    }

    /// Runs one reconcile in which the `silent` nodes do not respond, and returns its Secret
    /// changes.
    pub(super) fn reconcile(&mut self, silent: &[i32]) -> Vec<SecretChange> {
        self.observe();
        let mut observed = self.observed.clone();
        observed
            .members
            .retain(|ordinal, _| !silent.contains(ordinal));
        let mut changes = Vec::new();
        for action in plan(&observed).actions {
            match action {
                Action::ChangeSecret(change) => changes.push(change),
                Action::ApplyStatefulSet { .. } => {
                    self.observed.security.template = Some(protection(&observed));
                }
                _ => {}
            }
        }
        for change in &changes {
            self.carry_out(change.clone());
        }
        changes
    }

    /// Restarts pods and reconciles until no more progress is possible without the user.
    pub(super) fn settle(&mut self) {
        for _ in 0..12 {
            (0..3).for_each(|ordinal| self.restart(ordinal));
            self.reconcile(&[]);
        }
    }

    /// Recreates the pod from the current template.
    pub(super) fn restart(&mut self, ordinal: i32) {
        let security = &mut self.observed.security;
        security.pods.insert(ordinal, security.template.unwrap());
        self.load(ordinal);
    }

    /// Makes the node load the current Secrets.
    pub(super) fn load(&mut self, ordinal: i32) {
        let [peers, server] =
            BETWEEN_NODES.map(
                |port| match self.observed.security.pods[&ordinal].mode(port) {
                    TlsMode::Disabled => TlsResponse::default(),
                    mode => {
                        let Bundle {
                            leaf, authorities, ..
                        } = self.mounted(port);
                        TlsResponse {
                            mode,
                            certificate: Some(leaf.fingerprint),
                            authorities: authorities.into_iter().collect(),
                        }
                    }
                },
            );
        let member = self.observed.members.get_mut(&ordinal).unwrap();
        member.quorum.security = SecurityResponse {
            peers,
            server,
            ..SecurityResponse::default()
        };
    }

    /// Asserts that every node can connect to every other node on both ports.
    pub(super) fn assert_connected(&self) {
        for port in BETWEEN_NODES {
            let nodes = [0, 1, 2].map(|ordinal| {
                crate::plan::rotation::loaded(&self.observed, ordinal, port).unwrap()
            });
            for (caller, called) in nodes.iter().flat_map(|one| nodes.map(|other| (one, other))) {
                let is_taken = match caller
                    .certificate
                    .as_ref()
                    .and_then(|leaf| leaf.split_once(" by "))
                {
                    None => called.mode != TlsMode::Required,
                    Some((_, signer)) => {
                        called.mode == TlsMode::Disabled
                            || called.authorities.iter().any(|one| one == signer)
                    }
                };
                assert!(is_taken, "{port}: {called:?} rejects {caller:?}");
            }
        }
    }

    /// Returns a user-provided certificate signed by a new CA.
    pub(super) fn bundle(&mut self, days: i32) -> Bundle {
        let signer = self.certificate("itself", 3_650);
        Bundle {
            leaf: self.certificate(&signer.fingerprint, days),
            authorities: [signer.fingerprint.clone()].into(),
            limiting_ca: None,
            signer,
        }
    }

    pub(super) fn certificate(&mut self, signer: &str, days: i32) -> Certificate {
        self.made += 1;
        Certificate {
            fingerprint: format!("{} by {signer}", self.made),
            not_before: self.observed.now,
            not_after: self.observed.now + SignedDuration::from_hours(24 * i64::from(days)),
            names: BTreeSet::new(),
        }
    }

    fn observe(&mut self) {
        for port in TlsPort::ALL {
            let before = self.observed.security.ports.remove(&port);
            let Some(spec) = certificates(&self.observed, port) else {
                continue;
            };
            let now = match before {
                Some(before) => PortSecrets { spec, ..before },
                None => PortSecrets {
                    spec,
                    names: BTreeSet::new(),
                    source: Source::Own(None),
                    needs_request: false,
                    unissued: None,
                    outliving: Vec::new(),
                    mounted: None,
                    published: None,
                },
            };
            self.observed.security.ports.insert(port, now);
        }
    }

    fn record_kafka_trust(&mut self, trusted: BTreeSet<String>, signers: &[String]) {
        let (newest, own) = match self.port(TlsPort::Kafka).source.clone() {
            Source::Own(Some(own)) => (own.clone(), Some(own)),
            Source::Given(Ok(given)) => (given.signer, None),
            other => panic!("cannot record the CA of {other:?}"),
        };
        let kafka = &mut self.observed.security.kafka;
        let expiry = |one: String| {
            let end = kafka.trusted.get(&one).copied();
            (one, end.unwrap_or(newest.not_after))
        };
        kafka.trusted = trusted.into_iter().map(expiry).collect();
        let known = || kafka.signers.iter().chain(&own);
        let find = |one: &String| known().find(|it| it.fingerprint == *one).unwrap().clone();
        kafka.signers = signers.iter().map(find).collect();
    }

    fn publish_kafka(&mut self) {
        let (leaf, signer) =
            if let Source::Own(Some(own)) = self.port(TlsPort::Kafka).source.clone() {
                let mut leaf = self.certificate(&own.fingerprint, 1);
                leaf.not_after = own.not_after;
                (leaf, own)
            } else {
                let given = self.observed.security.kafka.given.clone().unwrap();
                (given.leaf, given.signer)
            };
        let kafka = &mut self.observed.security.kafka;
        kafka.published = Some(Bundle {
            leaf,
            signer,
            authorities: kafka.trusted.keys().cloned().collect(),
            limiting_ca: None,
        });
    }

    /// Returns the source of the nodes' next certificate.
    fn next_source(&mut self, port: TlsPort) -> Source {
        match self.observed.security.kafka.signers.first().cloned() {
            Some(signer) if port == TlsPort::Kafka => Source::Own(Some(signer)),
            _ => self.port(port).source.clone(),
        }
    }

    fn carry_out(&mut self, change: SecretChange) {
        if matches!(
            change,
            SecretChange::Trust(TlsPort::Kafka, _) | SecretChange::Issue(TlsPort::Kafka, _)
        ) {
            self.observed.security.kafka.mounted_at = Some(self.observed.now);
        }
        match change {
            SecretChange::CreateAuthority(port) => {
                let days = self.port(port).spec.authority_days;
                self.port(port).source = Source::Own(Some(self.certificate("itself", days)));
            }
            SecretChange::Trust(port, authorities) => {
                self.port(port).mounted.as_mut().unwrap().authorities = authorities;
            }
            SecretChange::Issue(port, authorities) => {
                let days = self.port(port).spec.certificate_days;
                let (leaf, signer) = match self.next_source(port) {
                    Source::Own(Some(signer)) => {
                        (self.certificate(&signer.fingerprint, days), signer)
                    }
                    Source::Given(Ok(given)) => (given.leaf, given.signer),
                    other => panic!("cannot issue a certificate from {other:?}"),
                };
                self.port(port).mounted = Some(Bundle {
                    leaf,
                    signer,
                    authorities,
                    limiting_ca: None,
                });
            }
            SecretChange::Publish => {
                self.port(TlsPort::Clients).published = Some((
                    self.mounted(TlsPort::Clients).authorities,
                    self.observed.now,
                ));
            }
            SecretChange::RecordKafkaTrust { trusted, signers } => {
                self.record_kafka_trust(trusted, &signers);
            }
            SecretChange::PublishKafka => self.publish_kafka(),
            SecretChange::Request(_)
            | SecretChange::Reissue(_)
            | SecretChange::CreateToken(_)
            | SecretChange::WriteAccounts => {}
        }
    }
}
