//! Validates a topic name and fetches the topic, for the `topics` and `partitions` commands.

use dmq_api::rest::topics::TopicResponse;

use crate::connect::{Connection, Freshness};

pub(crate) async fn get(connection: &Connection, name: &str) -> anyhow::Result<TopicResponse> {
    connection.read(&format!("/topics/{name}")).await
}

/// Like [`get`], but linearizable even with `--local`, for reads that lead to a write.
pub(crate) async fn latest(connection: &Connection, name: &str) -> anyhow::Result<TopicResponse> {
    let path = format!("/topics/{name}");
    connection.read_at(&path, Freshness::Latest).await
}

/// Checks that a topic name is safe to put in a URL path and cannot reach another route. The node
/// validates the rest.
pub(crate) fn name(text: &str) -> Result<String, &'static str> {
    let is_plain = text
        .chars()
        .all(|character| character.is_ascii_alphanumeric() || "._-:".contains(character));
    let is_name = is_plain && !["", ".", ".."].contains(&text) && text.len() <= 249;
    is_name.then(|| text.to_owned()).ok_or(
        "a topic name must be 1 to 249 characters from A-Z a-z 0-9 . _ - and cannot be '.' \
             or '..'",
    )
}
