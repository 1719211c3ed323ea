//! Tests of the issued certificate, against a fake API server that stores Secrets.

use std::sync::{Arc, Mutex};

use dmq_crd::DmqMetadataCluster;
use jiff::SignedDuration;
use k8s_openapi::ByteString;
use serde_json::json;

use super::*;
use crate::brokers::ListenerCertificate;
use crate::certificates::{certificates, store, verify, verify_host};
use crate::fixture::{Api, failure, secret};

const AUTHORITY: &str = "meta-broker-authority";
const COPY: &str = "meta-broker-tls";

struct Fixture {
    api: Api,
    secrets: Arc<Mutex<BTreeMap<String, Secret>>>,
    hosts: &'static str,
    /// The address of the Kubernetes node on which the only broker runs.
    node: &'static str,
}

impl Fixture {
    fn new(hosts: &'static str) -> Self {
        Self::with_node_list(hosts, "")
    }

    /// `next_page` is the list's token for more nodes, or empty.
    fn with_node_list(hosts: &'static str, next_page: &'static str) -> Self {
        let secrets = Arc::<Mutex<BTreeMap<String, Secret>>>::default();
        let stored = Arc::clone(&secrets);
        let api = Api::new(move |request| {
            let mut stored = stored.lock().unwrap();
            if request.path.ends_with("/nodes") {
                let node = |address| json!({"status": {"addresses": [{"type": "InternalIP", "address": address}]}});
                let items = [node("10.0.0.1"), node("fd00::2")];
                return (
                    200,
                    json!({"metadata": {"continue": next_page}, "items": items}),
                );
            }
            if request.method == "GET" {
                let found = stored.get(request.path.rsplit('/').next().unwrap());
                return found.map_or_else(|| failure(404, "NotFound"), |found| (200, json!(found)));
            }
            let mut written: Secret = serde_json::from_value(request.body.clone()).unwrap();
            for (key, text) in written.string_data.take().unwrap() {
                (written.data.get_or_insert_default()).insert(key, ByteString(text.into()));
            }
            stored.insert(written.metadata.name.clone().unwrap(), written.clone());
            (200, json!(written))
        });
        Self {
            api,
            secrets,
            hosts,
            node: "10.0.0.1",
        }
    }

    /// Reconciles this many days from now, and returns the state and the number of writes.
    async fn reconcile(&self, days: i64) -> (ListenerCertificate, usize) {
        let annotations = json!({annotation::KAFKA_CERTIFICATE_HOSTS: self.hosts});
        let metadata =
            json!({"name": "meta", "namespace": "n", "uid": "u", "annotations": annotations});
        let cluster = json!({"metadata": metadata, "spec": {}});
        let cluster: DmqMetadataCluster = serde_json::from_value(cluster).unwrap();
        let pod = serde_json::from_value(json!({"status": {"hostIP": self.node}})).unwrap();
        let observed = ObservedBrokers {
            pods: vec![Arc::new(pod)],
            ..ObservedBrokers::default()
        };
        let (context, _triggers) = self.api.context();
        let now = Timestamp::now() + SignedDuration::from_hours(24 * days);
        let actor = BrokerActor::new(&context.client, &cluster);
        let state = actor.copy_certificate(AUTHORITY, &observed, now).await;
        let sent = self.api.sent();
        let writes = sent.iter().filter(|request| request.method != "GET");
        (state.unwrap(), writes.count())
    }

    fn secret(&self, name: &str) -> Secret {
        self.secrets.lock().unwrap()[name].clone()
    }

    fn covers(&self, host: &str) -> bool {
        let chain = certificates(&self.secret(COPY), key::CERTIFICATE).unwrap();
        verify_host(&chain[0], host).is_ok()
    }

    /// Whether a client that has read the CAs of `first` accepts the brokers' certificate.
    fn is_trusted_by(&self, first: &Secret, days: i64) -> bool {
        let roots = store(&certificates(first, key::AUTHORITIES).unwrap()).unwrap();
        let chain = certificates(&self.secret(COPY), key::CERTIFICATE).unwrap();
        let now = Timestamp::now() + SignedDuration::from_hours(24 * days);
        let at = rustls::pki_types::UnixTime::since_unix_epoch(dmq_ca::since_epoch(now));
        verify(&chain[0], &[], &roots, at).is_ok()
    }
}

#[tokio::test]
async fn renewals_are_trusted_by_a_client_that_has_only_the_first_ca() {
    let fixture = Fixture::new("kafka.n.svc, *.kafka-brokers.{namespace}.svc");
    let (state, writes) = fixture.reconcile(0).await;
    assert_eq!((state.rejection, writes), (None, 2));
    assert!(fixture.covers("kafka-7.kafka-brokers.n.svc") && !fixture.covers("10.0.0.1"));
    // The CA must outlive an uninstallation, like the clients that trust it.
    assert_eq!(fixture.secret(AUTHORITY).metadata.owner_references, None);
    let first = fixture.secret(COPY);
    for days in (1..=40).map(|renewal| renewal * 250) {
        assert_eq!(fixture.reconcile(days - 10).await.1, 0);
        let (state, writes) = fixture.reconcile(days).await;
        assert_eq!((state.rejection, writes), (None, 1));
        assert_ne!(state.earlier, crate::brokers::EarlierVersions::default());
        assert!(fixture.is_trusted_by(&first, days + 300));
    }
    // The Secrets of DmqUsers have a copy of this.
    let trusted = |secret: &Secret| pem_text(secret, key::AUTHORITIES).unwrap();
    assert_eq!(trusted(&fixture.secret(COPY)), trusted(&first));
}

#[tokio::test]
async fn certificate_follows_new_hosts_and_the_nodes_of_brokers() {
    let mut fixture = Fixture::new("kafka,{nodes}");
    fixture.reconcile(0).await;
    assert!(fixture.covers("10.0.0.1") && fixture.covers("fd00::2"));
    for (hosts, node, writes) in [
        ("kafka,{nodes}", "fd00::2", 0),
        ("kafka,{nodes}", "10.0.0.3", 1),
        ("kafka,{nodes}", "10.0.0.1", 0),
        ("kafka,K0.example.com,192.0.2.1", "10.0.0.4", 1),
        ("kafka,K0.example.com", "10.0.0.5", 0),
    ] {
        (fixture.hosts, fixture.node) = (hosts, node);
        let (state, written) = fixture.reconcile(0).await;
        assert_eq!((state.rejection, written), (None, writes), "{hosts} {node}");
    }
    assert!(fixture.covers("k0.example.com") && fixture.covers("192.0.2.1"));
}

#[tokio::test]
async fn lost_ca_is_replaced_only_on_request() {
    let fixture = Fixture::new("kafka");
    fixture.reconcile(0).await;
    let first = fixture.secret(COPY);
    fixture.secrets.lock().unwrap().remove(AUTHORITY);
    let (state, writes) = fixture.reconcile(0).await;
    assert!(state.rejection.unwrap().contains("restore it"));
    assert!(writes == 0 && state.copy.is_some());

    fixture.secrets.lock().unwrap().remove(COPY);
    assert_eq!(fixture.reconcile(0).await.1, 2);
    assert!(!fixture.is_trusted_by(&first, 0));
}

#[tokio::test]
async fn ca_of_the_user_is_published_before_it_signs() {
    let fixture = Fixture::new("kafka");
    let [old, new] = ["a", "b"].map(|name| new_authority(name, 999, Timestamp::now()).unwrap());
    let both = old.certificate.clone() + &new.certificate;
    let mut leaves = Vec::new();
    for (signer, trusted) in [
        (&old, &old.certificate),
        (&old, &both),
        (&new, &new.certificate),
    ] {
        let authority = secret(&signer.with(trusted));
        (fixture.secrets.lock().unwrap()).insert(AUTHORITY.to_owned(), authority);
        let (state, writes) = fixture.reconcile(0).await;
        assert_eq!((state.rejection, writes), (None, 1));
        let copy = fixture.secret(COPY);
        assert_eq!(pem_text(&copy, key::AUTHORITIES).unwrap(), *trusted);
        leaves.push(state.copy.unwrap().fingerprint);
    }
    assert!(leaves[0] == leaves[1] && leaves[1] != leaves[2]);
}

#[tokio::test]
async fn unusable_ca_or_host_is_reported_and_restarts_nothing() {
    let mut fixture = Fixture::new("kafka");
    fixture.reconcile(0).await;
    fixture.hosts = "kafka,a b";
    let (state, writes) = fixture.reconcile(0).await;
    assert!(writes == 0 && state.rejection.unwrap().contains("invalid host"));

    fixture.hosts = "kafka";
    let [one, other] = ["a", "b"].map(|name| new_authority(name, 999, Timestamp::now()).unwrap());
    let authority = secret(&one.with(&other.certificate));
    (fixture.secrets.lock().unwrap()).insert(AUTHORITY.to_owned(), authority);
    let (state, writes) = fixture.reconcile(0).await;
    assert!(writes == 0 && state.rejection.unwrap().contains("must be a CA"));
}

#[tokio::test]
async fn too_many_nodes_are_reported_and_not_left_out() {
    let fixture = Fixture::with_node_list("kafka,{nodes}", "more");
    let rejection = fixture.reconcile(0).await.0.rejection.unwrap();
    assert!(rejection.contains("external.host"), "{rejection}");
}
