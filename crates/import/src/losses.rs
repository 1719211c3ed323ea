//! What brokers lose if they are sent an older state than their own.

use std::collections::BTreeSet;
use std::fmt;

use dmq_metadata::kafka::{Acl, Permission};
use dmq_metadata::{BrokerId, Image, Partition, Topic};

use crate::list;

/// The most items that a report lists of one kind.
pub(crate) const LISTED_MAX: usize = 20;

/// The differences that can destroy records, or let in someone who was locked out.
#[derive(Debug, Default)]
pub struct Losses {
    topics: Listing,
    partitions: Listing,
    retention: Listing,
    access: Listing,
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
        for topic in newer.topics_by_name(None) {
            let name = &topic.name;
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
    }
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

/// Each line starts with a line break, so that the list can follow a heading.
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
        Ok(())
    }
}
