//! Fixtures and tests for Kafka's ACLs, SCRAM credentials and client quotas.

use std::collections::BTreeSet;

use dmq_ids::Rng;

use super::fixtures::{Cluster, configure};
use super::generators::one_of;
use crate::RejectionCode::{InvalidConfig, InvalidRequest};
use crate::kafka::{
    Acl, AclOperation, EntityName, KafkaValue, NAME_LENGTH_MAX, PatternType, Permission, Quota,
    QuotaEntity, QuotaKey, ResourceType, ScramCredential, ScramMechanism, ScramUser, acl_id,
};
use crate::tests::kafka::{records, serving};
use crate::{
    ACL_CHANGES_MAX, AlterAcls, AlterScramCredentials, Command, ConfigAction, Envelope, LogIndex,
    Property, QuotaEdit, QuotaUpdate, Scope,
};

const RATE: &str = "producer_byte_rate";
const PERCENTAGE: &str = "request_percentage";

/// Returns an ACL that allows reading a topic.
pub(crate) fn acl(topic: &str, principal: &str) -> Acl {
    Acl {
        resource_type: ResourceType::Topic,
        pattern: PatternType::Literal,
        resource_name: topic.to_owned(),
        principal: principal.to_owned(),
        host: "*".to_owned(),
        operation: AclOperation::Read,
        permission: Permission::Allow,
    }
}

/// Returns one of a few ACLs, whose names are prefixes of each other.
pub(crate) fn drawn_acl(rng: &mut Rng) -> Acl {
    let name = one_of(rng, &["a", "ab", "a|", "a%7C", "a|User:b"]);
    Acl {
        pattern: one_of(rng, PatternType::ALL),
        ..acl(name, one_of(rng, &["User:b", "User:b|*"]))
    }
}

pub(crate) fn alter_acls(create: &[Acl], delete: &[Acl]) -> Command {
    let (create, delete) = (create.to_vec(), delete.to_vec());
    Command::AlterAcls(AlterAcls { create, delete })
}

pub(crate) fn credential(name: &str) -> ScramCredential {
    ScramCredential {
        user: ScramUser {
            name: name.to_owned(),
            mechanism: ScramMechanism::Sha256,
        },
        salt: vec![0xab; 4],
        stored_key: vec![0xcd; 32],
        server_key: vec![0xef; 32],
        iterations: 4_096,
    }
}

pub(crate) fn alter_scram(upsert: &[ScramCredential], delete: &[&str]) -> Command {
    Command::AlterScramCredentials(AlterScramCredentials {
        upsert: upsert.to_vec(),
        delete: delete.iter().map(|name| credential(name).user).collect(),
    })
}

pub(crate) fn user(name: &str) -> QuotaEntity {
    QuotaEntity {
        user: Some(EntityName::Named(name.to_owned())),
        ..QuotaEntity::default()
    }
}

fn ip(address: &str) -> QuotaEntity {
    QuotaEntity {
        ip: Some(EntityName::Named(address.to_owned())),
        ..QuotaEntity::default()
    }
}

pub(crate) fn quota_edit(name: &str, value: Option<&str>) -> QuotaEdit {
    QuotaEdit {
        name: name.to_owned(),
        value: value.map(str::to_owned),
    }
}

pub(crate) fn set_quota(entity: QuotaEntity, name: &str, value: Option<&str>) -> Command {
    let edits = vec![quota_edit(name, value)];
    Command::AlterClientQuotas(QuotaUpdate { entity, edits }.into())
}

fn one_of_each() -> [Command; 3] {
    [
        alter_acls(&[acl("a", "User:ann")], &[]),
        alter_scram(&[credential("ann")], &[]),
        set_quota(user("ann"), RATE, Some("5")),
    ]
}

/// Returns text that is easily confused with the encoding of a key.
fn hostile(rng: &mut Rng) -> String {
    let pieces = ["|", "%", "7C", "25", "=", "*", "\"", "\\", "\n", "é", "a"];
    let count = rng.below(5);
    (0..count).map(|_| one_of(rng, &pieces)).collect()
}

#[test]
fn commands_require_a_cluster_that_serves_kafka() {
    for command in one_of_each() {
        Cluster::new().expect_rejection(command, InvalidRequest, "command");
    }
}

#[test]
fn state_budget_rejects_new_rows_but_not_deletions() {
    let mut cluster = serving(0);
    for command in one_of_each() {
        cluster.state_budget = Some(1);
        cluster.expect_rejection(command.clone(), InvalidRequest, "stateBytes");
        cluster.state_budget = None;
        assert_eq!(records(&mut cluster, command), 1);
    }
    cluster.state_budget = Some(1);
    for command in [
        alter_acls(&[], &[acl("a", "User:ann")]),
        alter_scram(&[], &["ann"]),
        set_quota(user("ann"), RATE, None),
    ] {
        assert_eq!(records(&mut cluster, command.clone()), 1);
        assert_eq!(records(&mut cluster, command), 0);
    }
    assert_eq!(
        cluster.hash_without_events(),
        serving(0).hash_without_events()
    );
}

#[test]
fn config_commands_can_neither_read_nor_write_these_rows() {
    let mut cluster = serving(0);
    for command in one_of_each() {
        cluster.expect(command);
    }
    for scope in [Scope::Acls, Scope::ClientQuotas, Scope::ScramCredentials] {
        let row = cluster.image.properties().find(|row| row.scope == scope);
        let name = row.unwrap().name.clone();
        assert!(cluster.image.describe(&scope).is_empty());
        assert_eq!(cluster.image.setting(&scope, &name), None);
        for action in [ConfigAction::Set, ConfigAction::Delete] {
            let alter = configure(&scope.to_string(), action, &name, "1");
            cluster.expect_rejection(Command::AlterConfigs(alter), InvalidConfig, "configs");
        }
    }
}

#[test]
fn level_6_rows_are_stable() {
    let row = acl("a|b", "User:100%").created_at(LogIndex(7));
    assert_eq!(row.name, "TOPIC|LITERAL|a%7Cb|User:100%25|*|READ|ALLOW|7");
    let row = ScramCredential {
        stored_key: vec![1, 0x20],
        server_key: Vec::new(),
        ..credential("ann")
    }
    .to_property();
    assert_eq!(row.name, "ann|SCRAM-SHA-256");
    assert_eq!(row.value, "4096|abababab|0120|");
    let entity = QuotaEntity {
        client_id: Some(EntityName::Default),
        ..user("ann")
    };
    let name = RATE.to_owned();
    assert_eq!(
        QuotaKey { entity, name }.key().name,
        "=ann|*||producer_byte_rate"
    );
}

#[test]
fn rows_and_commands_round_trip_for_any_text() {
    let (rng, cluster) = (&mut Rng::new(1), Cluster::new());
    let part = |rng: &mut Rng| {
        let named = Some(EntityName::Named(hostile(rng)));
        one_of(rng, &[None, Some(EntityName::Default), named])
    };
    let parse = |row: &Property| KafkaValue::parse(row).unwrap().unwrap();
    for _ in 0..2_000 {
        let rule = Acl {
            resource_type: one_of(rng, ResourceType::ALL),
            pattern: one_of(rng, PatternType::ALL),
            resource_name: hostile(rng),
            principal: hostile(rng),
            host: hostile(rng),
            operation: one_of(rng, AclOperation::ALL),
            permission: one_of(rng, Permission::ALL),
        };
        let row = rule.to_property();
        assert_eq!(parse(&row), KafkaValue::Acl(rule.clone()));
        assert_eq!(Acl::from_key(&Scope::Flags, &row.name), None);
        let mut secret = credential(&hostile(rng));
        secret.user.mechanism = one_of(rng, ScramMechanism::ALL);
        secret.salt = rng.next_u64().to_be_bytes().to_vec();
        assert_eq!(
            parse(&secret.to_property()),
            KafkaValue::Credential(secret.clone())
        );
        let entity = QuotaEntity {
            user: part(rng),
            client_id: part(rng),
            ip: part(rng),
        };
        let (name, value) = (hostile(rng), "1".to_owned());
        let key = QuotaKey { entity, name };
        let quota = Quota { key, value };
        assert_eq!(
            parse(&quota.to_property()),
            KafkaValue::Quota(quota.clone())
        );
        for command in [
            alter_acls(&[rule], &[]),
            alter_scram(&[secret], &[]),
            set_quota(quota.key.entity, &quota.key.name, None),
        ] {
            let envelope = cluster.envelope(command);
            assert_eq!(Envelope::decode(&envelope.encode()), Ok(envelope));
        }
    }
}

#[test]
fn acls_behave_like_a_set_in_random_histories() {
    let (rng, mut cluster, mut model) = (&mut Rng::new(2), serving(0), BTreeSet::new());
    for _ in 0..500 {
        let (new, old) = (drawn_acl(rng), drawn_acl(rng));
        let command = alter_acls(&[new.clone(), new.clone()], &[old.clone(), old.clone()]);
        if new == old {
            cluster.expect_rejection(command, InvalidRequest, "acls");
            continue;
        }
        let changed = u64::from(model.remove(&old)) + u64::from(model.insert(new));
        assert_eq!(records(&mut cluster, command), changed);
        assert_eq!(
            cluster.image.acls().cloned().collect::<BTreeSet<_>>(),
            model
        );
        assert_eq!(cluster.image.acls().count(), model.len());
        let is_on = |it: &&Acl| it.pattern == old.pattern && it.resource_name == old.resource_name;
        let found = cluster
            .image
            .acls_on(old.resource_type, old.pattern, &old.resource_name);
        let found: BTreeSet<Acl> = found.cloned().collect();
        assert!(found.iter().eq(model.iter().filter(is_on)));
    }
    assert!(cluster.image.has_acls() && !serving(0).image.has_acls());
}

#[test]
fn recreated_acl_gets_a_new_id() {
    let (mut cluster, acls) = (serving(0), [acl("a", "User:ann")]);
    let mut ids = BTreeSet::from([acls[0].id()]);
    for _ in 0..2 {
        cluster.expect(alter_acls(&acls, &[]));
        assert!(ids.insert(acl_id(&cluster.image.acl_row(&acls[0]).unwrap().name)));
        cluster.expect(alter_acls(&[], &acls));
    }
}

#[test]
fn invalid_acl_rejects_the_whole_command() {
    let (mut cluster, valid) = (serving(0), acl("a", "User:ann"));
    let with = |resource_type, host: &str| Acl {
        resource_type,
        host: host.to_owned(),
        ..valid.clone()
    };
    for (invalid, field) in [
        (acl("", "User:ann"), "resourceName"),
        (acl("a\0", "User:ann"), "resourceName"),
        (
            acl(&"a".repeat(NAME_LENGTH_MAX + 1), "User:ann"),
            "resourceName",
        ),
        (
            acl(&"|".repeat(NAME_LENGTH_MAX / 2), "User:ann"),
            "resourceName",
        ),
        (with(ResourceType::Cluster, "*"), "resourceName"),
        (acl("a", "ann"), "principal"),
        (acl("a", &":".repeat(NAME_LENGTH_MAX + 1)), "principal"),
        (with(ResourceType::Topic, &"1".repeat(256)), "host"),
    ] {
        let command = alter_acls(&[valid.clone(), invalid], &[]);
        cluster.expect_rejection(command, InvalidRequest, field);
    }
    let longest = ":".repeat(NAME_LENGTH_MAX);
    let acls = [
        acl(&longest, &longest),
        with(ResourceType::Group, "10.0.0.0/8"),
    ];
    assert_eq!(records(&mut cluster, alter_acls(&acls, &[])), 2);
    let many = vec![valid; ACL_CHANGES_MAX + 1];
    cluster.expect_rejection(alter_acls(&many, &[]), InvalidRequest, "acls");
    assert_eq!(records(&mut cluster, alter_acls(&many[1..], &[])), 1);
}

#[test]
fn credentials_are_validated_and_always_written() {
    let mut cluster = serving(0);
    let with = |iterations, salt| ScramCredential {
        iterations,
        salt: vec![1; salt],
        ..credential("ann")
    };
    for (command, field) in [
        (alter_scram(&[credential("")], &[]), "user"),
        (alter_scram(&[], &[""]), "user"),
        (alter_scram(&[with(4_095, 1)], &[]), "iterations"),
        (alter_scram(&[with(16_385, 1)], &[]), "iterations"),
        (alter_scram(&[with(4_096, 1_025)], &[]), "salt"),
        (alter_scram(&[with(4_096, 1)], &["ann"]), "credentials"),
    ] {
        cluster.expect_rejection(command, InvalidRequest, field);
    }
    for _ in 0..2 {
        assert_eq!(
            records(&mut cluster, alter_scram(&[with(16_384, 0)], &[])),
            1
        );
    }
    let find = |mechanism| cluster.image.scram_credential("ann", mechanism);
    assert_eq!(find(ScramMechanism::Sha256), Some(with(16_384, 0)));
    assert_eq!(find(ScramMechanism::Sha512), None);
    assert!(cluster.image.scram_credentials().eq([with(16_384, 0)]));
}

/// Two clusters whose credentials differ must look the same in everything that leaves a node.
#[test]
fn credentials_never_reach_debug_output_rejections_or_the_state_hash() {
    let observe = |byte: u8| {
        let mut cluster = serving(0);
        let mut secret = ScramCredential {
            salt: vec![byte; 8],
            stored_key: vec![byte; 32],
            server_key: vec![byte; 32],
            ..credential("ann")
        };
        let envelope = cluster.envelope(alter_scram(std::slice::from_ref(&secret), &[]));
        let applied = cluster.apply(&envelope);
        assert_eq!(secret.to_property().visible_value(), None);
        secret.salt = vec![byte; 2_000];
        let rejection = cluster.reject(alter_scram(&[secret], &[]));
        format!("{envelope:?} {applied:?} {rejection:?} {:?}", cluster.image)
    };
    assert_eq!(observe(1), observe(2));
    assert!(observe(1).contains("ann|SCRAM-SHA-256"));
}

#[test]
fn quota_values_follow_kafkas_rules() {
    let mut cluster = serving(0);
    let connections = "connection_creation_rate";
    for (name, value, is_valid) in [
        (RATE, "1", true),
        (RATE, "1.0000005", true),
        (RATE, "1.000002", false),
        (RATE, "9223372036854776000", true),
        (RATE, "9223372036854778000", false),
        (RATE, "100000000000000000000", false),
        (PERCENTAGE, "100000000000000000000", true),
        (PERCENTAGE, "0.25", true),
        (connections, "2147483647", true),
        (connections, "2147483648", false),
        (connections, "0.5", false),
    ] {
        let entity = if name == connections {
            ip("::1")
        } else {
            user("ann")
        };
        let command = set_quota(entity, name, Some(value));
        if is_valid {
            assert_eq!(records(&mut cluster, command.clone()), 1, "{value}");
            assert_eq!(records(&mut cluster, command), 0, "{value}");
        } else {
            cluster.expect_rejection(command, InvalidRequest, name);
        }
    }
    for value in [
        "", "0", "-0", "-1", "inf", "NaN", "1e3", "01", "1.", ".5", "1.50", "1.2.3",
    ] {
        let command = set_quota(user("ann"), PERCENTAGE, Some(value));
        cluster.expect_rejection(command, InvalidRequest, PERCENTAGE);
    }
    assert_eq!(cluster.image.quotas().count(), 3);
}

#[test]
fn quota_entities_and_names_follow_kafkas_rules() {
    let mut cluster = serving(0);
    let both = QuotaEntity {
        ip: Some(EntityName::Default),
        ..user("ann")
    };
    for (entity, name, field) in [
        (QuotaEntity::default(), RATE, "entity"),
        (both, RATE, "entity"),
        (user(""), RATE, "user"),
        (ip("example.com"), "connection_creation_rate", "ip"),
        (ip("10.0.0.1"), RATE, "key"),
        (user("ann"), "connection_creation_rate", "key"),
    ] {
        cluster.expect_rejection(set_quota(entity, name, Some("1")), InvalidRequest, field);
    }
    assert_eq!(
        records(&mut cluster, set_quota(user("ann"), "unknown", None)),
        0
    );
    let twice = Command::AlterClientQuotas(
        QuotaUpdate {
            entity: user("ann"),
            edits: vec![quota_edit(RATE, Some("1")), quota_edit(RATE, None)],
        }
        .into(),
    );
    cluster.expect_rejection(twice, InvalidRequest, "key");
}

#[test]
fn kafka_quota_does_not_affect_the_rest_quota() {
    let (mut cluster, name) = (serving(0), "controller_mutation_rate");
    let account = Scope::parse("users/ann").unwrap();
    cluster.expect(set_quota(user("ann"), name, Some("7")));
    assert_eq!(
        cluster.image.describe(&account),
        serving(0).image.describe(&account)
    );
}
