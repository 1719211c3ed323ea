//! Conformance cases for batches, rebuilds and audits.

use std::sync::Arc;

use dmq_metadata::{
    BrokerId, Change, Command, CreateTopic, DeleteTopic, LogIndex, TopicConfigs, TopicId,
    TopicLayout, TopicName, TopicRef, WallTime,
};
use uuid::Uuid;

use super::history::{History, owner};
use super::{Backend, Tamper, assert_at, bring_to, position, prepare_with};
use crate::{DatabaseState, PrepareOutcome, StateStore, StoreError};

pub async fn empty_database_is_rebuilt(backend: &dyn Backend) -> Result<(), StoreError> {
    let history = History::new(1, 120);
    let mut store = backend.open();
    assert_eq!(store.position().await?, DatabaseState::Empty);
    assert_eq!(
        prepare_with(&mut *store, &history, 100).await?,
        PrepareOutcome::Rebuild
    );
    store
        .rebuild(history.image(), &history.checkpoint(history.last()))
        .await?;
    let found = position(backend).await?;
    assert_eq!((found.owner, found.at.index), (owner(), history.last()));
    assert_at(backend, &history, 120).await
}

/// The rows must hash to the same value as the image, however the log is split into batches.
pub async fn rows_match_the_image_for_any_batch_size(
    backend: &dyn Backend,
) -> Result<(), StoreError> {
    let history = History::new(2, 700);
    let mut store = backend.open();
    bring_to(&mut *store, &history, 0).await?;
    let mut last = 0;
    for size in [1, 1, 2, 3, 7, 64, 1, 100, 250, 1, 270] {
        store.apply(&history.batch(last + 1, last + size)).await?;
        last += size;
        assert_at(backend, &history, last).await?;
    }
    assert_eq!(last, 700);
    Ok(())
}

/// No-ops and rejected commands change no rows, but still advance the position.
pub async fn empty_batch_advances_the_position(backend: &dyn Backend) -> Result<(), StoreError> {
    let mut history = History::new(3, 20);
    history.append(None);
    let mut store = backend.open();
    bring_to(&mut *store, &history, 20).await?;
    let batch = history.batch(21, 21);
    assert!(batch.rows.is_empty());
    store.apply(&batch).await?;
    assert_at(backend, &history, 21).await
}

/// Rows that are not in the new image must be deleted.
pub async fn rebuild_replaces_every_row(backend: &dyn Backend) -> Result<(), StoreError> {
    let before = History::new(4, 300);
    let after = History::new(5, 400);
    let mut store = backend.open();
    bring_to(&mut *store, &before, 300).await?;
    store
        .rebuild(after.image(), &after.checkpoint(LogIndex(400)))
        .await?;
    assert_at(backend, &after, 400).await?;
    // Rebuilding from an empty image deletes every row.
    let empty = History::new(0, 0);
    store
        .rebuild(empty.image(), &empty.checkpoint(LogIndex(0)))
        .await?;
    assert_at(backend, &empty, 0).await
}

/// A gap, an overlap or a reversed range would lose or duplicate changes.
pub async fn non_contiguous_batch_is_rejected(backend: &dyn Backend) -> Result<(), StoreError> {
    let history = History::new(6, 60);
    let mut store = backend.open();
    bring_to(&mut *store, &history, 20).await?;
    for (first, last) in [(22, 30), (20, 30), (20, 20), (1, 20)] {
        let rejected = store.apply(&history.batch(first, last)).await;
        let gap = matches!(&rejected, Err(StoreError::Gap { position, first: found })
            if (position.0, found.0) == (20, first));
        assert!(gap, "batch {first}..={last} returned {rejected:?}");
    }
    let mut reversed = history.batch(21, 30);
    reversed.at = history.checkpoint(LogIndex(20));
    assert!(matches!(
        store.apply(&reversed).await,
        Err(StoreError::Invalid(_))
    ));
    assert_at(backend, &history, 20).await?;
    store.apply(&history.batch(21, 60)).await?;
    assert_at(backend, &history, 60).await
}

/// A single rejected row rolls back the whole batch.
pub async fn constraint_violation_is_poison_and_rolls_back(
    backend: &dyn Backend,
) -> Result<(), StoreError> {
    let history = History::new(7, 80);
    let mut store = backend.open();
    bring_to(&mut *store, &history, 50).await?;
    let mut batch = history.batch(51, 80);
    let topic = history
        .image()
        .topics()
        .next()
        .map(|topic| (**topic).clone());
    let mut twin =
        topic.ok_or_else(|| StoreError::Invalid("the history has no topics".to_owned()))?;
    twin.id = TopicId(Uuid::from_u128(1));
    batch.rows.push(&Change::PutTopic(Arc::new(twin)));
    let rejected = store.apply(&batch).await;
    assert!(
        matches!(rejected, Err(StoreError::Poison(_))),
        "{rejected:?}"
    );
    assert!(rejected.is_err_and(|error| !error.retryable()));
    assert_at(backend, &history, 50).await
}

pub async fn unclaimed_store_rejects_writes(backend: &dyn Backend) -> Result<(), StoreError> {
    let history = History::new(8, 10);
    let mut store = backend.open();
    let applied = store.apply(&history.batch(1, 10)).await;
    assert!(
        matches!(applied, Err(StoreError::Invalid(_))),
        "{applied:?}"
    );
    let rebuilt = store
        .rebuild(history.image(), &history.checkpoint(LogIndex(10)))
        .await;
    assert!(
        matches!(rebuilt, Err(StoreError::Invalid(_))),
        "{rebuilt:?}"
    );
    assert_eq!(backend.open().position().await?, DatabaseState::Empty);
    Ok(())
}

/// Topic names are unique, so the delete must be applied before the insert.
pub async fn topic_can_be_deleted_and_recreated_in_one_batch(
    backend: &dyn Backend,
) -> Result<(), StoreError> {
    let mut history = History::new(9, 11);
    let create = |id: u128, partitions| {
        Command::CreateTopic(CreateTopic {
            topic_id: TopicId(Uuid::from_u128(id)),
            name: TopicName::parse("again").expect("valid topic name"),
            layout: TopicLayout::Automatic {
                partitions,
                replication_factor: 1,
            },
            configs: TopicConfigs::parse([("retention.ms", "1000")]).expect("valid topic config"),
        })
    };
    let delete = Command::DeleteTopic(DeleteTopic::new(TopicRef::Id(TopicId(Uuid::from_u128(
        0xa1,
    )))));
    for command in [create(0xa1, 5), delete, create(0xa2, 2)] {
        let mut envelope = history.wrap(command);
        envelope.idempotency = None;
        history.append(Some(&envelope));
    }
    assert_eq!(
        history.image().counts().partitions,
        2,
        "only the second topic should remain"
    );
    let mut store = backend.open();
    bring_to(&mut *store, &history, 12).await?;
    store.apply(&history.batch(13, 14)).await?;
    assert_at(backend, &history, 14).await
}

/// Covers boundary values, and characters that need escaping in SQL, JSON or array literals.
pub async fn extreme_values_round_trip(backend: &dyn Backend) -> Result<(), StoreError> {
    let mut history = History::new(10, 11);
    for (position, milliseconds) in [-1, 0, 1, 253_402_300_799_999].into_iter().enumerate() {
        let command = Command::CreateTopic(CreateTopic {
            topic_id: TopicId(Uuid::from_u128(u128::MAX - position as u128)),
            name: TopicName::parse(&"x".repeat(249 - position)).expect("valid topic name"),
            layout: TopicLayout::Assigned(vec![vec![BrokerId(u32::MAX), BrokerId(0)]]),
            configs: TopicConfigs::default(),
        });
        let mut envelope = history.wrap(command);
        envelope.wall_clock = WallTime(milliseconds);
        history.append(Some(&envelope));
    }
    assert_eq!(history.image().counts().topics, 4);
    let mut store = backend.open();
    bring_to(&mut *store, &history, 15).await?;
    assert_at(backend, &history, 15).await?;
    store
        .rebuild(history.image(), &history.checkpoint(LogIndex(15)))
        .await?;
    assert_at(backend, &history, 15).await
}

pub async fn audit_detects_an_edited_row(backend: &dyn Backend) -> Result<(), StoreError> {
    audit_finds(backend, Tamper::EditRow).await
}

pub async fn audit_detects_a_deleted_row(backend: &dyn Backend) -> Result<(), StoreError> {
    audit_finds(backend, Tamper::LoseRow).await
}

async fn audit_finds(backend: &dyn Backend, tamper: Tamper) -> Result<(), StoreError> {
    let history = History::new(11, 100);
    let mut store = backend.open();
    bring_to(&mut *store, &history, 100).await?;
    assert!(store.audit().await?.is_clean());
    backend.tamper(tamper).await;
    let audit = store.audit().await?;
    assert!(!audit.is_clean());
    assert_ne!(audit.rows_hash, Ok(history.hash_at(LogIndex(100))));
    // A rebuild repairs the damage.
    store
        .rebuild(history.image(), &history.checkpoint(LogIndex(100)))
        .await?;
    assert_at(backend, &history, 100).await
}

/// Polls `apply` a few times and then drops it. The batch is large enough to be cancelled midway.
pub async fn cancelled_apply_is_atomic(backend: &dyn Backend) -> Result<(), StoreError> {
    let history = History::new(12, 400);
    for polls in 1..12 {
        let mut store = backend.open();
        let found = claim_with_retry(&mut *store, &history).await?;
        let from = if let PrepareOutcome::Resume { from } = found {
            from.0
        } else {
            bring_to(&mut *store, &history, 0).await?;
            1
        };
        let batch = history.batch(from, from + 29);
        poll_times(store.apply(&batch), polls).await;
        drop(store);
        let mut next = backend.open();
        let PrepareOutcome::Resume { from: now } = claim_with_retry(&mut *next, &history).await?
        else {
            return Err(StoreError::Invalid(
                "expected to resume, but the rows were lost".to_owned(),
            ));
        };
        assert!(
            now.0 == from || now.0 == from + 30,
            "expected {from} or the end of the batch, got {now}"
        );
        assert_at(backend, &history, now.0 - 1).await?;
    }
    Ok(())
}

/// Retries the claim, because a connection dropped mid-call may hold the lock a little longer.
async fn claim_with_retry(
    store: &mut dyn StateStore,
    history: &History,
) -> Result<PrepareOutcome, StoreError> {
    loop {
        match prepare_with(store, history, 0).await {
            Err(StoreError::Unavailable(_)) => tokio::task::yield_now().await,
            done => return done,
        }
    }
}

/// Polls a future at most `polls` times, waiting for a wake-up between polls.
async fn poll_times<T>(future: impl Future<Output = T>, polls: usize) {
    let mut future = std::pin::pin!(future);
    let mut left = polls;
    std::future::poll_fn(|context| {
        left -= 1;
        if future.as_mut().poll(context).is_ready() || left == 0 {
            return std::task::Poll::Ready(());
        }
        std::task::Poll::Pending
    })
    .await;
}
