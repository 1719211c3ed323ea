//! The audit lines in a node's log: one for each kind of action in an entry, or as many as it takes
//! to name every topic.

use std::collections::BTreeMap;
use std::fmt;

use super::actions::{Action, EntryActions, Names, sentence};
use crate::rows::events::{EventKind, EventSubject};
use crate::rows::ids::LogIndex;
use crate::rows::kafka::ElectionCounts;
use crate::rows::names::Principal;

/// Its `Display` output is a single line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Line {
    pub index: LogIndex,
    /// The sender of the request. Unlike the other names, it may contain spaces and quotes.
    pub account: Principal,
    pub kind: EventKind,
    /// The number of partitions that were deleted or changed.
    pub partitions: usize,
    names: Names,
    /// How the leaders of unclean elections were chosen, if the cluster records that.
    elections: Option<ElectionCounts>,
}

/// Whether an action has a line. Topics can be created by the thousand each second, and what
/// `RECORD_EVENT` records is logged where it happens. An outage follows from a line on a broker.
pub fn is_logged(action: &Action) -> bool {
    action.kind != EventKind::TopicCreated && action.kind.wording().is_some()
}

/// Returns the lines of an entry, in the order of their kinds.
pub fn lines(entry: &EntryActions) -> Vec<Line> {
    let mut by_kind = BTreeMap::<EventKind, Vec<Line>>::new();
    for action in entry.actions.iter().filter(|action| is_logged(action)) {
        let lines = by_kind.entry(action.kind).or_default();
        let is_on_topic = matches!(action.subject, EventSubject::Topic(_));
        match lines.last_mut() {
            Some(line) if !is_on_topic || line.names.has_room_for(&action.names) => {
                line.add(action);
            }
            _ => lines.push_mut(Line::new(entry, action.kind)).add(action),
        }
    }
    by_kind.into_values().flatten().collect()
}

impl Line {
    fn new(entry: &EntryActions, kind: EventKind) -> Self {
        Self {
            index: entry.index,
            account: entry.sender.clone(),
            kind,
            partitions: 0,
            names: Names::default(),
            elections: None,
        }
    }

    fn add(&mut self, action: &Action) {
        self.partitions = match action.subject {
            // Brokers share partitions, so each of their actions has the entry's total.
            EventSubject::Scope(_) => action.partitions,
            _ => self.partitions + action.partitions,
        };
        let has_detail = matches!(
            action.kind,
            EventKind::BrokerQuarantined | EventKind::DirectoryFailed
        );
        if has_detail && !action.evidence.is_empty() {
            let (broker, detail) = (action.names.first(), &action.evidence);
            self.names.push(|| format!("{broker}: {detail:?}"));
        } else {
            self.names.append(&action.names);
        }
        if let Some(coverage) = action.coverage {
            let counts = self.elections.get_or_insert_default();
            counts.add(coverage, action.partitions as u64);
        }
    }
}

impl fmt::Display for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&sentence(self.kind, &self.names))?;
        self.elections
            .map_or(Ok(()), |counts| write!(f, "; {counts}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::quarantine::Stage;
    use crate::tests::fixtures::{
        Cluster, assigned, by_name, cordon, create, create_topic, delete, register, registration,
        unclean_topic,
    };
    use crate::{
        Batch, BrokerId, Command, DeleteTopic, Envelope, Fingerprint, Idempotency, IdempotencyKey,
        Operation, RegisterBroker, SetQuarantine, Transaction, UnregisterBroker,
    };

    /// Applies the entry, and returns each line with its number of partitions.
    fn lines_of(cluster: &mut Cluster, envelope: &Envelope) -> Vec<String> {
        let lines = lines(&cluster.apply(envelope).actions);
        let text = |line: &Line| format!("{line} [{}]", line.partitions);
        lines.iter().map(text).collect()
    }

    #[track_caller]
    fn check(cluster: &mut Cluster, command: Command, expected: &[&str]) {
        let envelope = cluster.envelope(command);
        assert_eq!(lines_of(cluster, &envelope), expected);
    }

    fn deletion(name: &str) -> Operation {
        let topic = by_name(name);
        Operation::DeleteTopic(DeleteTopic::new(topic))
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
        let demote = Command::DemoteBroker(crate::DemoteBroker {
            broker_id: BrokerId(2),
        });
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
        use crate::tests::kafka::{confirm, enable, recover, set_voters};
        let cluster = &mut Cluster::new();
        let enabled = [
            "changed config min.insync.replicas of brokers/default from the default to \"2\" [0]",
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
        let cluster = &mut crate::tests::kafka::serving(0);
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
