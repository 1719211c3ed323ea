//! Unclean elections on real nodes, with fake brokers that report log ends. The `kafka` suite
//! compares real logs.

use std::time::Duration;

use anyhow::ensure;
use dmq_harness::kafka::{FakeBroker, FakeReplicas};
use dmq_harness::local::{Quorum, QuorumOptions, Rest, free_port, wait_until};
use dmq_harness::terminal::Shell;
use serde_json::json;
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};

const LISTENER: &str = "kafka.brokers.listener";
const SASL_PLAINTEXT: i16 = 2;

/// Creates `t` with three partitions on brokers 0 to 2, and cuts their power. Broker 2 led last and
/// has the shortest logs. Broker 0 has the longest, and is still recovering them.
async fn after_power_cut(options: QuorumOptions) -> anyhow::Result<(Quorum, Vec<FakeReplicas>)> {
    after_power_cut_with(options, |_| {}).await
}

/// `change` alters what the brokers register, so that the connection has never worked with them.
async fn after_power_cut_with(
    options: QuorumOptions,
    change: impl FnOnce(&mut [FakeReplicas]),
) -> anyhow::Result<(Quorum, Vec<FakeReplicas>)> {
    let mut quorum = Quorum::start(&options.with_kafka().with_long_sessions()).await?;
    let controller = quorum.controller().await?;
    let (rest, port) = (quorum.rest(controller)?, quorum.kafka_port(controller)?);
    let mut brokers = Vec::new();
    for (id, log_end) in [(0, 90), (1, 80), (2, 40)] {
        let mut broker = FakeReplicas::listen(id, log_end).await?;
        broker.register(port).await?;
        broker.unfence(port).await?;
        brokers.push(broker);
    }
    expect(&rest, "/log-ends", r#""unknownReason":null"#).await?;
    change(&mut brokers);
    for broker in &mut brokers {
        broker.fence(port).await?;
        broker.register(port).await?;
        broker.unfence(port).await?;
    }
    let topic = json!({"topicName": "t", "assignments": [[2, 1, 0], [2, 1, 0], [2, 1, 0]]});
    rest.post("/topics", &topic).await?.success()?;
    for broker in &mut brokers {
        broker.fence(port).await?;
        broker.register(port).await?;
    }
    for broker in &brokers[1..] {
        broker.unfence(port).await?;
    }
    Ok((quorum, brokers))
}

async fn expect(rest: &Rest, path: &str, part: &str) -> anyhow::Result<()> {
    wait_until(&format!("{path} contains `{part}`"), async || {
        Ok(rest
            .get(path)
            .await?
            .json
            .to_string()
            .contains(part)
            .then_some(()))
    })
    .await
}

#[tokio::test]
#[ignore = "needs the server binary: cargo xtask test process"]
async fn requested_and_automatic_elections_choose_the_longest_log() -> anyhow::Result<()> {
    let options = QuorumOptions::of(3);
    let (mut quorum, brokers) = after_power_cut(options).await?;
    let old = quorum.controller().await?;
    let others = quorum.others(old);
    let shell = Shell::new(&format!("127.0.0.1:{}", quorum.node(others[0])?.rest_port))?;
    // The fake brokers respond on this thread.
    let commands = move || {
        let check = shell.exits(1, "dmqctl check")?;
        ensure!(
            check.contains("partitions that wait for broker 0: 3"),
            "{check}"
        );
        for flags in ["--all --dry-run", "--topic t --partition 0"] {
            let shown = shell.exits(0, &format!("dmqctl partitions elect --unclean {flags}"))?;
            let words = shown.split_whitespace().collect::<Vec<_>>().join(" ");
            let ends = "t 0 2 0 40 t 0 1 0 80 chosen t 0 0 - - the broker is not online";
            ensure!(
                words.contains(ends) && words.contains("LEADER t 0 1"),
                "{shown}"
            );
        }
        anyhow::Ok(())
    };
    tokio::task::spawn_blocking(commands).await??;
    let (rest, unclean) = (quorum.rest(old)?, json!({"type": "UNCLEAN"}));
    let elected = rest.post("/topics/t/partitions/1/leader", &unclean).await?;
    ensure!(elected.success()?.json["leaderId"] == 1);

    quorum.node(old)?.kill()?;
    let new = quorum.controller_among(&others).await?;
    brokers[0].unfence(quorum.kafka_port(new)?).await?;
    let rest = quorum.rest(new)?;
    expect(&rest, "/topics/t/partitions/2", r#""leaderId":0"#).await?;
    let counts = "1 chose the longest log of all replicas, 2 chose among";
    expect(&rest, "/broker-health", counts).await?;
    // The operator turns this kind of finding into an event.
    expect(&rest, "/broker-health", r#""kind":"UNCLEAN_ELECTION""#).await
}

#[tokio::test]
#[ignore = "needs the server binary: cargo xtask test process"]
async fn partition_waits_for_a_named_listener_until_an_election_is_requested() -> anyhow::Result<()>
{
    let options = QuorumOptions::of(1).with(LISTENER, "OTHER");
    let (mut quorum, _brokers) = after_power_cut(options).await?;
    let node = quorum.node(1)?;
    let rest = node.rest()?;
    let warning = "unclean elections need: the broker has no listener OTHER";
    expect(&rest, "/broker-health", warning).await?;
    expect(&rest, "/broker-health", "wait for brokers 0, 1, 2: 3").await?;
    let shell = Shell::new(&format!("127.0.0.1:{}", node.rest_port))?;
    shell.out("dmqctl partitions elect --unclean --all")?;
    expect(&rest, "/broker-health", "3 did not compare logs").await
}

#[tokio::test]
#[ignore = "needs the server binary: cargo xtask test process"]
async fn controller_without_the_connection_ends_the_wait_and_warns() -> anyhow::Result<()> {
    let options = QuorumOptions::of(1).with(LISTENER, "PLAINTEXT");
    let (mut quorum, mut brokers) = after_power_cut(options).await?;
    let port = quorum.kafka_port(1)?;
    let node = quorum.node(1)?;
    node.kill()?;
    node.set("kafka.brokers.connect", "false");
    node.start()?;
    node.wait_until_ready().await?;
    let rest = node.rest()?;
    expect(&rest, "/topics/t/partitions/0", r#""leaderId":2"#).await?;
    expect(&rest, "/broker-health", "do not compare the replicas' logs").await?;

    // These elections are part of the entry that unfences the broker.
    brokers[2].fence(port).await?;
    brokers[2].register(port).await?;
    brokers[2].unfence(port).await?;
    let path = "/broker-health?consistency=linearizable";
    let health = rest.get(path).await?.success()?.text;
    ensure!(health.contains("6 did not compare logs"), "{health}");
    Ok(())
}

fn one_node() -> QuorumOptions {
    QuorumOptions::of(1).with("kafka.brokers.interval-ms", "200")
}

#[tokio::test]
#[ignore = "needs the server binary: cargo xtask test process"]
async fn stale_address_does_not_lend_a_broker_the_log_of_another() -> anyhow::Result<()> {
    let stale = |brokers: &mut [FakeReplicas]| brokers[2].port = brokers[0].port;
    let (mut quorum, brokers) = after_power_cut_with(one_node(), stale).await?;
    brokers[0].unfence(quorum.kafka_port(1)?).await?;
    let rest = quorum.node(1)?.rest()?;
    expect(&rest, "/broker-health", "reaches another broker").await?;
    expect(&rest, "/broker-health", "wait for broker 2: 3").await?;
    expect(&rest, "/broker-health", "after you stop those brokers").await?;
    let unclean = json!({"type": "UNCLEAN"});
    let elected = rest.post("/topics/t/partitions/0/leader", &unclean).await?;
    ensure!(elected.success()?.json["leaderId"] == 0);
    Ok(())
}

#[tokio::test]
#[ignore = "needs the server binary: cargo xtask test process"]
async fn request_retries_a_refusing_broker_while_another_hangs() -> anyhow::Result<()> {
    let (hung, late) = (TcpListener::bind("127.0.0.1:0").await?, free_port()?);
    let (hung_port, mut longest) = (hung.local_addr()?.port(), 0);
    let change = |brokers: &mut [FakeReplicas]| {
        longest = std::mem::replace(&mut brokers[0].port, late);
        brokers[2].port = hung_port;
    };
    let (mut quorum, brokers) = after_power_cut_with(one_node(), change).await?;
    brokers[0].unfence(quorum.kafka_port(1)?).await?;
    let rest = quorum.node(1)?.rest()?;
    // The request's first attempt is refused.
    let proxy = async {
        tokio::time::sleep(Duration::from_millis(500)).await;
        let listener = TcpListener::bind(("127.0.0.1", late)).await?;
        loop {
            let (mut node, _) = listener.accept().await?;
            let mut broker = TcpStream::connect(("127.0.0.1", longest)).await?;
            tokio::spawn(async move { copy_bidirectional(&mut node, &mut broker).await });
        }
    };
    let unclean = json!({"type": "UNCLEAN"});
    let elected = tokio::select! {
        elected = rest.post("/topics/t/partitions/0/leader", &unclean) => elected?,
        failed = proxy => return failed,
    };
    assert_eq!(elected.success()?.json["leaderId"], 0);
    Ok(())
}

#[tokio::test]
#[ignore = "needs the server binary: cargo xtask test process"]
async fn failed_automatic_connection_holds_up_neither_elections_nor_plans() -> anyhow::Result<()> {
    let firewall = |brokers: &mut [FakeReplicas]| {
        for broker in brokers {
            broker.port = FakeBroker::closed_port();
        }
    };
    let (mut quorum, _brokers) = after_power_cut_with(one_node(), firewall).await?;
    let rest = quorum.node(1)?.rest()?;
    expect(&rest, "/topics/t/partitions/0", r#""leaderId":2"#).await?;
    expect(&rest, "/broker-health", "chose the listener itself").await?;

    let topic = json!({"topicName": "u", "assignments": [[1]]});
    rest.post("/topics", &topic).await?.success()?;
    let drain = json!({"goal": "DRAIN", "brokers": [1], "topics": ["u"]});
    let plan = rest.post("/reassignments:plan", &drain).await?.success()?;
    ensure!(plan.json["moves"][0]["to"] == json!([2]), "{}", plan.text);
    ensure!(!plan.text.contains("UNKNOWN_"), "{}", plan.text);
    Ok(())
}

#[tokio::test]
#[ignore = "needs the server binary: cargo xtask test process"]
async fn sasl_listener_is_not_used_unasked_and_check_and_import_give_the_steps()
-> anyhow::Result<()> {
    let secure = |brokers: &mut [FakeReplicas]| {
        for broker in brokers {
            broker.security_protocol = SASL_PLAINTEXT;
        }
    };
    let (mut quorum, _brokers) = after_power_cut_with(one_node(), secure).await?;
    let node = quorum.node(1)?;
    expect(&node.rest()?, "/topics/t/partitions/0", r#""leaderId":2"#).await?;
    let shell = Shell::new(&format!("127.0.0.1:{}", node.rest_port))?;
    shell.out("dmqctl backup backup")?;
    let export = "--controllers=9001@127.0.0.1:9093 --backup-is-latest --output=kraft backup";
    shell.out(&format!("dmq-metadata kafka export {export}"))?;
    let report = shell.out("dmq-metadata kafka import --dry-run kraft/controller-9001")?;
    for printed in [shell.exits(1, "dmqctl check")?, report] {
        for step in ["dmqctl users set", "security-protocol: SASL_PLAINTEXT"] {
            ensure!(printed.contains(step), "{printed}");
        }
    }
    Ok(())
}
