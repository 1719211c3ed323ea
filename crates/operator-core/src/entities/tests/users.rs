//! Tests of the rights that a `DmqUser` gets, and may not get.

use dmq_api::rest::kafka::BrokerAuthorizers;
use dmq_crd::DmqUser;
use serde_json::{Value, json};

use super::{cluster, parse, resource};
use crate::entities::users::*;
use crate::entities::{Progress, reason};

pub(super) fn acl(user: &str, resource_type: &str, name: &str, operation: &str) -> Value {
    json!({
        "principal": format!("User:{user}"), "resourceType": resource_type, "resourceName": name,
        "patternType": "LITERAL", "host": "*", "operation": operation, "permission": "ALLOW",
    })
}

pub(super) fn state(acls: &[Value], quotas: &[Value]) -> Users {
    let mut users = Users::default();
    users.add_acls(parse(json!({"acls": acls})));
    users.add_quotas(parse(json!({"quotas": quotas})));
    users
}

fn allowing(resource: &Value, operations: &[&str]) -> Value {
    json!({"authorization": {"acls": [{"resource": resource, "operations": operations}]}})
}

#[test]
fn only_the_principals_own_rights_change() {
    let acls = [
        acl("shop", "TRANSACTIONAL_ID", "a", "WRITE"),
        acl("shop", "TOPIC", "a", "READ"),
        acl("shop2", "TOPIC", "a", "READ"),
        acl("*", "TOPIC", "a", "READ"),
    ];
    let quota = |entity, name| json!({"entity": entity, "name": name, "value": 5});
    let quotas = [
        quota(json!({"user": "shop"}), "producer_byte_rate"),
        quota(json!({"user": "shop"}), "consumer_byte_rate"),
        quota(
            json!({"user": "shop", "client-id": "a"}),
            "request_percentage",
        ),
    ];
    let mut spec = allowing(
        &json!({"type": "transactionalId", "name": "a"}),
        &["Write", "TwoPhaseCommit"],
    );
    spec["quotas"] = json!({"producerByteRate": 5, "controllerMutationRate": 0.5});
    let (mut user, all) = (resource::<DmqUser>("shop", spec), state(&acls, &quotas));
    let rights = plan(&user, &all, &cluster()).unwrap();
    let created = acl("shop", "TRANSACTIONAL_ID", "a", "TWO_PHASE_COMMIT");
    assert_eq!(
        json!(rights.acls),
        json!([{"create": [created], "delete": [acls[1]]}])
    );
    let expected = json!({
        "entity": {"user": "shop"}, "set": {"controller_mutation_rate": "0.5"}, "delete": ["consumer_byte_rate"],
    });
    assert_eq!(json!(rights.quotas), expected);
    assert_eq!(
        revocation(&user, &all, &cluster()),
        None,
        "it has managed nothing"
    );
    user.status = Some(parse(json!({"userName": "shop"})));
    let revoked = revocation(&user, &all, &cluster()).unwrap();
    assert_eq!(json!(revoked.acls)[0]["delete"], json!([acls[1], acls[0]]));
    assert_eq!(revoked.quotas.unwrap().delete.unwrap().len(), 2);
}

#[test]
fn large_change_revokes_before_it_grants() {
    let acls: Vec<Value> = (0..1_000)
        .map(|it| acl("shop", "TOPIC", &it.to_string(), "READ"))
        .collect();
    let user = resource(
        "shop",
        allowing(&json!({"type": "group", "name": "a"}), &["Read"]),
    );
    let requests = plan(&user, &state(&acls, &[]), &cluster()).unwrap().acls;
    let sizes = requests
        .iter()
        .map(|it| [&it.create, &it.delete].map(|it| it.iter().flatten().count()));
    assert_eq!(sizes.collect::<Vec<_>>(), [[0, 1_000], [1, 0]]);
}

#[test]
fn privileged_principal_is_neither_managed_nor_revoked() {
    let all = state(
        &[
            acl("replica", "CLUSTER", "kafka-cluster", "CLUSTER_ACTION"),
            acl("issuer", "USER", "User:a", "CREATE_TOKENS"),
        ],
        &[],
    );
    let certificates = ["CN=meta-broker", "CN=dmq-metadata", "CN=meta-kafka.n.svc"];
    let others = [
        "admin",
        "broker",
        "*",
        "ANONYMOUS",
        "root",
        "dmq",
        "replica",
        "issuer",
    ];
    for name in others.into_iter().chain(certificates) {
        let user = resource("a", json!({"userName": name}));
        assert_eq!(
            plan(&user, &all, &cluster()).unwrap_err().reason,
            reason::NOT_ALLOWED,
            "{name}"
        );
        assert_eq!(revocation(&user, &all, &cluster()), None, "{name}");
    }
    let mut promoted: DmqUser = resource("replica", json!({}));
    promoted.status = Some(parse(json!({"userName": "replica"})));
    assert!(revocation(&promoted, &all, &cluster()).is_some());
}

#[test]
fn user_cannot_become_an_administrator() {
    let none = Users::default();
    for (operation, is_allowed) in [
        ("Describe", true),
        ("Alter", false),
        ("All", false),
        ("ClusterAction", false),
        ("AlterConfigs", false),
    ] {
        let user = resource("shop", allowing(&json!({"type": "cluster"}), &[operation]));
        assert_eq!(
            plan(&user, &none, &cluster()).is_ok(),
            is_allowed,
            "{operation}"
        );
    }
    let [removable, closed] = ["DESCRIBE", "CLUSTER_ACTION"]
        .map(|it| state(&[acl("a", "CLUSTER", "kafka-cluster", it)], &[]));
    let open = json!({"superUsers": ["User:a"], "allowEveryoneIfNoAclFound": true});
    for (kafka, all, is_allowed) in [
        (json!({}), &none, false),
        (open.clone(), &none, false),
        (open.clone(), &removable, false),
        (open, &closed, true),
    ] {
        let mut cluster = cluster();
        cluster.spec.kafka = Some(parse(kafka));
        assert_eq!(
            plan(&resource("shop", json!({})), all, &cluster).is_ok(),
            is_allowed
        );
        let external = resource("shop", json!({"authentication": {"type": "external"}}));
        assert!(plan(&external, all, &cluster).is_ok());
    }
}

fn managing(name: &str, spec: Value) -> DmqUser {
    let mut user: DmqUser = resource(name, spec);
    user.status = Some(parse(json!({"userName": name})));
    user
}

#[test]
fn administrative_right_of_a_managed_user_is_removed_unless_that_opens_the_cluster() {
    let alter = acl("shop", "CLUSTER", "kafka-cluster", "ALTER");
    let read = acl("shop", "TOPIC", "a", "READ");
    let (user, mut cluster) = (managing("shop", json!({})), cluster());
    let mut acls = vec![alter.clone(), read.clone()];
    let all = state(&acls, &[]);
    let both = json!([alter, read]);
    assert_eq!(
        json!(plan(&user, &all, &cluster).unwrap().acls[0].delete),
        both
    );

    cluster.spec.kafka = Some(parse(json!({"allowEveryoneIfNoAclFound": true})));
    assert!(plan(&user, &all, &cluster).is_err() && !may_rotate(&user, &all, &cluster));
    let restricted = restrictions(&user, &all, &cluster).unwrap();
    assert_eq!(json!(restricted), json!([{"create": [], "delete": [read]}]));
    assert_eq!(revocation(&user, &all, &cluster).unwrap().acls, restricted);

    acls.push(acl("broker", "CLUSTER", "kafka-cluster", "CLUSTER_ACTION"));
    let rights = plan(&user, &state(&acls, &[]), &cluster).unwrap();
    assert_eq!(json!(rights.acls[0].delete), both);
}

#[test]
fn host_is_respelt_once_and_its_denial_never_lapses() {
    let rule = json!({
        "resource": {"type": "topic", "name": "a"}, "operations": ["Read"], "type": "deny",
        "host": "2001:db8::1",
    });
    let user = managing("shop", json!({"authorization": {"acls": [rule]}}));
    let [short, long] = ["2001:db8::1", "2001:db8:0:0:0:0:0:1"].map(|host| {
        let mut acl = acl("shop", "TOPIC", "a", "READ");
        (acl["host"], acl["permission"]) = (json!(host), json!("DENY"));
        acl
    });
    let planned = |acls: &[Value]| json!(plan(&user, &state(acls, &[]), &cluster()).unwrap().acls);
    let respelt = json!([{"create": [long], "delete": [short]}]);
    let stored = [short, long];
    assert_eq!(planned(&stored[..1]), respelt);
    assert_eq!(planned(&stored), respelt);
    assert_eq!(planned(&stored[1..]), json!([]));
}

#[test]
fn name_that_scram_cannot_carry_gets_no_password() {
    for (name, kind, is_allowed) in [
        ("josé", "scram-sha-512", false),
        ("a\nb", "scram-sha-512", false),
        ("CN=a, O=b", "scram-sha-512", true),
        ("josé", "external", true),
    ] {
        let user = resource(
            "a",
            json!({"userName": name, "authentication": {"type": kind}}),
        );
        let planned = plan(&user, &Users::default(), &cluster());
        assert_eq!(planned.is_ok(), is_allowed, "{name}");
    }
}

#[test]
fn user_is_ready_only_if_every_broker_is_known_to_have_an_authorizer() {
    for (enabled, disabled, unknown, expected) in [
        (&[1, 2][..], &[][..], &[][..], Progress::Ready),
        (&[1], &[2], &[3], Progress::Stalled),
        (&[1], &[], &[2], Progress::Reconciling),
        (&[], &[], &[], Progress::Reconciling),
    ] {
        let mut brokers = BrokerAuthorizers::default();
        (brokers.enabled, brokers.disabled) = (enabled.to_vec(), disabled.to_vec());
        brokers.unknown = unknown.to_vec();
        assert_eq!(
            enforcement(Ok(&brokers), &cluster()).progress,
            expected,
            "{brokers:?}"
        );
    }
    let mut cluster = cluster();
    assert_eq!(
        enforcement(Err("404"), &cluster).progress,
        Progress::Reconciling
    );
    cluster.spec.kafka = None;
    assert_eq!(
        enforcement(Err("404"), &cluster).reason,
        reason::NO_AUTHORIZER
    );
}
