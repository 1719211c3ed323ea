//! Conformance cases for each row of the restart matrix, run against a real database.

use dmq_metadata::LogIndex;

use super::history::{History, owner};
use super::{Backend, Tamper, assert_at, bring_to, position, prepare_with};
use crate::{DatabaseState, PrepareOutcome, RejectReason, StopReason, StoreError};

/// Length of the log in these cases. The database is at entry [`DATABASE_INDEX`].
const LOG_ENTRIES: u64 = 200;
const DATABASE_INDEX: u64 = 130;

async fn database_at(backend: &dyn Backend, last: u64) -> Result<History, StoreError> {
    let history = History::new(30, LOG_ENTRIES);
    bring_to(&mut *backend.open(), &history, last).await?;
    Ok(history)
}

/// Asserts that `prepare` changes nothing, not even the owner epoch, when it rejects the database
/// or stops the member.
async fn leaves_untouched(
    backend: &dyn Backend,
    tamper: Tamper,
) -> Result<PrepareOutcome, StoreError> {
    let history = database_at(backend, DATABASE_INDEX).await?;
    backend.tamper(tamper).await;
    let before = position(backend).await?;
    let prepared = prepare_with(&mut *backend.open(), &history, 0).await?;
    assert_eq!(position(backend).await?, before);
    assert_at_rows(backend, &history).await?;
    Ok(prepared)
}

async fn assert_at_rows(backend: &dyn Backend, history: &History) -> Result<(), StoreError> {
    let audit = backend.open().audit().await?;
    assert_eq!(
        audit.rows_hash,
        Ok(history.hash_at(LogIndex(DATABASE_INDEX)))
    );
    Ok(())
}

/// Asserts that the database is wiped and can then be rebuilt from the image.
async fn is_wiped(backend: &dyn Backend, tamper: Tamper) -> Result<(), StoreError> {
    let history = database_at(backend, DATABASE_INDEX).await?;
    backend.tamper(tamper).await;
    let mut store = backend.open();
    assert_eq!(
        prepare_with(&mut *store, &history, 0).await?,
        PrepareOutcome::Rebuild
    );
    let wiped = position(backend).await?;
    assert_eq!((wiped.owner, wiped.at.index), (owner(), LogIndex(0)));
    assert_at(backend, &History::new(0, 0), 0).await?;
    store
        .rebuild(history.image(), &history.checkpoint(history.last()))
        .await?;
    assert_at(backend, &history, LOG_ENTRIES).await
}

/// The position is deleted manually, and the next process claims the database but exits before
/// rebuilding it. Its successor resumes from entry 1, which is only correct if the tables are
/// empty.
pub async fn claim_clears_a_database_without_a_position(
    backend: &dyn Backend,
) -> Result<(), StoreError> {
    let history = database_at(backend, DATABASE_INDEX).await?;
    backend.tamper(Tamper::LosePosition).await;
    let mut first = backend.open();
    let prepared = prepare_with(&mut *first, &history, 0).await?;
    assert_eq!(prepared, PrepareOutcome::Rebuild);
    first.position().await?; // Releases the lock, as process exit would.
    drop(first);
    assert_at(backend, &History::new(0, 0), 0).await?;
    let from = LogIndex(1);
    let mut next = backend.open();
    let prepared = prepare_with(&mut *next, &history, 0).await?;
    assert_eq!(prepared, PrepareOutcome::Resume { from });
    next.apply(&history.batch(1, LOG_ENTRIES)).await?;
    assert_at(backend, &history, LOG_ENTRIES).await
}

/// Asserts that the projection resumes right after its position. Change sets are available for the
/// entries after `changes_after`.
async fn is_resumed(
    backend: &dyn Backend,
    database_index: u64,
    changes_after: u64,
) -> Result<(), StoreError> {
    let history = database_at(backend, database_index).await?;
    let mut store = backend.open();
    let from = LogIndex(database_index + 1);
    let prepared = prepare_with(&mut *store, &history, changes_after).await?;
    assert_eq!(prepared, PrepareOutcome::Resume { from });
    if database_index < LOG_ENTRIES {
        store.apply(&history.batch(from.0, LOG_ENTRIES)).await?;
    }
    assert_at(backend, &history, LOG_ENTRIES).await
}

pub async fn matrix_other_cluster_is_rejected_and_untouched(
    backend: &dyn Backend,
) -> Result<(), StoreError> {
    let (found, ours) = ("another".to_owned(), owner().cluster_id.to_string());
    let rejected = PrepareOutcome::Rejected(RejectReason::OtherCluster { found, ours });
    assert_eq!(
        leaves_untouched(backend, Tamper::OtherCluster).await?,
        rejected
    );
    Ok(())
}

pub async fn matrix_other_node_is_rejected_and_untouched(
    backend: &dyn Backend,
) -> Result<(), StoreError> {
    let rejected = PrepareOutcome::Rejected(RejectReason::OtherNode {
        found: 99,
        ours: owner().node.0,
    });
    assert_eq!(
        leaves_untouched(backend, Tamper::OtherNode).await?,
        rejected
    );
    Ok(())
}

/// The database was written by this node before its disk was wiped.
pub async fn matrix_previous_directory_is_wiped_and_rebuilt(
    backend: &dyn Backend,
) -> Result<(), StoreError> {
    is_wiped(backend, Tamper::OtherDirectory).await
}

/// The database was written by this node before a restore.
pub async fn matrix_lower_incarnation_is_wiped_and_rebuilt(
    backend: &dyn Backend,
) -> Result<(), StoreError> {
    is_wiped(backend, Tamper::LowerIncarnation).await
}

/// The database is newer than the data directory.
pub async fn matrix_higher_incarnation_stops_the_member(
    backend: &dyn Backend,
) -> Result<(), StoreError> {
    let ours = owner().incarnation.number;
    let stop = PrepareOutcome::Stop(StopReason::HigherIncarnation {
        found: ours + 1,
        ours,
    });
    assert_eq!(
        leaves_untouched(backend, Tamper::HigherIncarnation).await?,
        stop
    );
    Ok(())
}

/// Two independent restores ended up with the same incarnation number.
pub async fn matrix_divergent_history_stops_the_member(
    backend: &dyn Backend,
) -> Result<(), StoreError> {
    let incarnation = owner().incarnation.number;
    let stop = PrepareOutcome::Stop(StopReason::OtherHistory { incarnation });
    assert_eq!(leaves_untouched(backend, Tamper::OtherNonce).await?, stop);
    Ok(())
}

/// This is the normal restart.
pub async fn matrix_position_within_the_log_resumes(
    backend: &dyn Backend,
) -> Result<(), StoreError> {
    is_resumed(backend, DATABASE_INDEX, 100).await
}

/// Change sets are available from the first entry after the snapshot.
pub async fn matrix_position_at_the_snapshot_resumes(
    backend: &dyn Backend,
) -> Result<(), StoreError> {
    is_resumed(backend, DATABASE_INDEX, DATABASE_INDEX).await
}

/// The database is already up to date.
pub async fn matrix_position_at_the_end_of_the_log_resumes(
    backend: &dyn Backend,
) -> Result<(), StoreError> {
    is_resumed(backend, LOG_ENTRIES, LOG_ENTRIES).await
}

/// The log may still contain the missing entries, but their change sets cannot be recomputed.
pub async fn matrix_position_before_the_snapshot_rebuilds(
    backend: &dyn Backend,
) -> Result<(), StoreError> {
    let history = database_at(backend, DATABASE_INDEX).await?;
    let mut store = backend.open();
    let prepared = prepare_with(&mut *store, &history, DATABASE_INDEX + 1).await?;
    assert_eq!(prepared, PrepareOutcome::Rebuild);
    // Readers see the old rows until the rebuild commits.
    assert_at(backend, &history, DATABASE_INDEX).await?;
    store
        .rebuild(history.image(), &history.checkpoint(history.last()))
        .await?;
    assert_at(backend, &history, LOG_ENTRIES).await
}

/// The disk has lost committed entries.
pub async fn matrix_position_beyond_the_log_stops_the_member(
    backend: &dyn Backend,
) -> Result<(), StoreError> {
    database_at(backend, DATABASE_INDEX).await?;
    let before = backend.open().position().await?;
    let shorter = History::new(30, DATABASE_INDEX - 1);
    let prepared = prepare_with(&mut *backend.open(), &shorter, 0).await?;
    let (found, last) = (LogIndex(DATABASE_INDEX), LogIndex(DATABASE_INDEX - 1));
    assert_eq!(
        prepared,
        PrepareOutcome::Stop(StopReason::BeyondLog { found, last })
    );
    assert_eq!(backend.open().position().await?, before);
    assert!(matches!(before, DatabaseState::At(_)));
    Ok(())
}

/// The log has a different entry at the database's position.
pub async fn matrix_term_mismatch_stops_the_member(
    backend: &dyn Backend,
) -> Result<(), StoreError> {
    let stop = leaves_untouched(backend, Tamper::OtherTerm).await?;
    let index = LogIndex(DATABASE_INDEX);
    assert!(
        matches!(stop, PrepareOutcome::Stop(StopReason::OtherTerm { index: at, .. }) if at == index),
        "{stop:?}"
    );
    Ok(())
}
