//! What brokers lose if they are sent an older state than their own.

use std::collections::BTreeSet;
use std::fmt;

use dmq_metadata::kafka::{Acl, Permission};
use dmq_metadata::{AdoptedPartition, BrokerId, Image, Partition, Topic};

use crate::list;

/// The most items that a report lists of one kind.
pub(crate) const LISTED_MAX: usize = 20;

/// The differences that can destroy records, or let in someone who was locked out.
#[derive(Debug, Default)]
pub struct Losses {
    topics: Listing,
    partitions: Listing,
    /// The partitions that can lose all their records.
    emptied: Vec<String>,
    retention: Listing,
    access: Listing,
}

/// How a held broker's copy of the metadata differs from the quorum's state.
#[derive(Debug)]
pub struct BrokerCopy {
    pub end_offset: u64,
    /// The cost of confirming without this copy.
    pub losses: Losses,
    /// The partitions that are at risk unless the quorum adopts their replicas.
    pub partitions: Vec<AdoptedPartition>,
    /// The names of the partitions that are at risk even then.
    pub unprotected: Vec<String>,
}

impl BrokerCopy {
    pub(crate) fn of(newer: &Image, older: &Image, stale: &[u32]) -> Self {
        let stale: Vec<_> = stale.iter().copied().map(BrokerId).collect();
        let (mut partitions, mut unprotected) = (Vec::new(), Vec::new());
        for topic in newer.named_topics("", None) {
            for new in newer.partitions_of(topic.id) {
                let old = older.partition(topic.id, new.partition_id);
                match old.filter(|old| is_at_risk(new, old)) {
                    Some(old) if older.can_adopt_replicas(old, &stale) => {
                        partitions.extend(AdoptedPartition::of(new));
                    }
                    Some(_) => unprotected.push(format!("{}-{}", topic.name, new.partition_id)),
                    None => {}
                }
            }
        }
        Self {
            end_offset: newer.kafka_offset(),
            losses: Losses::between(newer, older),
            partitions,
            unprotected,
        }
    }
}

#[derive(Debug, Default)]
struct Listing {
    count: usize,
    first: Vec<String>,
}

impl Listing {
    fn add(&mut self, describe: impl FnOnce() -> String) {
        self.count += 1;
        if self.first.len() < LISTED_MAX {
            self.first.push(describe());
        }
    }
}

impl Losses {
    pub fn between(newer: &Image, older: &Image) -> Self {
        let mut losses = Self::default();
        for topic in newer.named_topics("", None) {
            let name = &topic.name;
            for new in newer.partitions_of(topic.id) {
                let cause = total_loss(new, older);
                let line = cause.map(|cause| format!("{name}-{}: {cause}", new.partition_id));
                losses.emptied.extend(line);
            }
            if let Some(old) = older.topic_by_id(topic.id) {
                losses.partitions(newer, older, topic);
                losses.retention((newer, topic), (older, old));
            } else if older.topic_by_name(name).is_some() {
                losses.topics.add(|| format!("{name}, which was recreated"));
            } else {
                losses.topics.add(|| name.to_string());
            }
        }
        losses.access(newer, older);
        losses
    }

    fn partitions(&mut self, newer: &Image, older: &Image, topic: &Topic) {
        for new in newer.partitions_of(topic.id) {
            let name = || format!("{}-{}", topic.name, new.partition_id);
            match older.partition(topic.id, new.partition_id) {
                None => self.partitions.add(|| format!("{} is deleted", name())),
                Some(old) if is_at_risk(new, old) => self
                    .partitions
                    .add(|| format!("{}: {} becomes {}", name(), replicas(new), replicas(old))),
                Some(_) => {}
            }
        }
    }

    /// Returns the number of changes that let someone in, and the first of them.
    pub(crate) fn restored_access(&self) -> (usize, &[String]) {
        (self.access.count, &self.access.first)
    }

    pub(crate) fn shortens_retention(&self) -> bool {
        self.retention.count > 0
    }

    fn retention(&mut self, newer: (&Image, &Topic), older: (&Image, &Topic)) {
        // A negative limit is no limit.
        let limit = |value: &str| value.parse().unwrap_or(u64::MAX);
        for name in ["retention.ms", "retention.bytes", "cleanup.policy"] {
            let new = newer.0.topic_setting(newer.1, name).unwrap_or_default();
            let old = older.0.topic_setting(older.1, name).unwrap_or_default();
            let removes_more = match name {
                "cleanup.policy" => old.split(',').any(|policy| !new.contains(policy)),
                _ => limit(old) < limit(new),
            };
            if removes_more {
                let topic = &newer.1.name;
                self.retention
                    .add(|| format!("{topic}: {name}={new} becomes {old}"));
            }
        }
    }

    fn access(&mut self, newer: &Image, older: &Image) {
        let (new, old): (BTreeSet<_>, BTreeSet<_>) =
            (newer.acls().collect(), older.acls().collect());
        let is_allowing = |acl: &Acl| acl.permission == Permission::Allow;
        for acl in old.difference(&new).filter(|acl| is_allowing(acl)) {
            self.access
                .add(|| format!("{} is allowed again", rule(acl)));
        }
        for acl in new.difference(&old).filter(|acl| !is_allowing(acl)) {
            self.access
                .add(|| format!("{} is no longer denied", rule(acl)));
        }
        for old in older.scram_credentials() {
            let (user, mechanism) = (&old.user.name, old.user.mechanism);
            if newer.scram_credential(user, mechanism).as_ref() != Some(&old) {
                let user = user.escape_debug();
                self.access
                    .add(|| format!("an old {mechanism} password of {user} works again"));
            }
        }
        for old in older.delegation_tokens() {
            let new = newer.delegation_token(&old.id);
            if new.is_none_or(|new| new.expires_at < old.expires_at) {
                self.access
                    .add(|| format!("delegation token {old} works until its old expiry"));
            }
        }
    }
}

/// Returns why the older state can cost a partition all its records, if it can.
fn total_loss(new: &Partition, older: &Image) -> Option<String> {
    let Some(old) = older.partition(new.topic_id, new.partition_id) else {
        return Some("it is deleted".to_owned());
    };
    let can_lead = |id: BrokerId| {
        old.has_committed_records(id)
            || old.last_known_leader() == Some(id)
            || older.allows_unclean(old.topic_id)
    };
    let mut candidates = old.replicas.iter().copied().filter(|id| can_lead(*id));
    let moving = new.reassignment.as_ref();
    let original = moving.map_or(&new.replicas, |moving| &moving.original);
    let empty = candidates.find(|id| !original.contains(id) && !new.has_committed_records(*id))?;
    Some(format!(
        "broker {empty} can lead, but its replica was removed"
    ))
}

/// Whether the leader or the replicas change, or a replica that lacks records could be elected.
fn is_at_risk(new: &Partition, old: &Partition) -> bool {
    let is_stale =
        |id: &BrokerId| old.has_committed_records(*id) && !new.has_committed_records(*id);
    new.leader != old.leader
        || new.replicas.iter().any(|id| !old.is_replica(*id))
        || old
            .replicas
            .iter()
            .any(|id| !new.is_replica(*id) || is_stale(id))
}

fn replicas(row: &Partition) -> String {
    let leader = row.leader.map_or("none".to_owned(), |id| id.to_string());
    let (replicas, isr) = (list(&row.replicas), list(&row.isr));
    format!("leader {leader}, replicas [{replicas}], ISR [{isr}]")
}

fn rule(acl: &Acl) -> String {
    format!(
        "{} on {} {} '{}' for {} from {}",
        acl.operation,
        acl.pattern,
        acl.resource_type,
        acl.resource_name.escape_debug(),
        acl.principal.escape_debug(),
        acl.host.escape_debug()
    )
}

/// Each line starts with a line break, so that the list can follow a heading. The alternate form
/// names every partition that can lose all its records.
impl fmt::Display for Losses {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (heading, Listing { count, first }) in [
            ("topics deleted", &self.topics),
            (
                "partitions whose leader or replicas change",
                &self.partitions,
            ),
            ("shorter retention", &self.retention),
            ("restored access", &self.access),
        ] {
            write!(f, "\n  {heading}: {count}")?;
            first
                .iter()
                .try_for_each(|item| write!(f, "\n    {item}"))?;
            if *count > first.len() {
                write!(f, "\n    and {} more", count - first.len())?;
            }
        }
        let count = self.emptied.len();
        let shown = if f.alternate() { count } else { LISTED_MAX };
        write!(f, "\n  partitions that can lose all records: {count}")?;
        for item in self.emptied.iter().take(shown) {
            write!(f, "\n    {item}")?;
        }
        if count > shown {
            write!(f, "\n    and {} more", count - shown)?;
        }
        Ok(())
    }
}
