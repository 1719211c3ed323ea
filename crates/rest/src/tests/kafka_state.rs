//! Tests the routes for Kafka's ACLs, quotas and credentials, and the config messages of a cluster
//! with Kafka.

use dmq_metadata::kafka::{
    Acl, AclOperation, EntityName, PatternType, Permission, QuotaEntity, ResourceType,
    ScramCredential, ScramMechanism, ScramUser, Voter,
};
use dmq_metadata::{
    AlterAcls, AlterScramCredentials, Command, DirectoryId, EnableKafka, NodeId, QuotaEdit,
    QuotaUpdate,
};
use serde_json::{Value, json};

use super::fake::{TestResponse, TestServer, request_with};

pub(super) fn serving() -> TestServer {
    let server = TestServer::new();
    let voters = vec![Voter {
        node: NodeId(1),
        directory: DirectoryId::from_u128(1_000),
        listener: "CONTROLLER".parse().unwrap(),
        host: "meta-1".parse().unwrap(),
        port: 9193,
    }];
    let id_base = 9000;
    server
        .member
        .commit(Command::EnableKafka(EnableKafka { id_base, voters }));
    server
}

fn with_acls() -> TestServer {
    let acl = |resource_type, name: &str, principal: &str| Acl {
        resource_type,
        pattern: PatternType::Literal,
        resource_name: name.to_owned(),
        principal: principal.to_owned(),
        host: "*".to_owned(),
        operation: AclOperation::Read,
        permission: Permission::Allow,
    };
    let create = vec![
        acl(ResourceType::Group, "a", "User:ann"),
        acl(ResourceType::Topic, "a", "User:bob"),
        acl(ResourceType::Topic, "b|ü%", "User:ann"),
        acl(ResourceType::TransactionalId, "c", "User:bob"),
    ];
    let (server, delete) = (serving(), Vec::new());
    server
        .member
        .commit(Command::AlterAcls(AlterAcls { create, delete }));
    server
}

/// Returns the resource names of the ACLs that `filter` selects, reading one per page.
async fn names(server: &TestServer, filter: &str) -> Vec<Value> {
    let (mut names, mut after) = (Vec::new(), String::new());
    loop {
        let path = format!("/kafka/acls?limit=1{filter}{after}");
        let page = server.get(&path).await.json();
        let acls = page["acls"].as_array().unwrap();
        names.extend(acls.iter().map(|acl| acl["resourceName"].clone()));
        match page["next"].as_str() {
            Some(next) => after = format!("&after={next}"),
            None => return names,
        }
    }
}

#[tokio::test]
async fn kafka_acls_are_filtered_and_paginated() {
    let server = with_acls();
    assert_eq!(names(&server, "").await, ["a", "a", "b|ü%", "c"]);
    assert_eq!(names(&server, "&resourceType=TOPIC").await, ["a", "b|ü%"]);
    assert_eq!(
        names(&server, "&resourceType=transactional-id").await,
        ["c"]
    );
    assert_eq!(names(&server, "&principal=User:bob").await, ["a", "c"]);
    assert_eq!(
        names(&server, "&resourceName=b%7C%C3%BC%25").await,
        ["b|ü%"]
    );
    assert!(names(&server, "&resourceName=b").await.is_empty());
    let acl = json!({
        "resourceType": "GROUP", "patternType": "LITERAL", "resourceName": "a",
        "principal": "User:ann", "host": "*", "operation": "READ", "permission": "ALLOW",
    });
    let path = "/kafka/acls?resourceName=a&principal=User:ann&limit=1";
    assert_eq!(
        server.get(path).await.json(),
        json!({ "acls": [acl], "next": null })
    );
    for query in ["resourceType=queue", "after=orders", "limit=1001"] {
        let got = server.get(&format!("/kafka/acls?{query}")).await;
        got.assert_problem(422, "INVALID_REQUEST");
    }
}

#[tokio::test]
async fn kafka_quotas_are_listed_with_their_entities() {
    let server = serving();
    let entity = QuotaEntity {
        user: Some(EntityName::Named("ann".to_owned())),
        client_id: Some(EntityName::Default),
        ip: None,
    };
    let (name, value) = ("request_percentage".to_owned(), Some("12.5".to_owned()));
    let edits = vec![QuotaEdit { name, value }];
    server.member.commit(Command::AlterClientQuotas(
        QuotaUpdate { entity, edits }.into(),
    ));
    let entity = json!({ "user": "ann", "client-id": null });
    let quota = json!({ "entity": entity, "name": "request_percentage", "value": 12.5 });
    let page = server.get("/kafka/quotas").await.json();
    assert_eq!(page, json!({ "quotas": [quota], "next": null }));
}

async fn patch(server: &TestServer, path: &str, body: &Value) -> TestResponse {
    server.json("PATCH", path, &body.to_string()).await
}

/// Returns a valid ACL in the spelling of Kafka's tools, with one field replaced.
fn acl_with(field: &str, value: &str) -> Value {
    let mut acl = json!({
        "resourceType": "topic", "patternType": "Prefixed", "resourceName": "new",
        "principal": "User:cy", "host": "*", "operation": "DescribeConfigs", "permission": "allow",
    });
    acl[field] = value.into();
    acl
}

#[tokio::test]
async fn kafka_acl_is_not_created_first_without_super_users() {
    let body = json!({ "create": [acl_with("host", "*")] });
    for (server, cause) in [
        (serving(), "kafka.super-users"),
        (TestServer::new(), "does not serve Kafka"),
    ] {
        for path in ["/kafka/acls", "/kafka/acls?validateOnly=true"] {
            let got = patch(&server, path, &body).await;
            let problem = got.assert_problem(422, "INVALID_REQUEST");
            assert!(problem.detail.contains(cause), "{got:?}");
        }
        assert!(server.member.proposed.lock().unwrap().is_empty());
    }
}

#[tokio::test]
async fn kafka_acls_are_altered_once_per_idempotency_key() {
    let server = with_acls();
    let first = server.get("/kafka/acls?limit=1").await.json();
    let body = json!({ "create": [acl_with("host", "*")], "delete": first["acls"] });
    let expected = json!({ "changed": 2, "authorizerEnabled": true });
    let preview = patch(&server, "/kafka/acls?validateOnly=true", &body).await;
    assert_eq!(preview.json(), expected);
    assert_eq!(names(&server, "").await, ["a", "a", "b|ü%", "c"]);
    for _ in 0..2 {
        let key = [("idempotency-key", "one")];
        let request = request_with("PATCH", "/kafka/acls", &body.to_string(), &key);
        assert_eq!(server.send(request).await.json(), expected);
    }
    assert_eq!(names(&server, "").await, ["a", "b|ü%", "new", "c"]);
    let again = patch(&server, "/kafka/acls", &body).await;
    assert_eq!(again.json()["changed"], 0);
}

#[tokio::test]
async fn kafka_acl_host_is_stored_as_brokers_compare_it() {
    let server = with_acls();
    for (written, stored) in [
        ("2001:db8::1", "2001:db8:0:0:0:0:0:1"),
        ("[2001:0DB8::1]", "2001:db8:0:0:0:0:0:1"),
        ("::ffff:192.0.2.1", "192.0.2.1"),
    ] {
        let acls = [acl_with("host", written)];
        patch(&server, "/kafka/acls", &json!({ "create": acls })).await;
        let page = server.get("/kafka/acls?resourceName=new").await.json();
        assert_eq!(page["acls"][0]["host"], stored);
        let deleted = patch(&server, "/kafka/acls", &json!({ "delete": acls })).await;
        assert_eq!(deleted.json()["changed"], 1, "{written}");
    }
}

#[tokio::test]
async fn kafka_acl_deletion_reports_that_the_authorizer_turns_off() {
    let server = with_acls();
    let all = server.get("/kafka/acls").await.json();
    let (last, others) = all["acls"].as_array().unwrap().split_last().unwrap();
    for (delete, changed, is_on) in [(json!(others), 3, true), (json!([last]), 1, false)] {
        let got = patch(&server, "/kafka/acls", &json!({ "delete": delete })).await;
        let expected = json!({ "changed": changed, "authorizerEnabled": is_on });
        assert_eq!(got.json(), expected);
    }
}

#[tokio::test]
async fn kafka_acl_rejection_names_the_item_and_changes_nothing() {
    let server = with_acls();
    for (field, value) in [
        ("resourceType", "queue"),
        ("patternType", "MATCH"),
        ("resourceName", ""),
        ("principal", "cy"),
        ("host", ""),
        ("host", "192.0.2.0/99"),
        ("operation", "ANY"),
        ("permission", "maybe"),
    ] {
        let body = json!({ "create": [acl_with("host", "*"), acl_with(field, value)] });
        let got = patch(&server, "/kafka/acls", &body).await;
        let problem = got.assert_problem(422, "INVALID_REQUEST");
        assert_eq!(problem.field, Some(format!("create[1].{field}")));
    }
    let body = json!({ "create": [acl_with("expires", "never")] });
    let got = patch(&server, "/kafka/acls", &body).await;
    got.assert_problem(400, "UNKNOWN_FIELD");
    assert_eq!(names(&server, "").await.len(), 4);
}

#[tokio::test]
async fn kafka_quotas_are_set_and_deleted_however_a_number_is_written() {
    let server = serving();
    let entity = json!({ "user": "ann", "client-id": null });
    for (value, changed) in [(json!(1000), 1), (json!(" 1e3 "), 0), (json!(1000.0), 0)] {
        let body = json!({ "entity": entity, "set": { "Producer_Byte_Rate": value } });
        let got = patch(&server, "/kafka/quotas", &body).await;
        assert_eq!(got.json(), json!({ "changed": changed }));
    }
    let quota = json!({ "entity": entity, "name": "producer_byte_rate", "value": 1000.0 });
    let page = server.get("/kafka/quotas").await.json();
    assert_eq!(page["quotas"], json!([quota]));
    let body = json!({ "entity": entity, "delete": ["producer_byte_rate"] });
    let got = patch(&server, "/kafka/quotas", &body).await;
    assert_eq!(got.json(), json!({ "changed": 1 }));
}

#[tokio::test]
async fn kafka_quota_rejection_names_the_field() {
    let (server, user) = (serving(), json!({ "user": "ann" }));
    let rate = |value: Value| json!({ "entity": user, "set": { "producer_byte_rate": value } });
    for (body, field) in [
        (json!({ "entity": {} }), "entity"),
        (json!({ "entity": { "users": "ann" } }), "entity"),
        (json!({ "entity": { "user": "ann", "ip": null } }), "entity"),
        (json!({ "entity": { "ip": "localhost" } }), "ip"),
        (json!({ "entity": user, "set": { "rate": 1 } }), "key"),
        (json!({ "entity": user, "delete": ["rate"] }), "key"),
        (rate(json!(0)), "producer_byte_rate"),
        (rate(json!(1.5)), "producer_byte_rate"),
        (rate(json!("NaN")), "producer_byte_rate"),
        (rate(json!("1 MB")), "producer_byte_rate"),
    ] {
        let got = patch(&server, "/kafka/quotas", &body).await;
        let problem = got.assert_problem(422, "INVALID_REQUEST");
        assert_eq!(problem.field.as_deref(), Some(field), "{body}");
    }
    assert!(server.member.proposed.lock().unwrap().is_empty());
}

const CREDENTIALS: &str = "/kafka/scram-credentials";

/// Returns a valid credential, with one field replaced.
fn credential_with(field: &str, value: impl Into<Value>) -> Value {
    let mut credential = json!({
        "user": "ann", "mechanism": "scram_sha_256", "iterations": 4096, "salt": "abababab",
        "saltedPassword": "ab".repeat(32),
    });
    credential[field] = value.into();
    credential
}

#[tokio::test]
async fn kafka_credentials_are_set_listed_without_secrets_and_deleted() {
    let server = serving();
    let set = ["anna", "ann"].map(|user| credential_with("user", user));
    let got = patch(&server, CREDENTIALS, &json!({ "set": set })).await;
    assert_eq!(got.json(), json!({ "changed": 2 }));
    let digest = "6725895d2173020ef6c827543cddd160fed886f4f0aacd9c263247af80c3f3b0";
    let listed = ["ann", "anna"].map(|user| {
        json!({ "user": user, "mechanism": "SCRAM-SHA-256", "iterations": 4096, "saltDigest": digest })
    });
    let got = server.get(CREDENTIALS).await;
    assert_eq!(got.json(), json!({ "credentials": listed }));
    let delete = ["SCRAM-SHA-256", "SCRAM-SHA-512"]
        .map(|mechanism| json!({ "user": "ann", "mechanism": mechanism }));
    let got = patch(&server, CREDENTIALS, &json!({ "delete": delete })).await;
    assert_eq!(got.json(), json!({ "changed": 1 }));
    let got = server.get(CREDENTIALS).await;
    assert_eq!(got.json(), json!({ "credentials": [listed[1]] }));
}

#[tokio::test]
async fn kafka_credential_rejection_names_the_field_and_no_secret() {
    let server = serving();
    for (field, value) in [
        ("user", json!("")),
        ("mechanism", json!("PLAIN")),
        ("iterations", json!(4095)),
        ("salt", json!("")),
        ("salt", json!("ab".repeat(1025))),
        ("saltedPassword", json!("abababab, not hashed")),
        ("saltedPassword", json!("ab".repeat(64))),
    ] {
        let body = json!({ "set": [credential_with(field, value)] });
        let got = patch(&server, CREDENTIALS, &body).await;
        let problem = got.assert_problem(422, "INVALID_REQUEST");
        assert_eq!(problem.field, Some(format!("set[0].{field}")));
        assert!(!got.text.contains("abababab"), "{got:?}");
    }
    assert!(server.member.proposed.lock().unwrap().is_empty());
}

#[tokio::test]
async fn kafka_credentials_are_in_no_response() {
    let server = with_acls();
    let upsert = vec![ScramCredential {
        user: ScramUser {
            name: "carol".to_owned(),
            mechanism: ScramMechanism::Sha256,
        },
        salt: vec![0xab; 16],
        stored_key: vec![0xab; 32],
        server_key: vec![0xab; 32],
        iterations: 4_096,
    }];
    let delete = Vec::new();
    let alter = AlterScramCredentials { upsert, delete };
    server.member.commit(Command::AlterScramCredentials(alter));
    for (path, status) in [
        ("/kafka", 200),
        ("/kafka/acls", 200),
        ("/kafka/quotas", 200),
        ("/cluster", 200),
        ("/configs/users/default", 200),
        ("/configs/brokers/default", 200),
        ("/configs/scram-credentials/default", 400),
        ("/configs/acls/default", 400),
    ] {
        let got = server.get(path).await;
        assert_eq!(got.status, status, "{path}");
        assert!(
            !got.text.contains("carol") && !got.text.contains("abababab"),
            "{path}"
        );
    }
}

#[tokio::test]
async fn kafka_config_rejection_offers_only_values_that_kafka_accepts() {
    let configs = json!({ "compression.type": "brotli" });
    let create = json!({
        "topicName": "a", "numPartitions": 1, "replicationFactor": 1, "configs": configs,
    });
    let batch = json!({ "operations": [{ "createTopic": create }] });
    for (server, offers_none) in [(serving(), false), (TestServer::new(), true)] {
        for (method, path, body) in [
            ("POST", "/topics", &create),
            ("POST", "/topics:batch", &batch),
            (
                "PATCH",
                "/configs/brokers/default",
                &json!({ "set": configs }),
            ),
        ] {
            let got = server.json(method, path, &body.to_string()).await;
            assert!(got.text.contains("must be one of"), "{got:?}");
            assert_eq!(got.text.contains("none"), offers_none, "{got:?}");
        }
    }
}
