//! Tests for whose events a flood displaces.

use std::collections::BTreeMap;

use super::*;
use crate::audit;
use crate::fixtures::edit;

const CONFIGS: [&str; 14] = [
    "delete.retention.ms",
    "file.delete.delay.ms",
    "flush.messages",
    "flush.ms",
    "index.interval.bytes",
    "max.compaction.lag.ms",
    "max.message.bytes",
    "message.timestamp.after.max.ms",
    "message.timestamp.before.max.ms",
    "retention.bytes",
    "retention.ms",
    "segment.bytes",
    "segment.index.bytes",
    "segment.ms",
];

/// Counts as about 60 KiB, so 220 of them fill the history.
fn large_change(name: &str, number: usize) -> Command {
    let value = format!("{number}{}", "x".repeat(30_000));
    set("brokers/default", name, &value)
}

fn count_of(cluster: &Cluster, actor: &str) -> usize {
    let events = cluster.image.history().range(..);
    events.filter(|it| it.actor.as_str() == actor).count()
}

#[test]
fn change_inside_a_huge_batch_is_in_the_history_and_the_audit_log() {
    let cluster = &mut Cluster::with_brokers(1);
    let names: Vec<String> = (0..999).map(|number| format!("t{number}")).collect();
    for name in names.iter().map(String::as_str).chain(["orders"]) {
        cluster.expect(create(name, 1, 1));
    }
    let earlier = run_as(cluster, "admin", set("orders", "retention.ms", "1000")).remove(0);
    let flood = |value: usize| {
        let value = (2_000_000 + value).to_string();
        let change = |name: &String| {
            let mut alter = configure(name, ConfigAction::Set, CONFIGS[0], &value);
            let edits = CONFIGS.map(|config| edit(ConfigAction::Set, config, &value));
            alter.edits = edits.into();
            Command::AlterConfigs(alter)
        };
        names.iter().map(change).collect::<Vec<_>>()
    };
    let mut commands = flood(0);
    commands.insert(20, set("orders", "retention.ms", "7"));
    let mut envelope = cluster.envelope(batch(commands));
    envelope.principal = Principal::parse("writer").unwrap();
    let lines = audit::lines(&cluster.apply(&envelope).actions);
    let logged = r#"retention.ms of topics/orders from "1000" to "7""#;
    assert!(lines.iter().any(|line| line.to_string().contains(logged)));

    let changes = cluster
        .image
        .history()
        .newest_first(EventKind::ConfigChanged);
    let changes: BTreeMap<_, _> = changes.take(1_000).map(|it| (&it.subject, it)).collect();
    assert_eq!(values(changes[&topic("orders")]), [Some("1000"), Some("7")]);
    for name in &names {
        let evidence = &changes[&topic(name)].evidence;
        let has = |config| evidence.contains(&format!(r#"{config}: null -> "2000000""#));
        assert!(CONFIGS.into_iter().all(has), "{evidence}");
    }
    for round in 1..8 {
        let events = run_as(cluster, "writer", batch(flood(round)));
        assert_eq!(events.len(), names.len());
    }
    let history = cluster.image.history();
    assert!(count_of(cluster, "writer") < 8 * names.len());
    assert_eq!(history.oldest(EventKind::ConfigChanged), Some(&earlier));
    assert_eq!(history.oldest(EventKind::TopicCreated).unwrap().ordinal, 0);
}

#[test]
fn flood_of_several_kinds_and_delegates_displaces_only_its_account() {
    let cluster = &mut Cluster::with_brokers(1);
    // The admin's kind is larger than any of the flood's.
    for number in 0..70 {
        run_as(cluster, "admin", large_change("ssl.cipher.suites", number));
    }
    let kinds = [
        EventKind::MemberLost,
        EventKind::MemberReturned,
        EventKind::BrokerSuspected,
    ];
    for (number, kind) in kinds.into_iter().cycle().take(9_000).enumerate() {
        let record = Command::RecordEvent(crate::RecordEvent {
            kind,
            subject: EventSubject::Cluster,
            message: String::new(),
        });
        run_as(cluster, &format!("operator/DmqTopic/{number}"), record);
    }
    assert_eq!(count_of(cluster, "operator/DmqTopic/0"), 0);
    assert_eq!(count_of(cluster, "admin"), 70);
}

#[test]
fn departed_accounts_do_not_keep_their_events_for_ever() {
    let cluster = &mut Cluster::with_brokers(1);
    for number in 0..230 {
        let actor = format!("User:{number}");
        run_as(cluster, &actor, large_change("ssl.cipher.suites", number));
    }
    let kept = |number| count_of(cluster, &format!("User:{number}"));
    assert_eq!([0, 1, 2, 99, 229].map(kept), [0, 0, 0, 1, 1]);
}

#[test]
fn random_floods_keep_the_bound_the_ordinals_and_the_latest_entry() {
    for seed in 0..3 {
        let (mut rng, mut cluster) = (Rng::new(seed), Cluster::with_brokers(1));
        let mut written = 0;
        for number in 0..150 {
            let actor = format!("User:{}", rng.below(1 + number / 10));
            let count = 1 + rng.below(6);
            let change = |part| large_change("ssl.cipher.suites", 10 * number + part);
            let events = run_as(&mut cluster, &actor, batch((0..count).map(change)));
            let ordinals: Vec<u64> = events.iter().map(|event| event.ordinal).collect();
            let expected: Vec<u64> = (written..).take(count).collect();
            assert_eq!(ordinals, expected, "seed {seed}");
            written += count as u64;
            assert!(cluster.image.history().bytes() <= HISTORY_BYTES_MAX);
        }
        assert!(reloaded(&cluster.image) == cluster.image, "seed {seed}");
    }
}
