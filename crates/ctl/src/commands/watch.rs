//! The `watch` subcommand: polls the cluster state and prints what changed.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use dmq_api::rest::brokers::BrokerResponse;
use dmq_api::rest::controller::ControllerResponse;
use dmq_api::rest::summary::{Summary, TOPICS_MAX, TopicHealth};
use jiff::Timestamp;
use serde_json::json;

use crate::advice::explain;
use crate::connect::Connection;
use crate::output::{Format, line, note, time, write, yaml};

/// Minimum interval between polls.
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(500);
/// Maximum interval between polls. Slow nodes are polled less often.
const POLL_INTERVAL_MAX: Duration = Duration::from_secs(5);
const CONTROLLER: &str = "controller";
const NO_CONTROLLER: &str = "none";

/// A description of each object's state, keyed by a name such as `topic/orders`.
#[derive(Clone, Default)]
struct ClusterState {
    index: u64,
    objects: BTreeMap<String, String>,
}

/// Polls until the user interrupts the process.
pub(crate) async fn run(mut connection: Connection, format: Format) -> anyhow::Result<()> {
    let mut before = poll(&connection, &ClusterState::default()).await?;
    print(format, (CONTROLLER, "present", &before.objects[CONTROLLER]))?;
    let (mut interval, mut is_lost) = (POLL_INTERVAL_MIN, false);
    loop {
        tokio::time::sleep(interval).await;
        let started = Instant::now();
        match poll(&connection, &before).await {
            Ok(now) => {
                changes(&before, &now).try_for_each(|change| print(format, change))?;
                (before, is_lost) = (now, false);
                interval = (started.elapsed() * 4).clamp(POLL_INTERVAL_MIN, POLL_INTERVAL_MAX);
                // A partitioned node still responds but sees no changes, so try another one.
                if before.objects[CONTROLLER] == NO_CONTROLLER {
                    connection = connection.reopen().await;
                }
            }
            Err(error) => {
                if !is_lost {
                    let why = explain(&error);
                    note(&format!(
                        "{}: {}; trying all members",
                        connection.url,
                        why.lines().next().unwrap_or_default()
                    ));
                }
                (connection, is_lost) = (connection.reopen().await, true);
            }
        }
    }
}

async fn poll(connection: &Connection, before: &ClusterState) -> anyhow::Result<ClusterState> {
    let node: ControllerResponse = connection
        .client
        .ask(&connection.url, "/controller")
        .await?
        .body;
    // The node may have restarted as part of another quorum since the last poll.
    let watched = &connection.first;
    anyhow::ensure!(
        node.cluster_id == watched.cluster_id && node.incarnation == watched.incarnation,
        "the node now belongs to cluster {}, incarnation {}",
        node.cluster_id,
        node.incarnation
    );
    // After a failover, the new node may lag behind the previous one.
    let mut now = if node.applied_index > before.index {
        metadata(connection).await?
    } else {
        before.clone()
    };
    let leads = node.leader_id.map_or_else(
        || NO_CONTROLLER.to_owned(),
        |id| format!("node {id} in term {}", node.term),
    );
    now.objects.insert(CONTROLLER.to_owned(), leads);
    Ok(now)
}

async fn metadata(connection: &Connection) -> anyhow::Result<ClusterState> {
    let Connection { client, url, .. } = connection;
    let summary = client
        .ask::<Summary>(url, &format!("/summary?limit={TOPICS_MAX}"))
        .await?;
    anyhow::ensure!(
        summary.body.total_topics <= TOPICS_MAX.into(),
        "watch supports at most {TOPICS_MAX} topics"
    );
    let brokers: Vec<BrokerResponse> = client.ask(url, "/brokers").await?.body;
    Ok(ClusterState {
        index: summary.index.unwrap_or_default(),
        objects: summary
            .body
            .topics
            .iter()
            .map(topic)
            .chain(brokers.iter().map(broker))
            .collect(),
    })
}

fn topic(health: &TopicHealth) -> (String, String) {
    let state = format!(
        "partitions {}, offline {}, under-replicated {}",
        health.topic.num_partitions, health.offline_partitions, health.under_replicated_partitions
    );
    (format!("topic/{}", health.topic.topic_name), state)
}

fn broker(broker: &BrokerResponse) -> (String, String) {
    let state = if broker.fenced { "fenced" } else { "online" };
    (
        format!("broker/{}", broker.id),
        format!(
            "{state} at {}, epoch {}",
            broker.address, broker.broker_epoch
        ),
    )
}

/// The object's name, the kind of change and the new state.
type Change<'a> = (&'a str, &'static str, &'a str);

fn changes<'a>(
    before: &'a ClusterState,
    now: &'a ClusterState,
) -> impl Iterator<Item = Change<'a>> {
    let present = now
        .objects
        .iter()
        .filter_map(|(name, state)| match before.objects.get(name) {
            None => Some((&**name, "added", &**state)),
            Some(old) => (old != state).then_some((&**name, "changed", &**state)),
        });
    let gone = before
        .objects
        .keys()
        .filter(|name| !now.objects.contains_key(*name));
    present.chain(gone.map(|name| (&**name, "deleted", "")))
}

fn print(format: Format, (object, change, state): Change<'_>) -> anyhow::Result<()> {
    let time = time(Timestamp::now().as_millisecond());
    let event = json!({"time": time, "object": object, "change": change, "state": state});
    match format {
        Format::Json => write(&format!("{event}\n")),
        Format::Yaml => write(&format!("---\n{}", yaml(&event)?)),
        Format::Name => line(object),
        Format::Table | Format::Wide => {
            line(format!("{time}  {change:7}  {object}  {state}").trim_end())
        }
    }
}
