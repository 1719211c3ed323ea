//! Asks brokers for the logs that decide whether a quarantined leader can be replaced.

use std::time::Duration;

use dmq_controller::transfers::{Logs, ReplicaLog, Survey};
use dmq_kafka::client::log_ends::Inquiry;
use dmq_kafka::client::producers;
use dmq_metadata::{Broker, Image, Partition};
use futures::future::join_all;
use tokio::time::timeout;

use super::client::TIMED_OUT;
use super::{LogEndClient, uptime};

impl LogEndClient {
    /// Asks all brokers at once, and returns the logs that they have reported by the deadline.
    pub(crate) async fn survey(&self, image: &Image, survey: &Survey) -> Logs {
        let wait = survey.deadline.saturating_sub(uptime());
        let asked = survey.questions().into_iter().filter_map(|(id, rows)| {
            let broker = image.broker(id)?;
            Some(async move {
                let logs = timeout(wait, self.read_logs(image, broker, &rows, wait)).await;
                let logs = logs.unwrap_or_else(|_| Err(TIMED_OUT.to_owned()));
                logs.unwrap_or_else(|error| {
                    tracing::info!(broker = id.0, error, "failed to get logs to compare");
                    Logs::new()
                })
            })
        });
        join_all(asked).await.into_iter().flatten().collect()
    }

    /// Only the request for the ends names a leader epoch, so it must come first.
    async fn read_logs(
        &self,
        image: &Image,
        broker: &Broker,
        rows: &[&Partition],
        wait: Duration,
    ) -> Result<Logs, String> {
        let mut inquiry = Inquiry::default();
        for row in rows {
            if let Some(topic) = image.topic_by_id(row.topic_id) {
                inquiry.add(topic.name.as_str(), row, None);
            }
        }
        let mut kept = None;
        let asked = (self.client).inquire(broker, &mut kept, &mut inquiry, wait, &|_| Ok(()));
        asked.await.map_err(|error| error.reason)?;
        let Some(mut connection) = kept.filter(|_| !inquiry.ends.is_empty()) else {
            return Ok(Logs::new());
        };
        let keys = inquiry.ends.iter().map(|(question, _)| question.key);
        let request = producers::request(image, keys).map_err(|error| error.to_string())?;
        let response = self.client.ask_on(&mut connection, &request).await?;
        let mut found = producers::read(&response, image).map_err(|error| error.to_string())?;
        let logs = inquiry.ends.into_iter().filter_map(|(question, end)| {
            let producers = found.remove(&question.key)?;
            Some(((question.key, broker.id), ReplicaLog { end, producers }))
        });
        Ok(logs.collect())
    }
}
