//! The controller returns partitions to their preferred leaders from time to time, as Kafka's `auto.leader.rebalance.enable` does.

use std::time::{Duration, Instant};

use dmq_metadata::{Batch, Command, FeatureLevel, OPERATIONS_MAX, Operation, balance};

use crate::runtime::handle::{CommandRequest, Handle, HandleError};

/// Between two looks at the settings.
const PAUSE: Duration = Duration::from_secs(1);
/// Most elections of one round. It bounds the memory of the list.
const ELECTIONS_MAX: usize = 100_000;

/// Runs for ever. A new controller waits one whole interval.
pub(crate) async fn run(handle: Handle) {
    let mut since = Instant::now();
    loop {
        tokio::time::sleep(PAUSE).await;
        let status = handle.status();
        if !status.is_leader() || status.feature_level < FeatureLevel::CONTROLLER_WORK {
            since = Instant::now();
            continue;
        }
        let interval = balance::interval_seconds(&handle.view().image);
        if interval.is_some_and(|seconds| since.elapsed().as_secs() >= seconds) {
            if let Err(error) = round(&handle).await {
                tracing::warn!(%error, "preferred leaders were not elected");
            }
            since = Instant::now();
        }
    }
}

/// One batch follows the other, so the commands of clients pass between them.
async fn round(handle: &Handle) -> Result<(), HandleError> {
    let view = handle.view();
    let scan = move || {
        balance::elections(&view.image)
            .take(ELECTIONS_MAX)
            .collect()
    };
    let scanned = tokio::task::spawn_blocking(scan).await;
    let elections: Vec<Operation> =
        scanned.map_err(|error| HandleError::Internal(error.to_string()))?;
    for operations in elections.chunks(OPERATIONS_MAX).map(<[Operation]>::to_vec) {
        tracing::info!(partitions = operations.len(), "electing preferred leaders");
        let command = Command::Batch(Batch { operations });
        handle.propose(CommandRequest::own(command)).await?;
    }
    Ok(())
}
