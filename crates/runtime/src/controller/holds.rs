//! Stores the holds that fetches have revealed, so that they outlive this leader.

use std::sync::Arc;
use std::time::{Duration, Instant};

use dmq_metadata::kafka::HOLDS_MAX;
use dmq_metadata::{Command, FeatureLevel, UpdateKafkaHolds};

use super::{Activity, Tenure};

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
    let image = &view.image;
    if image.feature_level() < FeatureLevel::STORED_HOLDS {
        return None;
    }
    let now = Instant::now();
    let mut positions = activity.positions();
    positions.enter(tenure.term, now).then_some(())?;
    let is_lost = |offset| image.is_lost_offset(offset);
    let holds = positions.revise(image.holds(), is_lost, now);
    let unchecked = image.unchecked_brokers().iter().copied();
    let checked = unchecked.filter(|id| positions.served_offset(id.0).is_some());
    let checked: Vec<_> = checked.take(HOLDS_MAX).collect();
    let fetches = positions.iter().map(|(_, position)| position.last);
    let first = fetches.filter(|it| it.is_served() && image.has_never_served(it.directory));
    let served: Vec<_> = first.map(|it| it.directory).take(HOLDS_MAX).collect();
    let is_due = holds != image.holds() || !checked.is_empty() || !served.is_empty();
    is_due.then_some(UpdateKafkaHolds {
        holds,
        checked,
        served,
    })
}
