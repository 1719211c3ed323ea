//! Tests for the events that entries leave, and for the bound of the history.

mod floods;
mod outages;

use dmq_ids::Rng;

use crate::Principal;
use crate::events::{Event, EventId, EventKind, EventSubject, Evidence, HISTORY_BYTES_MAX};
use crate::tests::fixtures::{
    Cluster, assigned, configure, create, delete, elect, reassign, serving, set, unclean_topic,
};
use crate::tests::security::{alter_scram, credential, set_quota, user};
use crate::{
    Batch, BrokerId, Command, ConfigAction, Election, FeatureLevel, Image, Operation, snapshot,
};

const PASSWORD: &str = "listener.name.client.ssl.key.password";

/// Applies a command that must succeed, and returns its events.
fn run_as(cluster: &mut Cluster, actor: &str, command: Command) -> Vec<Event> {
    let mut envelope = cluster.envelope(command);
    envelope.principal = Principal::parse(actor).unwrap();
    cluster.apply(&envelope).outcome.unwrap();
    let first = EventId {
        index: cluster.image.index(),
        position: 0,
    };
    let events = cluster.image.history().range(first..);
    events.map(|event| Event::clone(event)).collect()
}

#[track_caller]
fn check(cluster: &mut Cluster, command: Command, expected: &[&str]) {
    let line = |event: &Event| {
        let Event { kind, subject, .. } = event;
        let line = format!("{kind} {subject} {}: {}", event.actor, event.message);
        format!("{line} {}", event.evidence).trim_end().to_owned()
    };
    let events = run_as(cluster, "ann", command);
    assert_eq!(events.iter().map(line).collect::<Vec<_>>(), expected);
}

fn topic(name: &str) -> EventSubject {
    EventSubject::Topic(crate::fixtures::topic_name(name))
}

fn values(event: &Event) -> [Option<&str>; 2] {
    let config = event.config.as_ref().unwrap();
    [config.old_value.as_deref(), config.new_value.as_deref()]
}

fn batch(commands: impl IntoIterator<Item = Command>) -> Command {
    let operation = |command| match command {
        Command::AlterConfigs(alter) => Operation::AlterConfigs(alter),
        Command::UpdateLeader(update) => Operation::UpdateLeader(update),
        Command::CreateTopic(create) => Operation::CreateTopic(create),
        other => panic!("{other:?}"),
    };
    let operations = commands.into_iter().map(operation).collect();
    Command::Batch(Batch { operations })
}

fn reloaded(image: &Image) -> Image {
    let mut reader = snapshot::Reader::new();
    snapshot::write(image, |piece| reader.push(piece)).unwrap();
    reader.finish().unwrap()
}

#[test]
fn history_starts_with_the_entry_that_raises_the_level() {
    let cluster = &mut Cluster::at_level_with_brokers(FeatureLevel(8), 1);
    check(cluster, create("a", 1, 1), &[]);
    let raised = "FEATURE_LEVEL_RAISED cluster ann: raised the feature level from 8 to 9";
    let raise = Command::SetFeatureLevel(FeatureLevel::EVENTS);
    check(cluster, raise.clone(), &[raised]);
    check(cluster, raise, &[]);
    assert_eq!(cluster.image.history().range(..).count(), 1);
}

#[test]
fn config_change_has_the_values_that_revert_it() {
    let cluster = &mut Cluster::with_brokers(1);
    cluster.expect(create("a", 1, 1));
    for owner in ["a", "brokers/default"] {
        let name = "max.message.bytes";
        let name = if owner == "a" {
            name
        } else {
            "message.max.bytes"
        };
        let unset = Command::AlterConfigs(configure(owner, ConfigAction::Delete, name, ""));
        let edits = [set(owner, name, "1000"), set(owner, name, "2000"), unset];
        let events = edits.map(|edit| run_as(cluster, "ann", batch([edit])).remove(0));
        let expected = [
            [None, Some("1000")],
            [Some("1000"), Some("2000")],
            [Some("2000"), None],
        ];
        assert_eq!(events.iter().map(values).collect::<Vec<_>>(), expected);
    }
    let changed = "CONFIG_CHANGED topics/a ann: changed retention.ms of topic a from the default \
                   to 1 h";
    check(cluster, set("a", "retention.ms", "3600000"), &[changed]);
    check(cluster, set("a", "retention.ms", "3600000"), &[]);
}

#[test]
fn evidence_has_the_first_configs_of_a_topic_and_the_old_value_of_a_quota() {
    let cluster = &mut serving(1);
    let quota = |value| set_quota(user("bob"), "producer_byte_rate", value);
    for (command, evidence) in [
        (
            unclean_topic("a", &[&[1]]),
            r#"unclean.leader.election.enable="true""#,
        ),
        (quota(Some("1000")), ""),
        (quota(Some("2000")), "it was 1000"),
        (quota(None), "it was 2000"),
    ] {
        let events = run_as(cluster, "ann", command);
        let found: Vec<_> = events.iter().map(|event| &event.evidence).collect();
        assert_eq!(found, [evidence]);
    }
}

#[test]
fn secrets_never_appear_and_a_repeated_one_looks_like_a_new_one() {
    let cluster = &mut serving(1);
    for name in [PASSWORD, "my.plugin.token"] {
        for value in ["hunter2", "hunter2", "hunter3"] {
            let events = run_as(cluster, "ann", set("brokers/1", name, value));
            assert_eq!(events.len(), 1);
            assert_eq!(events[0].kind, EventKind::SecretChanged);
        }
        let unset = configure("brokers/1", ConfigAction::Delete, name, "");
        assert_eq!(
            run_as(cluster, "ann", Command::AlterConfigs(unset)).len(),
            1
        );
    }
    let text = format!("{:?}", cluster.image.history());
    assert!(!text.contains("hunter"), "{text}");
}

#[test]
fn unchanged_credential_is_no_event() {
    let cluster = &mut serving(1);
    let mut ann = credential("ann");
    let mut count = |it| run_as(cluster, "admin", alter_scram(&[it], &[])).len();
    assert_eq!([count(ann.clone()), count(ann.clone())], [1, 0]);
    ann.stored_key.push(1);
    assert_eq!(count(ann), 1);
}

#[test]
fn restart_is_the_brokers_own_act() {
    for (sender, login) in [
        ("User:ANONYMOUS", ""),
        ("User:kafka", ", logged in as User:kafka"),
    ] {
        let cluster = &mut Cluster::with_brokers(1);
        cluster.fence(1);
        let register = Command::RegisterBroker(crate::tests::fixtures::new_instance(1));
        let event = run_as(cluster, sender, register).remove(0);
        let message = format!("broker 1 restarted at localhost:9001 with epoch 5{login}");
        assert_eq!((event.actor.as_str(), event.message), ("broker/1", message));
    }
}

#[test]
fn fence_counts_its_leaders_and_an_isr_change_is_none() {
    let cluster = &mut Cluster::with_brokers(2);
    cluster.expect(assigned("a", &vec![&[1, 2][..]; 10_000]));
    let shrink = Command::UpdatePartition(cluster.isr_proposal("a", 0, &[1]));
    check(cluster, shrink, &[]);
    let mut fence = cluster.envelope(Command::FenceBroker(cluster.session(1)));
    fence.evidence = [(2, "other"), (1, "CRASHED")]
        .map(|(id, text)| Evidence {
            subject: EventSubject::broker(BrokerId(id)),
            text: text.to_owned(),
        })
        .into();
    let before = cluster.image.history().range(..).count();
    cluster.apply(&crate::Envelope::decode(&fence.encode()).unwrap());
    let events: Vec<_> = cluster.image.history().range(..).skip(before).collect();
    let [event, _offline] = events[..] else {
        panic!("{events:?}");
    };
    let message = "fenced broker 1 (9999 leaders moved, 1 partition went offline)";
    assert_eq!((&*event.message, &*event.evidence), (message, "CRASHED"));
}

#[test]
fn reassignment_has_an_event_for_its_start_and_for_its_end() {
    let cluster = &mut Cluster::with_brokers(2);
    cluster.expect(assigned("a", &[&[1]]));
    let started = "REASSIGNMENT_STARTED topics/a ann: started the reassignment of partition a:0 \
                   ([1] to [1,2])";
    check(cluster, reassign("a", 0, &[1, 2]), &[started]);
    let cancelled = "REASSIGNMENT_CANCELLED topics/a ann: cancelled the reassignment of partition \
                     a:0 ([1] to [1,2])";
    check(cluster, reassign("a", 0, &[]), &[cancelled]);
    check(cluster, reassign("a", 0, &[1, 2]), &[started]);
    let catch_up = Command::UpdatePartition(cluster.isr_proposal("a", 0, &[1, 2]));
    let completed = "REASSIGNMENT_COMPLETED topics/a controller: completed the reassignment of \
                     partition a:0 ([1] to [1,2])";
    check(cluster, catch_up, &[completed]);
    let reordered = "REASSIGNMENT_COMPLETED topics/a ann: completed the reassignment of partition \
                     a:0 ([1,2] to [2,1])";
    check(cluster, reassign("a", 0, &[2, 1]), &[reordered]);
}

#[test]
fn redirection_and_delayed_cancellation_are_the_senders() {
    let cluster = &mut Cluster::with_brokers(4);
    cluster.expect(assigned("a", &[&[1, 2]]));
    cluster.expect(reassign("a", 0, &[1, 3]));
    let redirected = "REASSIGNMENT_COMPLETED topics/a ann: completed the reassignment of partition \
                      a:0 ([1,2] to [2,1])";
    check(cluster, reassign("a", 0, &[2, 1]), &[redirected]);
    cluster.expect(reassign("a", 0, &[3, 4]));
    cluster.set_isr("a", 0, &[1, 3]);
    let cancelled = "REASSIGNMENT_CANCELLED topics/a ann: cancelled the reassignment of partition \
                     a:0 ([2,1] to [3,4])";
    check(cluster, reassign("a", 0, &[]), &[cancelled]);
    assert!(cluster.partition("a", 0).reassignment.is_some());
    let catch_up = Command::UpdatePartition(cluster.isr_proposal("a", 0, &[1, 2, 3]));
    check(cluster, catch_up, &[]);
    assert!(cluster.partition("a", 0).reassignment.is_none());
}

#[test]
fn clean_elections_of_many_topics_share_an_event() {
    let cluster = &mut Cluster::with_brokers(2);
    let names: Vec<String> = (0..13).map(|number| format!("t{number}")).collect();
    for name in &names {
        cluster.expect(assigned(name, &[&[1, 2]]));
    }
    let election = |name: &String| elect(name, 0, Election::Designated(BrokerId(2)));
    let few = run_as(cluster, "ann", batch(names[..2].iter().map(election)));
    assert_eq!(few.len(), 2);
    let many = run_as(cluster, "ann", batch(names[2..].iter().map(election)));
    assert_eq!((many.len(), &many[0].subject), (1, &EventSubject::Cluster));
    assert!(many[0].message.starts_with("elected the leader of 11 "));
    assert!(many[0].is_about(&topic("t12")) && !many[0].is_about(&topic("t1")));
}

#[test]
fn unclean_election_in_a_fence_is_the_controllers() {
    let cluster = &mut serving(2);
    cluster.expect(unclean_topic("a", &[&[1, 2]]));
    cluster.expect(set("a", "min.insync.replicas", "1"));
    cluster.set_isr("a", 0, &[1]);
    let fence = Command::FenceBroker(cluster.session(1));
    let expected = [
        "BROKER_FENCED brokers/1 ann: fenced broker 1 (1 leader moved)",
        "UNCLEAN_ELECTION topics/a controller: unclean leader election may have lost acknowledged \
         records of partition a:0 (leader 2) NO_LOGS_COMPARED",
    ];
    check(cluster, fence, &expected);
}

#[test]
fn floods_do_not_displace_a_config_change_or_count_towards_the_budget() {
    let cluster = &mut Cluster::with_brokers(1);
    cluster.expect(create("a", 1, 1));
    let change = run_as(cluster, "ann", set("a", "retention.ms", "1")).remove(0);
    let state_bytes = cluster.image.state_bytes();
    for _ in 0..3_500 {
        cluster.fence(1);
        cluster.unfence(1);
        cluster.expect(create("test", 1, 1));
        cluster.expect(delete("test"));
    }
    let history = cluster.image.history();
    assert_eq!(history.oldest(EventKind::ConfigChanged), Some(&change));
    assert!(history.oldest(EventKind::BrokerFenced).unwrap().ordinal > 0);
    assert!((HISTORY_BYTES_MAX - 2_000..=HISTORY_BYTES_MAX).contains(&history.bytes()));
    assert_eq!(cluster.image.state_bytes(), state_bytes);
}

#[test]
fn history_is_bounded_and_each_kind_keeps_its_latest_events() {
    for seed in 0..3 {
        let (mut rng, mut cluster) = (Rng::new(seed), Cluster::with_brokers(1));
        let mut written = [0; 2];
        for number in 0..700 {
            let actor = rng.below(2);
            let value = format!("{number}{}", "x".repeat(rng.below(32_000)));
            let command = set("brokers/default", "ssl.cipher.suites", &value);
            run_as(&mut cluster, ["ann", "controller"][actor], command);
            written[actor] += 1;
            assert!(cluster.image.history().bytes() <= HISTORY_BYTES_MAX);
        }
        let kinds = [EventKind::ConfigChanged, EventKind::ConfigOverridden];
        for (kind, written) in kinds.into_iter().zip(written) {
            let events = cluster.image.history().range(..);
            let events = events.filter(|event| event.kind == kind);
            let ordinals: Vec<u64> = events.map(|event| event.ordinal).collect();
            assert!(ordinals[0] > 0, "seed {seed}");
            assert_eq!(
                ordinals,
                (ordinals[0]..written).collect::<Vec<_>>(),
                "seed {seed}"
            );
        }
        assert!(reloaded(&cluster.image) == cluster.image, "seed {seed}");
    }
}

#[test]
fn deleted_topic_is_found_by_its_id() {
    let cluster = &mut Cluster::with_brokers(1);
    let id = ["a", "b"].map(|name| {
        cluster.expect(create(name, 1, 1));
        let id = cluster.topic(name).id;
        cluster.expect(delete(name));
        id
    })[0];
    let name = cluster.image.history().deleted_topic(id);
    assert_eq!(name.map(crate::TopicName::as_str), Some("a"));
}

#[test]
fn message_is_not_hashed() {
    let cluster = Cluster::with_brokers(1);
    let event = cluster.image.history().latest(EventKind::BrokerUnfenced);
    let hash = |event: &Event| crate::row_hash(crate::Row::Event(event), FeatureLevel::EVENTS);
    let mut reworded = event.unwrap().clone();
    reworded.message.push('!');
    assert_eq!(hash(&reworded), hash(event.unwrap()));
    reworded.evidence.push('!');
    assert_ne!(hash(&reworded), hash(event.unwrap()));
}
