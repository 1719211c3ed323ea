//! Periodic partition leader elections, as in Kafka. The controller moves leadership back to
//! preferred replicas, and runs unclean elections for offline partitions whose topics allow them.

use std::time::{Duration, Instant};

use dmq_metadata::{Batch, Command, FeatureLevel, Image, OPERATIONS_MAX, Operation, balance};

use crate::handle::{CommandRequest, Handle, HandleError};

/// How often the balancer re-reads its settings.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How often offline partitions are checked for an unclean election.
const UNCLEAN_INTERVAL: Duration = Duration::from_secs(5);
/// Maximum number of elections per round, to bound memory use.
const ELECTIONS_MAX: usize = 100_000;

/// Runs forever. A newly elected controller waits a full interval before its first round.
pub async fn run(handle: Handle) {
    let (mut preferred_at, mut unclean_at) = (Instant::now(), Instant::now());
    let mut quarantines = 0;
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let status = handle.status();
        if !status.is_leader()
            || status.feature_level < FeatureLevel::CONTROLLER_WORK
            || status.is_leadership_frozen
        {
            (preferred_at, unclean_at) = (Instant::now(), Instant::now());
            quarantines = 0;
            continue;
        }
        if unclean_at.elapsed() >= UNCLEAN_INTERVAL {
            let find = |image: &Image| first_round(balance::unclean_elections(image));
            if let Err(error) = round(&handle, "unclean", find).await {
                tracing::warn!(%error, "failed to run unclean leader elections");
            }
            unclean_at = Instant::now();
        }
        let interval = balance::interval_seconds(&handle.view().image);
        // A broker that has passed its probation is in sync, so it need not wait for the interval.
        let count = handle.view().image.quarantines().count();
        let has_released = count < std::mem::replace(&mut quarantines, count);
        if interval
            .is_some_and(|seconds| has_released || preferred_at.elapsed().as_secs() >= seconds)
        {
            let find = |image: &Image| first_round(balance::elections(image));
            if let Err(error) = round(&handle, "preferred", find).await {
                tracing::warn!(%error, "failed to elect preferred leaders");
            }
            preferred_at = Instant::now();
        }
    }
}

fn first_round(elections: impl Iterator<Item = Operation>) -> Vec<Operation> {
    elections.take(ELECTIONS_MAX).collect()
}

/// Runs one round of elections. Proposes one batch at a time so that client commands can
/// interleave.
async fn round(
    handle: &Handle,
    kind: &str,
    find: fn(&Image) -> Vec<Operation>,
) -> Result<(), HandleError> {
    let view = handle.view();
    let scanned = tokio::task::spawn_blocking(move || find(&view.image)).await;
    let elections = scanned.map_err(|error| HandleError::Internal(error.to_string()))?;
    for operations in elections.chunks(OPERATIONS_MAX).map(<[Operation]>::to_vec) {
        tracing::info!(partitions = operations.len(), "electing {kind} leaders");
        let command = Command::Batch(Batch { operations });
        handle.propose(CommandRequest::own(command)).await?;
    }
    Ok(())
}
