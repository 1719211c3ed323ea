//! A node's projector: the real feed and restart matrix on top of an in-memory database.

use std::future::Future;
use std::pin::pin;
use std::task::{Context, Poll, Waker};

use dmq_metadata::LogIndex;
use dmq_replica::{
    BATCH_ROWS, DriverInput, FeedBatch, FeedInput, FeedStart, FeedWork, ProjectionHealth,
    StoreResult, View,
};
use dmq_store::{
    Batch, Checkpoint, DatabaseState, LogView, MemoryStore, PrepareOutcome, RowChanges, StateStore,
    StoreError, StoredConfiguration, prepare,
};

use super::history::Violation;
use super::node::{Part, Process, SimNode};
use super::world::World;

impl World {
    /// Processes the feed's inputs and passes its next piece of work to the store.
    pub(super) fn feed(&mut self, node: usize) {
        let pid = self.nodes[node].pid;
        let Some(process) = &mut self.nodes[node].process else {
            return;
        };
        for input in std::mem::take(&mut process.feed_inbox) {
            process.feed.handle(input);
        }
        let report = process.feed.report();
        let closed =
            matches!(&report, Some(report) if matches!(report.health, ProjectionHealth::Down(_)));
        process.store_open &= !closed;
        if process.store_work.is_none() {
            process.store_work = process.feed.next_work(BATCH_ROWS);
        }
        let busy = process.store_work.is_some();
        if let Some(report) = report {
            self.queue_driver(node, pid, DriverInput::Projection(report));
        }
        if busy {
            self.wake(node, Part::Store);
        }
    }

    /// Opens the store, or executes the work that the feed passed to it.
    pub(super) fn store(&mut self, node: usize) -> Result<(), Violation> {
        let owner = self.nodes[node].owner();
        let Some(process) = &mut self.nodes[node].process else {
            return Ok(());
        };
        let input = if !process.store_open {
            open(process, &owner)?
        } else if let Some(work) = process.store_work.take() {
            let result = execute(&mut process.store, &work);
            match work {
                FeedWork::Rebuild(_) => self.faults.rebuilds += 1,
                FeedWork::Apply(_) => self.faults.batches += 1,
            }
            Some(FeedInput::Stored(classify(node, result)?))
        } else {
            None
        };
        if let Some(input) = input {
            self.queue_feed(node, input);
        }
        self.check_projection(node)
    }

    /// Checks that the database is not ahead of the durable log and that its state hash matches the
    /// history.
    pub(super) fn check_projection(&mut self, node: usize) -> Result<(), Violation> {
        let Some(process) = &self.nodes[node].process else {
            return Ok(());
        };
        let mut store = MemoryStore::new(self.nodes[node].database.clone());
        let Ok(DatabaseState::At(position)) = now(store.position()) else {
            return Ok(());
        };
        // The rows date from before the node was wiped, and the projector has not replaced them
        // yet.
        if position.owner.directory != self.nodes[node].owner().directory {
            return Ok(());
        }
        let index = position.at.index;
        let durable = process.reader.last().index;
        if index > durable {
            return Err(format!(
                "node {node}'s database is at {index}, ahead of its log at {durable}"
            ));
        }
        match self.history.hash_at(index) {
            _ if self.nodes[node].corrupted => Ok(()),
            Some(hash) if hash == position.at.state_hash => Ok(()),
            known => Err(format!(
                "node {node}'s database has hash {} at {index}, expected {known:?}",
                position.at.state_hash
            )),
        }
    }
}

impl SimNode {
    /// Checks that the rows in the database match the state hash stored with them.
    pub(super) fn audit(&self) -> Result<(), Violation> {
        let mut store = MemoryStore::new(self.database.clone());
        if !matches!(now(store.position()), Ok(DatabaseState::At(_))) {
            return Ok(());
        }
        match now(store.audit()) {
            Ok(audit) if audit.rows_hash == Ok(audit.at.state_hash) => Ok(()),
            found => Err(format!(
                "node {}'s database failed its audit: {found:?}",
                self.number
            )),
        }
    }

    /// Returns the last index projected into the database.
    pub(super) fn projected(&self) -> LogIndex {
        let mut store = MemoryStore::new(self.database.clone());
        match now(store.position()) {
            Ok(DatabaseState::At(position)) => position.at.index,
            _ => LogIndex(0),
        }
    }
}

/// Connects to the database, validates its position and takes ownership. Returns `None` if the
/// attempt should be retried.
fn open(process: &mut Process, owner: &dmq_store::Owner) -> Result<Option<FeedInput>, Violation> {
    let reader = process.reader.clone();
    let term_at = move |index| reader.term_at(index);
    let log = LogView {
        changes_after: process.feed.changes_after(),
        last: process.reader.last().index,
        term_at: &term_at,
    };
    let start = match now(prepare(&mut process.store, owner, &log)) {
        Ok(PrepareOutcome::Resume { from }) => FeedStart::Resume {
            at: from.previous(),
        },
        Ok(PrepareOutcome::Rebuild) => FeedStart::Rebuild,
        Ok(refused) => return Err(format!("the database was rejected: {refused:?}")),
        Err(error) if error.retryable() => return Ok(None),
        Err(error) => return Err(format!("failed to open the database: {error}")),
    };
    process.store_open = true;
    process.store_work = None;
    Ok(Some(FeedInput::Start(start)))
}

fn execute(store: &mut MemoryStore, work: &FeedWork) -> Result<(), StoreError> {
    match work {
        FeedWork::Apply(batch) => now(store.apply(&to_batch(batch)?)),
        FeedWork::Rebuild(view) => now(store.rebuild(&view.image, &of_view(view))),
    }
}

fn classify(node: usize, result: Result<(), StoreError>) -> Result<StoreResult, Violation> {
    match result {
        Ok(()) => Ok(StoreResult::Done),
        Err(error) if error.retryable() => Ok(StoreResult::Unavailable(error.to_string())),
        Err(error) => Err(format!("node {node}'s store failed: {error}")),
    }
}

fn to_batch(batch: &FeedBatch) -> Result<Batch, StoreError> {
    let last = batch
        .last()
        .ok_or_else(|| StoreError::Invalid("empty batch".into()))?;
    let at = Checkpoint {
        index: last.id.index,
        term: last.id.term,
        log_time: last.log_time,
        feature_level: last.feature_level,
        state_hash: last.state_hash,
        configuration: Some(StoredConfiguration {
            index: last.configuration.0,
            bytes: last.configuration.1.encode().to_vec(),
        }),
        snapshot_index: LogIndex(0),
    };
    let rows = RowChanges::coalesce(batch.sets.iter().map(|set| &set.changes));
    Ok(Batch {
        first: batch.expected.next(),
        at,
        rows,
    })
}

fn of_view(view: &View) -> Checkpoint {
    Checkpoint {
        index: view.last.index,
        term: view.last.term,
        log_time: view.image.log_time(),
        feature_level: view.image.feature_level(),
        state_hash: view.image.state_hash(),
        configuration: Some(StoredConfiguration {
            index: view.configuration.0,
            bytes: view.configuration.1.encode().to_vec(),
        }),
        snapshot_index: LogIndex(0),
    }
}

/// Polls a future from the in-memory store, which is always ready immediately.
fn now<T>(future: impl Future<Output = T>) -> T {
    let mut context = Context::from_waker(Waker::noop());
    match pin!(future).poll(&mut context) {
        Poll::Ready(value) => value,
        Poll::Pending => unreachable!("the in-memory store is always ready"),
    }
}
