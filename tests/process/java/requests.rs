//! Tests `compat.dmq-java` with fake Java brokers and clients against real nodes, comparing
//! complete bodies.
#![allow(clippy::print_stdout, reason = "the tests print their measurements")]

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use dmq_api::rest::{MEDIA_TYPE, PREFIX};
use dmq_harness::local::{
    Quorum, QuorumOptions, READER_TOKEN, free_port, reader_account, wait_until,
};
use dmq_harness::terminal::Shell;
use reqwest::Method;
use serde_json::{Value, json};

use super::broker::Broker;
use super::golden::{self, has_status, is, is_empty, is_rejection, partition, push};
use super::wire::Caller;
use super::{Files, token, url};

const FIND: &str = "/consumer-groups/find-or-create";
const GROUP: &str = "/consumer-groups/G_orders_billing";
const REFRESH: &str = "/api/v1/auth/refresh";

/// One node and one broker that has not joined yet.
struct Single {
    quorum: Quorum,
    url: String,
    broker: Broker,
    files: Files,
}

impl Single {
    async fn start() -> anyhow::Result<Self> {
        let broker = Broker::listen(101).await?;
        let files = Files::new(&[&broker])?;
        let mut quorum = Quorum::start(&files.options(1)).await?;
        let url = url(&mut quorum, 1)?;
        Ok(Self {
            quorum,
            url,
            broker,
            files,
        })
    }

    async fn user(&self, name: &str) -> anyhow::Result<Caller> {
        Caller::client(&self.url).as_user(name).await
    }
}

fn billing() -> Value {
    json!({"topic": "orders", "appId": "billing"})
}

/// Returns `object` with the fields in `changes` overwritten.
fn with(mut object: Value, changes: &Value) -> Value {
    for (name, value) in changes.as_object().into_iter().flatten() {
        object[name] = value.clone();
    }
    object
}

pub(super) async fn create(quorum: &Quorum, name: &str, replicas: &[u32]) -> anyhow::Result<()> {
    let topic = json!({"topicName": name, "assignments": [replicas]});
    quorum.post("/topics", &topic).await.map(drop)
}

/// Starts three nodes and returns their controller ports.
async fn with_controller_ports(files: &Files) -> anyhow::Result<(Quorum, Vec<u16>)> {
    let mut quorum = Quorum::prepare(&files.options(3)).await?;
    let mut ports = Vec::new();
    for node in quorum.nodes() {
        let port = free_port()?;
        node.set("server.controller-port", &port.to_string());
        ports.push(port);
    }
    quorum.start_all()?;
    wait_until("the quorum has a feature level", async || {
        let controller = quorum.controller().await?;
        let features = quorum.rest(controller)?.get("/features").await?;
        Ok((features.number("featureLevel").unwrap_or(0) > 0).then_some(()))
    })
    .await?;
    Ok((quorum, ports))
}

/// Fences a broker as if its session had expired. It stays fenced only as long as it acknowledges
/// no push.
pub(super) async fn fence(quorum: &Quorum, broker: &Broker) -> anyhow::Result<()> {
    let path = format!("/brokers/{}", broker.id);
    let epoch = broker.caller().get(&path).await?.number("brokerEpoch")?;
    let request = json!({"brokerEpoch": epoch, "wantFence": true});
    wait_until("the broker is fenced", async || {
        let response = quorum.post(&format!("{path}/heartbeat"), &request).await?;
        Ok((response["isFenced"] == true).then_some(()))
    })
    .await
}

#[tokio::test]
#[ignore = "needs real nodes and openssl: cargo xtask test process"]
async fn login_returns_a_token_that_brokers_accept() -> anyhow::Result<()> {
    let node = Single::start().await?;
    let client = Caller::client(&node.url);
    let login = client.login("reader", "reader-word").await?;
    let refresh = node.user("reader").await?.post_empty(REFRESH).await?;
    for response in [login, refresh] {
        let token = &response.json["token"];
        is(
            &response,
            &json!({"token": token, "expiresIn": 900, "username": "reader"}),
        );
        let claims = token::claims(token)?;
        let issued = claims["iat"].as_u64().context("no iat")?;
        let expected = json!({
            "sub": "reader", "roles": ["CONSUMER"], "iss": "dmq-cluster", "aud": ["dmq-clients"], "iat": issued, "exp": issued + 900,
        });
        assert_eq!(claims, expected);
        assert!(issued.abs_diff(std::time::UNIX_EPOCH.elapsed()?.as_secs()) < 3600);
    }
    for (user, password) in [
        ("root", "reader-word"),
        ("nobody", "root-word"),
        ("root", ""),
    ] {
        is_rejection(
            &client.login(user, password).await?,
            401,
            "Invalid credentials",
        );
    }
    let half = json!({"username": "root"});
    is_rejection(
        &client.post("/api/v1/auth/login", &half).await?,
        400,
        "password",
    );
    Ok(())
}

#[tokio::test]
#[ignore = "needs real nodes and openssl: cargo xtask test process"]
async fn routes_require_a_valid_token_with_the_right_role() -> anyhow::Result<()> {
    let node = Single::start().await?;
    let (client, orders) = (Caller::client(&node.url), golden::creation("orders"));
    let claims = json!({
        "sub": "root", "roles": ["ADMIN"], "iss": "dmq-cluster", "aud": ["dmq-clients"], "iat": 1, "exp": 9_999_999_999_u64,
    });
    let signed = |changes| token::make(token::SECRET, "HS256", &with(claims.clone(), &changes));
    is(
        &client
            .with_token(&signed(json!({}))?)
            .get("/topics")
            .await?,
        &json!([]),
    );
    let wrong = [
        token::make("another-secret-of-at-least-32-bytes", "HS256", &claims)?,
        token::make("", "none", &claims)?,
        signed(json!({"exp": 2}))?,
        signed(json!({"iss": "others"}))?,
        signed(json!({"aud": ["others"]}))?,
    ];
    let invalid_clients = wrong.iter().map(|token| client.with_token(token));
    for unauthorised in invalid_clients.chain([client.clone()]) {
        for path in ["/topics", "/topics/orders", "/consumer-groups", GROUP] {
            is_rejection(&unauthorised.get(path).await?, 401, "token");
        }
        is_rejection(&unauthorised.post("/topics", &orders).await?, 401, "token");
        is_rejection(&unauthorised.delete("/topics/orders").await?, 401, "token");
        is_rejection(&unauthorised.post(FIND, &billing()).await?, 401, "token");
        is_rejection(&unauthorised.post_empty(REFRESH).await?, 401, "token");
    }
    let writer = node.user("writer").await?;
    is_rejection(&writer.post("/topics", &json!({})).await?, 403, "ADMIN");
    is_rejection(&writer.delete("/topics/orders").await?, 403, "ADMIN");
    is_rejection(&writer.post(FIND, &billing()).await?, 403, "CONSUMER");
    Ok(())
}

#[tokio::test]
#[ignore = "needs real nodes: cargo xtask test process"]
async fn broker_discovers_registers_heartbeats_and_pulls() -> anyhow::Result<()> {
    let node = Single::start().await?;
    let (caller, broker) = (Caller::broker(&node.url), &node.broker);
    for side in [&caller, &Caller::client(&node.url)] {
        let found = side.get("/controller").await?;
        is(&found, &golden::controller(&node.url, &found.json));
        for path in ["/api/v1/raft/status", "/api/v1/controller/status"] {
            is(&side.get(path).await?, &golden::raft_status(1, 1));
        }
    }
    has_status(&caller.post_empty("/heartbeat/101").await?, 404);
    has_status(&caller.post_empty("/heartbeat/first").await?, 400);
    for _ in 0..2 {
        let response = caller.post("/brokers", &broker.registration()).await?;
        is(&response, &golden::broker(broker, false));
    }
    is(
        &caller.post_empty("/heartbeat/101").await?,
        &golden::heartbeat(),
    );
    broker.join(&node.url).await?;
    let listed = Caller::client(&node.url).get("/brokers").await?;
    is(&listed, &json!([golden::broker(broker, true)]));
    let twin = with(broker.registration(), &json!({"port": 1}));
    has_status(&caller.post("/brokers", &twin).await?, 409);

    create(&node.quorum, "orders", &[101]).await?;
    let pulled = caller.get("/cluster").await?;
    is(
        &pulled,
        &golden::cluster(&node.url, broker, &pulled.json["clusterId"]),
    );
    // A broker whose version is lower than the announced one would pull again.
    wait_until("the heartbeat has the pulled version", async || {
        let announced = broker.heartbeat().await?.number("metadataVersion")?;
        Ok((announced == pulled.number("version")?).then_some(()))
    })
    .await?;

    // A Java broker drops all its partitions if any of them has no leader.
    Broker::stop(&[broker]).await?;
    fence(&node.quorum, broker).await?;
    let pulled = caller.get("/cluster").await?.json;
    assert_eq!(
        pulled["topics"][0]["partitions"][0]["leader"]["brokerId"],
        101
    );
    assert_eq!(pulled["brokers"][0]["alive"], false);
    Ok(())
}

#[tokio::test]
#[ignore = "needs real nodes: cargo xtask test process"]
async fn client_creates_lists_reads_and_deletes_topics() -> anyhow::Result<()> {
    let node = Single::start().await?;
    let (root, reader) = (node.user("root").await?, node.user("reader").await?);
    let changed = |changes| with(golden::creation("orders"), &changes);
    is_rejection(
        &root.post("/topics", &changed(json!({}))).await?,
        400,
        "online",
    );
    node.broker.join(&node.url).await?;
    for (changes, part) in [
        (json!({"topicName": null}), "topicName"),
        (json!({"topicName": "a b"}), "topicName"),
        (json!({"partitionCount": null}), "partitionCount"),
        (json!({"partitionCount": 0}), "partitionCount"),
        (json!({"partitionCount": -1}), "partitionCount"),
        (json!({"replicationFactor": null}), "replicationFactor"),
        (json!({"replicationFactor": 0}), "replicationFactor"),
        (json!({"replicationFactor": 2}), "replicationFactor"),
        (json!({"compressionType": "rar"}), "rar"),
    ] {
        is_rejection(&root.post("/topics", &changed(changes)).await?, 400, part);
    }
    let orders = golden::topic("orders", &node.broker);
    for changes in [
        json!({}),
        json!({"partitionCount": 7, "replicationFactor": 3}),
    ] {
        is(&root.post("/topics", &changed(changes)).await?, &orders);
    }
    is(&reader.get("/topics/orders").await?, &orders);

    let config = json!({
        "retentionMs": 5_000_000_000_u64, "retentionBytes": 4096, "segmentBytes": 1_048_576, "compressionType": "gzip", "minInsyncReplicas": 1,
    });
    let audit = with(
        golden::topic("audit", &node.broker),
        &json!({"config": config}),
    );
    is(
        &root
            .post("/topics", &with(golden::creation("audit"), &config))
            .await?,
        &audit,
    );
    is(&reader.get("/topics").await?, &json!(["audit", "orders"]));

    is_empty(&root.delete("/topics/orders").await?, 204);
    for path in ["/topics/orders", "/topics/no%20name"] {
        has_status(&root.delete(path).await?, 404);
        has_status(&reader.get(path).await?, 404);
    }
    is(&reader.get("/topics").await?, &json!(["audit"]));
    Ok(())
}

#[tokio::test]
#[ignore = "needs real nodes: cargo xtask test process"]
async fn consumer_group_is_created_on_demand_and_deleted_by_its_broker() -> anyhow::Result<()> {
    let node = Single::start().await?;
    let reader = node.user("reader").await?;
    is_rejection(&reader.post(FIND, &billing()).await?, 503, "no broker");
    is_rejection(
        &reader.post(FIND, &json!({"topic": "orders"})).await?,
        400,
        "appId",
    );
    node.broker.join(&node.url).await?;
    let (group, broker) = (golden::group(&node.broker), node.broker.caller());
    for deletion in [format!("{GROUP}?brokerId=101"), format!("/api/v1{GROUP}")] {
        for _ in 0..2 {
            is(&reader.post(FIND, &billing()).await?, &group);
        }
        has_status(&broker.delete(GROUP).await?, 400);
        has_status(&broker.delete(&format!("{GROUP}?brokerId=102")).await?, 403);
        is(&reader.get(GROUP).await?, &group);
        is(&reader.get("/consumer-groups").await?, &json!([group]));
        for _ in 0..2 {
            is_empty(&broker.delete(&deletion).await?, 200);
        }
        has_status(&reader.get(GROUP).await?, 404);
        is(&reader.get("/consumer-groups").await?, &json!([]));
    }
    reader.post(FIND, &billing()).await?.success()?;
    let other = Broker::listen(102).await?;
    other.join(&node.url).await?;
    Broker::stop(&[&node.broker]).await?;
    fence(&node.quorum, &node.broker).await?;
    is(&reader.get(GROUP).await?, &golden::group(&other));
    assert!(
        other.state().pushes.is_empty(),
        "an unlisted broker received a push"
    );
    Ok(())
}

#[tokio::test]
#[ignore = "needs real nodes: cargo xtask test process"]
async fn java_routes_are_disabled_by_default() -> anyhow::Result<()> {
    let mut quorum = Quorum::with_sample_data(QuorumOptions::of(1)).await?;
    let client = Caller::client(&url(&mut quorum, 1)?);
    has_status(&client.login("root", "root-word").await?, 404);
    has_status(&client.post_empty(REFRESH).await?, 404);
    has_status(&client.post(FIND, &billing()).await?, 404);
    has_status(&client.delete(&format!("/api/v1{GROUP}")).await?, 404);
    for path in [
        "/api/v1/raft/status",
        "/api/v1/controller/status",
        "/consumer-groups",
    ] {
        has_status(&client.get(path).await?, 404);
    }
    let rest = quorum.rest(1)?;
    for path in ["/topics", "/topics/orders"].map(|path| format!("{PREFIX}{path}")) {
        let native = rest
            .send(Method::GET, &path, None, &[("accept", MEDIA_TYPE)])
            .await?;
        assert!(native.text.contains("topicId"), "{}", native.text);
        is(&client.get(&path).await?, &golden::masked(&native.json));
    }
    Ok(())
}

#[tokio::test]
#[ignore = "needs real nodes: cargo xtask test process"]
async fn native_clients_work_with_java_compat_enabled() -> anyhow::Result<()> {
    let mut node = Single::start().await?;
    node.broker.join(&node.url).await?;
    let shell = Shell::new(&node.url)?;
    assert_eq!(
        shell.out("dmqctl topics create orders -p 1 -r 1")?,
        "topic orders created\n"
    );
    assert!(
        shell
            .out("dmqctl topics get orders -o json")?
            .contains("topicId")
    );
    assert!(shell.out("dmqctl topics list")?.contains("orders"));
    assert!(shell.out("dmqctl brokers list")?.contains("101"));
    let orders = node.user("reader").await?.get("/topics/orders").await?;
    is(&orders, &golden::topic("orders", &node.broker));

    let rest = node.quorum.rest(1)?;
    for path in [
        "/topics?limit=1",
        "/topics/orders/partitions/0",
        "/quorum",
        "/summary",
    ] {
        has_status(&rest.get(path).await?, 200);
    }
    // The admin routes must still recognise a loopback client.
    rest.post("/quorum/snapshots", &json!({}))
        .await?
        .success()?;
    assert_eq!(rest.get("/nothing").await?.code(), "NOT_FOUND");
    assert_eq!(
        rest.put("/topics", &json!({})).await?.code(),
        "METHOD_NOT_ALLOWED"
    );
    let metrics = rest
        .send(Method::GET, "/metrics", None, &[])
        .await?
        .success()?
        .text;
    let mut series = BTreeSet::new();
    for line in metrics.lines().filter(|line| !line.starts_with('#')) {
        let name = line.rsplit_once(' ').map(|(name, _)| name);
        assert!(series.insert(name), "duplicate series: {line}");
    }
    assert_eq!(
        shell.out("dmqctl topics delete orders")?,
        "topic orders deleted\n"
    );
    Ok(())
}

#[tokio::test]
#[ignore = "needs real nodes: cargo xtask test process"]
async fn only_listed_brokers_bypass_authentication() -> anyhow::Result<()> {
    let (listed, unauthorised) = (Broker::listen(101).await?, Broker::listen(102).await?);
    let files = Files::new(&[&listed])?;
    let options = files
        .options(1)
        .with("auth.file", reader_account(files.0.path())?);
    let mut quorum = Quorum::prepare(&options).await?;
    quorum.start_all()?;
    quorum.node(1)?.wait_until_ready().await?;
    let url = url(&mut quorum, 1)?;
    let caller = Caller::broker(&url);
    listed.register(&url).await?;
    wait_until("the listed broker is online", async || {
        let is_accepted = caller.post_empty("/heartbeat/101").await?.is_success();
        let is_alive = caller.get("/cluster").await?.json["brokers"][0]["alive"] == true;
        Ok((is_accepted && is_alive).then_some(()))
    })
    .await?;
    let moved = with(listed.registration(), &json!({"port": unauthorised.port}));
    let native = with(listed.registration(), &json!({"features": {"flags": []}}));
    for registration in [unauthorised.registration(), moved, native] {
        has_status(&caller.post("/brokers", &registration).await?, 403);
    }
    has_status(&caller.post_empty("/heartbeat/102").await?, 403);

    let (client, orders) = (Caller::client(&url), golden::creation("orders"));
    let root = client.as_user("root").await?;
    is(
        &root.post("/topics", &orders).await?,
        &golden::topic("orders", &listed),
    );
    // A Java login grants no access to native routes, and native requests still need the right
    // role.
    has_status(&root.delete("/brokers/101").await?, 401);
    has_status(&client.delete("/topics/orders?timeoutMs=1000").await?, 401);
    let viewer = client.with_token(READER_TOKEN);
    has_status(&viewer.delete("/topics/orders").await?, 403);
    assert!(viewer.get("/topics/orders").await?.text.contains("topicId"));
    Ok(())
}

#[tokio::test]
#[ignore = "needs real nodes: cargo xtask test process"]
async fn brokers_receive_every_change() -> anyhow::Result<()> {
    let node = Single::start().await?;
    let (quorum, first, second) = (&node.quorum, &node.broker, &Broker::listen(102).await?);
    first.receives(&golden::announcement(1, &node.url)).await?;
    first
        .receives(&push("FULL_SNAPSHOT", &[], &json!([])))
        .await?;
    first.join(&node.url).await?;
    second.join(&node.url).await?;
    let both = [(first, true), (second, true)];
    first
        .receives(&push("BROKER_UPDATE", &both, &Value::Null))
        .await?;

    // The node reloads the broker list without a restart.
    node.files.list(&[first, second])?;
    second
        .receives(&push("FULL_SNAPSHOT", &both, &json!([])))
        .await?;
    for name in ["a", "a-b"] {
        create(quorum, name, &[101, 102]).await?;
        let created = json!([partition(name, &[101, 102], &[101, 102], 0)]);
        for broker in [first, second] {
            broker
                .receives(&push("LEADER_UPDATE", &both, &created))
                .await?;
        }
    }
    // `TOPIC_DELETED` would make the brokers delete `a-b` too.
    is_empty(&node.user("root").await?.delete("/topics/a").await?, 204);
    let left = json!([partition("a-b", &[101, 102], &[101, 102], 0)]);
    for broker in [first, second] {
        broker
            .receives(&push("FULL_SNAPSHOT", &both, &left))
            .await?;
    }

    // A broker that rejected a push receives a full snapshot.
    first.state().rejects = true;
    wait_until("the broker rejects a push", async || {
        Ok((first.state().rejected_pushes > 0).then_some(()))
    })
    .await?;
    fence(quorum, first).await?;
    let one = [(first, false), (second, true)];
    let moved = json!([partition("a-b", &[102, 101], &[102], 1)]);
    second
        .receives(&push("LEADER_UPDATE", &one, &moved))
        .await?;
    first.state().rejects = false;
    first.receives(&push("FULL_SNAPSHOT", &one, &moved)).await
}

#[tokio::test]
#[ignore = "needs real nodes: cargo xtask test process"]
async fn follower_forwards_requests_or_names_the_controller() -> anyhow::Result<()> {
    let broker = Broker::listen(101).await?;
    let files = Files::new(&[&broker])?;
    let (mut quorum, ports) = with_controller_ports(&files).await?;
    broker.join(&url(&mut quorum, 1)?).await?;
    let (registration, orders) = (broker.registration(), golden::creation("orders"));
    // An election invalidates the responses, so retry until a round completes within one term.
    let (leader, follower, responses) = wait_until("a round sees no election", async || {
        let leader = quorum.controller().await?;
        let follower = quorum.others(leader)[0];
        let (at_leader, url) = (quorum.rest(leader)?, url(&mut quorum, follower)?);
        let term = at_leader.get("/controller").await?.number("term")?;
        let (root, caller) = (
            Caller::client(&url).as_user("root").await?,
            Caller::broker(&url),
        );
        let forwarding = format!("http://127.0.0.1:{}", ports[usize::try_from(follower)? - 1]);
        let forwarding = Caller::client(&forwarding).as_user("root").await?;
        let registered = caller.post("/brokers", &registration).await?;
        broker.wait_until_online().await?;
        let responses = [
            root.get("/api/v1/raft/status").await?,
            caller.get("/api/v1/controller/status").await?,
            registered,
            caller.post_empty("/heartbeat/101").await?,
            root.post(FIND, &billing()).await?,
            forwarding.post("/topics", &orders).await?,
            root.post("/topics", &orders).await?,
            root.delete("/topics/orders").await?,
        ];
        let same_term = at_leader.get("/controller").await?.number("term")? == term;
        Ok(same_term.then_some((leader, follower, responses)))
    })
    .await?;
    let expected = [
        golden::raft_status(follower, leader),
        golden::raft_status(leader, leader),
        golden::broker(&broker, false),
        golden::heartbeat(),
        golden::group(&broker),
        golden::topic("orders", &broker),
    ];
    for (response, expected) in responses.iter().zip(&expected) {
        is(response, expected);
    }
    for rejection in &responses[expected.len()..] {
        is_rejection(rejection, 503, "controller");
        assert_eq!(rejection.controller(), Some(leader));
    }
    Ok(())
}

#[tokio::test]
#[ignore = "needs real nodes: cargo xtask test process"]
async fn brokers_follow_a_new_controller_after_a_crash() -> anyhow::Result<()> {
    let prompt = &Broker::listen(101).await?;
    let (sleepy, misled) = (&Broker::listen(102).await?, &Broker::listen(103).await?);
    let brokers = [prompt, sleepy, misled];
    let files = Files::new(&brokers)?;
    let mut quorum = Quorum::start(&files.options(3)).await?;
    for broker in brokers {
        broker.join(&url(&mut quorum, 1)?).await?;
    }
    create(&quorum, "orders", &[101, 102, 103]).await?;
    let all = brokers.map(|broker| (broker, true));
    let orders = json!([partition("orders", &[101, 102, 103], &[101, 102, 103], 0)]);
    let table = push("LEADER_UPDATE", &all, &orders);
    for broker in brokers {
        broker.receives(&table).await?;
        broker.state().pushes.clear();
    }
    let old = quorum.controller().await?;
    let old_url = url(&mut quorum, old)?;
    sleepy.state().sleep = Duration::from_secs(5);
    misled.state().delayed_announcement = Some(old_url.clone());

    quorum.node(old)?.kill()?;
    let killed = Instant::now();
    for (broker, kind) in
        brokers
            .iter()
            .zip(["no sleep", "the longest sleep", "a late old announcement"])
    {
        wait_until("a heartbeat reaches the new controller", async || {
            let response = broker.heartbeat().await;
            Ok(response
                .is_ok_and(|response| response.is_success())
                .then_some(()))
        })
        .await?;
        println!(
            "FIGURE broker with {kind} follows: {:.1} s",
            killed.elapsed().as_secs_f64()
        );
    }
    let new = quorum.controller().await?;
    let announcement = golden::announcement(new, &url(&mut quorum, new)?);
    for broker in brokers {
        broker.receives(&announcement).await?;
        broker.receives(&table).await?;
        // A broker drops replicated messages while it loads a full snapshot.
        let is_snapshot = |push: &Value| push["updateType"] == "FULL_SNAPSHOT";
        assert!(!broker.state().pushes.iter().any(is_snapshot));
    }
    Ok(())
}
