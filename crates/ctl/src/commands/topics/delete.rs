//! `topics delete`: shows what a deletion destroys, and deletes the topic.

use dmq_api::client::ClientError;
use dmq_api::rest::deleted_topics::DeletionPreview;
use http::Method;
use serde_json::json;

use super::{Write, failed_write, is};
use crate::checks::{self, harm, stakes};
use crate::commands::policies::milliseconds;
use crate::commands::topic_lookup;
use crate::connect::Connection;
use crate::hints::has_code;
use crate::output::{Format, exact_period, line};

const UNKNOWN_TOPIC: [&str; 2] = ["UNKNOWN_TOPIC_OR_PARTITION", "UNKNOWN_TOPIC_ID"];

#[derive(clap::Args)]
pub(crate) struct Delete {
    #[command(flatten)]
    write: Write,
    /// Keep the records for this duration, such as 1d, during which `topics undelete` brings the topic
    /// back. A topic policy may make it longer.
    #[arg(long, value_name = "DURATION", value_parser = milliseconds)]
    delay: Option<u64>,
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
        let delay_ms = Box::pin(self.review(&connection)).await?;
        let name = self.write.name;
        let (deleted, done) = match (self.dry_run, delay_ms) {
            (true, Some(_)) => (false, "would be deleted"),
            (true, None) => (false, "does not exist"),
            (false, _) => {
                let client = connection.client.with_key(self.write.idempotency_key);
                let sent = match self.delay {
                    Some(delay_ms) => client.delete_topic_later(&name, delay_ms).await,
                    None => client.delete_topic(&name).await,
                };
                match sent {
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
        let mut result = json!({"topicName": name, "deleted": deleted});
        let mut message = format!("topic {name} {done}");
        if let Some(delay_ms) = delay_ms.filter(|delay| *delay > 0 && (deleted || self.dry_run)) {
            result["delayMs"] = delay_ms.into();
            let delay = exact_period(delay_ms);
            message = format!("{message}; `topics undelete {name}` brings it back within {delay}");
        }
        format.one(&result, &name, || line(&message))
    }

    /// Fails unless the deletion may proceed. Returns its delay, or `None` if there is no such topic.
    async fn review(&self, connection: &Connection) -> anyhow::Result<Option<u64>> {
        // A real deletion reports a missing topic, or repeats the response for its idempotency key.
        let may_be_missing = self.if_exists || !self.dry_run;
        let topic = match topic_lookup::latest(connection, &self.write.name).await {
            Err(error)
                if may_be_missing && UNKNOWN_TOPIC.iter().any(|code| has_code(&error, code)) =>
            {
                return Ok(None);
            }
            found => found?,
        };
        let name = &topic.topic_name;
        let delay_ms = match self.preview(connection, name).await {
            Ok(delay_ms) => delay_ms,
            // A node of 0.6.0 has no dry run, and no delay either.
            Err(error) if self.delay.is_none() && is(&error, "INVALID_PARAMETER") => 0,
            // As above, the real deletion reports this.
            Err(_) if self.delay.is_none() && !self.dry_run && !self.checks.is_enforced() => 0,
            Err(error) => return Err(error.into()),
        };
        let harms = [harm::of_deletion(name, topic.num_partitions, delay_ms)];
        let checks = stakes::describe(connection, Some(name), &harms).await;
        self.checks.review(&checks, self.dry_run).await?;
        Ok(Some(delay_ms))
    }

    /// Returns the delay that the controller would apply.
    async fn preview(&self, connection: &Connection, name: &str) -> Result<u64, ClientError> {
        let delay_ms = self.delay.unwrap_or(0);
        let path = format!("/topics/{name}?validateOnly=true&delayMs={delay_ms}");
        let client = &connection.client;
        let sent = client.write::<(), DeletionPreview>(Method::DELETE, &path, None);
        Ok(sent.await?.body.delay_ms)
    }
}
