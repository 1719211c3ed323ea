//! Tests that a batch that only creates topics is written as one autocommit statement, with the
//! same guarantees as a transaction.

use std::sync::Arc;

use dmq_metadata::{Change, TopicId};
use dmq_store::conformance::history::History;
use dmq_store::conformance::{Backend, Tamper, assert_at, bring_to, prepare_with};
use dmq_store::{Batch, PrepareOutcome, StateStore, StoreError};
use uuid::Uuid;

use crate::server::{Postgres, backend};

/// A store positioned just before an entry that only creates a topic.
struct BeforeCreate {
    database: Postgres,
    history: History,
    store: Box<dyn StateStore>,
    batch: Batch,
}

impl BeforeCreate {
    async fn new() -> Option<Self> {
        let (database, history) = (backend().await?, History::new(89, 200));
        let mut batches = (2..=200).map(|index| history.batch(index, index));
        let batch = batches.find(only_creates).unwrap();
        let mut store = database.open();
        bring_to(&mut *store, &history, batch.first.0 - 1)
            .await
            .unwrap();
        Some(Self {
            database,
            history,
            store,
            batch,
        })
    }

    /// Applies the batch, which must fail, and checks that the rows and position are unchanged.
    async fn error(mut self) -> StoreError {
        let error = self.store.apply(&self.batch).await.unwrap_err();
        assert_at(&self.database, &self.history, self.batch.first.0 - 1)
            .await
            .unwrap();
        error
    }

    /// Installs a trigger that runs `action` when the position advances. `timing` is `IMMEDIATE` or
    /// `DEFERRED`.
    async fn at_advance(&self, timing: &str, action: &str) {
        let trigger = format!(
            "CREATE FUNCTION act() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN {action}; RETURN NULL; END $$;
             CREATE CONSTRAINT TRIGGER act AFTER UPDATE ON node_meta
                 DEFERRABLE INITIALLY {timing} FOR EACH ROW EXECUTE FUNCTION act()"
        );
        self.database.sql(&trigger).await;
    }
}

fn only_creates(batch: &Batch) -> bool {
    let rows = &batch.rows;
    let mut created = rows.topics.values().map(|topic| topic.created_index);
    created.any(|index| index == batch.first)
        && rows.len() == rows.topics.len() + rows.partitions.len() + rows.events.len()
}

#[tokio::test]
#[ignore = "needs PostgreSQL: cargo xtask test store"]
async fn rows_and_position_are_written_by_one_statement() {
    let Some(mut before) = BeforeCreate::new().await else {
        return;
    };
    let keep_text = "CREATE TABLE seen AS SELECT current_query() AS text";
    before.at_advance("IMMEDIATE", keep_text).await;
    before.store.apply(&before.batch).await.unwrap();
    let whole = "SELECT count(*) FROM seen WHERE text LIKE '%UPDATE node_meta%INTO topics%INTO partitions%INTO cluster_events%'";
    assert_eq!(before.database.number(whole).await, 1);
    assert_at(&before.database, &before.history, before.batch.first.0)
        .await
        .unwrap();
}

#[tokio::test]
#[ignore = "needs PostgreSQL: cargo xtask test store"]
async fn fenced_writer_inserts_nothing() {
    let Some(before) = BeforeCreate::new().await else {
        return;
    };
    before.database.tamper(Tamper::NextOwner).await;
    let error = before.error().await;
    assert!(matches!(error, StoreError::Fenced(_)), "{error:?}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL: cargo xtask test store"]
async fn row_rejected_by_the_database_is_a_permanent_error() {
    let Some(mut before) = BeforeCreate::new().await else {
        return;
    };
    let mut twin = (**before.batch.rows.topics.values().next().unwrap()).clone();
    twin.id = TopicId(Uuid::from_u128(1));
    before.batch.rows.push(&Change::PutTopic(Arc::new(twin)));
    let error = before.error().await;
    assert!(matches!(error, StoreError::Poison(_)), "{error:?}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL: cargo xtask test store"]
async fn server_error_is_retryable_and_writes_nothing() {
    let Some(before) = BeforeCreate::new().await else {
        return;
    };
    before.at_advance("IMMEDIATE", "RAISE 'not now'").await;
    let error = before.error().await;
    assert!(matches!(error, StoreError::Unavailable(_)), "{error:?}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL: cargo xtask test store"]
async fn commit_outcome_is_unknown_if_the_session_is_terminated() {
    let Some(before) = BeforeCreate::new().await else {
        return;
    };
    let die = "PERFORM pg_terminate_backend(pg_backend_pid())";
    before.at_advance("DEFERRED", die).await;
    let error = before.error().await;
    assert!(matches!(error, StoreError::CommitUnknown(_)), "{error:?}");
}

#[tokio::test]
#[ignore = "needs PostgreSQL: cargo xtask test store"]
async fn statement_committed_after_disconnect_is_not_reapplied() {
    let Some(mut before) = BeforeCreate::new().await else {
        return;
    };
    before
        .at_advance("IMMEDIATE", "PERFORM pg_advisory_xact_lock(89)")
        .await;
    let (database, index) = (&before.database, before.batch.first);
    let mut holder = database.connect().await;
    let lock = sqlx::raw_sql("SELECT pg_advisory_lock(89)");
    lock.execute(&mut holder).await.unwrap();
    let held =
        "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND objid = 89 AND NOT granted";
    tokio::select! {
        applied = before.store.apply(&before.batch) => panic!("{applied:?}"),
        () = async { while database.number(held).await == 0 {} } => {}
    }
    drop(holder);
    let position = "SELECT last_applied_index FROM node_meta";
    while database.number(position).await.cast_unsigned() < index.0 {}
    let prepared = prepare_with(&mut *before.store, &before.history, 0).await;
    let from = index.next();
    assert_eq!(prepared.unwrap(), PrepareOutcome::Resume { from });
    assert_at(database, &before.history, index.0).await.unwrap();
}
