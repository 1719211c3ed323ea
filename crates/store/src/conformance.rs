//! The conformance suite that every [`StateStore`] implementation must pass.
//!
//! To run it, implement [`Backend`] and invoke [`conformance_tests!`](crate::conformance_tests).
//! A SQL database also implements [`SqlBackend`] and invokes
//! [`sql_conformance_tests!`](crate::sql_conformance_tests). Each case gets its own database.

mod apply;
mod controller;
mod deletion;
mod fencing;
pub mod history;
mod kafka;
mod matrix;
mod schema;
mod views;

use async_trait::async_trait;
use dmq_metadata::LogIndex;

pub use self::apply::*;
pub use self::controller::*;
pub use self::deletion::*;
pub use self::fencing::*;
use self::history::{History, owner};
pub use self::kafka::*;
pub use self::matrix::*;
pub use self::schema::*;
pub use self::views::*;
use crate::{DatabaseState, LogView, Position, PrepareOutcome, StateStore, StoreError, prepare};

/// A database under test, supplied by the store implementation.
#[async_trait]
pub trait Backend: Send + Sync {
    /// Opens a new store on this database, as a separate process would.
    fn open(&self) -> Box<dyn StateStore>;

    /// Modifies the database directly, bypassing the store.
    async fn tamper(&self, tamper: Tamper);
}

/// A database under test that users can query.
#[async_trait]
pub trait SqlBackend: Backend {
    /// Runs a query that returns one `bigint`.
    async fn query_number(&self, sql: &'static str) -> i64;
}

/// A modification made directly to the database, bypassing the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tamper {
    /// Assigns the database to another cluster.
    OtherCluster,
    /// Assigns the database to another node.
    OtherNode,
    /// Assigns the database to a different data directory of this node.
    OtherDirectory,
    /// Assigns the database to an earlier incarnation.
    LowerIncarnation,
    /// Assigns the database to a later incarnation.
    HigherIncarnation,
    /// Assigns the database to a different history with the same incarnation number.
    OtherNonce,
    /// Changes the term of the stored position.
    OtherTerm,
    /// Raises the owner epoch, as if the lock had been lost unnoticed and a new owner had taken
    /// over.
    NextOwner,
    /// Modifies the partition rows.
    EditRow,
    /// Deletes some partition rows.
    LoseRow,
    /// Deletes the position and keeps all other rows.
    LosePosition,
    /// Drops a column. Applies only to SQL databases.
    DropColumn,
}

impl Tamper {
    /// Returns a statement that makes this modification in both SQLite and PostgreSQL.
    pub const fn sql(self) -> &'static str {
        match self {
            Self::OtherCluster => "UPDATE node_meta SET cluster_id = 'another'",
            Self::OtherNode => "UPDATE node_meta SET node_id = 99",
            Self::OtherDirectory => {
                "UPDATE node_meta SET directory_id = '00000000-0000-4000-8000-0000000000ff'"
            }
            Self::LowerIncarnation => "UPDATE node_meta SET incarnation = incarnation - 1",
            Self::HigherIncarnation => "UPDATE node_meta SET incarnation = incarnation + 1",
            Self::OtherNonce => "UPDATE node_meta SET incarnation_nonce = '0000000000000001'",
            Self::OtherTerm => "UPDATE node_meta SET last_applied_term = last_applied_term + 1",
            Self::NextOwner => "UPDATE node_meta SET owner_epoch = owner_epoch + 1",
            Self::EditRow => "UPDATE partitions SET leader_epoch = leader_epoch + 1",
            Self::LosePosition => "DELETE FROM node_meta",
            Self::DropColumn => "ALTER TABLE topics DROP COLUMN created_index",
            Self::LoseRow => {
                "DELETE FROM partitions
                 WHERE topic_id = (SELECT topic_id FROM partitions ORDER BY topic_id LIMIT 1)"
            }
        }
    }
}

/// Generates one test for each conformance case, or only for the listed cases.
///
/// `$backend` is a future that resolves to `Option<impl Backend>`. `None` skips the case; the
/// future is expected to print the reason. Every test gets `$attribute`, such as `ignore`.
#[macro_export]
macro_rules! conformance_tests {
    ($backend:expr $(, $attribute:meta)?) => {
        $crate::conformance_tests! { $backend, cfg_attr(test, tokio::test, $($attribute)?) =>
            empty_database_is_rebuilt
            rows_match_the_image_for_any_batch_size
            controller_rows_round_trip
            dropped_events_are_deleted
            related_subjects_round_trip
            deleted_topics_round_trip
            offline_and_recovering_partitions_round_trip
            kafka_rows_round_trip
            quarantines_round_trip
            empty_batch_advances_the_position
            rebuild_replaces_every_row
            non_contiguous_batch_is_rejected
            constraint_violation_is_poison_and_rolls_back
            unclaimed_store_rejects_writes
            topic_can_be_deleted_and_recreated_in_one_batch
            extreme_values_round_trip
            audit_detects_an_edited_row
            audit_detects_a_deleted_row
            second_writer_is_rejected_while_the_lock_is_held
            next_writer_takes_over_with_a_higher_epoch
            newer_owner_fences_the_previous_one
            fenced_store_stays_fenced
            cancelled_apply_is_atomic
            claim_clears_a_database_without_a_position
            matrix_other_cluster_is_rejected_and_untouched
            matrix_other_node_is_rejected_and_untouched
            matrix_previous_directory_is_wiped_and_rebuilt
            matrix_lower_incarnation_is_wiped_and_rebuilt
            matrix_higher_incarnation_stops_the_member
            matrix_divergent_history_stops_the_member
            matrix_position_within_the_log_resumes
            matrix_position_at_the_snapshot_resumes
            matrix_position_at_the_end_of_the_log_resumes
            matrix_position_before_the_snapshot_rebuilds
            matrix_position_beyond_the_log_stops_the_member
            matrix_term_mismatch_stops_the_member
        }
    };
    ($backend:expr, $attributes:meta => $($case:ident)*) => {$(
        #[$attributes]
        async fn $case() -> Result<(), $crate::StoreError> {
            match $backend.await {
                Some(backend) => $crate::conformance::$case(&backend).await,
                None => Ok(()),
            }
        }
    )*};
}

/// Like [`conformance_tests!`](crate::conformance_tests), for the cases that need a SQL database.
#[macro_export]
macro_rules! sql_conformance_tests {
    ($backend:expr $(, $attribute:meta)?) => {
        $crate::conformance_tests! { $backend, cfg_attr(test, tokio::test, $($attribute)?) =>
            dropped_column_is_recreated_after_a_failed_write
            dropped_column_is_recreated_after_an_idle_check
            overview_views_match_the_image
            views_leave_out_deleted_topics
            views_show_reassignments_leaders_and_under_replication
            under_min_isr_view_caps_the_minimum_and_includes_offline_partitions
            views_show_acls_and_quotas_but_no_credentials
        }
    };
}

/// Claims the database and advances it to entry `last` of `history`, rebuilding it first if
/// necessary.
///
/// # Errors
/// Propagates errors from the store.
pub async fn bring_to(
    store: &mut dyn StateStore,
    history: &History,
    last: u64,
) -> Result<(), StoreError> {
    let prepared = prepare_with(store, history, 0).await?;
    let from = match prepared {
        PrepareOutcome::Resume { from } => from,
        PrepareOutcome::Rebuild => {
            let start = History::new(0, 0);
            store
                .rebuild(start.image(), &history.checkpoint(LogIndex(0)))
                .await?;
            LogIndex(1)
        }
        other => {
            return Err(StoreError::Invalid(format!(
                "cannot take over the database: {other:?}"
            )));
        }
    };
    if from.0 <= last {
        store.apply(&history.batch(from.0, last)).await?;
    }
    Ok(())
}

/// Calls [`prepare`] with `history` as the log. Change sets are available for the entries after
/// `changes_after`.
///
/// # Errors
/// Propagates errors from the store.
pub async fn prepare_with(
    store: &mut dyn StateStore,
    history: &History,
    changes_after: u64,
) -> Result<PrepareOutcome, StoreError> {
    let term_at = |index| history.term_at(index);
    let changes_after = LogIndex(changes_after);
    let log = LogView {
        changes_after,
        last: history.last(),
        term_at: &term_at,
    };
    prepare(store, &owner(), &log).await
}

/// Reads the stored position.
///
/// # Errors
/// Propagates errors from the store, and returns `Invalid` if there is no position.
pub async fn position(backend: &dyn Backend) -> Result<Position, StoreError> {
    match backend.open().position().await? {
        DatabaseState::At(position) => Ok(position),
        found => Err(StoreError::Invalid(format!(
            "the database has no position: {found:?}"
        ))),
    }
}

/// Asserts that both the rows and the position match `history` as of entry `last`.
///
/// # Errors
/// Propagates errors from the store.
pub async fn assert_at(
    backend: &dyn Backend,
    history: &History,
    last: u64,
) -> Result<(), StoreError> {
    let expected = history.checkpoint(LogIndex(last));
    let audit = backend.open().audit().await?;
    assert_eq!(audit.at, expected, "wrong position at entry {last}");
    assert_eq!(
        audit.rows_hash,
        Ok(expected.state_hash),
        "wrong rows at entry {last}"
    );
    assert!(audit.is_clean());
    Ok(())
}
