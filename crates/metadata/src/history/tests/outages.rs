//! Tests for the events of topics that go offline and return.

use super::*;
use crate::WallTime;

/// Applies a command at a time, and returns the events that are about topics.
fn at(cluster: &mut Cluster, seconds: i64, command: Command) -> Vec<Event> {
    let mut envelope = cluster.envelope(command);
    envelope.wall_clock = WallTime(seconds * 1_000);
    let rows = cluster.apply(&envelope).changes.rows.into_iter();
    let events = rows.filter_map(|row| match row {
        crate::Change::PutEvent(event) => Some(Event::clone(&event)),
        _ => None,
    });
    let kinds = [EventKind::TopicOffline, EventKind::TopicOnline];
    events.filter(|it| kinds.contains(&it.kind)).collect()
}

#[test]
fn outage_lasts_until_the_last_partition_returns() {
    let cluster = &mut Cluster::with_brokers(3);
    cluster.expect(assigned("a", &[&[1], &[2], &[1]]));
    cluster.expect(assigned("safe", &[&[1, 3]]));
    let [one, two] = [1, 2].map(|id| cluster.session(id));
    for (seconds, command, expected) in [
        (
            10,
            Command::FenceBroker(one),
            "2 partitions of topic a went offline",
        ),
        (20, Command::FenceBroker(two), ""),
        (30, Command::UnfenceBroker(one), ""),
        (
            75,
            Command::UnfenceBroker(two),
            "topic a is back online after 1 min 5 s",
        ),
    ] {
        let events = at(cluster, seconds, command);
        assert!(events.iter().all(|event| event.subject == topic("a")));
        let messages: String = events.into_iter().map(|event| event.message).collect();
        assert_eq!(messages, expected);
    }
}

#[test]
fn large_outage_is_grouped_and_still_found_by_each_topic() {
    let cluster = &mut Cluster::with_brokers(1);
    let names: Vec<String> = (0..600).map(|number| format!("t{number}")).collect();
    for name in &names {
        cluster.expect(create(name, 1, 1));
    }
    let session = cluster.session(1);
    let offline = at(cluster, 10, Command::FenceBroker(session));
    let online = at(cluster, 15, Command::UnfenceBroker(session));
    for events in [&offline, &online] {
        assert_eq!(events.len(), 3);
        for name in &names {
            let found = events.iter().filter(|event| event.is_about(&topic(name)));
            assert_eq!(found.count(), 1, "{name}");
        }
    }
    let message = &online[0].message;
    assert!(
        message.ends_with("are back online after up to 5 s"),
        "{message}"
    );
    assert!(reloaded(&cluster.image) == cluster.image, "images differ");
}

#[test]
fn outage_from_before_level_10_has_no_length() {
    let cluster = &mut Cluster::at_level_with_brokers(FeatureLevel::EVENTS, 1);
    cluster.expect(create("a", 1, 1));
    let session = cluster.session(1);
    assert_eq!(at(cluster, 10, Command::FenceBroker(session)), []);
    cluster.expect(Command::SetFeatureLevel(FeatureLevel::FAIR_HISTORY));
    let online = at(cluster, 15, Command::UnfenceBroker(session));
    assert_eq!(online[0].message, "topic a is back online");
}
