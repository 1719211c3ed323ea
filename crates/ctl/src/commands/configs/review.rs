//! Finds the checks of a config change, by comparing the effective values before and after it.

use dmq_api::rest::configs::{AlterConfigsRequest, ConfigResponse};
use dmq_api::rest::topics::TopicList;

use super::resource::{Kind, Resource};
use crate::checks::harm::{Change, ConfigChanges};
use crate::checks::stakes;
use crate::commands::topic_lookup;
use crate::connect::{Connection, Freshness};

pub(super) async fn checks(
    connection: &Connection,
    resource: &Resource,
    known: &[ConfigResponse],
    request: &AlterConfigsRequest,
) -> anyhow::Result<Vec<String>> {
    let prefix = match resource.kind {
        Kind::Topic => "",
        Kind::Broker => "log.",
        Kind::User | Kind::Group | Kind::ClientMetrics => return Ok(Vec::new()),
    };
    let change = |name: &str| {
        let config = known.iter().find(|config| config.name == name);
        config.map_or_else(Change::default, |config| change(resource, config, request))
    };
    let changes = ConfigChanges {
        cleanup_policy: change(&format!("{prefix}cleanup.policy")),
        retention_ms: change(&format!("{prefix}retention.ms")),
        retention_bytes: change(&format!("{prefix}retention.bytes")),
        min_isr: change("min.insync.replicas"),
    };
    if !changes.may_harm() {
        return Ok(Vec::new());
    }
    if resource.kind == Kind::Topic {
        let topic = topic_lookup::latest(connection, &resource.name).await?;
        let harms = changes.of_topic(&topic.topic_name, topic.replication_factor);
        return Ok(stakes::describe(connection, Some(&topic.topic_name), &harms).await);
    }
    let mut topics = Vec::new();
    let take = |page: TopicList| {
        topics.extend(page.topics);
        page.next
    };
    connection
        .read_pages("/topics?limit=1000", Freshness::Latest, take)
        .await?;
    let harms = changes.of_defaults(&resource.to_string(), &topics);
    Ok(stakes::describe(connection, None, &harms).await)
}

fn change(resource: &Resource, config: &ConfigResponse, request: &AlterConfigsRequest) -> Change {
    let name = config.name.clone();
    let old = config.value.clone().unwrap_or_default();
    let new = if request.delete.iter().flatten().any(|key| *key == name) {
        let mut levels = config.synonyms.iter();
        let inherited = levels.find(|level| !resource.is_own(level.source));
        inherited.and_then(|level| level.value.clone())
    } else {
        let value = request.set.as_ref().and_then(|set| set.get(&name));
        value.map(ToString::to_string)
    };
    let new = new.unwrap_or_else(|| old.clone());
    Change { name, old, new }
}
