//! Throttled moves whose `dmqctl` was killed, each with a lowered `min.insync.replicas`. The checks
//! use only what clients and brokers see, so that a later version can convert the stored form.

use std::fs;

use anyhow::Context as _;
use dmq_api::rest::plans::ThrottlesResponse;
use dmq_harness::local::{Process, Quorum, Rest, report_in_sync, wait_until};
use dmq_harness::terminal::Shell;
use dmq_metadata::FeatureLevel;
use serde_json::{Value, json};

use super::read;

const SOURCE: u32 = 101;
const DESTINATION: u32 = 102;
/// Bytes per second.
pub(super) const RATE: u64 = 1_000_000;
/// A job of release 5 has set this config, and removes it as soon as this build runs it.
pub(super) const LEADER_LIST: &str = "leader.replication.throttled.replicas";
const MIN_ISR: &str = "min.insync.replicas";

/// The move of a topic's only replica. The brokers are fakes, so it runs until [`finish`].
pub(crate) struct Move {
    topic: &'static str,
    /// The topic's own minimum before and after the move. `None` inherits the cluster's 2.
    min_isr: Option<&'static str>,
}

impl Move {
    pub(crate) const IN_SNAPSHOT: Self = Self {
        topic: "moving-in-snapshot",
        min_isr: Some("3"),
    };
    pub(crate) const IN_LOG: Self = Self {
        topic: "moving-in-log",
        min_isr: None,
    };
    const ALL: [Self; 2] = [Self::IN_SNAPSHOT, Self::IN_LOG];

    /// Starts the move with the `dmqctl` next to the server binary, and then kills that `dmqctl`.
    pub(crate) async fn start(&self, quorum: &mut Quorum) -> anyhow::Result<()> {
        let (rest, shell) = clients(quorum).await?;
        let mut topic = json!({ "topicName": self.topic, "assignments": [[SOURCE]] });
        if let Some(value) = self.min_isr {
            topic["configs"] = json!({ MIN_ISR: value });
        }
        rest.post("/topics", &topic).await?.success()?;
        let target = json!({ "topic": self.topic, "partition": 0, "replicas": [DESTINATION] });
        let plan = json!({ "version": 1, "partitions": [target] });
        fs::write(shell.dir().join("plan.json"), plan.to_string())?;
        let line = format!("exec dmqctl reassignments execute plan.json --throttle {RATE}");
        let mut dmqctl = Process::start(&mut shell.command(&line), shell.dir().join("log"))?;
        wait_until("the move starts", async || {
            dmqctl.check()?;
            Ok(self.is_running(&rest).await?.then_some(()))
        })
        .await?;
        dmqctl.kill()
    }

    fn partition_path(&self) -> String {
        format!("/topics/{}/partitions/0", self.topic)
    }

    async fn is_running(&self, rest: &Rest) -> anyhow::Result<bool> {
        let partition = read(rest, &self.partition_path()).await?;
        Ok(partition["addingReplicas"] == json!([DESTINATION]))
    }

    async fn current_min_isr(&self, rest: &Rest) -> anyhow::Result<Value> {
        let topic = read(rest, &format!("/topics/{}", self.topic)).await?;
        Ok(topic["configs"][MIN_ISR].clone())
    }

    /// Reports the new replica as in sync, as the leader would.
    async fn complete(&self, rest: &Rest) -> anyhow::Result<()> {
        report_in_sync(rest, self.topic, 0).await?.success()?;
        let path = self.partition_path();
        assert_eq!(read(rest, &path).await?["replicas"], json!([DESTINATION]));
        Ok(())
    }
}

/// Returns a config value without the marks by which release 4 recognised its own throttles.
pub(super) fn unmarked(value: &str) -> String {
    match value.split_once(",2147483647:") {
        Some((list, _checksum)) => list.to_owned(),
        None if value.parse() == Ok(RATE + 1) => RATE.to_string(),
        None => value.to_owned(),
    }
}

/// Waits until the leader has raised the level, and no throttle has a mark.
pub(super) async fn converted(rest: &Rest) -> anyhow::Result<()> {
    wait_until("the older data is converted", async || {
        let is_raised = read(rest, "/features").await?["featureLevel"] == FeatureLevel::MIN.0;
        let brokers = throttles(rest).await?.brokers;
        let is_marked = brokers.iter().any(|it| it.follower_rate == Some(RATE + 1));
        Ok((is_raised && !is_marked).then_some(()))
    })
    .await
}

/// Checks that the moves are running and throttled, and that their minimums are lowered.
pub(crate) async fn check_running(rest: &Rest) -> anyhow::Result<()> {
    let throttles = throttles(rest).await?;
    for moved in Move::ALL {
        let name = moved.topic;
        assert!(moved.is_running(rest).await?, "{name}");
        assert_eq!(moved.current_min_isr(rest).await?, "1", "{name}");
        let topic = throttles.topics.iter().find(|it| it.topic_name == name);
        let topic = topic.with_context(|| format!("topic {name} is not throttled"))?;
        let replica = format!("0:{DESTINATION}");
        assert!(
            topic.follower.split(',').any(|it| it == replica),
            "{topic:?}"
        );
    }
    let broker = throttles.brokers.iter().find(|it| it.id == DESTINATION);
    let broker = broker.context("the destination is not throttled")?;
    assert_eq!(broker.leader_rate, Some(RATE));
    assert_eq!(broker.follower_rate, Some(RATE));
    Ok(())
}

/// Completes the moves, and checks that the minimums are restored and the throttle is removed.
pub(crate) async fn finish(quorum: &mut Quorum) -> anyhow::Result<()> {
    let (rest, shell) = clients(quorum).await?;
    wait_until(
        "the rows of the fictitious users are converted",
        async || {
            let snapshot = rest.get(super::SNAPSHOT).await?.success()?.json;
            let rows = snapshot["changes"].as_array().context("changes")?;
            Ok((!rows.iter().any(is_lowering)).then_some(()))
        },
    )
    .await?;
    // The other recorded moves copy to a fenced broker, and would block `reassignments wait`.
    shell.out("dmqctl reassignments cancel --broker 103")?;
    check_running(&rest).await?;
    for moved in Move::ALL {
        moved.complete(&rest).await?;
        wait_until("the minimum ISR is restored", async || {
            Ok((moved.current_min_isr(&rest).await? == json!(moved.min_isr)).then_some(()))
        })
        .await?;
    }
    shell.out("dmqctl reassignments wait --max-wait 2m")?;
    wait_until("the throttle is removed", async || {
        Ok((throttles(&rest).await? == ThrottlesResponse::default()).then_some(()))
    })
    .await
}

/// Whether a row of `GET /snapshot` is release 4's internal record of a lowered minimum.
pub(crate) fn is_lowering(row: &Value) -> bool {
    let resource = row["resource"].as_str().unwrap_or_default();
    resource.starts_with("users/lowered-min-isr:")
}

pub(super) async fn clients(quorum: &mut Quorum) -> anyhow::Result<(Rest, Shell)> {
    let id = quorum.controller().await?;
    let shell = Shell::new(&format!("127.0.0.1:{}", quorum.node(id)?.rest_port))?;
    Ok((quorum.rest(id)?, shell))
}

async fn throttles(rest: &Rest) -> anyhow::Result<ThrottlesResponse> {
    let throttles = read(rest, "/reassignments/throttles").await?;
    Ok(serde_json::from_value(throttles)?)
}
