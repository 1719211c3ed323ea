//! Finds what an entry does, from the image before it and the rows that it writes. That covers
//! batches, transactions and every front end, and a rejected or deduplicated request has no rows.

mod brokers;
mod configs;
mod jobs;
mod leaders;
mod partitions;
mod properties;
mod topics;

use std::collections::BTreeMap;

pub(super) use self::leaders::LeaderChanges;
use crate::commands::envelope::Envelope;
use crate::commands::{Command, Decision};
use crate::image::Image;
use crate::rows::changes::Change;
use crate::rows::events::{ConfigChange, EventKind, EventSubject, TopicDefinition};
use crate::rows::ids::{FeatureLevel, JobId, LogIndex, TopicId, WallTime};
use crate::rows::log_ends::Coverage;
use crate::rows::moves::MoveJob;
use crate::rows::names::Principal;
use crate::rows::topic::Topic;

/// The most items that a message lists by name. The rest are only counted.
const NAMED_MAX: usize = 10;
/// The most subjects that an event is related to, which keeps it small.
const RELATED_MAX: usize = 250;

/// One thing that an entry does to one subject.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Action {
    pub kind: EventKind,
    pub subject: EventSubject,
    /// The sender of the entry, the controller if its rules did this in consequence, or the broker
    /// that has reported it.
    pub actor: Principal,
    pub evidence: String,
    pub(super) related: Vec<EventSubject>,
    /// Set if the message of its event needs more than the other fields.
    pub(super) message: Option<String>,
    pub(crate) job: Option<JobId>,
    pub(crate) config: Option<ConfigChange>,
    pub(super) topic: Option<Box<TopicDefinition>>,
    pub(crate) names: Names,
    /// How many partitions it creates, deletes or changes.
    pub(crate) partitions: usize,
    /// How the leaders of an unclean election were chosen, if the cluster records that.
    pub(crate) coverage: Option<Coverage>,
}

/// The actions of an entry that has been applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EntryActions {
    pub index: LogIndex,
    /// It is 0 in the fences of a controller from before feature level 9.
    pub time: WallTime,
    pub sender: Principal,
    pub actions: Vec<Action>,
}

/// The items that an action affects. A name is either validated, or quoted and escaped.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Names {
    first: Vec<String>,
    count: usize,
}

impl Names {
    pub(crate) fn push(&mut self, name: impl FnOnce() -> String) {
        self.count += 1;
        if self.first.len() < NAMED_MAX {
            self.first.push(name());
        }
    }

    pub(crate) fn append(&mut self, other: &Self) {
        let room = NAMED_MAX - self.first.len();
        self.first.extend(other.first.iter().take(room).cloned());
        self.count += other.count;
    }

    /// Whether it can name all of `other` too.
    pub(crate) fn has_room_for(&self, other: &Self) -> bool {
        self.count + other.count <= NAMED_MAX
    }

    pub(crate) fn first(&self) -> &str {
        self.first.first().map_or("", String::as_str)
    }
}

/// Describes an action on these items, as in `fenced 2 brokers: 1, 2`.
pub(crate) fn sentence(kind: EventKind, names: &Names) -> String {
    let Some((verb, noun)) = kind.wording() else {
        return names.first().to_owned();
    };
    let count = names.count;
    if count == 1 {
        return format!("{verb} {noun} {}", names.first());
    }
    let listed = names.first.join(", ");
    match count - names.first.len() {
        0 => format!("{verb} {count} {noun}s: {listed}"),
        more => format!("{verb} {count} {noun}s: {listed} and {more} more"),
    }
}

impl Action {
    pub(super) fn new(kind: EventKind, subject: EventSubject, actor: Principal) -> Self {
        Self {
            kind,
            subject,
            actor,
            evidence: String::new(),
            related: Vec::new(),
            message: None,
            job: None,
            config: None,
            topic: None,
            names: Names::default(),
            partitions: 0,
            coverage: None,
        }
    }

    /// Makes it an action on the job, and on the brokers that the job drains or demotes.
    pub(super) fn relate_to(&mut self, job: &MoveJob) {
        let brokers = job.spec.goal.brokers.iter().copied().take(RELATED_MAX);
        self.related = brokers.map(EventSubject::broker).collect();
        self.job = Some(job.id);
    }

    /// Returns one action on all the topics of `actions`, which must be alike in all else.
    fn shared(actions: &[Self]) -> Option<Self> {
        let mut shared = Self {
            subject: EventSubject::Cluster,
            related: actions.iter().map(|it| it.subject.clone()).collect(),
            partitions: actions.iter().map(|it| it.partitions).sum(),
            ..actions.first()?.clone()
        };
        for action in &actions[1..] {
            shared.names.append(&action.names);
        }
        Some(shared)
    }
}

/// Collects the actions of one entry.
struct Collector<'a> {
    before: &'a Image,
    envelope: &'a Envelope,
    rows: &'a [Change],
    /// The topics that the entry has written so far. A batch may change one, and then delete it.
    topics: BTreeMap<TopicId, &'a Topic>,
    /// The controller's evidence for each subject.
    evidence: BTreeMap<&'a EventSubject, &'a str>,
    actions: Vec<Action>,
}

/// Returns the actions of an accepted command, in the order of its rows. Those on partitions come
/// last.
pub(crate) fn derive(before: &Image, envelope: &Envelope, decision: &Decision) -> Vec<Action> {
    let evidence = envelope.evidence.iter();
    let mut collector = Collector {
        before,
        envelope,
        rows: &decision.changes,
        topics: BTreeMap::new(),
        evidence: evidence.map(|it| (&it.subject, it.text.as_str())).collect(),
        actions: Vec::new(),
    };
    if let Command::RecordEvent(event) = &envelope.command {
        let is_fair = collector.is_fair();
        let action = collector.add(event.kind, event.subject.clone(), event.message.clone());
        if let EventSubject::Job(id) = event.subject
            && let Some(job) = before.jobs().get(id).filter(|_| is_fair)
        {
            action.relate_to(job);
        }
    }
    if let Some(level) = decision.feature_level {
        let name = format!("from {} to {level}", before.feature_level());
        collector.add(EventKind::FeatureLevelRaised, EventSubject::Cluster, name);
    }
    collector.collect_rows();
    collector.collect_leaders();
    collector.collect_partitions();
    collector.actions
}

impl<'a> Collector<'a> {
    fn is_fair(&self) -> bool {
        self.before.feature_level() >= FeatureLevel::FAIR_HISTORY
    }

    fn collect_rows(&mut self) {
        let is_partition = |row: &&Change| matches!(row, Change::PutPartition(_));
        let partitions = self.rows.iter().filter(is_partition).count();
        let mut properties = properties::Written::new();
        for row in self.rows {
            match row {
                Change::PutTopic(topic) => self.put_topic(topic),
                Change::DeleteTopic(id) => self.delete_topic(*id),
                Change::PutBroker(broker) => self.put_broker(broker, partitions),
                Change::DeleteBroker(id) => self.delete_broker(*id, partitions),
                Change::PutProperty(row) => self.put_property(row, &mut properties),
                Change::DeleteProperty(key) => self.delete_property(key, &mut properties),
                Change::DeleteGroup(id) => self.delete_group(id),
                Change::PutPartition(_)
                | Change::DeletePartitions(_)
                | Change::PutGroup(_)
                | Change::PutDedup(_)
                | Change::DeleteDedup(_)
                | Change::PutEvent(_)
                | Change::DeleteEvent(_) => {}
            }
        }
    }

    fn action(&self, kind: EventKind, subject: EventSubject) -> Action {
        let evidence = self.evidence.get(&subject).copied();
        Action {
            evidence: evidence.unwrap_or_default().to_owned(),
            job: match &self.envelope.command {
                Command::EditMoveJob(write) => Some(write.edit.id),
                _ => None,
            },
            ..Action::new(kind, subject, self.envelope.principal.clone())
        }
    }

    fn add(&mut self, kind: EventKind, subject: EventSubject, name: String) -> &mut Action {
        let mut action = self.action(kind, subject);
        action.names.push(|| name);
        self.actions.push_mut(action)
    }

    fn topic(&self, id: TopicId) -> Option<&'a Topic> {
        let stored = || self.before.topic_by_id(id).map(|topic| &**topic);
        self.topics.get(&id).copied().or_else(stored)
    }

    /// The groups that go with their topic have no event of their own.
    fn delete_group(&mut self, id: &str) {
        if matches!(self.envelope.command, Command::DeleteGroup(_))
            && let Some(group) = self.before.group(id)
        {
            let subject = EventSubject::Topic(group.topic.clone());
            self.add(EventKind::GroupDeleted, subject, format!("{id:?}"));
        }
    }
}
