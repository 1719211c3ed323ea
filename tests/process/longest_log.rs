//! Unclean elections on real nodes, with fake brokers that report log ends. The `kafka` suite
//! compares real logs.

use anyhow::ensure;
use dmq_harness::kafka::FakeReplicas;
use dmq_harness::local::{Quorum, QuorumOptions, Rest, wait_until};
use dmq_harness::terminal::Shell;
use serde_json::json;

const LISTENER: &str = "kafka.sizes.listener";

/// Creates `t` with three partitions on brokers 0 to 2, and cuts their power. Broker 2 led last and
/// has the shortest logs. Broker 0 has the longest, and is still recovering them.
async fn after_power_cut(options: QuorumOptions) -> anyhow::Result<(Quorum, Vec<FakeReplicas>)> {
    let mut quorum = Quorum::start(&options.with_kafka().with_long_sessions()).await?;
    let controller = quorum.controller().await?;
    let (rest, port) = (quorum.rest(controller)?, quorum.kafka_port(controller)?);
    expect(&rest, "/log-ends", r#""unknownReason":null"#).await?;
    let mut brokers = Vec::new();
    for (id, log_end) in [(0, 90), (1, 80), (2, 40)] {
        let mut broker = FakeReplicas::listen(id, log_end).await?;
        broker.register(port).await?;
        broker.unfence(port).await?;
        brokers.push(broker);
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
    let options = QuorumOptions::of(3).with(LISTENER, "PLAINTEXT");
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
async fn last_leader_is_elected_if_the_brokers_cannot_be_asked() -> anyhow::Result<()> {
    let options = QuorumOptions::of(1).with(LISTENER, "OTHER");
    let options = options.with("kafka.sizes.election-wait-ms", "500");
    let (mut quorum, _brokers) = after_power_cut(options).await?;
    let node = quorum.node(1)?;
    let event = "t:2 (leader 2); 3 did not compare logs";
    wait_until(event, async || Ok(node.log().contains(event).then_some(()))).await?;
    let warning = "unclean elections need: the broker has no listener OTHER";
    expect(&node.rest()?, "/broker-health", warning).await
}

#[tokio::test]
#[ignore = "needs the server binary: cargo xtask test process"]
async fn controller_without_the_connection_ends_the_wait_and_warns() -> anyhow::Result<()> {
    let options = QuorumOptions::of(1).with(LISTENER, "PLAINTEXT");
    let (mut quorum, mut brokers) = after_power_cut(options).await?;
    let port = quorum.kafka_port(1)?;
    let node = quorum.node(1)?;
    node.kill()?;
    node.unset(LISTENER);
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
