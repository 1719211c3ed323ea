//! Audit events for the node's log: topic deletions, broker lifecycle changes, cordons, unclean
//! elections and changes to how Kafka is served and to its ACLs, credentials and quotas.
//!
//! Events are derived from the rows that an entry wrote. They therefore cover batches and
//! transactions, and rejected or deduplicated requests produce none.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;

use crate::broker::Broker;
use crate::changes::Change;
use crate::command::{Command, Operation};
use crate::ids::{BrokerId, JobId, LogIndex};
use crate::image::Image;
use crate::kafka::lost_offsets::LOST_OFFSETS;
use crate::kafka::voters::{self, ID_BASE, VOTERS};
use crate::kafka::{Acl, ElectionCounts, Quota, QuotaKey, ScramUser, Voter};
use crate::names::Principal;
use crate::partition::Partition;
use crate::quarantine::Stage;
use crate::scope::Scope;

/// The maximum number of subjects that an event lists by name. The rest are only counted.
const NAMED_MAX: usize = 10;

/// One action performed by a log entry. Its `Display` output is a single line, in which names
/// are either validated or quoted and escaped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    pub index: LogIndex,
    /// The sender of the request. Unlike the other names, it may contain spaces and quotes.
    pub account: Principal,
    pub action: Action,
    /// The number of partitions that were deleted, changed or had an unclean election.
    pub partitions: usize,
    /// The names of the first few affected topics, brokers or partitions.
    named: Vec<String>,
    /// The total number of subjects, including those not in `named`.
    count: usize,
    /// How the leaders of unclean elections were chosen, if the cluster records that.
    elections: Option<ElectionCounts>,
}

/// The kind of an event. An entry's events are sorted in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Action {
    TopicDeleted,
    /// A new broker instance registered.
    BrokerRegistered,
    /// A running broker changed its addresses, rack or features.
    BrokerUpdated,
    /// A broker started a controlled shutdown.
    BrokerShuttingDown,
    BrokerFenced,
    BrokerUnfenced,
    BrokerUnregistered,
    BrokerCordoned,
    BrokerDemoted,
    BrokerUncordoned,
    BrokerQuarantined,
    BrokerOnProbation,
    BrokerReleased,
    /// A replica that may be missing committed records became leader.
    UncleanElection,
    KafkaEnabled,
    KafkaVotersSet,
    KafkaFeatureSet,
    /// An administrator accepted the loss of records that Kafka brokers may have read.
    KafkaRecoveryConfirmed,
    AclDeleted,
    AclCreated,
    CredentialDeleted,
    CredentialSet,
    QuotaRemoved,
    QuotaSet,
    /// A move job was submitted, or got another state or spec.
    MoveJobSet,
}

/// Whether the command can produce events. The most frequent commands cannot, so the caller does
/// not need to keep the previous image for them.
pub fn may_have_events(command: &Command) -> bool {
    let is_routine = |operation: &Operation| {
        matches!(
            operation,
            Operation::CreateTopic(_) | Operation::UpdatePartition(_)
        )
    };
    match command {
        Command::CreateTopic(_) | Command::UpdatePartition(_) | Command::Noop(_) => false,
        Command::Batch(batch) => !batch.operations.iter().all(is_routine),
        _ => true,
    }
}

/// Returns the events for the entry whose `rows` turned `before` into `after`, at most one per
/// action.
pub fn events(before: &Image, after: &Image, account: &Principal, rows: &[Change]) -> Vec<Event> {
    let mut events = BTreeMap::<Action, Event>::new();
    let mut add = |action: Action, partitions: usize, name: &dyn Fn() -> String| {
        let event = events.entry(action).or_insert_with(|| Event {
            index: after.index(),
            account: account.clone(),
            action,
            partitions: 0,
            named: Vec::new(),
            count: 0,
            elections: election_counts(action, before, after),
        });
        event.add(partitions, name);
    };
    let is_partition = |row: &&Change| matches!(row, Change::PutPartition(_));
    let changed = rows.iter().filter(is_partition).count();
    let has_unclean = after.unclean_elections() > before.unclean_elections();
    // A batch may create or grow a topic before it deletes it.
    let mut written = BTreeMap::new();
    for row in rows {
        match row {
            Change::PutTopic(topic) => {
                written.insert(topic.id, topic);
            }
            Change::DeleteTopic(id) => {
                if let Some(topic) = written.remove(id).or_else(|| before.topic_by_id(*id)) {
                    let partitions = topic.partition_count as usize;
                    add(Action::TopicDeleted, partitions, &|| topic.name.to_string());
                }
            }
            Change::PutBroker(new) => {
                if let Some(action) = broker_action(before, new) {
                    add(action, changed, &|| broker_name(action, new));
                }
            }
            Change::DeleteBroker(id) => {
                add(Action::BrokerUnregistered, changed, &|| id.to_string());
            }
            Change::PutPartition(new) if has_unclean && is_unclean(before, new) => {
                add(Action::UncleanElection, 1, &|| partition_name(before, new));
            }
            _ => {
                let subject = security_subject(row)
                    .or_else(|| cordon_subject(before, after, row))
                    .or_else(|| job_subject(before, after, row));
                if let Some((action, name)) = subject {
                    add(action, 0, &|| name.clone());
                } else if let Some((action, names)) = kafka_subjects(before, row) {
                    for name in names {
                        add(action, 0, &|| name.clone());
                    }
                }
            }
        }
    }
    events.into_values().collect()
}

/// Returns the action and its subject if the row is a job that has done more than make progress.
fn job_subject(before: &Image, after: &Image, change: &Change) -> Option<(Action, String)> {
    let id = match change {
        Change::PutProperty(row) if row.scope == Scope::MoveJobs => JobId(row.name.parse().ok()?),
        _ => return None,
    };
    let [old, new] = [before, after].map(|it| it.jobs().get(id));
    let [old, new] = [old, new].map(|job| job.map(|it| (&it.spec, it.state, it.is_stale)));
    let (spec, state, _) = new.filter(|_| new != old)?;
    let (kind, owner, state) = (spec.goal.kind, spec.owner.as_str(), state.as_str());
    let throttle = spec.throttle.map(|rate| format!(", {rate} bytes/s"));
    let throttle = throttle.unwrap_or_default();
    let name = format!("{id} ({kind:?} by {owner:?}{throttle}) to {state}");
    Some((Action::MoveJobSet, name))
}

/// Returns the action and its subject if the row is an ACL, a credential or a quota.
fn security_subject(change: &Change) -> Option<(Action, String)> {
    let acl = |scope: &Scope, name: &str| Acl::from_key(scope, name).map(|it| it.to_string());
    let user =
        |scope: &Scope, name: &str| ScramUser::from_key(scope, name).map(|it| it.to_string());
    Some(match change {
        Change::PutProperty(row) => match row.scope {
            Scope::Acls => (Action::AclCreated, acl(&row.scope, &row.name)?),
            Scope::ScramCredentials => (Action::CredentialSet, user(&row.scope, &row.name)?),
            _ => {
                let Quota { key, value } = Quota::from_property(row)?;
                (Action::QuotaSet, format!("{key} to {value}"))
            }
        },
        Change::DeleteProperty(key) => match key.scope {
            Scope::Acls => (Action::AclDeleted, acl(&key.scope, &key.name)?),
            Scope::ScramCredentials => (Action::CredentialDeleted, user(&key.scope, &key.name)?),
            _ => {
                let quota = QuotaKey::from_key(&key.scope, &key.name)?;
                (Action::QuotaRemoved, quota.to_string())
            }
        },
        _ => return None,
    })
}

/// Returns the action and its subjects if the row belongs to the Kafka state.
fn kafka_subjects(before: &Image, change: &Change) -> Option<(Action, Vec<String>)> {
    let voter = |(id, voter): &(i32, Voter)| format!("{id} at {}:{}", voter.host, voter.port);
    let range = |lost: &Range<u64>| format!("{} to {}", lost.start, lost.end.saturating_sub(1));
    Some(match change {
        Change::PutProperty(row) if row.scope == Scope::KafkaFeatures => {
            let name = format!("{}={}", row.name, row.value);
            (Action::KafkaFeatureSet, vec![name])
        }
        Change::DeleteProperty(key) if key.scope == Scope::KafkaFeatures => {
            (Action::KafkaFeatureSet, vec![format!("{}=0", key.name)])
        }
        Change::PutProperty(row) if row.scope == Scope::Kafka && row.name == ID_BASE => {
            (Action::KafkaEnabled, vec![row.value.clone()])
        }
        Change::PutProperty(row) if row.scope == Scope::Kafka && row.name == VOTERS => {
            let names = voters::parse(&row.value)?.iter().map(voter).collect();
            (Action::KafkaVotersSet, names)
        }
        Change::DeleteProperty(key) if key.scope == Scope::Kafka && key.name == LOST_OFFSETS => {
            let names = before.lost_offsets().iter().map(range).collect();
            (Action::KafkaRecoveryConfirmed, names)
        }
        _ => return None,
    })
}

fn cordon_subject(before: &Image, after: &Image, change: &Change) -> Option<(Action, String)> {
    match change {
        Change::PutProperty(row) if row.scope == Scope::Cordons => {
            Some((Action::BrokerCordoned, row.name.clone()))
        }
        Change::PutProperty(row) if row.scope == Scope::Demotions => {
            Some((Action::BrokerDemoted, row.name.clone()))
        }
        Change::DeleteProperty(key) if matches!(key.scope, Scope::Cordons | Scope::Demotions) => {
            // Unregistering a broker also removes its cordon, but has its own event.
            let id = after.broker(BrokerId(key.name.parse().ok()?))?.id;
            let is_first = key.scope == Scope::Cordons || !before.is_cordoned(id);
            is_first.then(|| (Action::BrokerUncordoned, key.name.clone()))
        }
        _ => None,
    }
}

fn broker_action(before: &Image, new: &Broker) -> Option<Action> {
    let cause = |row: &Broker| {
        let quarantine = row.quarantine.as_ref();
        quarantine.map(|it| (it.stage, it.origin, it.reason.clone()))
    };
    Some(
        match before.broker(new.id).filter(|old| old.epoch == new.epoch) {
            None => Action::BrokerRegistered,
            Some(old) if !old.fenced && new.fenced => Action::BrokerFenced,
            Some(old) if !old.is_running() && new.is_running() => Action::BrokerUnfenced,
            Some(old) if old.is_running() && !new.is_running() => Action::BrokerShuttingDown,
            Some(old) if cause(old) != cause(new) => match new.stage() {
                Some(Stage::Quarantined) => Action::BrokerQuarantined,
                Some(Stage::Probation) => Action::BrokerOnProbation,
                None => Action::BrokerReleased,
            },
            Some(old) if old.quarantine != new.quarantine => return None,
            Some(_) => Action::BrokerUpdated,
        },
    )
}

fn broker_name(action: Action, broker: &Broker) -> String {
    if matches!(action, Action::BrokerRegistered | Action::BrokerUpdated) {
        let (id, address, epoch) = (broker.id, broker.address(), broker.epoch);
        format!("{id} at {address} with epoch {epoch}")
    } else if let Some(quarantine) = &broker.quarantine
        && action == Action::BrokerQuarantined
        && !quarantine.reason.is_empty()
    {
        format!("{}: {:?}", broker.id, quarantine.reason)
    } else {
        broker.id.to_string()
    }
}

fn election_counts(action: Action, before: &Image, after: &Image) -> Option<ElectionCounts> {
    let recorded = after.kafka().unclean_elections.as_ref();
    let recorded = recorded.filter(|_| action == Action::UncleanElection)?;
    let earlier = before.recent_unclean_elections(recorded.latest_at);
    Some(earlier.map_or(recorded.counts, |it| recorded.counts.minus(it.counts)))
}

fn is_unclean(before: &Image, new: &Partition) -> bool {
    let old = before.partition(new.topic_id, new.partition_id);
    old.is_some_and(|old| new.is_unclean_successor_of(old))
}

fn partition_name(before: &Image, partition: &Partition) -> String {
    let topic = before.topic_by_id(partition.topic_id);
    let topic = topic.map_or("", |topic| topic.name.as_str());
    let leader = partition.leader.unwrap_or_default();
    format!("{topic}:{} (leader {leader})", partition.partition_id)
}

impl Event {
    fn add(&mut self, partitions: usize, name: &dyn Fn() -> String) {
        self.partitions = match self.action {
            Action::TopicDeleted | Action::UncleanElection => self.partitions + partitions,
            // Brokers share partitions, so the caller passes the total for the entry.
            _ => partitions,
        };
        self.count += 1;
        if self.named.len() < NAMED_MAX {
            self.named.push(name());
        }
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (verb, noun) = match self.action {
            Action::TopicDeleted => ("deleted", "topic"),
            Action::BrokerRegistered => ("registered", "broker"),
            Action::BrokerUpdated => ("updated the registration of", "broker"),
            Action::BrokerShuttingDown => ("started the controlled shutdown of", "broker"),
            Action::BrokerFenced => ("fenced", "broker"),
            Action::BrokerUnfenced => ("unfenced", "broker"),
            Action::BrokerUnregistered => ("unregistered", "broker"),
            Action::BrokerCordoned => ("cordoned", "broker"),
            Action::BrokerDemoted => ("demoted", "broker"),
            Action::BrokerUncordoned => ("uncordoned", "broker"),
            Action::BrokerQuarantined => ("quarantined", "broker"),
            Action::BrokerOnProbation => ("started the probation of", "broker"),
            Action::BrokerReleased => ("released", "broker"),
            Action::UncleanElection => (
                "unclean leader election may have lost acknowledged records of",
                "partition",
            ),
            Action::KafkaEnabled => ("enabled Kafka with", "node ID base"),
            Action::KafkaVotersSet => ("advertised", "Kafka voter"),
            Action::KafkaFeatureSet => ("set", "Kafka feature"),
            Action::KafkaRecoveryConfirmed => ("confirmed the loss of", "Kafka offset range"),
            Action::AclDeleted => ("deleted", "ACL"),
            Action::AclCreated => ("created", "ACL"),
            Action::CredentialDeleted => ("deleted", "credential"),
            Action::CredentialSet => ("set", "credential"),
            Action::QuotaRemoved => ("removed", "client quota"),
            Action::QuotaSet => ("set", "client quota"),
            Action::MoveJobSet => ("set", "move job"),
        };
        let (count, named) = (self.count, self.named.join(", "));
        match count - self.named.len() {
            _ if count == 1 => write!(f, "{verb} {noun} {named}"),
            0 => write!(f, "{verb} {count} {noun}s: {named}"),
            more => write!(f, "{verb} {count} {noun}s: {named} and {more} more"),
        }?;
        self.elections
            .map_or(Ok(()), |counts| write!(f, "; {counts}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::fixtures::{
        Cluster, assigned, by_name, cordon, create, create_topic, delete, register, registration,
        unclean_topic,
    };
    use crate::{
        Batch, BrokerId, DeleteTopic, Envelope, Fingerprint, Idempotency, IdempotencyKey,
        RegisterBroker, SetQuarantine, Transaction, UnregisterBroker,
    };

    /// Applies the entry, and returns each event with its number of partitions.
    fn lines_of(cluster: &mut Cluster, envelope: &Envelope) -> Vec<String> {
        let before = cluster.image.clone();
        let rows = cluster.apply(envelope).changes.rows;
        let events = events(&before, &cluster.image, &envelope.principal, &rows);
        assert!(events.is_empty() || may_have_events(&envelope.command));
        let line = |event: &Event| format!("{event} [{}]", event.partitions);
        events.iter().map(line).collect()
    }

    #[track_caller]
    fn check(cluster: &mut Cluster, command: Command, expected: &[&str]) {
        let envelope = cluster.envelope(command);
        assert_eq!(lines_of(cluster, &envelope), expected);
    }

    fn deletion(name: &str) -> Operation {
        let topic = by_name(name);
        Operation::DeleteTopic(DeleteTopic { topic })
    }

    #[test]
    fn broker_lifecycle_emits_one_event_per_change() {
        let cluster = &mut Cluster::with_brokers(1);
        let registered = "registered broker 2 at localhost:9002 with epoch 4 [0]";
        check(cluster, register(2), &[registered]);
        check(cluster, register(2), &[]);
        let moved = Command::RegisterBroker(RegisterBroker {
            port: 1,
            ..registration(2)
        });
        let updated = "updated the registration of broker 2 at localhost:1 with epoch 4 [0]";
        check(cluster, moved, &[updated]);
        let session = cluster.session(2);
        let (fence, unfence) = (
            Command::FenceBroker(session),
            Command::UnfenceBroker(session),
        );
        check(cluster, unfence.clone(), &["unfenced broker 2 [0]"]);
        check(cluster, assigned("a", &[&[2], &[2], &[1]]), &[]);
        let shutting_down = "started the controlled shutdown of broker 2 [2]";
        check(cluster, Command::ShutDownBroker(session), &[shutting_down]);
        check(cluster, fence.clone(), &["fenced broker 2 [0]"]);
        check(cluster, fence, &[]);
        check(cluster, unfence, &["unfenced broker 2 [2]"]);
        check(cluster, cordon(2, true), &["cordoned broker 2 [0]"]);
        check(cluster, cordon(2, true), &[]);
        let demote = Command::demote(&cluster.image, BrokerId(2));
        check(cluster, demote, &["demoted broker 2 [0]"]);
        check(cluster, cordon(2, false), &["uncordoned broker 2 [0]"]);
        cluster.expect(cordon(2, true));
        let broker_id = BrokerId(2);
        let unregister = Command::UnregisterBroker(UnregisterBroker { broker_id });
        check(cluster, unregister, &["unregistered broker 2 [2]"]);
    }

    #[test]
    fn quarantine_emits_one_event_per_stage() {
        let cluster = &mut Cluster::with_brokers(2);
        cluster.expect(assigned("a", &[&[1, 2]]));
        for (stage, expected) in [
            (
                Some(Stage::Quarantined),
                "quarantined broker 1: \"why\" [1]",
            ),
            (
                Some(Stage::Probation),
                "started the probation of broker 1 [0]",
            ),
            (None, "released broker 1 [0]"),
        ] {
            let command = SetQuarantine::automatic(&cluster.broker(1), stage, "why", 0);
            check(cluster, command, &[expected]);
        }
    }

    #[test]
    fn kafka_commands_emit_events() {
        use crate::kafka::tests::{confirm, enable, recover, set_voters};
        let cluster = &mut Cluster::new();
        let enabled = [
            "enabled Kafka with node ID base 9000 [0]",
            "advertised Kafka voter 9001 at node-1:9093 [0]",
            "set 4 Kafka features: metadata.version=25, eligible.leader.replicas.version=1, \
             group.version=1, transaction.version=2 [0]",
        ];
        check(cluster, enable(), &enabled);
        let voters = "advertised 2 Kafka voters: 9002 at node-2:9093, 9003 at node-3:9093 [0]";
        check(cluster, set_voters(&[2, 3]), &[voters]);
        recover(cluster);
        let confirmed = "confirmed the loss of Kafka offset range 3 to 1099511627776 [0]";
        check(cluster, confirm(), &[confirmed]);
        check(cluster, confirm(), &[]);
    }

    #[test]
    fn acl_credential_and_quota_events_are_single_lines_without_secrets() {
        use crate::tests::security::{acl, alter_acls, alter_scram, credential, set_quota, user};
        let cluster = &mut crate::kafka::tests::serving(0);
        let acls = [acl("a\nb", "User:ann")];
        let text = r#"ACL ALLOW READ for "User:ann" from "*" on LITERAL TOPIC "a\nb" [0]"#;
        check(
            cluster,
            alter_acls(&acls, &[]),
            &[&format!("created {text}")],
        );
        check(cluster, alter_acls(&acls, &[]), &[]);
        check(
            cluster,
            alter_acls(&[], &acls),
            &[&format!("deleted {text}")],
        );
        let text = r#"credential SCRAM-SHA-256 of "ann" [0]"#;
        let upsert = alter_scram(&[credential("ann")], &[]);
        check(cluster, upsert, &[&format!("set {text}")]);
        let deletion = alter_scram(&[], &["ann"]);
        check(cluster, deletion, &[&format!("deleted {text}")]);
        let text = r#"client quota request_percentage of user "ann""#;
        let quota = |value| set_quota(user("ann"), "request_percentage", value);
        check(
            cluster,
            quota(Some("1.5")),
            &[&format!("set {text} to 1.5 [0]")],
        );
        check(cluster, quota(None), &[&format!("removed {text} [0]")]);
    }

    #[test]
    fn bulk_fencing_emits_one_event() {
        let cluster = &mut Cluster::with_brokers(12);
        cluster.expect(create("a", 30, 3));
        let all = Command::FenceBrokers(cluster.sessions(&(1..=12).collect::<Vec<_>>()));
        let line = "fenced 12 brokers: 1, 2, 3, 4, 5, 6, 7, 8, 9, 10 and 2 more [30]";
        check(cluster, all, &[line]);
    }

    #[test]
    fn topic_deletion_is_reported_for_batches_and_transactions() {
        let cluster = &mut Cluster::with_brokers(1);
        for (name, partitions) in [("a", 1), ("b", 2), ("c", 4)] {
            cluster.expect(create(name, partitions, 1));
        }
        check(cluster, delete("a"), &["deleted topic a [1]"]);
        check(cluster, delete("a"), &[]);
        let created = Operation::CreateTopic(create_topic("d", 8, 1));
        let operations = vec![deletion("a"), deletion("b"), created, deletion("d")];
        let batch = Command::Batch(Batch { operations });
        check(cluster, batch, &["deleted 2 topics: b, d [10]"]);
        let transaction = |names: &[&str]| {
            Command::Transaction(Transaction {
                then: names.iter().copied().map(deletion).collect(),
                ..Transaction::default()
            })
        };
        check(cluster, transaction(&["c", "a"]), &[]);
        check(cluster, transaction(&["c"]), &["deleted topic c [4]"]);
    }

    #[test]
    fn deduplicated_retry_emits_no_event() {
        let cluster = &mut Cluster::with_brokers(1);
        cluster.expect(create("a", 1, 1));
        let mut keyed = cluster.envelope(delete("a"));
        keyed.idempotency = Some(Idempotency {
            key: IdempotencyKey::parse("once").unwrap(),
            fingerprint: Fingerprint(1),
        });
        assert_eq!(lines_of(cluster, &keyed).len(), 1);
        cluster.expect(create("a", 1, 1));
        assert!(lines_of(cluster, &keyed).is_empty());
    }

    #[test]
    fn unclean_election_event_lists_only_affected_partitions() {
        let cluster = &mut Cluster::with_brokers(2);
        cluster.expect(unclean_topic("a", &[&[1, 2], &[1, 2]]));
        cluster.set_isr("a", 1, &[1]);
        let fence = Command::FenceBroker(cluster.session(1));
        let unclean = "unclean leader election may have lost acknowledged records of \
                       partition a:1 (leader 2) [1]";
        check(cluster, fence, &["fenced broker 1 [2]", unclean]);
    }
}
