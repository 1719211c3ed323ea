//! Restores the `min.insync.replicas` of topics whose copies have ended. The controller does this
//! because the client that started the copies may be long gone. See [`min_isr`] for the rules.

use std::time::Duration;

use dmq_metadata::{Command, Transaction, min_isr};

use crate::handle::{CommandRequest, Handle};

const INTERVAL: Duration = Duration::from_millis(100);
/// Keeps a lasting rejection from filling the log.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// Runs forever, on every node.
pub async fn run(handle: Handle) {
    loop {
        let is_done = reconcile(&handle).await;
        tokio::time::sleep(if is_done { INTERVAL } else { RETRY_DELAY }).await;
    }
}

/// Proposes the changes that are due, and returns false if any of them failed.
pub async fn reconcile(handle: &Handle) -> bool {
    if !handle.status().is_caught_up_leader() {
        return true;
    }
    let mut is_done = true;
    // The second pass follows up on each restoration without delay.
    for _ in 0..2 {
        let due = min_isr::due(&handle.view().image);
        for transaction in due {
            if let Err(error) = commit(handle, transaction).await {
                tracing::warn!(error, "failed to restore min.insync.replicas; retrying");
                is_done = false;
            }
        }
    }
    is_done
}

async fn commit(handle: &Handle, transaction: Transaction) -> Result<(), String> {
    let request = CommandRequest::own(Command::Transaction(transaction));
    let write = handle.propose(request).await;
    let outcome = write.map_err(|error| error.to_string())?.outcome;
    outcome.map(drop).map_err(|rejection| rejection.message)
}
