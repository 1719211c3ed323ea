//! Tests for the per-account limits on idempotency records and the reserve for administrators.

use dmq_ids::Rng;

use super::fixtures::{Cluster, assigned, by_name, delete, register};
use crate::RejectionCode::TooManyRequests;
use crate::rows::dedup::{DEDUP_ENTRIES_MAX, DEDUP_OPERATIONS_MAX, DEDUP_RETENTION_MS};
use crate::{
    Batch, Command, DeleteTopic, FeatureLevel, Fingerprint, Idempotency, KeyedWrite, LogTime, Noop,
    OPERATIONS_MAX, Operation, Principal, Rejection,
};

/// An account name, and whether it is an administrator.
type Sender<'a> = (&'a str, bool);

const WRITER: Sender<'static> = ("writer", false);
const OTHER: Sender<'static> = ("other", false);
const ADMIN: Sender<'static> = ("admin", true);
/// The capacity of the table with a small state budget.
const CAPACITY: u64 = 8 << 20;

fn no_ops(count: usize) -> Command {
    let topic = by_name("missing");
    let operations = vec![Operation::DeleteTopic(DeleteTopic::new(topic)); count];
    Command::Batch(Batch { operations })
}

fn with_little_memory() -> Cluster {
    let mut cluster = Cluster::new();
    cluster.state_budget = Some(1);
    cluster
}

/// Sends a command with a new key.
fn send(cluster: &mut Cluster, sender: Sender<'_>, command: &Command) -> Result<(), Rejection> {
    let mut envelope = cluster.envelope(command.clone());
    envelope.principal = Principal::parse(sender.0).unwrap();
    envelope.is_admin = sender.1;
    envelope.idempotency = Some(Idempotency {
        key: cluster.image.index().to_string().parse().unwrap(),
        fingerprint: Fingerprint(1),
    });
    cluster.apply(&envelope).outcome.map(drop)
}

/// Sends a command every millisecond until it is rejected, and returns how many were accepted.
fn flood(cluster: &mut Cluster, sender: Sender<'_>, command: &Command) -> usize {
    for accepted in 0..=DEDUP_ENTRIES_MAX {
        cluster.log_time += 1;
        if let Err(rejection) = send(cluster, sender, command) {
            assert_eq!(rejection.code, TooManyRequests);
            return accepted;
        }
    }
    panic!("{sender:?} was never rejected");
}

/// Asserts that the write is rejected one millisecond before the reported wait ends, and accepted
/// when it ends.
fn assert_exact_wait(cluster: &mut Cluster, sender: Sender<'_>, command: &Command) {
    let principal = Principal::parse(sender.0).unwrap();
    let write = KeyedWrite::new(&principal, sender.1, command, cluster.state_budget);
    let wait_ms = write.wait_ms(&cluster.image, LogTime(cluster.log_time));
    assert!((1..=DEDUP_RETENTION_MS).contains(&wait_ms), "{wait_ms}");
    cluster.log_time += wait_ms - 1;
    send(cluster, sender, command).unwrap_err();
    cluster.log_time += 1;
    send(cluster, sender, command).unwrap();
}

#[test]
fn key_limit_of_one_account_does_not_affect_others() {
    let (mut cluster, noop) = (Cluster::new(), Command::Noop(Noop));
    assert_eq!(flood(&mut cluster, WRITER, &noop), DEDUP_ENTRIES_MAX);
    send(&mut cluster, OTHER, &noop).unwrap();
    send(&mut cluster, ADMIN, &noop).unwrap();
    assert_exact_wait(&mut cluster, WRITER, &noop);
}

#[test]
fn operation_limit_of_one_account_does_not_affect_others() {
    let (mut cluster, batch) = (Cluster::new(), no_ops(OPERATIONS_MAX));
    // These records expire first, and there are more of them than one entry normally removes.
    for _ in 0..200 {
        send(&mut cluster, OTHER, &no_ops(1)).unwrap();
    }
    let accepted = flood(&mut cluster, WRITER, &batch);
    assert_eq!(accepted, DEDUP_OPERATIONS_MAX / OPERATIONS_MAX);
    send(&mut cluster, OTHER, &batch).unwrap();
    send(&mut cluster, ADMIN, &batch).unwrap();
    assert_exact_wait(&mut cluster, WRITER, &batch);
}

#[test]
fn limits_are_shared_by_all_accounts_below_level_6() {
    let mut cluster = Cluster::at_level(FeatureLevel(5));
    cluster.state_budget = Some(1);
    let batch = no_ops(OPERATIONS_MAX);
    assert_eq!(flood(&mut cluster, WRITER, &batch), 250);
    let rejection = send(&mut cluster, ADMIN, &batch).unwrap_err();
    let rule = "limit of 250000 idempotent batch operations per 5 minutes";
    assert!(rejection.message.ends_with(rule), "{rejection}");
    cluster.log_time += DEDUP_RETENTION_MS;
    send(&mut cluster, ADMIN, &batch).unwrap();
}

#[test]
fn admin_can_still_write_when_many_accounts_flood_the_table() {
    let (mut cluster, batch) = (with_little_memory(), no_ops(OPERATIONS_MAX));
    let accepted: Vec<usize> = (0..12)
        .map(|number| format!("writer-{number}"))
        .map(|name| flood(&mut cluster, (name.as_str(), false), &batch))
        .collect();
    assert!(
        accepted[0] > accepted[1] && accepted[1] > 0 && accepted[11] == 0,
        "{accepted:?}"
    );
    assert!(flood(&mut cluster, ADMIN, &batch) > 0);
    assert!(cluster.image.dedup_bytes() < CAPACITY);
    cluster.expect(batch);
}

#[test]
fn admin_is_accepted_even_if_a_flooding_client_has_the_same_name() {
    let (mut cluster, batch) = (with_little_memory(), no_ops(OPERATIONS_MAX));
    flood(&mut cluster, ("anonymous", false), &batch);
    send(&mut cluster, ("anonymous", true), &batch).unwrap();
}

#[test]
fn flooding_admin_leaves_room_for_other_accounts() {
    let (mut cluster, batch) = (with_little_memory(), no_ops(OPERATIONS_MAX));
    flood(&mut cluster, ADMIN, &batch);
    send(&mut cluster, WRITER, &batch).unwrap();
}

#[test]
fn reported_retry_delay_is_exact_after_random_traffic() {
    for seed in 0..6 {
        let (mut cluster, mut rng) = (with_little_memory(), Rng::new(seed));
        let senders = [WRITER, OTHER, ADMIN];
        for _ in 0..60 {
            cluster.log_time += rng.between(0, 10_000);
            let (sender, command) = (senders[rng.below(3)], no_ops(rng.below(OPERATIONS_MAX)));
            drop(send(&mut cluster, sender, &command));
        }
        let (sender, batch) = (senders[rng.below(3)], no_ops(OPERATIONS_MAX));
        flood(&mut cluster, sender, &batch);
        assert_exact_wait(&mut cluster, sender, &batch);
        cluster.log_time += DEDUP_RETENTION_MS;
        for _ in 0..3 {
            cluster.expect(Command::Noop(Noop));
        }
        assert_eq!(cluster.image.dedup_bytes(), 0, "seed {seed}");
    }
}

#[test]
fn account_at_its_limit_can_update_isr_register_and_delete() {
    let mut cluster = Cluster::with_brokers(2);
    cluster.expect(assigned("orders", &[&[1, 2]]));
    cluster.state_budget = Some(1);
    flood(&mut cluster, WRITER, &Command::Noop(Noop));
    let shrink = Command::UpdatePartition(cluster.isr_proposal("orders", 0, &[1]));
    send(&mut cluster, WRITER, &shrink).unwrap();
    assert_eq!(cluster.partition("orders", 0).isr.len(), 1);
    send(&mut cluster, WRITER, &register(1)).unwrap();
    send(&mut cluster, WRITER, &delete("orders")).unwrap();
}

#[test]
fn isr_updates_are_never_rejected_and_leave_room_for_other_writes() {
    let mut cluster = Cluster::with_brokers(2);
    cluster.expect(assigned("orders", &[&[1, 2]]));
    cluster.state_budget = Some(1);
    let report = Operation::UpdatePartition(cluster.isr_proposal("orders", 0, &[1, 2]));
    let operations = vec![report; OPERATIONS_MAX];
    let reports = Command::Batch(Batch { operations });
    for _ in 0..50 {
        send(&mut cluster, WRITER, &reports).unwrap();
    }
    assert!(cluster.image.counts().dedup_entries < 50);
    send(&mut cluster, WRITER, &Command::Noop(Noop)).unwrap();
}

#[test]
fn record_size_does_not_depend_on_the_wording_of_a_rejection() {
    let mut cluster = Cluster::new();
    cluster.keyed("k", 1, delete("missing"));
    let record = cluster.image.dedup_entries().next().unwrap();
    let mut reworded = crate::DedupEntry::clone(record);
    reworded.outcome.as_mut().unwrap_err().message = "x".repeat(100);
    assert_eq!(
        crate::rows::size::record(&reworded),
        crate::rows::size::record(record)
    );
}
