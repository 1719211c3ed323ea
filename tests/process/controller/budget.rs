//! Tests the state budget on a node with a real memory limit.

use dmq_harness::local::{HttpResponse, Quorum, Rest, start_fake_brokers, wait_until};
use dmq_harness::terminal::Shell;
use reqwest::Method;
use serde_json::{Value, json};

use super::{one_node, url, write};

/// This limit gives a budget of 35,000 partitions on two CPUs. Without a budget, the production
/// binary aborts at 170,000 partitions.
const LIMIT_MIB: u64 = 200;

async fn create(rest: &Rest, number: u32) -> anyhow::Result<HttpResponse> {
    let name = format!("topic-{number}");
    let topic = json!({"topicName": name, "numPartitions": 2_000, "replicationFactor": 3});
    rest.post("/topics?ack=applied", &topic).await
}

async fn has_alarm(rest: &Rest) -> anyhow::Result<bool> {
    Ok(rest.get("/controller").await?.text.contains("STATE_BUDGET"))
}

/// Creates topics until one is rejected, and returns how many exist.
async fn fill(rest: &Rest) -> anyhow::Result<u32> {
    assert!(!has_alarm(rest).await?);
    for number in 0..100 {
        let had_alarm = has_alarm(rest).await?;
        let response = create(rest, number).await?;
        if !response.is_success() {
            assert_eq!(response.status, 422, "{}", response.text);
            assert_eq!(response.json["field"], "stateBytes");
            assert!(had_alarm, "the alarm must precede the first rejection");
            return Ok(number);
        }
    }
    anyhow::bail!("growth was never rejected")
}

async fn fence(rest: &Rest, (id, epoch): (u32, u64)) -> anyhow::Result<()> {
    let path = format!("/brokers/{id}/heartbeat");
    let body = json!({"brokerEpoch": epoch, "wantFence": true});
    wait_until("the broker is fenced", async || {
        let response = rest.post(&path, &body).await?;
        Ok((response.json["isFenced"] == true).then_some(()))
    })
    .await
}

async fn restart(quorum: &mut Quorum) -> anyhow::Result<Rest> {
    let node = quorum.node(1)?;
    node.kill()?;
    node.start()?;
    node.wait_until_ready().await?;
    quorum.rest(1)
}

#[tokio::test]
#[ignore = "needs real nodes: cargo xtask test process"]
async fn node_at_its_state_size_limit_survives_fencing_and_restarts() -> anyhow::Result<()> {
    let options = one_node().with_long_sessions();
    let mut quorum = Quorum::prepare(&options).await?;
    quorum.node(1)?.limit_memory(LIMIT_MIB);
    quorum.start_all()?;
    quorum.registered().await?;
    let rest = quorum.rest(1)?;
    let brokers = start_fake_brokers(&rest).await?;

    let topics = fill(&rest).await?;
    let summary = rest.get("/summary").await?;
    let size = summary.number("stateBytes")?;
    let budget = summary.number("stateBudgetBytes")?;
    assert!(
        budget - (1 << 20) < size && size <= budget,
        "{size} of {budget}"
    );
    let metrics = rest.send(Method::GET, "/metrics", None, &[]).await?.text;
    assert!(metrics.contains(&format!("dmq_controller_state_bytes {size}\n")));
    assert!(metrics.contains(&format!("dmq_controller_state_budget_bytes {budget}\n")));
    let shell = Shell::new(&url(&mut quorum, 1)?)?;
    assert!(shell.exits(1, "dmqctl check")?.contains("STATE_BUDGET"));
    let shown = format!("{} of {} MiB", size >> 20, budget >> 20);
    assert!(shell.out("dmqctl quorum status")?.contains(&shown));

    rest.get("/partitions?pin=true").await?.success()?;
    fence(&rest, brokers[0]).await?;
    rest.post("/quorum/snapshots", &json!({}))
        .await?
        .success()?;
    fence(&rest, brokers[1]).await?;

    // State that exceeds the budget must still load.
    quorum
        .node(1)?
        .set("dmq.kraft.state-budget-bytes", "1048576");
    let rest = restart(&mut quorum).await?;
    let summary = rest.get("/summary?consistency=linearizable").await?;
    assert_eq!(summary.number("stateBytes")?, size);
    assert_eq!(summary.number("stateBudgetBytes")?, 1 << 20);
    let partitions = u64::from(topics) * 2_000;
    assert_eq!(summary.number("underReplicatedPartitions")?, partitions);
    write(&mut quorum, Method::DELETE, "/topics/topic-0", &Value::Null).await?;
    Ok(())
}
