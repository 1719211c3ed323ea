//! Reads the stored position, makes the restart decision, and takes ownership of the database.

use dmq_metadata::LogIndex;
use tracing::{info, warn};

use crate::{
    Decision, LogView, Owner, RebuildReason, RejectReason, StateStore, StopReason, StoreError,
    WipeReason, decide,
};

/// The result of [`prepare`], which tells the caller how to proceed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PrepareOutcome {
    /// The rows are usable. Apply batches starting at `from`.
    Resume {
        /// The first entry that has not been projected.
        from: LogIndex,
    },
    /// The database is claimed, but it is empty or too far behind. Call [`StateStore::rebuild`].
    Rebuild,
    /// The database belongs to another owner and was left untouched. The projector reports this and
    /// stops.
    Rejected(RejectReason),
    /// The log has lost committed entries, or the data directory is stale. The database was left
    /// untouched, and the member must stop.
    Stop(StopReason),
}

/// Compares the database with the log, and claims it if it belongs to this node. Call this at
/// startup and after every retryable error.
///
/// # Errors
/// Propagates errors from [`StateStore::position`], [`StateStore::claim`] and [`StateStore::wipe`].
pub async fn prepare(
    store: &mut dyn StateStore,
    me: &Owner,
    log: &LogView<'_>,
) -> Result<PrepareOutcome, StoreError> {
    let found = store.position().await?;
    match decide(&found, me, log) {
        Decision::Reject(rejection) => Ok(PrepareOutcome::Rejected(rejection)),
        Decision::Stop(reason) => Ok(PrepareOutcome::Stop(reason)),
        Decision::Wipe(reason) => wipe(store, me, &reason).await,
        Decision::Resume { .. } | Decision::Rebuild(_) => claim(store, me, log).await,
    }
}

/// Claims the database and then decides again, because a batch with an unknown outcome may have
/// committed before the lock was acquired.
async fn claim(
    store: &mut dyn StateStore,
    me: &Owner,
    log: &LogView<'_>,
) -> Result<PrepareOutcome, StoreError> {
    let found = store.claim(me).await?;
    match decide(&found, me, log) {
        Decision::Resume { from } => {
            info!(store = store.describe(), %from, "resuming the projection");
            Ok(PrepareOutcome::Resume { from })
        }
        Decision::Rebuild(reason) => {
            log_rebuild(store, reason);
            Ok(PrepareOutcome::Rebuild)
        }
        Decision::Wipe(reason) => wipe(store, me, &reason).await,
        Decision::Reject(rejection) => Ok(PrepareOutcome::Rejected(rejection)),
        Decision::Stop(reason) => Ok(PrepareOutcome::Stop(reason)),
    }
}

async fn wipe(
    store: &mut dyn StateStore,
    me: &Owner,
    reason: &WipeReason,
) -> Result<PrepareOutcome, StoreError> {
    warn!(store = store.describe(), %reason, "the database will be wiped and rebuilt");
    store.wipe(me).await?;
    Ok(PrepareOutcome::Rebuild)
}

fn log_rebuild(store: &dyn StateStore, reason: RebuildReason) {
    let store = store.describe();
    match reason {
        RebuildReason::Empty => info!(store, "the database is empty and will be rebuilt"),
        RebuildReason::BehindChanges {
            found,
            changes_after,
        } => {
            warn!(store, %found, %changes_after, "the database is too old and will be rebuilt");
        }
    }
}
