//! Conformance cases for fencing: there is one writer at a time, and the newest owner wins.

use dmq_metadata::LogIndex;

use super::history::{History, owner};
use super::{Backend, Tamper, assert_at, bring_to, position, prepare_with};
use crate::{PrepareOutcome, StoreError};

/// The writer lock prevents two writers from interleaving.
pub async fn second_writer_is_rejected_while_the_lock_is_held(
    backend: &dyn Backend,
) -> Result<(), StoreError> {
    let history = History::new(20, 60);
    let mut first = backend.open();
    bring_to(&mut *first, &history, 20).await?;
    let mut other = owner();
    other.directory = dmq_metadata::DirectoryId::from_u128(0xd2);
    let mut second = backend.open();
    let claimed = second.wipe(&other).await;
    assert!(
        matches!(&claimed, Err(StoreError::Unavailable(_))),
        "{claimed:?}"
    );
    assert!(claimed.is_err_and(|error| error.to_string().contains("another")));
    first.apply(&history.batch(21, 60)).await?;
    assert_at(backend, &history, 60).await
}

/// The lock is released when its holder goes away, and each new owner gets a higher epoch.
pub async fn next_writer_takes_over_with_a_higher_epoch(
    backend: &dyn Backend,
) -> Result<(), StoreError> {
    let history = History::new(21, 60);
    let mut first = backend.open();
    bring_to(&mut *first, &history, 20).await?;
    let before = position(backend).await?.owner_epoch;
    drop(first);
    let mut second = backend.open();
    let from = LogIndex(21);
    assert_eq!(
        prepare_with(&mut *second, &history, 0).await?,
        PrepareOutcome::Resume { from }
    );
    second.apply(&history.batch(21, 60)).await?;
    assert!(position(backend).await?.owner_epoch > before);
    assert_at(backend, &history, 60).await
}

/// The epoch check stops a writer that has lost its lock without noticing.
pub async fn newer_owner_fences_the_previous_one(backend: &dyn Backend) -> Result<(), StoreError> {
    let history = History::new(22, 60);
    let mut first = backend.open();
    bring_to(&mut *first, &history, 20).await?;
    backend.tamper(Tamper::NextOwner).await;
    let applied = first.apply(&history.batch(21, 60)).await;
    assert!(matches!(applied, Err(StoreError::Fenced(_))), "{applied:?}");
    assert!(applied.is_err_and(|error| !error.retryable()));
    assert_at(backend, &history, 20).await
}

/// A fenced writer cannot regain ownership by claiming the database again.
pub async fn fenced_store_stays_fenced(backend: &dyn Backend) -> Result<(), StoreError> {
    let history = History::new(23, 60);
    let mut first = backend.open();
    bring_to(&mut *first, &history, 20).await?;
    backend.tamper(Tamper::NextOwner).await;
    let rebuilt = first
        .rebuild(history.image(), &history.checkpoint(LogIndex(60)))
        .await;
    assert!(matches!(rebuilt, Err(StoreError::Fenced(_))), "{rebuilt:?}");
    let claimed = prepare_with(&mut *first, &history, 0).await;
    assert!(matches!(claimed, Err(StoreError::Fenced(_))), "{claimed:?}");
    assert_at(backend, &history, 20).await
}
