//! Tests for batches and transactions.

use super::fixtures::{
    Cluster, assigned, by_name, configure, create_topic, edit, every_operation, reassign,
};
use crate::ConfigAction::Set;
use crate::RejectionCode::{InvalidPartitions, InvalidRequest, StaleBrokerEpoch};
use crate::Relation::{Equal, Greater, Less, NotEqual};
use crate::rows::dedup::DEDUP_OPERATIONS_MAX;
use crate::{
    Batch, BrokerId, Command, Comparison, DeleteTopic, OPERATIONS_MAX, Operation, PartitionId,
    Reply, Subject, Transaction,
};

fn batch(operations: Vec<Operation>) -> Command {
    Command::Batch(Batch { operations })
}

fn create(name: &str, partitions: u32) -> Operation {
    Operation::CreateTopic(create_topic(name, partitions, 1))
}

fn delete(name: &str) -> Operation {
    Operation::DeleteTopic(DeleteTopic::new(by_name(name)))
}

#[test]
fn rejection_aborts_a_transaction_but_not_a_batch() {
    let mut cluster = Cluster::with_brokers(3);
    let then = every_operation();
    let rejection = cluster.reject(Command::Transaction(Transaction {
        then,
        ..Transaction::default()
    }));
    assert_eq!(
        (rejection.code, rejection.field.as_deref()),
        (StaleBrokerEpoch, Some("then[2].brokerEpoch"))
    );
    let Reply::BatchDone(done) = cluster.expect(batch(every_operation())) else {
        panic!("expected a batch reply")
    };
    assert!(
        done.outcomes
            .iter()
            .map(Result::is_ok)
            .eq([true, true, false, true, true, true, true])
    );
}

#[test]
fn transaction_conditions_select_which_branch_runs() {
    let other = || by_name("other");
    let (orders, first) = (|| by_name("orders"), PartitionId(0));
    for (subject, relation, value, holds) in [
        (Subject::CreatedIndex(other()), Equal, "0", true),
        (Subject::CreatedIndex(orders()), Equal, "0", false),
        (Subject::PartitionCount(orders()), Less, "10", true),
        (Subject::PartitionCount(other()), NotEqual, "1", false),
        (
            Subject::Setting(orders(), "cleanup.policy".into()),
            Equal,
            "delete",
            true,
        ),
        (Subject::Leader(orders(), first), NotEqual, "1", false),
        (Subject::LeaderEpoch(orders(), first), Greater, "-1", true),
        (
            Subject::PartitionEpoch(orders(), first),
            Greater,
            "0",
            false,
        ),
        (Subject::BrokerEpoch(BrokerId(1)), Equal, "2", true),
    ] {
        let mut cluster = Cluster::with_brokers(1);
        cluster.expect(assigned("orders", &[&[1], &[1]]));
        let compare = vec![Comparison {
            subject,
            relation,
            value: value.to_owned(),
        }];
        let (then, otherwise) = (vec![create("yes", 1)], vec![create("no", 1)]);
        let command = Command::Transaction(Transaction {
            compare,
            then,
            otherwise,
        });
        cluster.expect(command.clone());
        let exists = |name| cluster.image.topic(&by_name(name)).is_some();
        assert_eq!(
            (exists("yes"), exists("no")),
            (holds, !holds),
            "{command:?}"
        );
    }
}

#[test]
fn oversized_batch_is_rejected_entirely() {
    let mut cluster = Cluster::with_brokers(1);
    cluster.expect_rejection(
        batch(vec![delete("a"); OPERATIONS_MAX + 1]),
        InvalidRequest,
        "operations",
    );
    cluster.expect_rejection(
        batch(vec![create("a", 6000), create("b", 4001)]),
        InvalidPartitions,
        "body",
    );
    cluster.expect(batch(vec![create("a", 6000), create("b", 4000)]));
}

#[test]
fn idempotency_records_hold_a_limited_number_of_batch_operations() {
    let mut cluster = Cluster::new();
    let full = batch(vec![delete("a"); OPERATIONS_MAX]);
    for number in 0..DEDUP_OPERATIONS_MAX / OPERATIONS_MAX + 2 {
        cluster.keyed(&format!("key-{number}"), 1, full.clone());
    }
    assert_eq!(
        cluster.image.counts().dedup_operations,
        DEDUP_OPERATIONS_MAX
    );
}

#[test]
fn deleted_and_reassigning_partitions_count_towards_batch_limit() {
    let mut cluster = Cluster::with_brokers(2);
    for name in ["a", "b"] {
        cluster.expect(assigned(name, &vec![&[1][..]; 6000]));
    }
    cluster.expect_rejection(
        batch(vec![delete("a"), delete("b")]),
        InvalidPartitions,
        "body",
    );
    for partition in 0..20 {
        cluster.expect(reassign("a", partition, &[2]));
    }
    let edits = |topic| {
        let alter = |number: usize| {
            let mut alter = configure(topic, Set, "retention.ms", &number.to_string());
            alter.edits.push(edit(Set, "min.insync.replicas", "1"));
            Operation::AlterConfigs(alter)
        };
        batch((0..OPERATIONS_MAX).map(alter).collect())
    };
    cluster.expect_rejection(edits("a"), InvalidPartitions, "body");
    let mut rows = cluster.apply(&cluster.envelope(edits("b"))).changes.rows;
    rows.retain(|row| !matches!(row, crate::Change::PutEvent(_)));
    assert_eq!(
        rows,
        [crate::Change::PutTopic(cluster.topic("b"))],
        "the topic row should be written only once"
    );
}
