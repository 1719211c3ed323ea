//! Manages the chart's topics and users as resources, by the guide and under load.

use anyhow::{Context as _, ensure};
use dmq_harness::kube::{Namespace, Operator, apply, chart, get, helm, kubectl, until};
use dmq_harness::terminal::Shell;
use serde_json::{Value, json};

use super::pods::{IMAGE, print_logs, wait_ready};
use super::release::{Release, block, issue_certificate, store_certificate, values};
use super::secret;
use crate::entities::Entity;

pub(super) const GUIDE: &str = "docs/guides/topics-users-kubernetes.md";
const SECRET: &str = "shop-kafka-user";

type Step = fn(&mut Release, &str) -> anyhow::Result<()>;

const STEPS: [(&str, Step); 11] = [
    ("connecting with the Secret", connect),
    ("rejecting what cannot be done", reject),
    ("raising the replication factor", raise_replicas),
    ("stopping a job", stop_job),
    ("undoing manual changes", undo_drift),
    ("changing the password and the ACLs", change_user),
    ("pruning and restoring the resources", prune_and_restore),
    ("protecting the administrators", protect_admins),
    ("exporting", export),
    ("deleting the resources", delete),
    ("restarting a broker", restart_broker),
];

#[test]
#[ignore = "needs a Kubernetes cluster: cargo xtask test e2e"]
fn topics_and_users_follow_their_resources_without_losing_a_record() -> anyhow::Result<()> {
    let _operator = Operator::install()?;
    let namespace = Namespace::new("e2e-topics")?;
    let ns = namespace.name();
    let run = || {
        let mut kafka = install(ns)?;
        for (what, step) in STEPS {
            println!("{what}");
            step(&mut kafka, ns).with_context(|| format!("step failed: {what}"))?;
            kafka.run(&["load-progress"])?;
        }
        println!("all {} records are stored", kafka.run(&["load-finish"])?);
        anyhow::Ok(())
    };
    run().inspect_err(|_| print_logs(ns))?;
    namespace.passed();
    Ok(())
}

/// Applies the resources together with the chart, without waiting for anything in between.
fn install(ns: &str) -> anyhow::Result<Release> {
    let shell = Shell::new("")?;
    issue_certificate(&shell, ns, 1)?;
    store_certificate(&shell, ns, "tls.key")?;
    let file = shell.dir().join("values.json");
    std::fs::write(&file, values().to_string())?;
    let values = format!("--values={}", file.display());
    shell.out(&block(GUIDE, "create", ns)?)?;
    helm(&[
        "install",
        "kafka",
        &chart("dmq-kafka"),
        "-n",
        ns,
        &values,
        "--timeout=8m",
    ])?;
    println!("{}", shell.out(&block(GUIDE, "wait", ns)?)?);
    Release::connect(ns, shell, 3)
}

/// Runs one of Kafka's tools in a pod that has nothing but the user's Secret, and returns all output.
fn tool(ns: &str, input: &str, class: &str, arguments: &str) -> anyhow::Result<String> {
    let script = format!(
        "echo {input} | java -Xmx128m -XX:TieredStopAtLevel=1 -cp '/opt/kafka/libs/*' \
         org.apache.kafka.tools.{class} --bootstrap-server \"$(cat /user/bootstrap.servers)\" \
         --command-config /user/client.properties {arguments} 2>&1; true"
    );
    kubectl(&["exec", "shop", "-n", ns, "--", "sh", "-c", &script])
}

fn produce(ns: &str, topic: &str, value: &str) -> anyhow::Result<String> {
    tool(
        ns,
        value,
        "ConsoleProducer",
        &format!("--topic {topic} --sync"),
    )
}

/// Replaces the pod, so that it has the Secret's current contents.
fn start_client(ns: &str, secret: &str) -> anyhow::Result<()> {
    kubectl(&["delete", "pod/shop", "-n", ns, "--ignore-not-found"])?;
    let container = json!({
        "name": "shop", "image": IMAGE, "command": ["sleep", "86400"],
        "volumeMounts": [{"name": "user", "mountPath": "/user"}],
    });
    let spec = json!({
        "terminationGracePeriodSeconds": 1, "containers": [container],
        "volumes": [{"name": "user", "secret": {"secretName": secret}}],
    });
    apply(
        ns,
        &json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "shop"}, "spec": spec})
            .to_string(),
    )?;
    wait_ready(ns, "shop").map(drop)
}

/// Starts a client that keeps the Secret's current contents.
fn start_client_with_copy(ns: &str, name: &str) -> anyhow::Result<()> {
    let mut copy = get(&["secret", SECRET, "-n", ns])?;
    copy["metadata"] = json!({"name": name});
    apply(ns, &copy.to_string())?;
    start_client(ns, name)
}

fn expect_produce(ns: &str, topic: &str, value: &str, error: Option<&str>) -> anyhow::Result<()> {
    let printed = produce(ns, topic, value)?;
    let is_expected = error.map_or(!printed.contains("Exception"), |it| printed.contains(it));
    ensure!(is_expected, "{printed}");
    Ok(())
}

fn topic(kafka: &Release, name: &str) -> anyhow::Result<Value> {
    Ok(serde_json::from_str(
        &kafka.plugin(&format!("topics get {name} -o json"))?,
    )?)
}

/// Lists the events that resources have caused.
fn history(kafka: &Release) -> anyhow::Result<Vec<String>> {
    let printed = kafka.plugin("events --limit 1000")?;
    let events = printed.lines().filter(|it| it.contains("/Dmq"));
    Ok(events.map(str::to_owned).collect())
}

/// Produces and consumes as the guide's user, which may not write to any other topic.
pub(super) fn connect_as_shop(ns: &str) -> anyhow::Result<()> {
    start_client(ns, SECRET)?;
    expect_produce(ns, "orders", "first", None)?;
    let arguments = "--topic orders --group shop --from-beginning --max-messages 1";
    let printed = tool(ns, "", "consumer.ConsoleConsumer", arguments)?;
    ensure!(printed.lines().any(|it| it == "first"), "{printed}");
    expect_produce(ns, "load", "denied", Some("TopicAuthorizationException"))
}

fn connect(kafka: &mut Release, ns: &str) -> anyhow::Result<()> {
    connect_as_shop(ns)?;
    let history = history(kafka)?.join("\n");
    println!("{history}");
    ensure!(history.contains("/DmqTopic/orders") && history.contains("/DmqUser/shop"));
    Ok(())
}

fn reject(kafka: &mut Release, ns: &str) -> anyhow::Result<()> {
    let (orders, rival) = (Entity::topic(ns, "orders"), Entity::topic(ns, "rival"));
    let before = topic(kafka, "orders")?["configs"].take();
    for (invalid, words) in [
        (
            json!({"partitions": 6, "config": {"retention.ms": 1}}),
            "INVALID_PARTITIONS",
        ),
        (json!({"partitions": 13, "replicas": 4}), "4"),
        (
            json!({"replicas": 3, "config": {"retention.ms": "a week"}}),
            "INVALID_CONFIG",
        ),
    ] {
        orders.patch(&invalid)?;
        println!(
            "{}",
            orders.wait("Rejected", words)?["conditions"][0]["message"]
        );
        let after = topic(kafka, "orders")?;
        ensure!(
            after["configs"] == before && after["numPartitions"] == 12,
            "{after}"
        );
    }
    // The controller stores the last two in another spelling.
    let config =
        json!({"retention.ms": 604_800_000, "cleanup.policy": "delete ", "preallocate": "FALSE"});
    orders.patch(&json!({"config": config}))?;
    ensure!(orders.wait("InSync", "")?["partitions"] == 13);
    rival.apply(
        &json!({"cluster": "kafka-meta", "topicName": "orders", "deletionPolicy": "Delete"}),
    )?;
    rival.wait("Conflict", "DmqTopic orders already manages")?;
    rival.delete()?;
    // A resource that was never accepted must leave what it names alone.
    rival.apply(&json!({"cluster": "kafka-meta", "topicName": "load", "partitions": 1, "deletionPolicy": "Delete"}))?;
    rival.wait("Rejected", "INVALID_PARTITIONS")?;
    rival.delete()?;
    topic(kafka, "load").map(drop)
}

fn raise_replicas(kafka: &mut Release, ns: &str) -> anyhow::Result<()> {
    let load = Entity::topic(ns, "load");
    kafka.plugin("configs set topic load retention.ms=-1")?;
    // The brokers share the host's disk, which may be nearly full.
    load.apply(&json!({"cluster": "kafka-meta", "replicas": 2, "maxDiskPercent": 100}))?;
    load.wait("Unconfirmed", "fewer replicas than its 3")?;
    for (replicas, minimum) in [(3, 2), (1, 1), (3, 2)] {
        load.patch(&json!({"replicas": replicas, "config": {"min.insync.replicas": minimum}}))?;
        let status = load.wait("InSync", "")?;
        ensure!(
            status["replicas"] == replicas && status["job"].is_null(),
            "{status}"
        );
        kafka.run(&["load-progress"])?;
    }
    let after = topic(kafka, "load")?;
    let configs = json!({"min.insync.replicas": "2", "retention.ms": "-1"});
    ensure!(
        after["configs"] == configs && after["replicationFactor"] == 3,
        "{after}"
    );
    println!("{}", kafka.shell.out(&block(GUIDE, "replicas", ns)?)?);
    Ok(())
}

/// The operator's job inherits the rate of another, and cannot finish at that rate.
fn stop_job(kafka: &mut Release, ns: &str) -> anyhow::Result<()> {
    for name in ["slow", "slower"] {
        kafka.plugin(&format!("topics create {name} --replica-assignment 0"))?;
        let fill = format!(
            "java -Xmx128m -cp '/opt/kafka/libs/*' org.apache.kafka.tools.ProducerPerformance \
             --topic {name} --num-records 2000 --record-size 10000 --throughput -1 \
             --producer.config /tmp/client.properties --producer-props bootstrap.servers=$BOOTSTRAP"
        );
        kubectl(&["exec", "kafka-0", "-n", ns, "--", "sh", "-c", &fill])?;
    }
    kafka.plugin("topics alter slower --replication-factor 3 --throttle 1KiB --max-disk-percent 100 --detach")?;
    let slow = Entity::topic(ns, "slow");
    slow.apply(
        &json!({"cluster": "kafka-meta", "replicas": 3, "maxDiskPercent": 100, "config": {"min.insync.replicas": 2}}),
    )?;
    let first = slow.wait("ChangingReplicas", "0 of 1 partitions")?["job"]["id"].take();
    slow.patch(&json!({"replicas": 2}))?;
    let second = until("the job is replaced", || {
        let mut status = slow.wait("ChangingReplicas", "is running")?;
        Ok((status["job"]["replicas"] == 2).then(|| status["job"]["id"].take()))
    })?;
    ensure!(first != second);
    let configs = topic(kafka, "slow")?["configs"].take();
    let is_throttled = configs["follower.replication.throttled.replicas"].is_string();
    ensure!(
        is_throttled && configs["min.insync.replicas"] == "1",
        "{configs}"
    );
    kafka.plugin(&format!("jobs cancel {second}"))?;
    slow.wait("JobStopped", "was cancelled")?;
    kafka.plugin("topics delete slower")?;
    slow.patch(&json!({"replicas": 1, "deletionPolicy": "Delete"}))?;
    slow.wait("InSync", "")?;
    slow.delete()?;
    ensure!(topic(kafka, "slow").is_err(), "the topic still exists");
    Ok(())
}

fn undo_drift(kafka: &mut Release, _: &str) -> anyhow::Result<()> {
    let state = |kafka: &Release| {
        let configs = topic(kafka, "orders")?["configs"].take();
        anyhow::Ok((
            configs,
            kafka.plugin("acls list")?,
            kafka.plugin("quotas list")?,
        ))
    };
    kafka.plugin("acls add --allow-principal User:other --operation read --topic orders")?;
    let before = state(kafka)?;
    kafka.plugin("configs set topic orders retention.ms=9999999999 max.message.bytes=500")?;
    kafka.plugin("acls add --allow-principal User:shop --operation write --topic load")?;
    kafka.plugin("quotas set --user shop consumer_byte_rate=5")?;
    let ns = kafka.quorum.namespace();
    kafka
        .shell
        .out(&format!("echo manual | kubectl dmq users set shop -n {ns}"))?;
    until("the changes are undone", || {
        Ok((state(kafka)? == before).then_some(()))
    })?;
    until("the password works again", || {
        expect_produce(ns, "orders", "second", None).map(Some)
    })
}

fn change_user(kafka: &mut Release, ns: &str) -> anyhow::Result<()> {
    let shop = Entity::user(ns, "shop");
    start_client_with_copy(ns, "first-password")?;
    kafka.shell.out(&block(GUIDE, "password", ns)?)?;
    shop.wait("InSync", "")?;
    ensure!(secret(&kafka.quorum, SECRET, "password")? == "change-me");
    expect_produce(ns, "orders", "denied", Some("Authentication failed"))?;
    let password = r#"pä"ss\ =#;€"#;
    let patch = json!({"stringData": {"password": format!("{password}\r\n")}}).to_string();
    kubectl(&["patch", "secret/shop-password", "-n", ns, "--patch", &patch])?;
    until("the password has changed", || {
        Ok((secret(&kafka.quorum, SECRET, "password")? == password).then_some(()))
    })?;
    let read_only = json!({"resource": {"type": "topic", "name": "ord", "patternType": "prefix"}, "operations": ["Read"]});
    let acls = shop.object()?["spec"]["authorization"].take();
    shop.patch(&json!({"authorization": {"acls": [read_only]}}))?;
    shop.wait("InSync", "")?;
    start_client_with_copy(ns, "last-password")?;
    expect_produce(ns, "orders", "denied", Some("AuthorizationException"))?;
    shop.patch(&json!({"authorization": acls}))?;
    shop.wait("InSync", "")?;
    expect_produce(ns, "orders", "third", None)
}

/// The step `delete` reads the topic's records back.
fn prune_and_restore(kafka: &mut Release, ns: &str) -> anyhow::Result<()> {
    let resources = [
        (Entity::topic(ns, "orders"), "Delete", "Retain"),
        (Entity::user(ns, "shop"), "Retain", "Delete"),
    ];
    let credentials = kafka.plugin("users list -o json")?;
    for (resource, policy, original) in &resources {
        resource.patch(&json!({"deletionPolicy": policy}))?;
        resource.wait("InSync", "")?;
        let mut spec = resource.object()?["spec"].take();
        resource.delete()?;
        let deleted = kafka.plugin("topics list --deleted -o name")?;
        ensure!(
            deleted.contains("orders") == (*policy == "Delete"),
            "{deleted}"
        );
        spec["deletionPolicy"] = json!(original);
        resource.apply(&spec)?;
        resource.wait("InSync", "")?;
    }
    ensure!(kafka.plugin("users list -o json")? == credentials);
    let (orders, blank) = (&resources[0].0, json!({"config": {"retention.ms": null}}));
    orders.patch(&blank)?;
    orders.wait("Unconfirmed", "State retention.ms")?;
    orders.patch(&json!({"config": {"retention.ms": 604_800_000}}))?;
    orders.wait("InSync", "").map(drop)
}

fn protect_admins(kafka: &mut Release, ns: &str) -> anyhow::Result<()> {
    let user = Entity::user(ns, "other-team");
    let users = kafka.plugin("users list -o json")?;
    let source =
        json!({"valueFrom": {"secretKeyRef": {"name": "kafka-passwords", "key": "admin"}}});
    for (mut spec, reason, words) in [
        (json!({"userName": "admin"}), "NotAllowed", "reserved"),
        (
            json!({"authentication": {"password": source}}),
            "WaitingForSecret",
            "dmq.io/password-for",
        ),
    ] {
        spec["cluster"] = json!("kafka-meta");
        user.apply(&spec)?;
        user.wait(reason, words)?;
        ensure!(get(&["secret", "other-team-kafka-user", "-n", ns]).is_err());
        user.delete()?;
    }
    ensure!(kafka.plugin("users list -o json")? == users);
    Ok(())
}

/// Also shows that the resources at rest write nothing, because adopting takes a pass over them all.
fn export(kafka: &mut Release, ns: &str) -> anyhow::Result<()> {
    kafka.plugin(
        "topics create Legacy_Topic --partitions 2 --replication-factor 2 --config retention.ms=5",
    )?;
    kafka.shell.out(&format!(
        "echo secret | kubectl dmq users set Old_App -n {ns}"
    ))?;
    let versions = || {
        let template = "--output=jsonpath={.items[*].metadata.resourceVersion}";
        kubectl(&[
            "get",
            "dmqtopic/orders",
            "dmquser/shop",
            &format!("secret/{SECRET}"),
            "-n",
            ns,
            template,
        ])
    };
    let state = |kafka: &Release| {
        anyhow::Ok((
            history(kafka)?,
            versions()?,
            kafka.plugin("users list -o json")?,
        ))
    };
    let before = state(kafka)?;
    let rejected = Entity::user(ns, "rejected");
    rejected.apply(&json!({"cluster": "kafka-meta", "userName": "Old_App", "quotas": {"producerByteRate": -1}}))?;
    rejected.wait("Rejected", "producer_byte_rate")?;
    rejected.delete()?;
    println!("{}", kafka.shell.out(&block(GUIDE, "export", ns)?)?);
    let printed = kafka.shell.out("cat resources.yaml")?;
    println!("{printed}");
    ensure!(
        ["Legacy_Topic", "Old_App", "name: other"]
            .iter()
            .all(|it| printed.contains(it))
    );
    kubectl(&[
        "wait",
        "dmqtopics,dmqusers",
        "--all",
        "-n",
        ns,
        "--for=condition=Ready",
        "--timeout=4m",
    ])?;
    let renamed = Entity::user(ns, "renamed");
    let mut spec = Entity::user(ns, "other").object()?["spec"].take();
    spec["userName"] = json!("other");
    renamed.apply(&spec)?;
    renamed.wait("Conflict", "DmqUser other already manages")?;
    Entity::user(ns, "other").delete()?;
    renamed.wait("InSync", "")?;
    ensure!(state(kafka)? == before, "something was written");
    Ok(())
}

fn delete(kafka: &mut Release, ns: &str) -> anyhow::Result<()> {
    for resource in [
        Entity::topic(ns, "orders"),
        Entity::topic(ns, "load"),
        Entity::user(ns, "shop"),
    ] {
        resource.delete()?;
    }
    expect_produce(ns, "orders", "denied", Some("Authentication failed"))?;
    let left = [kafka.plugin("acls list")?, kafka.plugin("quotas list")?].concat();
    ensure!(
        !left.contains("shop") && left.contains("User:other"),
        "{left}"
    );
    until("the Secret is gone", || {
        Ok(get(&["secret", SECRET, "-n", ns]).err().map(drop))
    })?;
    let found = kafka.run(&["consume", "orders", "read_uncommitted"])?;
    let mut records: Vec<&str> = found.split(' ').collect();
    records.sort_unstable();
    ensure!(records == ["first", "second", "third"], "{found}");
    Ok(())
}

/// Kafka forgets the other users if it replays the deletion on a snapshot that has no credential.
fn restart_broker(kafka: &mut Release, ns: &str) -> anyhow::Result<()> {
    kubectl(&["delete", "pod/kafka-0", "-n", ns])?;
    kafka.settle(3)?;
    kafka.plugin("topics create after --replica-assignment 0")?;
    kafka.run(&["produce", "after", "a"]).map(drop)
}
