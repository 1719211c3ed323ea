//! `topics delete`: shows what a deletion destroys, and deletes the topic.

use http::Method;
use serde::de::IgnoredAny;
use serde_json::json;

use super::{Write, failed_write, is};
use crate::checks::{self, harm, stakes};
use crate::commands::topic_lookup;
use crate::connect::Connection;
use crate::hints::has_code;
use crate::output::{Format, line};

const UNKNOWN_TOPIC: [&str; 2] = ["UNKNOWN_TOPIC_OR_PARTITION", "UNKNOWN_TOPIC_ID"];

#[derive(clap::Args)]
pub(crate) struct Delete {
    #[command(flatten)]
    write: Write,
    /// Do not fail if the topic does not exist.
    #[arg(long)]
    if_exists: bool,
    /// Show what the deletion would destroy, without deleting anything.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    checks: checks::Flags,
}

impl Delete {
    pub(super) async fn run(self, connection: Connection, format: Format) -> anyhow::Result<()> {
        let exists = Box::pin(self.review(&connection)).await?;
        let name = self.write.name;
        let (deleted, done) = match (self.dry_run, exists) {
            (true, true) => (false, "would be deleted"),
            (true, false) => (false, "does not exist"),
            (false, _) => {
                let client = connection.client.with_key(self.write.idempotency_key);
                match client.delete_topic(&name).await {
                    Ok(_) => (true, "deleted"),
                    Err(error)
                        if self.if_exists && UNKNOWN_TOPIC.iter().any(|code| is(&error, code)) =>
                    {
                        (false, "does not exist")
                    }
                    Err(error) => return Err(failed_write(error, &name)),
                }
            }
        };
        let result = json!({"topicName": name, "deleted": deleted});
        format.one(&result, &name, || line(&format!("topic {name} {done}")))
    }

    /// Fails unless the deletion may proceed. Returns whether the topic exists.
    async fn review(&self, connection: &Connection) -> anyhow::Result<bool> {
        // A real deletion reports a missing topic, or repeats the response for its idempotency key.
        let may_be_missing = self.if_exists || !self.dry_run;
        let topic = match topic_lookup::latest(connection, &self.write.name).await {
            Err(error)
                if may_be_missing && UNKNOWN_TOPIC.iter().any(|code| has_code(&error, code)) =>
            {
                return Ok(false);
            }
            found => found?,
        };
        let name = &topic.topic_name;
        if self.dry_run || self.checks.is_enforced() {
            validate(connection, name).await?;
        }
        let harms = [harm::of_deletion(name, topic.num_partitions)];
        let checks = stakes::describe(connection, Some(name), &harms).await;
        self.checks.review(&checks, self.dry_run).await?;
        Ok(true)
    }
}

/// Fails if the controller would reject the deletion. Only a transaction has a dry run for that.
async fn validate(connection: &Connection, name: &str) -> anyhow::Result<()> {
    let body = json!({"then": [{"deleteTopic": {"topicName": name}}]});
    let client = &connection.client;
    let sent = client.write::<_, IgnoredAny>(Method::POST, "/txn?validateOnly=true", Some(&body));
    sent.await?;
    Ok(())
}
