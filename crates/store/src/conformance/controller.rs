//! Conformance cases for the rows added in feature levels 4 to 6, and for the views over them.

use dmq_metadata::events::EventKind;
use dmq_metadata::{
    AlterConfigs, AlterReassignment, BrokerFeatures, BrokerId, BrokerIncarnation, BrokerSession,
    Command, ConfigAction, ConfigEdit, ConfigResource, ControllerRegistration, CreateTopic,
    DeleteGroup, DirectoryId, FeatureLevel, FindOrCreateGroup, LeaderRecovery, Listener, NodeId,
    PartitionId, RegisterBroker, RegisterController, Rejection, Scope, SetCordon, SetFlags,
    TopicConfigs, TopicId, TopicLayout, TopicRef, preview,
};
use uuid::Uuid;

use super::history::History;
use super::{Backend, assert_at, bring_to};
use crate::StoreError;

/// Queries against [`controller_history`] and their expected results.
pub(super) const VIEW_EXPECTATIONS: [(&str, i64); 13] = [
    (
        "SELECT count(*) FROM cluster_events WHERE kind = 'TOPIC_CREATED' \
         AND subject = 'topics/orders' AND occurred_at IS NOT NULL",
        1,
    ),
    (
        "SELECT count(*) FROM cluster_events WHERE config_name = 'ssl.key.password' \
         AND new_value IS NULL",
        1,
    ),
    (
        "SELECT partition_id FROM partition_overview WHERE last_known_leader IS NULL \
         AND CAST(eligible_leader_replicas AS text) IN ('[3]', '{3}')",
        2,
    ),
    (
        "SELECT count(*) FROM under_replicated_partitions WHERE topic = 'orders'",
        1,
    ),
    (
        "SELECT count(*) FROM under_replicated_partitions WHERE partition_id = 2 AND leader = 2",
        1,
    ),
    ("SELECT count(*) FROM offline_partitions", 0),
    (
        "SELECT count(*) FROM under_min_isr_partitions WHERE min_insync_replicas = 2",
        1,
    ),
    (
        "SELECT count(*) FROM reassignments WHERE partition_id = 0",
        1,
    ),
    (
        "SELECT leaders * 10 + preferred_leaders FROM leaders_by_broker WHERE broker_id = 2",
        21,
    ),
    (
        "SELECT leaders * 10 + preferred_leaders FROM leaders_by_broker WHERE broker_id = 3",
        2,
    ),
    (
        "SELECT count(*) FROM cluster_properties WHERE name = 'ssl.key.password' AND value IS NULL",
        1,
    ),
    (
        "SELECT count(*) FROM cluster_properties WHERE scope = 'cordons' AND name = '2'",
        1,
    ),
    (
        "SELECT count(*) FROM consumer_groups WHERE topic = 'orders'",
        1,
    ),
];

/// Queries against [`min_isr_history`] and their expected results. Partition 0 has a single
/// replica, which satisfies the capped minimum. Partition 1 is offline but retains its ISR, and
/// partition 2 is gaining a replica, which raises the cap.
pub(super) const MIN_ISR_EXPECTATIONS: [(&str, i64); 3] = [
    ("SELECT count(*) FROM under_min_isr_partitions", 2),
    (
        "SELECT min_insync_replicas FROM under_min_isr_partitions WHERE partition_id = 1 \
         AND leader IS NULL AND CAST(isr AS text) IN ('[2]', '{2}')",
        1,
    ),
    (
        "SELECT min_insync_replicas FROM under_min_isr_partitions WHERE leader = 1",
        2,
    ),
];

/// Builds a history in which `min.insync.replicas` is 3 and broker 2 is fenced. It uses level 5,
/// at which an offline partition always retains an ISR.
pub(super) fn min_isr_history() -> History {
    history_of(min_isr_commands().expect("valid names"))
}

fn min_isr_commands() -> Result<Vec<Command>, Rejection> {
    let (one, two) = (BrokerId(1), BrokerId(2));
    let defaults = "brokers/default";
    Ok(vec![
        Command::SetFeatureLevel(FeatureLevel(5)),
        Command::RegisterBroker(registration(1)?),
        Command::RegisterBroker(registration(2)?),
        Command::UnfenceBrokers([1, 2].map(session).into()),
        Command::CreateTopic(CreateTopic {
            topic_id: TopicId(Uuid::max()),
            name: "orders".parse()?,
            layout: TopicLayout::Assigned(vec![vec![one], vec![two], vec![one]]),
            configs: TopicConfigs::default(),
        }),
        Command::AlterReassignment(AlterReassignment {
            topic: TopicRef::Id(TopicId(Uuid::max())),
            partition_id: PartitionId(2),
            target: vec![one, two],
        }),
        edit(defaults, ConfigAction::Set, "min.insync.replicas", "3")?,
        Command::FenceBroker(session(2)),
    ])
}

/// Writes the rows of [`controller_history`].
pub async fn controller_rows_round_trip(backend: &dyn Backend) -> Result<(), StoreError> {
    round_trip(backend, &controller_history()).await
}

/// Writes more events than the history keeps, so that rows are deleted as well.
pub async fn dropped_events_are_deleted(backend: &dyn Backend) -> Result<(), StoreError> {
    let change = |number: usize| {
        let value = format!("{number}{}", "x".repeat(30_000));
        edit(
            "brokers/default",
            ConfigAction::Set,
            "ssl.cipher.suites",
            &value,
        )
    };
    // Up to a quarter of them reuse an idempotency key, and change nothing.
    let changes = (0..300).map(|number| change(number).expect("valid names"));
    let level = Command::SetFeatureLevel(FeatureLevel::MAX);
    let history = history_of(std::iter::once(level).chain(changes).collect());
    let oldest = history.image().history().oldest(EventKind::ConfigChanged);
    assert!(oldest.is_some_and(|event| event.ordinal > 0));
    let mut store = backend.open();
    bring_to(&mut *store, &history, 0).await?;
    // The second batch drops both stored events and some of its own.
    for (first, last) in [(1, 5), (6, history.last().0)] {
        store.apply(&history.batch(first, last)).await?;
        assert_at(backend, &history, last).await?;
    }
    Ok(())
}

/// Writes a partition that goes offline and then gets a leader in an unclean election.
pub async fn offline_and_recovering_partitions_round_trip(
    backend: &dyn Backend,
) -> Result<(), StoreError> {
    let history = history_of(unclean_election_commands().expect("valid names"));
    let recovery: Vec<_> = history
        .image()
        .partitions()
        .map(|row| row.recovery)
        .collect();
    assert_eq!(recovery, [LeaderRecovery::Recovering]);
    round_trip(backend, &history).await
}

/// Writes a large outage, whose topics share one event.
pub async fn related_subjects_round_trip(backend: &dyn Backend) -> Result<(), StoreError> {
    let history = history_of(outage_commands().expect("valid names"));
    let outage = history.image().history().latest(EventKind::TopicOffline);
    assert_eq!(outage.map(|event| event.related.len()), Some(11));
    round_trip(backend, &history).await
}

pub(super) fn outage_commands() -> Result<Vec<Command>, Rejection> {
    let mut commands = vec![
        Command::SetFeatureLevel(FeatureLevel::MAX),
        Command::RegisterBroker(registration(1)?),
        Command::UnfenceBroker(session(1)),
    ];
    for number in 1..=11 {
        commands.push(Command::CreateTopic(CreateTopic {
            topic_id: TopicId(Uuid::from_u128(1_000 + number)),
            name: format!("topic-{number}").parse()?,
            layout: TopicLayout::Assigned(vec![vec![BrokerId(1)]]),
            configs: TopicConfigs::default(),
        }));
    }
    commands.push(Command::FenceBroker(session(1)));
    Ok(commands)
}

fn unclean_election_commands() -> Result<Vec<Command>, Rejection> {
    Ok(vec![
        Command::SetFeatureLevel(FeatureLevel::MAX),
        Command::RegisterBroker(registration(1)?),
        Command::RegisterBroker(registration(2)?),
        Command::UnfenceBrokers([1, 2].map(session).into()),
        Command::CreateTopic(CreateTopic {
            topic_id: TopicId(Uuid::max()),
            name: "orders".parse()?,
            layout: TopicLayout::Assigned(vec![vec![BrokerId(1), BrokerId(2)]]),
            configs: TopicConfigs::parse([
                ("min.insync.replicas", "1"),
                ("unclean.leader.election.enable", "true"),
            ])?,
        }),
        Command::FenceBroker(session(2)),
        Command::FenceBroker(session(1)),
        Command::UnfenceBroker(session(2)),
    ])
}

/// Writes each entry in a separate batch, then writes all rows again in a rebuild.
pub(super) async fn round_trip(backend: &dyn Backend, history: &History) -> Result<(), StoreError> {
    let mut store = backend.open();
    bring_to(&mut *store, history, 0).await?;
    for index in 1..=history.last().0 {
        store.apply(&history.batch(index, index)).await?;
        assert_at(backend, history, index).await?;
    }
    store
        .rebuild(history.image(), &history.checkpoint(history.last()))
        .await?;
    assert_at(backend, history, history.last().0).await
}

/// Builds a history with three brokers and the topic `orders`. Partition 0 is being reassigned to
/// broker 3, which then shuts down.
pub fn controller_history() -> History {
    history_of(commands().expect("valid names"))
}

/// Builds a history from commands that must all succeed.
pub(super) fn history_of(commands: Vec<Command>) -> History {
    let mut history = History::new(0, 0);
    for command in commands {
        let mut envelope = history.wrap(command);
        envelope.idempotency = envelope.idempotency.filter(|_| history.last().0 > 0);
        preview(history.image(), &envelope).expect("command should succeed");
        history.append(Some(&envelope));
    }
    history
}

/// Returns the session of a broker that registered in entry `id + 1`.
pub(super) fn session(id: u32) -> BrokerSession {
    BrokerSession {
        broker_id: BrokerId(id),
        epoch: dmq_metadata::BrokerEpoch(u64::from(id) + 1),
    }
}

fn commands() -> Result<Vec<Command>, Rejection> {
    let assigned = [[1, 2], [2, 1], [3, 2]].map(|ids| ids.map(BrokerId).to_vec());
    Ok(vec![
        Command::SetFeatureLevel(FeatureLevel::MAX),
        Command::RegisterBroker(registration(1)?),
        Command::RegisterBroker(registration(2)?),
        Command::RegisterBroker(registration(3)?),
        Command::UnfenceBrokers([1, 2, 3].map(session).into()),
        Command::CreateTopic(CreateTopic {
            topic_id: TopicId(Uuid::max()),
            name: "orders".parse()?,
            layout: TopicLayout::Assigned(assigned.into()),
            configs: TopicConfigs::default(),
        }),
        Command::AlterReassignment(AlterReassignment {
            topic: TopicRef::Id(TopicId(Uuid::max())),
            partition_id: PartitionId(0),
            target: vec![BrokerId(3), BrokerId(1)],
        }),
        edit(
            "brokers/default",
            ConfigAction::Set,
            "min.insync.replicas",
            "2",
        )?,
        edit("brokers/1", ConfigAction::Set, "ssl.key.password", "secret")?,
        edit(
            "brokers/1",
            ConfigAction::Set,
            "ssl.keystore.location",
            "o'brien \"\\ ü",
        )?,
        edit(
            "users/o'brien",
            ConfigAction::Set,
            "controller_mutation_rate",
            "5",
        )?,
        edit(
            "users/o'brien",
            ConfigAction::Set,
            "controller_mutation_rate",
            "6",
        )?,
        edit(
            "users/o'brien",
            ConfigAction::Delete,
            "controller_mutation_rate",
            "",
        )?,
        Command::SetFlags(SetFlags {
            on: vec!["x".parse()?],
            off: Vec::new(),
        }),
        Command::SetCordon(SetCordon {
            broker_id: BrokerId(2),
            cordoned: true,
        }),
        controller(1, Some("http://old:8080")),
        controller(1, Some("https://o'brien:8080")),
        controller(2, Some("http://second:8080")),
        controller(2, None),
        group("billing")?,
        group("o'brien")?,
        Command::DeleteGroup(DeleteGroup {
            id: "G_orders_billing".to_owned(),
            leader: None,
        }),
        Command::ShutDownBroker(session(3)),
    ])
}

fn controller(node: u32, url: Option<&str>) -> Command {
    Command::RegisterController(RegisterController {
        node_id: NodeId(node),
        registration: url.map(|url| ControllerRegistration {
            directory_id: DirectoryId::from_u128(7),
            url: url.to_owned(),
            level_min: FeatureLevel::MIN,
            level_max: FeatureLevel::MAX,
        }),
    })
}

fn group(app: &str) -> Result<Command, Rejection> {
    let (topic, app) = ("orders".parse()?, app.parse()?);
    Ok(Command::FindOrCreateGroup(FindOrCreateGroup { topic, app }))
}

pub(super) fn registration(id: u32) -> Result<RegisterBroker, Rejection> {
    let listener = Listener {
        name: "INTERNAL".parse()?,
        host: "inner.example".parse()?,
        port: u16::MAX,
        security_protocol: "SASL_SSL".parse()?,
    };
    let features = BrokerFeatures {
        level_min: FeatureLevel(1),
        level_max: FeatureLevel(u32::MAX),
        flags: vec!["x".parse()?],
    };
    Ok(RegisterBroker {
        broker_id: BrokerId(id),
        cluster_id: None,
        incarnation: Some(BrokerIncarnation(Uuid::from_u128(id.into()))),
        host: "broker.example".parse()?,
        port: 9092,
        rack: None,
        listeners: vec![listener],
        features: Some(features),
        previous_epoch: None,
        live_from_epoch: None,
        kafka: None,
    })
}

pub(super) fn edit(
    scope: &str,
    action: ConfigAction,
    name: &str,
    value: &str,
) -> Result<Command, Rejection> {
    let edits = vec![ConfigEdit {
        name: name.to_owned(),
        action,
        value: value.to_owned(),
    }];
    Ok(Command::AlterConfigs(AlterConfigs {
        resource: ConfigResource::Scope(Scope::parse(scope)?),
        edits,
    }))
}
