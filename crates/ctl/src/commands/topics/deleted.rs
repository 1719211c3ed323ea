//! `topics list --deleted`, `topics undelete` and `topics purge`.

use anyhow::Context as _;
use dmq_api::rest::deleted_topics::{DeletedTopic, DeletedTopicList};
use dmq_api::rest::topics::TopicSummary;
use http::Method;
use serde_json::json;

use super::{Write, failed_write};
use crate::checks::{self, harm, stakes};
use crate::connect::{Connection, Freshness};
use crate::output::{Format, line, period};
use crate::table::Table;

const PATH: &str = "/deleted-topics";

#[derive(clap::Args)]
pub(crate) struct Purge {
    #[command(flatten)]
    write: Write,
    /// Show what the purge would destroy, without purging anything.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    checks: checks::Flags,
}

pub(super) async fn list(
    connection: &Connection,
    prefix: &str,
    format: Format,
) -> anyhow::Result<()> {
    let topics = read(connection, prefix, Freshness::AsRequested).await?;
    let rows = topics.iter().map(|topic| {
        vec![
            topic.topic_name.clone(),
            topic.num_partitions.to_string(),
            topic.replication_factor.to_string(),
            topic.copies.to_string(),
            period(topic.purge_in_ms),
            topic.topic_id.to_string(),
        ]
    });
    let table = Table::new("NAME PARTITIONS REPLICAS COPIES TIME-LEFT", "ID", rows);
    format.list(&topics, &table, "deleted topics")
}

pub(super) async fn undelete(
    connection: Connection,
    write: Write,
    format: Format,
) -> anyhow::Result<()> {
    let client = connection.client.with_key(write.idempotency_key);
    let path = format!("{PATH}/{}/undelete", write.name);
    let sent = client.write::<(), TopicSummary>(Method::POST, &path, None);
    let topic = sent
        .await
        .map_err(|error| failed_write(error, &write.name))?
        .body;
    let name = &topic.topic_name;
    format.one(&topic, name, || line(&format!("topic {name} undeleted")))
}

impl Purge {
    pub(super) async fn run(self, connection: Connection, format: Format) -> anyhow::Result<()> {
        let name = &self.write.name;
        let topic = find(&connection, name).await?;
        let harms = [harm::of_purge(&topic.topic_name, topic.num_partitions)];
        let checks = stakes::describe(&connection, Some(&topic.topic_name), &harms).await;
        self.checks.review(&checks, self.dry_run).await?;
        if !self.dry_run {
            let client = connection.client.with_key(self.write.idempotency_key);
            let purged = client.purge_topic(topic.topic_id).await;
            purged.map_err(|error| failed_write(error, name))?;
        }
        let done = if self.dry_run {
            "would be purged"
        } else {
            "purged"
        };
        let result = json!({"topicName": topic.topic_name, "purged": !self.dry_run});
        format.one(&result, name, || line(&format!("topic {name} {done}")))
    }
}

/// `reference` is a name, or `id:` followed by a UUID.
async fn find(connection: &Connection, reference: &str) -> anyhow::Result<DeletedTopic> {
    let id = reference.strip_prefix("id:");
    let prefix = if id.is_some() { "" } else { reference };
    let mut topics = read(connection, prefix, Freshness::Latest)
        .await?
        .into_iter();
    let is_named = |topic: &DeletedTopic| match id {
        Some(id) => id.parse() == Ok(topic.topic_id),
        None => topic.topic_name == reference,
    };
    topics.find(is_named).with_context(|| {
        format!("topic {reference} is not waiting to be purged; see `topics list --deleted`")
    })
}

async fn read(
    connection: &Connection,
    prefix: &str,
    freshness: Freshness,
) -> anyhow::Result<Vec<DeletedTopic>> {
    let (path, mut topics) = (format!("{PATH}?limit=1000&prefix={prefix}"), Vec::new());
    let take = |page: DeletedTopicList| {
        topics.extend(page.topics);
        page.next
    };
    connection.read_pages(&path, freshness, take).await?;
    Ok(topics)
}
