//! Runs the real observation, planning and writing of the Kafka Secrets against a fake API server,
//! and verifies the certificates as a broker that never reloads them would.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use dmq_crd::TlsPort;
use dmq_crd::names::annotation::EARLIER_VERSIONS;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Secret;
use rustls::pki_types::UnixTime;
use serde_json::{Value, json};

use super::super::reads::Reader;
use super::super::security;
use crate::act::Actor;
use crate::certificates::brokers::{keystore, verify_client};
use crate::certificates::{
    InSecret as _, Pair, authorities, certificates, issue, issue_client, new_authority, pem_text,
    store, verify, verify_host,
};
use crate::desired::Desired;
use crate::fixture::{Api, failure, observation, secret};
use crate::key::Key;
use crate::plan::{Action, Rotation, rotation};

const SERVICE: &str = "meta-kafka.n.svc.cluster.local";
const PODS: &str = "*.meta-raft.n.svc.cluster.local";

struct Quorum {
    secrets: Arc<Mutex<BTreeMap<String, Value>>>,
    kafka: Value,
    now: Timestamp,
}

impl Quorum {
    fn new(kafka: Value) -> Self {
        Self {
            secrets: Arc::default(),
            kafka,
            now: "2027-01-01T00:00:00Z".parse().unwrap(),
        }
    }

    fn api(&self) -> Api {
        let secrets = Arc::clone(&self.secrets);
        Api::new(move |sent| {
            let mut secrets = secrets.lock().unwrap();
            if sent.method == "GET" {
                let found = secrets.get(sent.path.rsplit('/').next().unwrap());
                return found.map_or_else(|| failure(404, "NotFound"), |it| (200, it.clone()));
            }
            let name = sent.body["metadata"]["name"].as_str().unwrap();
            secrets.insert(name.to_owned(), sent.body.clone());
            (200, sent.body.clone())
        })
    }

    /// Lets time pass, then writes Secrets until the plan is empty.
    async fn after_hours(&mut self, hours: i64) -> Rotation {
        self.now += SignedDuration::from_hours(hours);
        let (context, _triggers) = self.api().context();
        let key = Key {
            namespace: "n".to_owned(),
            name: "meta".to_owned(),
        };
        for _ in 0..8 {
            let mut observation = observation([true; 3]);
            observation.state.now = self.now;
            Arc::make_mut(&mut observation.state.cluster).spec.kafka =
                Some(serde_json::from_value(self.kafka.clone()).unwrap());
            let cluster = Arc::clone(&observation.state.cluster);
            let settings = Arc::clone(&observation.state.settings);
            let desired = Desired::new(&cluster, &settings, "c");
            let reader = Reader::new(&context.client, &key);
            security::record(&reader, &mut observation, &desired)
                .await
                .unwrap();
            let port = &observation.state.security.ports[&TlsPort::Kafka];
            let change = match rotation(&observation.state, TlsPort::Kafka, port) {
                Rotation::Change(change) => [Action::ChangeSecret(change)],
                other => return other,
            };
            let mut actor = Actor::new(&context, &key, &observation, "c", String::new());
            Box::pin(actor.act(&change)).await.1.unwrap();
        }
        panic!("the Secrets keep changing");
    }

    fn get(&self, name: &str) -> Secret {
        serde_json::from_value(self.secrets.lock().unwrap()[name].clone()).unwrap()
    }

    fn put(&self, name: &str, pair: &Pair, authority: &Pair) {
        let mut secret = json!(secret(&pair.with(&authority.certificate)));
        secret["metadata"]["name"] = name.into();
        self.secrets.lock().unwrap().insert(name.to_owned(), secret);
    }

    fn delete(&self, name: &str) {
        self.secrets.lock().unwrap().remove(name).unwrap();
    }

    /// Provides certificates from a new CA, as a user would. The nodes' one lasts 90 days.
    fn provide(&self, common_name: &str) {
        let authority = new_authority("mine", 3_650, self.now).unwrap();
        let names = BTreeSet::from([SERVICE.to_owned(), PODS.to_owned()]);
        let nodes = issue(&authority, &names, 90, self.now).unwrap();
        let until = self.now + SignedDuration::from_hours(24 * 365);
        let brokers = issue_client(&authority, common_name, until, self.now).unwrap();
        self.put("nodes", &nodes, &authority);
        self.put("brokers", &brokers, &authority);
    }

    /// Returns whether the broker accepts the nodes, and whether they accept the broker.
    fn handshake(&self, broker: &Secret) -> (bool, bool) {
        let node = self.get("meta-mounted-kafka");
        let at =
            UnixTime::since_unix_epoch(Duration::from_secs(self.now.as_second().unsigned_abs()));
        let trust = |secret| store(authorities(secret).unwrap().values()).unwrap();
        let served = certificates(&node, "tls.crt").unwrap();
        let presented = certificates(broker, "keystore.pem").unwrap();
        for host in [SERVICE, "meta-6.meta-raft.n.svc.cluster.local"] {
            verify_host(&served[0], host).unwrap();
        }
        (
            verify(&served[0], &served[1..], &trust(broker), at).is_ok(),
            verify_client(&presented[0], &presented[1..], &trust(&node), at).is_ok(),
        )
    }
}

fn given() -> Quorum {
    Quorum::new(json!({
        "tls": {"mode": "Secrets", "secretRef": {"name": "nodes"}},
        "brokerSecretRef": {"name": "brokers"},
    }))
}

#[tokio::test]
async fn broker_survives_renewals_and_a_ca_rotation_until_its_ca_expires() {
    let mut quorum = Quorum::new(json!({"tls": {"certificateDays": 3, "authorityDays": 12}}));
    assert_eq!(quorum.after_hours(0).await, Rotation::Done);
    let first = quorum.get("meta-kafka");
    for day in 1..=10 {
        assert_eq!(quorum.after_hours(24).await, Rotation::Done);
        let latest = quorum.get("meta-kafka");
        assert_eq!(latest == first, day < 8, "day {day}");
        assert_eq!(quorum.handshake(&first), (true, true), "day {day}");
        assert_eq!(quorum.handshake(&latest), (true, true), "day {day}");
    }
    let second = quorum.get("meta-kafka");
    for (hours, old) in [(23, (true, true)), (2, (false, true)), (24, (false, false))] {
        assert_eq!(quorum.after_hours(hours).await, Rotation::Done);
        assert_eq!(quorum.handshake(&first), old);
        assert_eq!(quorum.handshake(&second), (true, true));
    }
}

#[tokio::test]
async fn manual_rotation_keeps_old_brokers_until_the_trust_secret_is_deleted() {
    let mut quorum = Quorum::new(json!({}));
    quorum.after_hours(0).await;
    let leaked = quorum.get("meta-kafka");
    quorum.delete("meta-kafka-authority");
    // Long enough for the nodes' certificate to be renewed from the deleted CA.
    quorum.after_hours(24 * 100).await;
    let restarted = quorum.get("meta-kafka");
    assert_eq!(quorum.handshake(&leaked), (true, true));
    assert_eq!(quorum.handshake(&restarted), (true, true));
    quorum.delete("meta-kafka-trust");
    assert_eq!(quorum.after_hours(1).await, Rotation::Done);
    assert_eq!(quorum.handshake(&leaked), (false, false));
    assert_eq!(quorum.handshake(&restarted), (true, true));
}

#[tokio::test]
async fn given_ca_is_served_only_when_the_old_certificate_is_about_to_expire() {
    let mut quorum = given();
    quorum.provide("meta-broker");
    assert_eq!(quorum.after_hours(0).await, Rotation::Done);
    let old = quorum.get("meta-kafka");
    quorum.after_hours(24 * 60).await;
    quorum.provide("meta-broker");
    for (days, accepts_nodes) in [(0, true), (28, true), (1, false)] {
        assert_eq!(quorum.after_hours(24 * days).await, Rotation::Done);
        assert_eq!(quorum.handshake(&old), (accepts_nodes, true));
        assert_eq!(quorum.handshake(&quorum.get("meta-kafka")), (true, true));
    }
}

#[tokio::test]
async fn given_broker_certificate_with_another_subject_is_rejected() {
    let mut quorum = given();
    quorum.provide("kafka");
    let expected = "spec.kafka: Secret brokers: tls.crt has the subject 'CN=kafka', but it must \
                    be exactly CN=meta-broker";
    assert_eq!(
        quorum.after_hours(0).await,
        Rotation::Unusable(expected.to_owned())
    );
}

#[tokio::test]
async fn published_secret_has_a_clean_pkcs8_keystore_and_no_ca_key() {
    let mut quorum = Quorum::new(json!({}));
    quorum.after_hours(0).await;
    let published = quorum.get("meta-kafka");
    let keys: Vec<&String> = published.data.as_ref().unwrap().keys().collect();
    assert_eq!(keys, ["ca.crt", "keystore.pem"]);
    let clean = pem_text(&published, "keystore.pem").unwrap();
    assert!(clean.starts_with("-----BEGIN PRIVATE KEY-----\n"));
    assert_eq!(clean.matches("-----BEGIN").count(), 2);
    let pair = |key: String| Pair {
        certificate: format!("Bag Attributes\r\n{}", clean.replace('\n', "\r\n")),
        key,
    };
    assert_eq!(keystore(&pair(clean.replace('\n', "\r\n"))).unwrap(), clean);
    let encrypted = clean.replace("PRIVATE KEY", "ENCRYPTED PRIVATE KEY");
    let error = keystore(&pair(encrypted)).unwrap_err();
    assert!(error.contains("unencrypted"), "{error}");
}

/// Returns the deadline of each earlier version of the brokers' Secret, in days from the start.
fn deadlines(quorum: &Quorum) -> Vec<i64> {
    let recorded = &quorum.get("meta-kafka").metadata.annotations.unwrap()[EARLIER_VERSIONS];
    let versions: Vec<Value> = serde_json::from_str(recorded).unwrap();
    let days = |version: &Value| {
        let deadline: Timestamp = version["deadline"].as_str().unwrap().parse().unwrap();
        deadline.duration_since(given().now).as_hours() / 24
    };
    versions.iter().map(days).collect()
}

#[tokio::test]
async fn earlier_versions_end_with_their_certificate_or_when_the_nodes_leave_their_ca() {
    let mut quorum = given();
    let authority = new_authority("mine", 200, quorum.now).unwrap();
    let names = BTreeSet::from([SERVICE.to_owned(), PODS.to_owned()]);
    let nodes = issue(&authority, &names, 90, quorum.now).unwrap();
    quorum.put("nodes", &nodes, &authority);
    // The last certificate gains nothing, because the CA expires first.
    for (days, expected) in [(30, &[][..]), (300, &[30]), (400, &[30])] {
        let until = quorum.now + SignedDuration::from_hours(24 * days);
        let brokers = issue_client(&authority, "meta-broker", until, quorum.now).unwrap();
        quorum.put("brokers", &brokers, &authority);
        assert_eq!(quorum.after_hours(0).await, Rotation::Done);
        assert_eq!(deadlines(&quorum), expected);
    }
    let last = quorum.get("meta-kafka");
    quorum.provide("meta-broker");
    quorum.after_hours(0).await;
    assert_eq!(deadlines(&quorum), [30, 89]);
    for (hours, accepts_nodes) in [(89 * 24 - 1, true), (1, false)] {
        quorum.after_hours(hours).await;
        assert_eq!(quorum.handshake(&last).0, accepts_nodes);
    }
}
