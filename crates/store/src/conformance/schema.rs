//! Conformance cases for manual schema changes. They apply only to SQL databases.

use super::history::History;
use super::{Backend, Tamper, assert_at, bring_to, prepare_with};
use crate::{PrepareOutcome, StateStore, StoreError};

/// The batch fails, and the next `prepare` detects the schema change.
pub async fn dropped_column_is_recreated_after_a_failed_write(
    backend: &dyn Backend,
) -> Result<(), StoreError> {
    let history = History::new(30, 90);
    let mut store = backend.open();
    bring_to(&mut *store, &history, 30).await?;
    backend.tamper(Tamper::DropColumn).await;
    let applied = store.apply(&history.batch(31, 90)).await;
    assert_interrupted(&applied);
    assert_rebuilt(backend, &mut *store, &history).await
}

/// With no writes, only `check` can detect the schema change.
pub async fn dropped_column_is_recreated_after_an_idle_check(
    backend: &dyn Backend,
) -> Result<(), StoreError> {
    let history = History::new(31, 60);
    let mut store = backend.open();
    bring_to(&mut *store, &history, 60).await?;
    store.check().await?;
    backend.tamper(Tamper::DropColumn).await;
    assert_interrupted(&store.check().await);
    assert_rebuilt(backend, &mut *store, &history).await
}

fn assert_interrupted(done: &Result<(), StoreError>) {
    assert!(matches!(done, Err(StoreError::Unavailable(_))), "{done:?}");
}

async fn assert_rebuilt(
    backend: &dyn Backend,
    store: &mut dyn StateStore,
    history: &History,
) -> Result<(), StoreError> {
    let prepared = prepare_with(store, history, 0).await?;
    assert_eq!(prepared, PrepareOutcome::Rebuild);
    let at = history.checkpoint(history.last());
    store.rebuild(history.image(), &at).await?;
    store.check().await?;
    assert_at(backend, history, history.last().0).await
}
