//! Tests for building and parsing the create-once resources.

use std::collections::BTreeMap;
use std::sync::Arc;

use k8s_openapi::api::core::v1::ConfigMap;

use super::super::{Desired, kept_settings, parse_identity, parse_voters};
use super::{cluster, settings};
use crate::observed::{CreateOnce, Identity, Voter};
use crate::settings::Settings;

pub(super) fn identity() -> Identity {
    Identity {
        cluster_id: "bxwrNJ8OSleNIQxL5af5EA".to_owned(),
        incarnation: "1".to_owned(),
        cluster_uid: "6f1c2b34-9f0e-4a57-8d21-0c4be5a7f910".to_owned(),
    }
}

fn voters() -> Vec<Voter> {
    let voter = |id: u32| Voter {
        id,
        directory_id: uuid::Uuid::from_u128(u128::from(id)),
    };
    [1, 2, 3].map(voter).to_vec()
}

#[test]
fn config_maps_round_trip_and_are_immutable() {
    let (cluster, settings) = (cluster("minimal"), settings());
    let desired = Desired::new(&cluster, &settings, "dmq");
    let made = desired.identity_config_map(&identity());
    assert_eq!(made.metadata.name.as_deref(), Some("meta-identity-1"));
    assert_eq!(made.immutable, Some(true));
    assert_eq!(parse_identity(Some(&made)), CreateOnce::Set(identity()));

    let made = desired.voters_config_map(1, &voters());
    assert_eq!(made.metadata.name.as_deref(), Some("meta-voters-1"));
    assert_eq!(made.immutable, Some(true));
    assert_eq!(parse_voters(Some(&made)), CreateOnce::Set(voters()));
    let list = r#"[{"directoryId":"00000000-0000-0000-0000-000000000001","id":1}"#;
    let text = &made.data.unwrap()["voters.json"];
    let first: serde_json::Value = serde_json::from_str(&format!("{list}]")).unwrap();
    let read: serde_json::Value = serde_json::from_str(text).unwrap();
    assert_eq!(read[0], first[0], "{text}");

    assert_eq!(parse_identity(None), CreateOnce::Absent);
    assert_eq!(parse_voters(None), CreateOnce::Absent);
}

#[test]
fn cluster_domain_is_pinned_at_bootstrap() {
    let cluster = cluster("minimal");
    let original = Arc::new(settings());
    let identity = Desired::new(&cluster, &original, "dmq").identity_config_map(&identity());
    let elsewhere = Arc::new(Settings {
        cluster_domain: "typo.example".to_owned(),
        ..settings()
    });
    let kept = kept_settings(Some(&identity), &elsewhere);
    assert_eq!(kept, original);
    let file = |settings: &Settings| Desired::new(&cluster, settings, "dmq").config_map().data;
    assert_eq!(file(&kept), file(&original));
    assert_ne!(file(&elsewhere), file(&original));
    // If the identity is missing or its domain is invalid, the operator's domain is used.
    assert_eq!(kept_settings(None, &elsewhere), elsewhere);
    for nothing in ["", "no domain", ".example"] {
        let mut identity = identity.clone();
        let data = identity.data.as_mut().unwrap();
        data.insert("clusterDomain".to_owned(), nothing.to_owned());
        assert_eq!(kept_settings(Some(&identity), &elsewhere), elsewhere);
    }
    // The domain in the spec takes precedence over both.
    let mut own = cluster.clone();
    own.spec.cluster_domain = Some("k8s.local".to_owned());
    let made = Desired::new(&own, &original, "dmq").identity_config_map(&self::identity());
    assert_eq!(made.data.unwrap()["clusterDomain"], "k8s.local");
}

#[test]
fn unreadable_config_map_is_not_treated_as_absent() {
    let with = |data: &[(&str, &str)]| {
        let own = |(key, value): &(&str, &str)| ((*key).to_owned(), (*value).to_owned());
        let data: BTreeMap<String, String> = data.iter().map(own).collect();
        ConfigMap {
            data: Some(data),
            ..ConfigMap::default()
        }
    };
    let unreadable = |config_map: &ConfigMap| match parse_identity(Some(config_map)) {
        CreateOnce::Unreadable(reason) => reason,
        other => unreachable!("{other:?}"),
    };
    assert!(unreadable(&ConfigMap::default()).contains("clusterId"));
    assert!(unreadable(&with(&[("clusterId", "a"), ("incarnation", "1")])).contains("clusterUid"));
    let spaced = [
        ("clusterId", "a b"),
        ("incarnation", "1"),
        ("clusterUid", "u"),
    ];
    assert!(unreadable(&with(&spaced)).contains("'a b'"));

    let id = "00000000-0000-0000-0000-000000000001";
    for list in [
        String::new(),
        "[]".to_owned(),
        "{}".to_owned(),
        format!(r#"[{{"id":1,"directoryId":"{id}"}},{{"id":1,"directoryId":"{id}"}}]"#),
        format!(r#"[{{"id":0,"directoryId":"{id}"}}]"#),
        format!(r#"[{{"id":1,"directoryId":"{id}","weight":2}}]"#),
        r#"[{"id":1,"directoryId":"no uuid"}]"#.to_owned(),
    ] {
        let read = parse_voters(Some(&with(&[("voters.json", &list)])));
        assert!(
            matches!(read, CreateOnce::Unreadable(_)),
            "'{list}': {read:?}"
        );
    }
}

#[test]
fn operator_token_is_stored_in_its_own_secret() {
    let (cluster, settings) = (cluster("minimal"), settings());
    let secret = Desired::new(&cluster, &settings, "dmq").token_secret("s3cret");
    assert_eq!(secret.metadata.name.as_deref(), Some("meta-operator-token"));
    assert_eq!(secret.data.unwrap()["token"].0, b"s3cret");
}

#[test]
fn restore_for_kafka_runs_once_even_if_the_resource_is_recreated() {
    use crate::desired::{repeated_restore, restore_record};
    let from = |yaml: &str| serde_yaml::from_str(&format!("restoreFrom: {yaml}")).unwrap();
    let mut cluster = cluster("minimal");
    cluster.metadata.uid = Some(identity().cluster_uid);
    cluster.spec.bootstrap = from("{backup: {name: nightly}}");
    assert_eq!(restore_record(&cluster), None);

    cluster.spec.kafka = Some(serde_yaml::from_str("tls: {mode: Disabled}").unwrap());
    let record = Desired::new(&cluster, &settings(), "dmq").restore_record_config_map(&identity());
    let record = record.unwrap();
    assert_eq!(record.metadata.owner_references, None);
    assert_eq!(repeated_restore(&record, &cluster), None);

    cluster.metadata.uid = Some("recreated".to_owned());
    assert_eq!(restore_record(&cluster), record.metadata.name);
    let problem = repeated_restore(&record, &cluster).unwrap();
    assert!(problem.contains("kubectl dmq kafka rebuild"), "{problem}");

    cluster.spec.bootstrap = from("{backup: {name: nightly}, lastIncarnation: 2}");
    assert_ne!(restore_record(&cluster), record.metadata.name);
}
