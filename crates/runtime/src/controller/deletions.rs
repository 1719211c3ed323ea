//! Ends the delays of deleted topics, and the grace periods of undeleted ones.

use std::time::Duration;

use dmq_metadata::{Command, ExpireDeletions};

use super::Tenure;

const TICK: Duration = Duration::from_secs(1);

pub(super) async fn run(tenure: Tenure) {
    let handle = &tenure.handle;
    loop {
        tokio::time::sleep(TICK).await;
        let now = handle.status().log_time;
        while handle.view().image.ended_deletions(now).next().is_some() {
            if let Err(error) = tenure
                .commit(Command::ExpireDeletions(ExpireDeletions))
                .await
            {
                tracing::warn!(%error, "failed to purge deleted topics; retrying");
                break;
            }
        }
    }
}
