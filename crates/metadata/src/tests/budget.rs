//! Tests for the state budget.

use dmq_ids::Rng;

use super::fixtures::{
    Cluster, assigned, by_name, create, create_topic, delete, elect, new_instance, reassign,
    register, set, topic_name,
};
use crate::RejectionCode::InvalidRequest;
use crate::{
    AppId, Batch, BrokerId, ClusterId, Command, CreatePartitions, DeleteTopic, Election, Envelope,
    FeatureLevel, FindOrCreateGroup, Image, Operation, Rack, RegisterBroker, Reply, Transaction,
    UnregisterBroker, preview,
};

/// Returns a cluster whose three brokers and two topics use the entire budget.
fn exhausted() -> Cluster {
    let mut cluster = Cluster::with_brokers(3);
    cluster.expect(assigned("a", &[&[1, 2]]));
    cluster.expect(create("large", 10, 2));
    cluster.expect(set("a", "retention.ms", "1"));
    cluster.state_budget = Some(cluster.image.state_bytes());
    cluster
}

fn creation(name: &str, partitions: u32) -> Operation {
    Operation::CreateTopic(create_topic(name, partitions, 2))
}

fn deletion(name: &str) -> Operation {
    Operation::DeleteTopic(DeleteTopic::new(by_name(name)))
}

/// Rebuilds the image from its rows, as loading a snapshot would.
fn reloaded(image: &Image) -> Image {
    let mut loaded = Image::new(ClusterId::parse("dmq").unwrap());
    for change in image.as_changes() {
        loaded.update(&[change]).unwrap();
    }
    loaded
}

#[test]
fn budget_rejects_every_kind_of_growth() {
    let growth = [
        create("b", 1, 1),
        Command::CreatePartitions(CreatePartitions {
            topic: by_name("a"),
            count: 2,
            assigned: None,
        }),
        reassign("a", 0, &[1, 2, 3]),
        set("a", "retention.bytes", "1"),
        set("brokers/default", "log.retention.ms", "1"),
        register(4),
        Command::FindOrCreateGroup(FindOrCreateGroup {
            topic: topic_name("a"),
            app: AppId::parse("billing").unwrap(),
        }),
    ];
    for command in growth {
        let mut cluster = exhausted();
        let previewed = preview(&cluster.image, &cluster.envelope(command.clone()));
        assert_eq!(previewed, Err(cluster.reject(command.clone())));
        cluster.expect_rejection(command.clone(), InvalidRequest, "stateBytes");

        let mut unlimited = exhausted();
        unlimited.state_budget = None;
        unlimited.expect(command.clone());
        let needed = unlimited.image.state_bytes();
        cluster.state_budget = Some(needed - 1);
        cluster.expect_rejection(command.clone(), InvalidRequest, "stateBytes");
        cluster.state_budget = Some(needed);
        cluster.expect(command);
    }
}

#[test]
fn state_above_the_budget_still_accepts_repairs_and_deletes() {
    let mut cluster = exhausted();
    cluster.state_budget = Some(1);
    cluster.set_isr("a", 0, &[1]);
    cluster.set_isr("a", 0, &[1, 2]);
    cluster.expect(elect("a", 0, Election::Designated(BrokerId(2))));
    cluster.expect(set("a", "retention.ms", "86400000"));
    cluster.expect(reassign("a", 0, &[2, 3]));
    cluster.set_isr("a", 0, &[1, 2, 3]);
    assert_eq!(cluster.partition("a", 0).reassignment, None);
    cluster.fence(1);
    cluster.expect(Command::RegisterBroker(RegisterBroker {
        rack: Some(Rack::parse("new").unwrap()),
        ..new_instance(1)
    }));
    cluster.unfence(1);
    cluster.expect(set("a", "unclean.leader.election.enable", "true"));
    cluster.expect(set("a", "min.insync.replicas", "1"));
    cluster.expect(Command::UnregisterBroker(UnregisterBroker {
        broker_id: BrokerId(2),
    }));
    cluster.start_broker(2);
    let keyed = cluster.keyed("k", 1, delete("a"));
    keyed.outcome.unwrap();
}

#[test]
fn batch_checks_the_budget_for_each_operation() {
    let mut cluster = exhausted();
    let operations = vec![
        creation("b", 1),
        deletion("large"),
        creation("c", 6),
        creation("d", 6),
    ];
    let Reply::BatchDone(done) = cluster.expect(Command::Batch(Batch { operations })) else {
        panic!("expected a batch reply");
    };
    let accepted: Vec<bool> = done.outcomes.iter().map(Result::is_ok).collect();
    assert_eq!(accepted, [false, true, true, false]);
    assert!(Some(cluster.image.state_bytes()) <= cluster.state_budget);
}

#[test]
fn transaction_over_the_budget_changes_nothing() {
    let replace = |partitions| {
        Command::Transaction(Transaction {
            then: vec![deletion("large"), creation("b", partitions)],
            ..Transaction::default()
        })
    };
    let mut cluster = exhausted();
    cluster.expect_rejection(replace(11), InvalidRequest, "then[1].stateBytes");
    cluster.expect(replace(10));
}

#[test]
fn retry_gets_original_response_when_budget_is_exhausted() {
    let mut cluster = Cluster::with_brokers(1);
    let first = cluster.keyed("k", 1, create("a", 1, 1)).outcome;
    assert!(first.is_ok());
    cluster.state_budget = Some(1);
    assert_eq!(cluster.keyed("k", 1, create("a", 1, 1)).outcome, first);
}

#[test]
fn budget_is_ignored_below_level_6() {
    let mut cluster = Cluster::at_level(FeatureLevel(5));
    cluster.state_budget = Some(1);
    cluster.start_broker(1);
    cluster.expect(create("a", 1, 1));
    let operations = vec![Operation::CreateTopic(create_topic("b", 1, 1))];
    cluster.expect(Command::Batch(Batch { operations }));
    assert_eq!(cluster.image.counts().topics, 2);
}

#[test]
fn envelope_carries_the_budget_and_the_admin_flag() {
    let mut envelope = exhausted().envelope(delete("a"));
    envelope.is_admin = true;
    assert_eq!(Envelope::decode(&envelope.encode()).unwrap(), envelope);
}

/// Rejections depend on these numbers, so they may only change with a new feature level.
#[test]
fn level_6_row_sizes_are_stable() {
    let mut cluster = Cluster::with_brokers(3);
    let group = FindOrCreateGroup {
        topic: topic_name("a"),
        app: AppId::parse("billing").unwrap(),
    };
    for (command, bytes) in [
        (register(4), 352),
        (create("a", 10, 3), 512 + 10 * 456),
        (set("a", "retention.ms", "1"), 80),
        (set("brokers/default", "log.retention.ms", "1"), 384),
        (Command::FindOrCreateGroup(group), 320),
    ] {
        let before = cluster.image.state_bytes();
        cluster.expect(command);
        assert_eq!(cluster.image.state_bytes() - before, bytes);
    }
}

fn has_election_settings(command: &Command) -> bool {
    let any = |operations: &[Operation]| {
        let mut commands = operations.iter().cloned().map(Command::from);
        commands.any(|command| has_election_settings(&command))
    };
    match command {
        Command::AlterConfigs(alter) => alter.only_affects_elections(),
        Command::Batch(batch) => any(&batch.operations),
        Command::Transaction(txn) => any(&txn.then) || any(&txn.otherwise),
        _ => false,
    }
}

#[test]
fn random_commands_never_grow_the_state_beyond_the_budget() {
    let mut rejected = 0;
    for seed in 0..40 {
        let mut rng = Rng::new(seed);
        let mut cluster = Cluster::with_brokers(5);
        cluster.expect(create("a", 2, 2));
        let budget = cluster.image.state_bytes() + rng.between(0, 2_000);
        cluster.state_budget = Some(budget);
        for _ in 0..100 {
            let command = Command::draw(&mut rng).unwrap();
            let is_exempt = matches!(
                command,
                Command::SetFlags(_)
                    | Command::AlterTopicPolicies(_)
                    | Command::SetCordon(_)
                    | Command::EditMoveJob(_)
                    | Command::DemoteBroker(_)
                    | Command::CordonDirectories(_)
                    | Command::OverrideConfigs(_)
                    | Command::RegisterController(_)
                    | Command::RegisterBroker(_)
            );
            let is_kafka_state = matches!(
                command,
                Command::EnableKafka(_)
                    | Command::SetKafkaVoters(_)
                    | Command::UpdateKafkaFeatures(_)
                    | Command::UpdateKafkaHolds(_)
                    | Command::SetLogComparison(_)
                    | Command::SetBrokerMinIsr(_)
                    | Command::RecordGaps(_)
            );
            let is_exempt = is_exempt || is_kafka_state || has_election_settings(&command);
            let before = cluster.image.state_bytes();
            let elections = cluster.image.unclean_elections();
            let field = cluster.run(command.clone()).err().and_then(|it| it.field);
            rejected += u32::from(field.as_deref() == Some("stateBytes"));
            let after = cluster.image.state_bytes();
            // The first unclean election adds the row that counts them.
            let is_exempt = is_exempt || cluster.image.unclean_elections() > elections;
            assert!(
                is_exempt || after <= before.max(budget),
                "seed {seed}: {command:?}"
            );
            assert_eq!(reloaded(&cluster.image).state_bytes(), after, "seed {seed}");
        }
    }
    assert!(rejected > 0);
}
