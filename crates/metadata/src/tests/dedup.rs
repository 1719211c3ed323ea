//! Tests for request deduplication and log time.

use super::fixtures::{Cluster, create, delete, register};
use crate::RejectionCode::{IdempotencyKeyReused, TooManyRequests, TopicAlreadyExists};
use crate::rows::dedup::{DEDUP_ENTRIES_MAX, DEDUP_RETENTION_MS};
use crate::{Change, Command, LogTime, Principal};

#[test]
fn retry_returns_original_response_without_reexecuting() {
    let mut cluster = Cluster::with_brokers(1);
    let first = cluster.keyed("k", 1, create("orders", 1, 1));
    let index = cluster.image.index();
    let again = cluster.keyed("k", 1, create("orders", 1, 1));
    assert_eq!(again.outcome, first.outcome);
    assert_eq!(
        (first.duplicate_of, again.duplicate_of),
        (None, Some(index))
    );
    assert_eq!(again.changes.rows, []);
    cluster.expect(delete("orders"));
    assert_eq!(
        cluster.keyed("k", 1, create("orders", 1, 1)).outcome,
        first.outcome
    );
    assert_eq!(
        cluster.image.counts().topics,
        0,
        "the retry should not recreate the topic"
    );
}

#[test]
fn rejections_are_also_recorded() {
    let mut cluster = Cluster::with_brokers(1);
    cluster.expect(create("orders", 1, 1));
    let code = |applied: crate::Applied| applied.outcome.unwrap_err().code;
    assert_eq!(
        code(cluster.keyed("k", 1, create("orders", 1, 1))),
        TopicAlreadyExists
    );
    cluster.expect(delete("orders"));
    assert_eq!(
        code(cluster.keyed("k", 1, create("orders", 1, 1))),
        TopicAlreadyExists
    );
}

#[test]
fn key_reuse_for_different_request_is_rejected() {
    let mut cluster = Cluster::with_brokers(1);
    cluster
        .keyed("k", 1, create("orders", 1, 1))
        .outcome
        .unwrap();
    let reused = cluster.keyed("k", 2, create("payments", 1, 1));
    let rejection = reused.outcome.unwrap_err();
    assert_eq!(rejection.code, IdempotencyKeyReused);
    assert_eq!(rejection.field.as_deref(), Some("Idempotency-Key"));
    assert_eq!(reused.changes.rows, []);
    assert!(
        cluster
            .keyed("k", 1, create("orders", 1, 1))
            .outcome
            .is_ok()
    );
}

#[test]
fn keys_are_scoped_to_the_principal() {
    let mut cluster = Cluster::with_brokers(1);
    cluster
        .keyed("k", 1, create("orders", 1, 1))
        .outcome
        .unwrap();
    let mut envelope = cluster.envelope(create("payments", 1, 1));
    envelope.principal = Principal::parse("alice").unwrap();
    envelope.idempotency = Some(crate::Idempotency {
        key: "k".parse().unwrap(),
        fingerprint: crate::Fingerprint(2),
    });
    assert!(cluster.apply(&envelope).outcome.is_ok());
    assert_eq!(cluster.image.counts().dedup_entries, 2);
}

#[test]
fn records_expire_exactly_at_end_of_retention() {
    let mut cluster = Cluster::with_brokers(1);
    cluster.log_time = 1000;
    cluster
        .keyed("k", 1, create("orders", 1, 1))
        .outcome
        .unwrap();
    cluster.log_time = 1000 + DEDUP_RETENTION_MS - 1;
    assert!(
        cluster
            .keyed("k", 1, create("orders", 1, 1))
            .outcome
            .is_ok()
    );
    cluster.log_time += 1;
    let late = cluster.keyed("k", 1, create("orders", 1, 1));
    assert_eq!(late.outcome.unwrap_err().code, TopicAlreadyExists);
    assert!(matches!(
        late.changes.rows[..],
        [Change::DeleteDedup(_), Change::PutDedup(_)]
    ));
}

#[test]
fn entries_without_an_idempotency_key_also_remove_expired_records() {
    let mut cluster = Cluster::with_brokers(1);
    for number in 0..100 {
        cluster
            .keyed(&format!("k{number}"), 1, register(1))
            .outcome
            .unwrap();
    }
    cluster.log_time = DEDUP_RETENTION_MS;
    cluster.expect(register(1));
    assert_eq!(
        cluster.image.counts().dedup_entries,
        36,
        "one entry should remove 64 records"
    );
    cluster.expect(register(1));
    assert_eq!(cluster.image.counts().dedup_entries, 0);
}

#[test]
fn expired_record_is_ignored_before_it_is_removed() {
    let mut cluster = Cluster::with_brokers(1);
    for number in 0..100 {
        cluster
            .keyed(&format!("k{number}"), 1, register(1))
            .outcome
            .unwrap();
    }
    cluster.log_time = DEDUP_RETENTION_MS;
    let reused = cluster.keyed("k99", 2, create("orders", 1, 1));
    assert!(reused.outcome.is_ok() && reused.duplicate_of.is_none());
    assert_eq!(
        cluster.image.counts().dedup_entries,
        36,
        "the expired record should be replaced"
    );
    cluster.log_time += 1;
    cluster.expect(register(1));
    assert_eq!(
        cluster.image.counts().dedup_entries,
        1,
        "the new record should not have expired"
    );
}

#[test]
fn full_idempotency_table_rejects_only_new_keys() {
    let mut cluster = Cluster::with_brokers(1);
    for number in 0..DEDUP_ENTRIES_MAX {
        cluster
            .keyed(&format!("k{number}"), 1, register(1))
            .outcome
            .unwrap();
    }
    let full = cluster.keyed("one-more", 1, create("orders", 1, 1));
    assert_eq!(full.outcome.unwrap_err().code, TooManyRequests);
    assert_eq!(cluster.image.counts().topics, 0);
    assert!(cluster.keyed("k5", 1, register(1)).duplicate_of.is_some());
    cluster.expect(create("orders", 1, 1));
    cluster.log_time = DEDUP_RETENTION_MS;
    assert!(
        cluster
            .keyed("one-more", 1, create("payments", 1, 1))
            .outcome
            .is_ok()
    );
}

#[test]
fn log_time_never_decreases() {
    let mut cluster = Cluster::new();
    cluster.log_time = 500;
    cluster.expect(register(1));
    cluster.log_time = 20;
    let envelope = cluster.envelope(Command::FenceBroker(cluster.session(1)));
    let applied = cluster.apply(&envelope);
    assert_eq!(cluster.image.log_time(), LogTime(500));
    assert_eq!(applied.changes.log_time, LogTime(500));
    cluster.log_time = 501;
    cluster.expect(register(1));
    assert_eq!(cluster.image.log_time(), LogTime(501));
}
