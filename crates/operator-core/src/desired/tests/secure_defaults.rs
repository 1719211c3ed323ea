//! Tests for the defaults of `spec.auth` and `spec.tls.clients`.

use dmq_api::rest::security::TlsMode::{Disabled, Permissive, Required};
use dmq_crd::{CertificateSource, DmqMetadataCluster, Port};
use dmq_settings::table::INSECURE;
use k8s_openapi::api::core::v1::ConfigMap;

use super::super::{
    Defaults, Desired, apply_secure_defaults, has_secure_defaults, undeclared_openings,
};
use super::create_once::identity;
use super::{cluster, settings};
use crate::observed::{Protection, Security};

const CLOSED: Protection = Protection {
    peers: Required,
    clients: Required,
    accounts: true,
    kafka: Some(Required),
};
const JAVA: &str = "compat: {dmqJava: {jwtSecret: a-key}}";

fn with(spec: &str) -> DmqMetadataCluster {
    let mut cluster = cluster("minimal");
    cluster.spec = serde_yaml::from_str(&format!("{{{spec}}}")).unwrap();
    cluster
}

fn new(spec: &str) -> DmqMetadataCluster {
    let mut cluster = with(spec);
    apply_secure_defaults(&mut cluster.spec);
    cluster
}

fn recorded(has_defaults: bool) -> ConfigMap {
    let (cluster, settings) = (with(""), settings());
    let desired = Desired::new(&cluster, &settings, "dmq").with_defaults(Defaults {
        security: has_defaults,
        ..Defaults::default()
    });
    desired.identity_config_map(&identity())
}

fn running(template: Protection) -> Security {
    Security {
        template: Some(template),
        ..Security::default()
    }
}

/// Returns the problems of a quorum that has no pods yet.
fn openings(cluster: &DmqMetadataCluster) -> Vec<String> {
    undeclared_openings(cluster, &Security::default())
}

#[test]
fn empty_spec_requires_a_token_and_tls() {
    assert!(has_secure_defaults(
        &with("").spec,
        None,
        &Security::default()
    ));
    let cluster = new("");
    assert!(cluster.spec.auth.as_ref().unwrap().required);
    let tls = cluster.spec.client_tls().unwrap();
    assert_eq!(tls.certificates.mode, CertificateSource::SelfManaged);
    assert!(!tls.allow_plaintext);
    assert!(openings(&cluster).is_empty());
}

#[test]
fn explicit_fields_and_the_opt_out_replace_the_defaults() {
    let open = new("insecure: true").spec;
    assert!(open.auth.is_none() && open.tls.is_none());
    let given = new("auth: {required: false}, tls: {clients: {mode: Disabled}}").spec;
    let mode = given.certificates(Port::Clients).unwrap().mode;
    assert_eq!(mode, CertificateSource::Disabled);
    assert!(!given.auth.unwrap().required);
}

#[test]
fn identity_keeps_the_decision_while_no_pod_runs() {
    for has_defaults in [true, false] {
        let identity = recorded(has_defaults);
        for security in [Security::default(), running(CLOSED)] {
            let found = has_secure_defaults(&with("").spec, Some(&identity), &security);
            assert_eq!(found, has_defaults);
        }
    }
}

#[test]
fn lost_identity_neither_closes_nor_opens_a_running_quorum() {
    assert!(has_secure_defaults(&with("").spec, None, &running(CLOSED)));
    let plaintext = Protection {
        clients: Disabled,
        ..CLOSED
    };
    for template in [Protection::default(), plaintext] {
        assert!(!has_secure_defaults(
            &with("").spec,
            None,
            &running(template)
        ));
    }
}

#[test]
fn older_open_quorum_stalls_until_its_owner_chooses() {
    let [message] = &openings(&with(""))[..] else {
        panic!("expected one problem");
    };
    assert!(message.contains("spec.insecure") && message.contains("secure-kubernetes.md"));
    for choice in ["insecure: true", "auth: {}"] {
        assert!(openings(&with(choice)).is_empty(), "{choice}");
    }
}

#[test]
fn quorum_that_starts_out_insecure_does_not_get_the_defaults_later() {
    let spec = with("insecure: true").spec;
    assert!(!has_secure_defaults(&spec, None, &Security::default()));
}

#[test]
fn every_open_port_needs_the_opt_out() {
    for spec in [
        JAVA,
        "kafka: {tls: {mode: Disabled}}",
        "auth: {required: false}",
        "tls: {peers: {mode: Disabled}}",
    ] {
        assert_eq!(openings(&new(spec)).len(), 1, "{spec}");
        let declared = new(&format!("{spec}, insecure: true"));
        assert!(openings(&declared).is_empty(), "{spec}");
    }
}

#[test]
fn running_plaintext_peers_need_the_opt_out_without_the_field() {
    let plaintext = running(Protection {
        peers: Disabled,
        ..CLOSED
    });
    assert_eq!(undeclared_openings(&new(""), &plaintext).len(), 1);
    assert!(undeclared_openings(&new(""), &running(CLOSED)).is_empty());
    for choice in ["insecure: true", "tls: {peers: {mode: SelfManaged}}"] {
        let problems = undeclared_openings(&new(choice), &plaintext);
        assert!(problems.is_empty(), "{choice}");
    }
}

#[test]
fn nodes_may_open_a_port_only_while_their_pods_have_an_open_one() {
    let is_insecure = |spec: &str, change: fn(&mut Protection)| {
        let (cluster, settings, mut protection) = (with(spec), settings(), CLOSED);
        change(&mut protection);
        let desired = Desired::new(&cluster, &settings, "dmq").with_protection(protection);
        let pod = desired.stateful_set(3).spec.unwrap().template.spec.unwrap();
        let mut variables = pod.containers[0].env.iter().flatten();
        variables.any(|variable| variable.name == INSECURE.environment_variable())
    };
    assert!(!is_insecure("kafka: {}", |_| {}));
    assert!(!is_insecure("", |it| it.clients = Disabled));
    assert!(is_insecure("", |it| it.accounts = false));
    assert!(is_insecure("", |it| it.peers = Permissive));
    assert!(is_insecure("kafka: {}", |it| it.kafka = Some(Disabled)));
    assert!(is_insecure(JAVA, |_| {}));
}
