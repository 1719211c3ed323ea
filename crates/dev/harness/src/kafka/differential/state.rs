//! The metadata that a broker would hold, and the part of it that two controllers must agree on.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Debug, Display};

use dmq_metadata::kafka::{AclOperation, PatternType, Permission, ResourceType};
use uuid::Uuid;

/// The iterations, followed by the salt and both keys.
type Credential = (i32, [Vec<u8>; 3]);

/// Kafka's resource types.
pub(super) const TOPIC: i8 = 2;
pub(super) const BROKER: i8 = 4;
pub(super) const NO_LEADER: i32 = -1;

#[derive(Clone, Debug, Default)]
pub(super) struct State {
    pub(super) brokers: BTreeMap<i32, Broker>,
    pub(super) topics: BTreeMap<String, Topic>,
    /// Keyed by resource type, resource name and config name.
    pub(super) configs: BTreeMap<(i8, String, String), String>,
    pub(super) features: BTreeMap<String, i16>,
    pub(super) acls: BTreeMap<Uuid, Acl>,
    /// By user and mechanism.
    pub(super) credentials: BTreeMap<(String, i8), Credential>,
    pub(super) quotas: BTreeMap<(Entity, String), f64>,
}

/// The name for each type of entity, or `None` for the default.
pub(super) type Entity = BTreeMap<String, Option<String>>;

/// An ACL, with Kafka's codes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Acl {
    pub(super) kind: i8,
    pub(super) name: String,
    pub(super) pattern: i8,
    pub(super) principal: String,
    pub(super) host: String,
    pub(super) operation: i8,
    pub(super) permission: i8,
}

impl Display for Acl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} {} for {} from {} on {} {} {:?}",
            Permission::from_code(self.permission).map_or("?", Permission::as_str),
            AclOperation::from_code(self.operation).map_or("?", AclOperation::as_str),
            self.principal,
            self.host,
            PatternType::from_code(self.pattern).map_or("?", PatternType::as_str),
            ResourceType::from_code(self.kind).map_or("?", ResourceType::as_str),
            self.name
        )
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Broker {
    pub(super) epoch: i64,
    pub(super) incarnation: Uuid,
    pub(super) is_fenced: bool,
    pub(super) is_shutting_down: bool,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Topic {
    pub(super) id: Uuid,
    pub(super) partitions: BTreeMap<i32, Partition>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Partition {
    pub(super) replicas: Vec<i32>,
    pub(super) isr: Vec<i32>,
    pub(super) adding: Vec<i32>,
    pub(super) removing: Vec<i32>,
    pub(super) eligible: Vec<i32>,
    pub(super) last_leader: Vec<i32>,
    pub(super) leader: i32,
    pub(super) recovery: i8,
    pub(super) leader_epoch: i32,
    pub(super) epoch: i32,
}

/// Something that is compared as a unit.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Subject {
    Features,
    Broker(i32),
    Config(i8, String, String),
    Partition(String, i32),
    Acl(String),
    Credential(String, i8),
    Quota(Entity, String),
}

/// Named values, with the most fundamental one first.
type Fields = Vec<(&'static str, String)>;

impl Subject {
    /// KRaft keeps the configs of an unregistered broker, but does not let them be changed.
    pub(super) fn survives_reset(&self) -> bool {
        matches!(self, Self::Config(BROKER, broker, _) if !broker.is_empty())
    }

    /// Returns the topic whose deletion removes the subject.
    pub(super) fn topic(&self) -> Option<&str> {
        match self {
            Self::Partition(topic, _) | Self::Config(TOPIC, topic, _) => Some(topic),
            _ => None,
        }
    }
}

impl State {
    pub(super) fn partition(&self, topic: &str, index: i32) -> Option<&Partition> {
        self.topics.get(topic)?.partitions.get(&index)
    }

    /// Returns what must be equal on both sides. `before` is the state before the last step.
    pub(super) fn facts(&self, before: &Self) -> BTreeMap<Subject, Fields> {
        let mut facts = BTreeMap::new();
        facts.insert(Subject::Features, vec![field("features", &self.features)]);
        for (id, broker) in &self.brokers {
            let old = before.brokers.get(id);
            let fields = vec![
                field("fenced", &broker.is_fenced),
                field(
                    "shutting down",
                    &(broker.is_shutting_down && !broker.is_fenced),
                ),
                field(
                    "new epoch",
                    &old.is_none_or(|old| old.epoch != broker.epoch),
                ),
            ];
            facts.insert(Subject::Broker(*id), fields);
        }
        for ((kind, resource, name), value) in &self.configs {
            let subject = Subject::Config(*kind, resource.clone(), name.clone());
            facts.insert(subject, vec![field("value", value)]);
        }
        for (name, topic) in &self.topics {
            for (index, partition) in &topic.partitions {
                let fields = partition.fields(before.partition(name, *index));
                facts.insert(Subject::Partition(name.clone(), *index), fields);
            }
        }
        for acl in self.acls.values() {
            let copies = self.acls.values().filter(|other| *other == acl).count();
            facts.insert(
                Subject::Acl(acl.to_string()),
                vec![field("copies", &copies)],
            );
        }
        for ((user, mechanism), secrets) in &self.credentials {
            let subject = Subject::Credential(user.clone(), *mechanism);
            facts.insert(subject, vec![field("credential", secrets)]);
        }
        for ((entity, name), value) in &self.quotas {
            let subject = Subject::Quota(entity.clone(), name.clone());
            facts.insert(subject, vec![field("quota", value)]);
        }
        facts
    }

    /// Returns the ACLs in an order that does not depend on their IDs.
    pub(super) fn acl_set(&self) -> BTreeSet<Acl> {
        self.acls.values().cloned().collect()
    }

    pub(super) fn metadata_version(&self) -> i16 {
        self.features.get("metadata.version").copied().unwrap_or(0)
    }

    /// Names a condition of the partition that explains a difference better than the request does.
    pub(super) fn circumstance(
        &self,
        before: &Self,
        subject: &Subject,
        field: &str,
    ) -> Option<&'static str> {
        let Subject::Partition(topic, index) = subject else {
            return None;
        };
        let (old, new) = (
            before.partition(topic, *index)?,
            self.partition(topic, *index)?,
        );
        let first = before.partition(topic, 0)?.replicas.len();
        let is_uneven = old.replicas.len() != first || new.replicas.len() != first;
        let unclean = (
            TOPIC,
            topic.clone(),
            "unclean.leader.election.enable".to_owned(),
        );
        match field {
            "eligible replicas" if is_uneven => Some("uneven replica counts"),
            "leader" if old.leader == NO_LEADER && before.configs.contains_key(&unclean) => {
                Some("offline with unclean election enabled")
            }
            _ => None,
        }
    }
}

impl Partition {
    pub(super) fn is_moving(&self) -> bool {
        !self.adding.is_empty() || !self.removing.is_empty()
    }

    /// Partition epochs are left out, because KRaft also raises them when an ISR is only reordered.
    fn fields(&self, old: Option<&Self>) -> Fields {
        let has_new_epoch = old.is_none_or(|old| old.leader_epoch < self.leader_epoch);
        vec![
            field("reassignment", &self.is_moving()),
            field("replicas", &set(&self.replicas)),
            field(
                "adding and removing",
                &(set(&self.adding), set(&self.removing)),
            ),
            field("replica order", &self.replicas),
            field("leader", &self.leader),
            field("ISR", &set(&self.isr)),
            field("eligible replicas", &set(&self.eligible)),
            field("last known leader", &self.last_leader),
            field("leader recovery", &self.recovery),
            field("new leader epoch", &has_new_epoch),
        ]
    }
}

fn field(name: &'static str, value: &dyn Debug) -> (&'static str, String) {
    (name, format!("{value:?}"))
}

fn set(ids: &[i32]) -> BTreeSet<i32> {
    ids.iter().copied().collect()
}
