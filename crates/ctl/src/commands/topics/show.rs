//! `topics list` and `topics get`.

use dmq_api::rest::replica_ranges::{ReplicaRange, ReplicaRanges};
use dmq_api::rest::sizes::TopicSize;
use dmq_api::rest::topics::{TopicList, TopicSummary};
use serde::Serialize;

use crate::commands::events;
use crate::commands::{partitions, topic_lookup};
use crate::connect::{Connection, Freshness};
use crate::output::{Format, key_values, line, time};
use crate::sizes::{OfTopics, Scope, age_cell, bytes_cell};
use crate::table::Table;

/// A topic in the JSON and YAML output.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Row<'a, T> {
    #[serde(flatten)]
    topic: &'a T,
    #[serde(skip_serializing_if = "Option::is_none")]
    replica_range: Option<ReplicaRange>,
    #[serde(skip_serializing_if = "Option::is_none")]
    size: Option<&'a TopicSize>,
}

pub(super) async fn list(
    connection: &Connection,
    prefix: &str,
    format: Format,
) -> anyhow::Result<()> {
    let path = format!("/topics?limit=1000&prefix={prefix}");
    let mut topics = Vec::new();
    let take = |page: TopicList| {
        topics.extend(page.topics);
        page.next
    };
    connection
        .read_pages(&path, Freshness::AsRequested, take)
        .await?;
    let ranges = ranges(connection, prefix, format).await?;
    let sizes = OfTopics::read(connection, Scope::AllTopics, format).await;
    let rows = topics.iter().map(|topic| Row {
        topic,
        replica_range: ranges.topics.get(&topic.topic_name).copied(),
        size: sizes.of(&topic.topic_name),
    });
    let rows: Vec<_> = rows.collect();
    format.list(&rows, &table(&rows, format), "topics")?;
    if !rows.is_empty() {
        sizes.explain(format);
    }
    Ok(())
}

pub(super) async fn get(connection: &Connection, name: &str, format: Format) -> anyhow::Result<()> {
    let topic = topic_lookup::get(connection, name).await?;
    let statuses = match format {
        Format::Table | Format::Wide => {
            partitions::list(connection, &format!("topic={}", topic.topic_name)).await?
        }
        Format::Json | Format::Yaml | Format::Name => Vec::new(),
    };
    let sizes = OfTopics::read(connection, Scope::PartitionsOf(&topic.topic_name), format).await;
    let row = Row {
        topic: &topic,
        replica_range: ReplicaRange::of_partitions(&topic.partitions),
        size: sizes.of(&topic.topic_name),
    };
    format.one(&row, &topic.topic_name, || {
        let mut known = vec![
            ("Name", topic.topic_name.clone()),
            ("Id", topic.topic_id.to_string()),
            ("Created", time(topic.created_at)),
            ("Replicas", row.replicas(topic.replication_factor)),
            ("Size", row.size.map_or_else(|| "-".to_owned(), describe)),
        ];
        let configs = topic.configs.iter();
        known.extend(configs.map(|(key, value)| ("Config", format!("{key}={value}"))));
        key_values(&known)?;
        line("")?;
        format.table(&partitions::sized_table(&statuses, &sizes, format))
    })?;
    let filter = format!("topic={}", topic.topic_name);
    events::print_recent(connection, &filter, format).await?;
    sizes.explain(format);
    Ok(())
}

impl<T> Row<'_, T> {
    fn replicas(&self, replication_factor: u32) -> String {
        let range = self.replica_range.map(|range| range.to_string());
        range.unwrap_or_else(|| replication_factor.to_string())
    }
}

/// Returns no ranges if the format has no use for them.
async fn ranges(
    connection: &Connection,
    prefix: &str,
    format: Format,
) -> anyhow::Result<ReplicaRanges> {
    if format == Format::Name {
        return Ok(ReplicaRanges::default());
    }
    connection
        .read(&format!("/replica-ranges?prefix={prefix}"))
        .await
}

fn describe(size: &TopicSize) -> String {
    format!(
        "{}, or {} with all replicas, {} ago",
        bytes_cell(Some(size.bytes)),
        bytes_cell(Some(size.replica_bytes)),
        age_cell(Some(size.age_ms))
    )
}

fn table(rows: &[Row<'_, TopicSummary>], format: Format) -> Table {
    let is_wide = format == Format::Wide;
    let rows = rows.iter().map(|row| {
        let (topic, size) = (row.topic, row.size);
        let mut cells = vec![
            topic.topic_name.clone(),
            topic.num_partitions.to_string(),
            row.replicas(topic.replication_factor),
        ];
        cells.extend(is_wide.then(|| topic.topic_id.to_string()));
        cells.extend([
            bytes_cell(size.map(|it| it.bytes)),
            bytes_cell(size.map(|it| it.replica_bytes)),
            age_cell(size.map(|it| it.age_ms)),
        ]);
        cells
    });
    // Scripts may rely on the position of the ID, so it precedes the newer columns.
    let id = if is_wide { "ID" } else { "" };
    let columns = format!("NAME PARTITIONS REPLICAS {id} SIZE");
    Table::new(&columns, "ALL-REPLICAS SIZE-AGE", rows)
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    #[test]
    fn sizes_follow_the_released_columns() {
        let topic = TopicSummary {
            topic_name: "a".to_owned(),
            topic_id: Uuid::nil(),
            num_partitions: 6,
            replication_factor: 3,
        };
        let mut size = TopicSize::default();
        (size.bytes, size.replica_bytes, size.age_ms) = (2_000, 5_000, 4_000);
        let rows = [Row {
            topic: &topic,
            replica_range: ReplicaRange::of_counts([3, 2, 2]),
            size: Some(&size),
        }];
        let cells = |format| {
            let text = table(&rows, format).render(format == Format::Wide, None);
            let row = text.lines().last().unwrap().split_whitespace();
            row.collect::<Vec<_>>().join(" ")
        };
        assert_eq!(cells(Format::Table), "a 6 2-3 2.00kB");
        let wide = format!("a 6 2-3 {} 2.00kB 5.00kB 4s", Uuid::nil());
        assert_eq!(cells(Format::Wide), wide);
    }
}
