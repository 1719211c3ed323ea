//! `dmqctl events`, and the events at the end of a description.

use serde_json::Value;

use super::{has, prints, sample_quorum, start_until, url, wait_for_output};

#[tokio::test]
#[ignore = "needs a server: cargo xtask test ctl"]
async fn history_is_followed_through_a_failover_and_outlasts_a_restart() -> anyhow::Result<()> {
    let (mut quorum, shell) = sample_quorum(3).await?;
    let follow = "dmqctl events --follow -o json";
    let follower = start_until(&shell, "follow", follow, "CONTROLLER_ELECTED").await?;
    shell.out("dmqctl topics create audited -p 1")?;
    shell.out("dmqctl configs set topics audited retention.ms=1h")?;
    prints(&follower, r#""oldValue":null,"newValue":"3600000""#).await?;
    let described = shell.out("dmqctl topics describe audited")?;
    let last = described.lines().last().unwrap_or_default();
    has(last, &["CONFIG_CHANGED", "anonymous", "retention.ms"]);
    has(
        &shell.out("dmqctl brokers describe 101")?,
        &["Recent events:", "registered broker 101"],
    );

    let old = quorum.controller().await?;
    quorum.node(old)?.kill()?;
    prints(&follower, &format!("node {old} stopped responding")).await?;
    quorum.node(old)?.start()?;
    prints(&follower, &format!("node {old} is responding again")).await?;
    wait_for_output(&shell, "dmqctl quorum transfer", &["term"]).await?;
    prints(&follower, "to transfer leadership").await?;
    shell.out("dmqctl topics delete audited")?;
    prints(&follower, "TOPIC_DELETED").await?;
    let output = follower.output();
    let lines = output.lines().filter(|line| line.starts_with('{'));
    let followed: Vec<Value> = lines.map(serde_json::from_str).collect::<Result<_, _>>()?;
    drop(follower);

    for node in quorum.nodes() {
        node.kill()?;
    }
    quorum.start_all()?;
    quorum.controller().await?;
    for node in 1..=3 {
        quorum.node(node)?.wait_until_ready().await?;
        let url = url(&mut quorum, node)?;
        let printed = shell.out(&format!("dmqctl --url {url} events --limit 0 -o json"))?;
        let page: Value = serde_json::from_str(&printed)?;
        let events = page["events"].as_array().map_or(&[][..], Vec::as_slice);
        assert!(events.starts_with(&followed), "{printed}\n{output}");
    }
    let of_topic = shell.out("dmqctl events --topic audited --since 1h --limit 2 2>&1")?;
    has(&of_topic, &["latest 2 events", "deleted topic audited"]);
    assert!(!of_topic.contains("TOPIC_CREATED"), "{of_topic}");
    has(
        &shell.exits(1, "dmqctl events --kind FENCED")?,
        &["BROKER_FENCED"],
    );
    Ok(())
}
