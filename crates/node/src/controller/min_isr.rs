//! Restores the `min.insync.replicas` of topics whose copies have ended. The controller does this
//! because the client that started the copies may be long gone. See [`min_isr`] for the rules.

use std::time::Duration;

use dmq_metadata::{Command, Reply, Transaction, min_isr};

use crate::runtime::handle::{CommandRequest, Handle};

const INTERVAL: Duration = Duration::from_millis(100);
/// Keeps a lasting rejection from filling the log.
const RETRY_DELAY: Duration = Duration::from_secs(5);

/// Runs forever, on every node.
pub(crate) async fn run(handle: Handle) {
    loop {
        let is_done = reconcile(&handle).await;
        tokio::time::sleep(if is_done { INTERVAL } else { RETRY_DELAY }).await;
    }
}

/// Proposes the changes that are due, and returns false if any of them failed.
pub(crate) async fn reconcile(handle: &Handle) -> bool {
    if !handle.status().is_caught_up_leader() {
        return true;
    }
    let due = min_isr::due(&handle.view().image);
    let mut is_done = true;
    for (lowering, transaction) in due {
        if let Err(error) = revise(handle, &lowering, transaction).await {
            let topic_id = lowering.topic.0;
            tracing::warn!(%topic_id, error, "failed to restore min.insync.replicas; retrying");
            is_done = false;
        }
    }
    is_done
}

async fn revise(
    handle: &Handle,
    lowering: &min_isr::Lowering,
    transaction: Transaction,
) -> Result<(), String> {
    let before = handle.view().image.min_insync_replicas(lowering.topic);
    if !commit(handle, transaction).await? || before != lowering.value {
        return Ok(());
    }
    let again = min_isr::overtaken(&handle.view().image, lowering);
    if let Some(transaction) = again {
        commit(handle, transaction).await?;
    }
    let view = handle.view();
    if let Some(topic) = view.image.topic_by_id(lowering.topic) {
        let value = view.image.min_insync_replicas(topic.id);
        tracing::info!(topic = %topic.name, value, "revised min.insync.replicas after a copy");
    }
    Ok(())
}

/// Returns whether the transaction's conditions held.
async fn commit(handle: &Handle, transaction: Transaction) -> Result<bool, String> {
    let request = CommandRequest::own(Command::Transaction(transaction));
    let write = handle.propose(request).await;
    let outcome = write.map_err(|error| error.to_string())?.outcome;
    let reply = outcome.map_err(|rejection| rejection.message)?;
    Ok(matches!(reply, Reply::TransactionDone(done) if done.holds))
}
