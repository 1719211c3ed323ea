//! Stores the holds that fetches have revealed, so that they outlive this leader.

use std::sync::Arc;
use std::time::Duration;

use dmq_metadata::{Command, UpdateKafkaHolds};

use super::{Activity, Tenure};
use crate::brokers::uptime;

/// Also how long a new or unchecked broker waits for its snapshot.
const INTERVAL: Duration = Duration::from_millis(100);

/// A command that fails is still due at the next check.
pub(super) async fn run(tenure: Tenure, activity: Arc<Activity>) {
    loop {
        tokio::time::sleep(INTERVAL).await;
        if let Some(update) = due(&tenure, &activity)
            && let Err(error) = tenure.commit(Command::UpdateKafkaHolds(update)).await
        {
            tracing::debug!(%error, "failed to store the held Kafka brokers; retrying");
        }
    }
}

fn due(tenure: &Tenure, activity: &Activity) -> Option<UpdateKafkaHolds> {
    let view = tenure.handle.view();
    activity.positions().due(&view.image, tenure.term, uptime())
}
