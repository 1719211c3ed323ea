//! Stores jobs as properties, whose values are protobuf messages in hex. A job has the rows `ID`,
//! `ID/pending/PAGE` and `ID/running/TOPIC/PARTITION`, so a snapshot lists it before its moves.

use std::sync::Arc;

use prost::Message;

use super::{
    CheckKind, Goal, GoalKind, JobEdit, JobSpec, JobState, Jobs, Limits, Move, MoveJob, Progress,
    Slot,
};
use crate::rows::changes::Change;
use crate::rows::ids::{JobId, PartitionId, TopicId};
use crate::rows::kafka::MalformedRow;
use crate::rows::partition::PartitionKey;
use crate::rows::property::Property;
use crate::rows::scope::Scope;
use crate::rows::wire::{
    DecodeError, Wire, from_hex, message, to_hex, wire_choice, wire_list, wire_struct,
};

impl Jobs {
    /// Returns the jobs after these changes. Rows of other scopes are ignored.
    pub(crate) fn updated(&self, changes: &[Change]) -> Result<Self, MalformedRow> {
        let mut jobs = self.clone();
        for change in changes {
            let (scope, name, value) = match change {
                Change::PutProperty(row) => (&row.scope, &row.name, Some(row.value.as_str())),
                Change::DeleteProperty(key) => (&key.scope, &key.name, None),
                _ => continue,
            };
            if *scope == Scope::MoveJobs && jobs.set(name, value).is_none() {
                return Err(MalformedRow(scope.key(name)));
            }
        }
        Ok(jobs)
    }

    /// Writes or deletes a row. Returns `None` if it is malformed.
    fn set(&mut self, name: &str, value: Option<&str>) -> Option<()> {
        let (id, part) = name.split_once('/').unwrap_or((name, ""));
        let id = JobId(id.parse().ok()?);
        if part.is_empty() {
            let old = self.0.remove(&id);
            if let Some(value) = value {
                let mut job = parse::<MoveJob>(value).filter(|job| job.id == id)?;
                if let Some(old) = old.map(Arc::unwrap_or_clone) {
                    (job.pages, job.running) = (old.pages, old.running);
                }
                self.0.insert(id, Arc::new(job));
            }
            return Some(());
        }
        let job = Arc::make_mut(self.0.get_mut(&id)?);
        if let Some(page) = part.strip_prefix("pending/") {
            let page: u32 = page.parse().ok()?;
            match value {
                Some(value) => job.pages.insert(page, parse::<Page>(value)?.moves),
                None => job.pages.remove(&page),
            };
        } else {
            let (topic, number) = part.strip_prefix("running/")?.split_once('/')?;
            let topic = TopicId(topic.parse().ok()?);
            let key = (topic, PartitionId(number.parse().ok()?));
            match value {
                Some(value) => job.running.insert(key, parse::<Arc<Move>>(value)?),
                None => job.running.remove(&key),
            };
        }
        Some(())
    }
}

impl MoveJob {
    /// Returns the job without its moves, or `None` if the row is one of those.
    pub(crate) fn from_header(row: &Property) -> Option<Self> {
        (!row.name.contains('/')).then(|| parse(&row.value))?
    }

    pub(super) fn header_row(&self) -> Change {
        row(&self.id.to_string(), Some(self))
    }

    pub(super) fn page_row(&self, page: u32) -> Change {
        page_row(self.id, page, self.pages.get(&page).cloned())
    }

    pub(super) fn running_row(&self, key: PartitionKey) -> Change {
        let name = format!("{}/running/{}/{}", self.id, key.0, key.1);
        row(&name, self.running.get(&key))
    }
}

struct Page {
    moves: Arc<Vec<Move>>,
}

pub(crate) fn page_row(id: JobId, page: u32, moves: Option<Arc<Vec<Move>>>) -> Change {
    let moves = moves.map(|moves| Page { moves });
    row(&format!("{id}/pending/{page}"), moves.as_ref())
}

pub(crate) fn row<T: Wire<Message: Message>>(name: &str, value: Option<&T>) -> Change {
    match value.map(|it| it.to_message().encode_to_vec()) {
        Some(bytes) => Change::put(Scope::MoveJobs, name, to_hex(&bytes)),
        None => Change::DeleteProperty(Scope::MoveJobs.key(name)),
    }
}

fn parse<T: Wire<Message: Message + Default>>(value: &str) -> Option<T> {
    let bytes = from_hex(value)?;
    T::from_message(Message::decode(bytes.as_slice()).ok()?).ok()
}

wire_struct! {
    MoveJob = MoveJob { id, revision, state, is_loading, is_stale, created_at, updated_at }
    required { spec, progress } omitted { pages, running }
}
wire_struct! {
    JobSpec = JobSpec { submission, owner, throttle, accepted, accepts_lower_min_isr }
    required { goal, limits }
}
wire_struct! { Goal = JobGoal { kind, brokers, replication_factor, topics, excluded_topics, digest } }
wire_struct! { Limits = JobLimits { wave_size, per_broker, max_disk_percent } }
wire_struct! {
    Progress = JobProgress {
        completed, rejected, skipped, fruitless_plans, failures, warnings, error, grown,
        avoided, completed_bytes, active_at, is_throttled, lacks_sizes, exhausted_plans,
    }
}
wire_struct! {
    JobEdit = JobEdit {
        id, revision, spec, state, is_loading, progress, take, discard, append, settle, run,
    }
}
wire_struct! { Move = Move { from, to, reverts, not_before } required { partition } }
wire_struct! { Page = MovePage { moves } }
wire_struct! { Slot = MoveSlot { page, position } }
wire_choice! {
    "job state": JobState {
        Running = 0, Paused = 1, Cancelling = 2, Completed = 3, Cancelled = 4, Failed = 5,
    }
}
wire_choice! {
    "goal": GoalKind {
        Drain = 0, Rebalance = 1, ReplicationFactor = 2, RebalanceLeaders = 3, Demote = 4, File = 5,
    }
}
wire_choice! {
    "check": CheckKind {
        FewerRacks = 0, MixedRacks = 1, UnknownSizes = 2, UnknownFreeSpace = 3, FullerDisk = 4,
        DiskLimit = 5, FewerReplicas = 6, Throttle = 7,
    }
}
wire_list!(CheckKind);
wire_list!(Move);
wire_list!(PartitionKey);
wire_list!(Slot);
wire_list!(String);
wire_list!(TopicId);

impl Wire for PartitionKey {
    type Message = message::PartitionKey;

    fn to_message(&self) -> Self::Message {
        message::PartitionKey {
            topic_id: self.0.to_message(),
            partition_id: self.1.to_message(),
        }
    }

    fn from_message(key: Self::Message) -> Result<Self, DecodeError> {
        let topic = TopicId::from_message(key.topic_id)?;
        Ok((topic, PartitionId(key.partition_id)))
    }
}
