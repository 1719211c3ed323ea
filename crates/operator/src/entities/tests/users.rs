//! Tests that no access outlives its `DmqUser`, against a fake API server and a fake controller.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use axum::http::{Method, StatusCode, Uri};
use dmq_api::problem::Problem;
use dmq_api::rest::kafka::{AlterAclsRequest, KafkaAcl, KafkaResponse};
use dmq_api::rest::scram::{AlterScramRequest, salt_digest};
use dmq_api::status::Code;
use dmq_crd::names::key;

use super::*;
use crate::fixture::{patient_client, secret};

/// What Kubernetes and the quorum store.
#[derive(Default)]
struct Stored {
    users: BTreeMap<String, Value>,
    secrets: BTreeMap<String, Value>,
    version: u32,
    acls: BTreeSet<KafkaAcl>,
    /// The digest of the salt of the only credential.
    credential: Option<String>,
    brokers_without_authorizer: Vec<u32>,
}

impl Stored {
    fn kubernetes(&mut self, request: &ApiRequest) -> (u16, Value) {
        self.version += 1;
        let path = request.path.trim_end_matches("/status");
        let name = path.rsplit('/').next().unwrap();
        let mut body = request.body.clone();
        match request.method.as_str() {
            "GET" if name == "secrets" => {
                let items: Vec<&Value> = self.secrets.values().collect();
                (200, json!({"metadata": {}, "items": items}))
            }
            "GET" => (
                200,
                json!(secret(&[(key::TOKEN, "0123456789abcdef0123456789abcdef")])),
            ),
            "POST" | "PUT" => {
                let metadata = &mut body["metadata"];
                metadata["resourceVersion"] = json!(self.version.to_string());
                if metadata["uid"].is_null() {
                    metadata["uid"] = json!(self.version.to_string());
                }
                let name = metadata["name"].as_str().unwrap().to_owned();
                self.secrets.insert(name, body.clone());
                (200, body)
            }
            _ => self.patch_user(name, &body),
        }
    }

    fn patch_user(&mut self, name: &str, patch: &Value) -> (u16, Value) {
        let Some(user) = self.users.get_mut(name) else {
            return failure(404, "NotFound");
        };
        if patch["metadata"]["resourceVersion"] != user["metadata"]["resourceVersion"] {
            return failure(409, "Conflict");
        }
        user["metadata"]["resourceVersion"] = json!(self.version.to_string());
        match patch.get("status") {
            Some(status) => user["status"] = status.clone(),
            None => user["metadata"]["finalizers"] = patch["metadata"]["finalizers"].clone(),
        }
        let user = user.clone();
        self.collect_garbage();
        (200, user)
    }

    fn collect_garbage(&mut self) {
        self.users.retain(|_, user| {
            let metadata = &user["metadata"];
            metadata["deletionTimestamp"].is_null() || metadata["finalizers"][0].is_string()
        });
    }

    /// Rejects every quota, and the ACLs for the host `bad`.
    #[expect(clippy::result_large_err, reason = "the error is the response")]
    fn controller(&mut self, method: &Method, uri: &Uri, body: &str) -> Result<Value, Problem> {
        let route = uri.path().rsplit('/').next().unwrap();
        if method == Method::GET {
            return Ok(self.read(route));
        }
        if route == "quotas" || body.contains(r#""host":"bad""#) {
            return Err(Problem::new(Code::InvalidRequest, "invalid"));
        }
        if uri.query() == Some("validateOnly=true") {
            return Ok(json!({}));
        }
        if route == "acls" {
            let request: AlterAclsRequest = serde_json::from_str(body).unwrap();
            let deleted = request.delete.unwrap();
            self.acls.retain(|acl| !deleted.contains(acl));
            self.acls.extend(request.create.unwrap());
        } else {
            let request: AlterScramRequest = serde_json::from_str(body).unwrap();
            let set = request.set.unwrap().pop();
            self.credential = set.map(|new| salt_digest(&hex::decode(new.salt).unwrap()));
        }
        Ok(json!({}))
    }

    fn read(&self, route: &str) -> Value {
        match route {
            "brokers" => json!([{}]),
            "kafka" => {
                let mut kafka = KafkaResponse::default();
                kafka.is_controller = true;
                json!(kafka)
            }
            "authorizers" => {
                json!({"enabled": [0], "disabled": self.brokers_without_authorizer, "unknown": []})
            }
            "acls" => json!({"acls": self.acls}),
            "quotas" => json!({"quotas": []}),
            _ => {
                let credential = self.credential.iter().map(|digest| {
                    json!({"user": "shop", "mechanism": "SCRAM-SHA-512", "iterations": 4096, "saltDigest": digest})
                });
                json!({"credentials": Vec::from_iter(credential)})
            }
        }
    }
}

/// The resources that name the user `shop`, and an operator that reconciles them.
struct World {
    stored: Arc<Mutex<Stored>>,
    context: Arc<Context>,
}

fn quorum_key() -> Key {
    Key {
        namespace: "n".to_owned(),
        name: "meta".to_owned(),
    }
}

impl World {
    async fn new() -> Self {
        let stored = Arc::new(Mutex::new(Stored::default()));
        let (in_api, in_node) = (Arc::clone(&stored), Arc::clone(&stored));
        let api = Api::new(move |request| in_api.lock().unwrap().kubernetes(request));
        let respond = move |method: Method, uri: Uri, body: String| {
            let response = in_node.lock().unwrap().controller(&method, &uri, &body);
            std::future::ready(match response {
                Ok(body) => (StatusCode::OK, body.to_string()),
                Err(problem) => (StatusCode::UNPROCESSABLE_ENTITY, json!(problem).to_string()),
            })
        };
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(axum::serve(listener, axum::Router::new().fallback(respond)).into_future());
        let context = Arc::new(api.context().0);
        context.quorums.with(&quorum_key(), |quorum| {
            quorum.controller = Some((Arc::new(patient_client()), url));
        });
        Self { stored, context }
    }

    fn with<T>(&self, access: impl FnOnce(&mut Stored) -> T) -> T {
        access(&mut self.stored.lock().unwrap())
    }

    /// Runs enough passes to release one resource, accept another and apply it.
    async fn settle(&self) {
        let mut quorum = cluster();
        quorum["spec"] = json!({"kafka": {"superUsers": ["User:admin"]}});
        let (quorums, mut writer) = reflector::store();
        writer.apply_watcher_event(&Event::Apply(serde_json::from_value(quorum).unwrap()));
        for _ in 0..3 {
            let parse = |user: &Value| Arc::new(serde_json::from_value(user.clone()).unwrap());
            let users = self.with(|stored| stored.users.values().map(parse).collect());
            let (context, last) = (Arc::clone(&self.context), Schedule::default());
            Box::pin(pass::run::<DmqUser>(
                context,
                quorums.clone(),
                quorum_key(),
                users,
                last,
            ))
            .await;
        }
    }

    /// Returns the reason of the resource's conditions.
    async fn apply(&self, name: &str, mut spec: Value) -> Value {
        (spec["cluster"], spec["userName"]) = (json!("meta"), json!("shop"));
        let new = json!({"metadata": {"name": name, "namespace": "n", "uid": name}});
        self.with(|stored| stored.users.entry(name.to_owned()).or_insert(new)["spec"] = spec);
        self.settle().await;
        self.with(|stored| stored.users[name]["status"]["conditions"][0]["reason"].clone())
    }

    async fn delete(&self, name: &str) {
        self.with(|stored| {
            let user = stored.users.get_mut(name).unwrap();
            user["metadata"]["deletionTimestamp"] = json!(Timestamp::now());
            stored.collect_garbage();
        });
        self.settle().await;
        assert!(self.with(|stored| !stored.users.contains_key(name)));
    }

    fn acls(&self) -> Vec<String> {
        let summary = |acl: &KafkaAcl| format!("{} {}", acl.permission, acl.resource_name);
        self.with(|stored| stored.acls.iter().map(summary).collect())
    }

    fn credential(&self) -> Option<String> {
        self.with(|stored| stored.credential.clone())
    }
}

/// Returns a spec with a rule about reading each topic.
fn spec(rules: &[(&str, &str)]) -> Value {
    let rules = rules.iter().map(|(kind, topic)| {
        json!({"type": kind, "resource": {"type": "topic", "name": topic}, "operations": ["Read"]})
    });
    json!({"authorization": {"acls": Vec::from_iter(rules)}})
}

fn external(mut spec: Value) -> Value {
    spec["authentication"] = json!({"type": "external"});
    spec
}

fn invalid(mut spec: Value) -> Value {
    spec["quotas"] = json!({"producerByteRate": -1});
    spec
}

#[tokio::test]
async fn invalid_successor_restricts_and_revokes_what_it_inherits() {
    let world = World::new().await;
    world.with(|stored| stored.credential = Some("set by hand".to_owned()));
    let first = external(spec(&[("allow", "a"), ("allow", "b")]));
    assert_eq!(world.apply("first", first).await, "InSync");
    let second = invalid(spec(&[("allow", "a"), ("allow", "c")]));
    assert_eq!(world.apply("second", second).await, "Conflict");
    world.delete("first").await;
    assert_eq!(world.acls(), ["ALLOW a"]);
    assert_eq!(world.credential().unwrap(), "set by hand");
    world.delete("second").await;
    assert_eq!((world.acls(), world.credential()), (vec![], None));
}

#[tokio::test]
async fn resource_that_was_never_accepted_changes_nothing() {
    let world = World::new().await;
    world.apply("first", spec(&[("allow", "a")])).await;
    world.with(|stored| stored.users.clear());
    assert_eq!(
        world.apply("second", invalid(spec(&[("deny", "b")]))).await,
        "Rejected"
    );
    world.delete("second").await;
    assert_eq!(world.acls(), ["ALLOW a"]);
    assert!(world.credential().is_some());
}

#[tokio::test]
async fn right_granted_by_hand_does_not_block_a_removal() {
    let world = World::new().await;
    world.apply("user", spec(&[("allow", "a")])).await;
    world.with(|stored| {
        stored.acls.insert(KafkaAcl {
            resource_type: "CLUSTER".to_owned(),
            resource_name: "kafka-cluster".to_owned(),
            operation: "ALTER".to_owned(),
            ..stored.acls.first().unwrap().clone()
        })
    });
    assert_eq!(world.apply("user", spec(&[])).await, "InSync");
    assert_eq!(world.acls(), [""; 0]);
}

#[tokio::test]
async fn rejected_spec_takes_access_away_and_grants_none() {
    let world = World::new().await;
    world
        .apply(
            "user",
            spec(&[("allow", "a"), ("allow", "b"), ("deny", "c")]),
        )
        .await;
    let first_password = world.credential();
    world.with(|stored| stored.secrets.clear());
    let changed = invalid(spec(&[("allow", "a"), ("allow", "d"), ("deny", "e")]));
    assert_eq!(world.apply("user", changed).await, "Rejected");
    assert_eq!(world.acls(), ["ALLOW a", "DENY c", "DENY e"]);
    assert!(world.credential().is_some() && world.credential() != first_password);

    let mut bad_denial = external(spec(&[("deny", "f")]));
    bad_denial["authorization"]["acls"][0]["host"] = json!("bad");
    assert_eq!(world.apply("user", bad_denial).await, "Rejected");
    assert_eq!(world.acls(), ["DENY c", "DENY e"]);
    assert_eq!(world.credential(), None);
}

#[tokio::test]
async fn deleted_user_keeps_its_denials() {
    let world = World::new().await;
    world
        .apply("user", external(spec(&[("allow", "a"), ("deny", "b")])))
        .await;
    world.delete("user").await;
    assert_eq!(world.acls(), ["DENY b"]);
}

/// A new credential would end the user's delegation tokens.
#[tokio::test]
async fn credential_changes_with_the_password_and_not_with_the_rest_of_the_secret() {
    let world = World::new().await;
    world.apply("user", spec(&[])).await;
    let first = world.credential();
    for (changed_key, is_rotation) in [("ca.crt", false), ("password", true)] {
        world.with(|stored| {
            stored.secrets.get_mut("user-kafka-user").unwrap()["data"][changed_key] = json!("bmV3");
        });
        assert_eq!(world.apply("user", spec(&[])).await, "InSync");
        assert_eq!(world.credential() != first, is_rotation, "{changed_key}");
    }
}

#[tokio::test]
async fn user_is_applied_but_stalled_while_a_broker_has_no_authorizer() {
    let world = World::new().await;
    world.with(|stored| stored.brokers_without_authorizer.push(1));
    assert_eq!(
        world.apply("user", spec(&[("allow", "a")])).await,
        "NoAuthorizer"
    );
    assert_eq!(world.acls(), ["ALLOW a"]);
    assert!(world.credential().is_some());
    world.with(|stored| stored.brokers_without_authorizer.clear());
    assert_eq!(world.apply("user", spec(&[("allow", "a")])).await, "InSync");
}

#[tokio::test]
async fn retained_user_keeps_its_password_for_the_next_resource_with_that_user() {
    let world = World::new().await;
    world.apply("a", json!({})).await;
    let credential = world.credential();
    // No pass sees the policy before the deletion.
    world.with(|stored| {
        stored.users.get_mut("a").unwrap()["spec"]["deletionPolicy"] = json!("Retain");
    });
    world.delete("a").await;
    let secret = world.with(|stored| stored.secrets["a-kafka-user"].clone());
    assert!(
        secret["metadata"]["ownerReferences"][0].is_null(),
        "{secret}"
    );
    assert!(credential.is_some() && world.credential() == credential);
    let retained = json!({"deletionPolicy": "Retain"});
    assert_eq!(world.apply("a", retained.clone()).await, "InSync");
    assert_eq!(world.credential(), credential);

    world.with(|stored| {
        stored.secrets.get_mut("a-kafka-user").unwrap()["data"]["username"] = json!("eA==");
    });
    assert_eq!(world.apply("a", retained).await, "Conflict");
}
