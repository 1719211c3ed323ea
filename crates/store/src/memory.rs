//! An in-memory store for the simulator and tests. It behaves like the SQL store and supports fault
//! injection.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use async_trait::async_trait;
use dmq_metadata::events::{Event, EventId};
use dmq_metadata::{
    Broker, BrokerId, DedupEntry, DedupKey, Group, Image, LogIndex, Partition, PartitionId,
    PartitionKey, Property, PropertyKey, Row, Settings, StateHash, Topic, TopicId, TopicName,
    row_hash,
};

use crate::store::Claim;
use crate::{
    Audit, Batch, Checkpoint, DatabaseState, Owner, Position, RowChanges, StateStore, StoreError,
};

/// The database behind [`MemoryStore`]. Like a server, it outlives its clients. Clones share the
/// same contents.
#[derive(Clone, Debug, Default)]
pub struct MemoryDatabase(Arc<Mutex<Contents>>);

/// One writer's connection to a [`MemoryDatabase`].
#[derive(Debug)]
pub struct MemoryStore {
    database: MemoryDatabase,
    /// The owner and epoch under which this store holds the writer lock.
    claim: Option<Claim>,
    /// The highest epoch that this store has ever claimed.
    epoch_seen: u64,
}

#[derive(Debug, Default)]
struct Contents {
    position: Option<Position>,
    rows: Rows,
    /// Epoch of the claim that holds the writer lock.
    lock: Option<u64>,
    down: bool,
    next_commit: Option<CommitFault>,
}

/// The actual outcome of a commit whose response is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommitFault {
    /// The batch is written.
    Applied,
    /// The batch is not written.
    Lost,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Rows {
    topics: BTreeMap<TopicId, Arc<Topic>>,
    /// Enforces unique topic names, like the constraint in the SQL schema.
    names: BTreeMap<TopicName, TopicId>,
    partitions: BTreeMap<PartitionKey, Arc<Partition>>,
    brokers: BTreeMap<BrokerId, Arc<Broker>>,
    dedup: BTreeMap<DedupKey, Arc<DedupEntry>>,
    properties: BTreeMap<PropertyKey, Arc<Property>>,
    groups: BTreeMap<String, Arc<Group>>,
    events: BTreeMap<EventId, Arc<Event>>,
}

impl MemoryDatabase {
    pub fn new() -> Self {
        Self::default()
    }

    /// Simulates stopping or starting the server. Either one drops all connections and releases the
    /// lock.
    pub fn set_down(&self, down: bool) {
        let mut contents = self.lock();
        contents.down = down;
        contents.lock = None;
    }

    /// Makes the next commit fail with an unknown outcome.
    pub fn fail_next_commit(&self, fault: CommitFault) {
        self.lock().next_commit = Some(fault);
    }

    /// Deletes everything, like `DROP DATABASE`.
    pub fn clear(&self) {
        *self.lock() = Contents::default();
    }

    /// Releases the writer lock, as a server does when it detects a dead connection.
    pub fn break_lock(&self) {
        self.lock().lock = None;
    }

    /// Modifies the position directly, for tests of the restart matrix.
    pub fn edit_position(&self, edit: impl FnOnce(&mut Position)) {
        if let Some(position) = &mut self.lock().position {
            edit(position);
        }
    }

    /// Modifies every partition row directly.
    pub fn edit_partition_rows(&self, edit: impl Fn(&mut Partition)) {
        for row in self.lock().rows.partitions.values_mut() {
            edit(Arc::make_mut(row));
        }
    }

    /// Deletes the position and keeps the rows.
    pub fn lose_position(&self) {
        self.lock().position = None;
    }

    /// Deletes one partition row.
    pub fn lose_partition_row(&self) {
        self.lock().rows.partitions.pop_first();
    }

    fn lock(&self) -> MutexGuard<'_, Contents> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl MemoryStore {
    pub const fn new(database: MemoryDatabase) -> Self {
        Self {
            database,
            claim: None,
            epoch_seen: 0,
        }
    }

    /// Returns the contents, provided that this store still holds the writer lock.
    fn claimed(&self) -> Result<(MutexGuard<'_, Contents>, &Claim), StoreError> {
        let contents = self.up()?;
        match &self.claim {
            Some(claim) if contents.lock == Some(claim.epoch) => Ok((contents, claim)),
            Some(_) => Err(StoreError::Unavailable(
                "the connection was lost".to_owned(),
            )),
            None => Err(StoreError::Invalid("the store is not claimed".to_owned())),
        }
    }

    fn up(&self) -> Result<MutexGuard<'_, Contents>, StoreError> {
        let contents = self.database.lock();
        if contents.down {
            return Err(StoreError::Unavailable("the server is down".to_owned()));
        }
        Ok(contents)
    }

    /// Takes the writer lock with an epoch higher than any previous one.
    fn take_lock(&mut self, me: &Owner) -> Result<u64, StoreError> {
        let mut contents = self.up()?;
        if contents.lock.is_some() && contents.lock != self.claim.as_ref().map(|claim| claim.epoch)
        {
            return Err(StoreError::Unavailable(
                "another writer holds the lock".to_owned(),
            ));
        }
        let found = contents
            .position
            .as_ref()
            .map_or(0, |position| position.owner_epoch);
        let epoch = found.max(self.epoch_seen) + 1;
        contents.lock = Some(epoch);
        drop(contents);
        self.epoch_seen = epoch;
        self.claim = Some(Claim {
            owner: me.clone(),
            epoch,
        });
        Ok(epoch)
    }
}

#[async_trait]
impl StateStore for MemoryStore {
    fn describe(&self) -> String {
        "memory".to_owned()
    }

    async fn position(&mut self) -> Result<DatabaseState, StoreError> {
        Ok(self
            .up()?
            .position
            .clone()
            .map_or(DatabaseState::Empty, DatabaseState::At))
    }

    async fn claim(&mut self, me: &Owner) -> Result<DatabaseState, StoreError> {
        let found = self.up()?.position.clone();
        if let Some(position) = &found {
            position.check_claim(me, self.epoch_seen)?;
        }
        let owner_epoch = self.take_lock(me)?;
        let mut contents = self.up()?;
        let position = contents
            .position
            .get_or_insert_with(|| Position::before_first(me));
        position.owner_epoch = owner_epoch;
        let position = position.clone();
        if position.at.index == LogIndex(0) {
            contents.rows = Rows::default();
        }
        Ok(match found {
            Some(_) => DatabaseState::At(position),
            None => DatabaseState::Empty,
        })
    }

    async fn wipe(&mut self, me: &Owner) -> Result<(), StoreError> {
        let owner_epoch = self.take_lock(me)?;
        let mut contents = self.up()?;
        contents.rows = Rows::default();
        contents.position = Some(Position {
            owner_epoch,
            ..Position::before_first(me)
        });
        Ok(())
    }

    async fn apply(&mut self, batch: &Batch) -> Result<(), StoreError> {
        let (mut contents, claim) = self.claimed()?;
        let position = contents.owned(claim)?;
        batch.check_follows(position.at.index)?;
        contents.rows.check_names(&batch.rows)?;
        contents.commit(&batch.at, |rows| rows.write(&batch.rows))
    }

    async fn rebuild(&mut self, image: &Image, at: &Checkpoint) -> Result<(), StoreError> {
        let (mut contents, claim) = self.claimed()?;
        contents.owned(claim)?;
        contents.commit(at, |rows| *rows = Rows::of(image))
    }

    async fn audit(&mut self) -> Result<Audit, StoreError> {
        let contents = self.up()?;
        let Some(position) = &contents.position else {
            return Err(StoreError::Invalid("there are no rows to audit".to_owned()));
        };
        let at = position.at.clone();
        let rows_hash = Ok(contents.rows.hash(&at));
        Ok(Audit { at, rows_hash })
    }
}

impl Drop for MemoryStore {
    fn drop(&mut self) {
        let mut contents = self.database.lock();
        if self
            .claim
            .as_ref()
            .is_some_and(|claim| contents.lock == Some(claim.epoch))
        {
            contents.lock = None;
        }
    }
}

impl Contents {
    /// Returns the position, provided that `claim` still owns the database.
    fn owned(&self, claim: &Claim) -> Result<&Position, StoreError> {
        match &self.position {
            Some(position)
                if position.owner_epoch == claim.epoch && position.owner == claim.owner =>
            {
                Ok(position)
            }
            Some(_) => Err(StoreError::Fenced("a newer owner took over".to_owned())),
            None => Err(StoreError::Unavailable(
                "the database was emptied".to_owned(),
            )),
        }
    }

    /// Updates the rows and the position atomically, which is possible because `write` cannot fail.
    fn commit(&mut self, at: &Checkpoint, write: impl FnOnce(&mut Rows)) -> Result<(), StoreError> {
        let fault = self.next_commit.take();
        if fault != Some(CommitFault::Lost) {
            write(&mut self.rows);
            if let Some(position) = &mut self.position {
                position.at = at.clone();
            }
        }
        if fault.is_some() {
            self.lock = None;
            return Err(StoreError::CommitUnknown("connection lost".to_owned()));
        }
        Ok(())
    }
}

impl Rows {
    fn of(image: &Image) -> Self {
        let (mut rows, mut all) = (Self::default(), RowChanges::default());
        image.as_changes().for_each(|change| all.push(&change));
        rows.write(&all);
        rows
    }

    /// Applies deletes and then puts, like the SQL store. The cost depends on the size of the
    /// change, not on the size of the tables.
    fn write(&mut self, changes: &RowChanges) {
        for topic in &changes.deleted_partitions {
            let range = (*topic, PartitionId(0))..=(*topic, PartitionId(u32::MAX));
            let keys: Vec<_> = self.partitions.range(range).map(|(key, _)| *key).collect();
            for key in keys {
                self.partitions.remove(&key);
            }
        }
        for id in &changes.deleted_topics {
            self.drop_topic(*id);
        }
        for id in &changes.deleted_brokers {
            self.brokers.remove(id);
        }
        for key in &changes.deleted_dedup {
            self.dedup.remove(key);
        }
        for topic in changes.topics.values() {
            self.drop_topic(topic.id);
            self.names.insert(topic.name.clone(), topic.id);
            self.topics.insert(topic.id, Arc::clone(topic));
        }
        self.partitions.extend(changes.partitions.clone());
        self.brokers.extend(changes.brokers.clone());
        self.dedup.extend(changes.dedup.clone());
        set(&mut self.properties, &changes.properties);
        set(&mut self.groups, &changes.groups);
        set(&mut self.events, &changes.events);
    }

    fn drop_topic(&mut self, id: TopicId) {
        if let Some(topic) = self.topics.remove(&id) {
            self.names.remove(&topic.name);
        }
    }

    /// Fails if these changes would result in two topics with the same name.
    fn check_names(&self, changes: &RowChanges) -> Result<(), StoreError> {
        let stays =
            |id: &TopicId| !changes.deleted_topics.contains(id) && !changes.topics.contains_key(id);
        let mut written = BTreeSet::new();
        let twice = changes.topics.values().find(|topic| {
            !written.insert(&topic.name) || self.names.get(&topic.name).is_some_and(stays)
        });
        twice.map_or(Ok(()), |topic| {
            Err(StoreError::Poison(format!(
                "duplicate topic name {}",
                topic.name
            )))
        })
    }

    fn hash(&self, at: &Checkpoint) -> StateHash {
        let settings = Settings {
            feature_level: at.feature_level,
            log_time: at.log_time,
        };
        let rows = std::iter::once(Row::Settings(&settings))
            .chain(self.topics.values().map(|row| Row::Topic(row)))
            .chain(self.partitions.values().map(|row| Row::Partition(row)))
            .chain(self.brokers.values().map(|row| Row::Broker(row)))
            .chain(self.dedup.values().map(|row| Row::Dedup(row)))
            .chain(self.properties.values().map(|row| Row::Property(row)))
            .chain(self.groups.values().map(|row| Row::Group(row)))
            .chain(self.events.values().map(|row| Row::Event(row)));
        rows.map(|row| row_hash(row, at.feature_level)).sum()
    }
}

/// Writes each row, or deletes it if its value is `None`.
fn set<K: Clone + Ord, R: Clone>(table: &mut BTreeMap<K, R>, rows: &BTreeMap<K, Option<R>>) {
    for (key, row) in rows {
        match row {
            Some(row) => table.insert(key.clone(), row.clone()),
            None => table.remove(key),
        };
    }
}
