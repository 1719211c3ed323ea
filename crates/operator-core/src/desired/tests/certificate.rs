//! Tests for the cert-manager Certificate.

use dmq_crd::TlsPort;
use serde_json::{Value, json};

use super::super::Desired;
use super::{cluster, settings};

/// Returns the spec of the Certificate that the quorum `meta` requests.
fn requested(namespace: &str, port: TlsPort, certificates: Value) -> Value {
    let (mut cluster, settings) = (cluster("minimal"), settings());
    cluster.metadata.namespace = Some(namespace.to_owned());
    let spec = serde_json::from_value(certificates).unwrap();
    let request = Desired::new(&cluster, &settings, "dmq").certificate_request(port, &spec);
    request.body["spec"].clone()
}

#[test]
fn default_common_name_is_a_dns_name_of_at_most_64_bytes() {
    for length in 1..=63 {
        let namespace = "n".repeat(length);
        let [peers, clients] =
            [TlsPort::Peers, TlsPort::Clients].map(|port| requested(&namespace, port, json!({})));
        let name = &clients["commonName"];
        assert!(name.as_str().unwrap().len() <= 64, "{name}");
        assert!(clients["dnsNames"].as_array().unwrap().contains(name));
        assert_eq!(peers["commonName"], *name);
    }
}

#[test]
fn common_name_can_be_chosen_or_omitted() {
    let name = |given| requested("queue", TlsPort::Peers, given)["commonName"].clone();
    assert_eq!(name(json!({})), "meta.queue.svc");
    assert_eq!(name(json!({"commonName": "a.example"})), "a.example");
    assert_eq!(name(json!({"commonName": ""})), Value::Null);
}

#[test]
fn key_type_sets_algorithm_and_size() {
    for (key_type, algorithm, size) in [
        (None, "ECDSA", 256),
        (Some("ECDSA"), "ECDSA", 256),
        (Some("RSA2048"), "RSA", 2048),
        (Some("RSA3072"), "RSA", 3072),
        (Some("RSA4096"), "RSA", 4096),
    ] {
        assert_eq!(
            requested("queue", TlsPort::Peers, json!({"keyType": key_type}))["privateKey"],
            json!({"algorithm": algorithm, "size": size, "rotationPolicy": "Always"})
        );
    }
}
