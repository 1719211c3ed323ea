//! The wording of errors. [`check`] sees the response to every request in these tests.

use std::fmt::Debug;

use dmq_metadata::RejectionCode;
use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use kafka_protocol::messages::alter_user_scram_credentials_request::ScramCredentialUpsertion;
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::{
    AlterClientQuotasRequest, AlterUserScramCredentialsRequest, CreateAclsRequest,
};

use super::*;
use crate::admin::resource::CLIENT_METRICS;

/// The mixed-case words that belong to Kafka's own vocabulary.
const KAFKA_WORDS: [&str; 1] = ["nS"];

/// Returns the error messages at any depth of a response.
fn messages_of(response: &impl Debug) -> Vec<String> {
    let printed = format!("{response:?}");
    let tails = printed.split("error_message: Some(\"").skip(1);
    let messages = tails.filter_map(|tail| Some(tail.split_once("\"), ")?.0.replace("\\'", "'")));
    messages.filter(|message| !message.is_empty()).collect()
}

/// Fails if a message has a field, path, method or code of the REST API.
pub(super) fn check(response: &impl Debug) {
    for message in messages_of(response) {
        // The client's own values are quoted.
        let ours: Vec<&str> = message.split('\'').step_by(2).collect();
        let ours = ours.join("'");
        let is_field = |word: &str| {
            word.starts_with(|first: char| first.is_ascii_lowercase())
                && word.contains(|any: char| any.is_ascii_uppercase())
                && !KAFKA_WORDS.contains(&word)
        };
        let mut words = ours.split([' ', '.', ',', ':', '(', ')']);
        let has_field = words.any(|word| word.chars().all(char::is_alphabetic) && is_field(word));
        let codes = RejectionCode::ALL.iter().map(|code| code.as_str());
        let paths = ["brokers/", "groups/", "topics/", "client-metrics/"];
        let mut marks = codes.chain(paths).chain([" is '", "GET /", "PATCH /"]);
        let has_mark = marks.any(|mark| ours.contains(mark));
        assert!(!has_field && !has_mark, "{message}");
    }
}

impl Cluster {
    /// Returns the only error message of the response.
    fn message<Q, R: Encodable + Debug>(
        &mut self,
        handler: fn(Q, i16, &Context<'_>) -> Plan<R>,
        request: Q,
        version: i16,
    ) -> String {
        messages_of(&self.send(handler, request, version)).join("; ")
    }

    fn grow(&mut self, count: i32, lists: &[&[i32]]) -> String {
        let list = |list: &&[i32]| CreatePartitionsAssignment::default().with_broker_ids(ids(list));
        let topic = CreatePartitionsTopic::default()
            .with_name(name("a"))
            .with_count(count)
            .with_assignments((!lists.is_empty()).then(|| lists.iter().map(list).collect()));
        let request = CreatePartitionsRequest::default().with_topics(vec![topic]);
        self.message(admin::create_partitions, request, 3)
    }
}

fn with_topic() -> Cluster {
    let mut cluster = Cluster::new();
    cluster.create(vec![assigned("a", &[(0, &[0, 1])]), counted("x.y", 1, 1)]);
    cluster.session(Command::FenceBroker, 2);
    cluster
}

#[track_caller]
fn assert_starts(message: &str, start: &str) {
    assert!(message.starts_with(start), "`{message}` is not `{start}…`");
}

#[test]
#[should_panic(expected = "assignments is")]
fn check_notices_the_wording_of_the_rest_api() {
    let message = Some(text("assignments is '12': the broker is not registered"));
    check(&messages::UnregisterBrokerResponse::default().with_error_message(message));
}

#[test]
fn topic_errors_repeat_the_values_of_the_client() {
    let mut cluster = with_topic();
    for (topic, start) in [
        (counted("a", 1, 1), "topic 'a' already exists"),
        (counted("a b", 1, 1), "topic 'a b': must be"),
        (counted("x_y", 1, 1), "topic 'x_y': collides"),
        (counted("b", -22, 1), "the partition count is -22"),
        (counted("b", 1, 4), "replication factor 4: only 3"),
        (counted("b", 10_000, 11), "replication factor 11: a request"),
        (assigned("b", &[(0, &[12])]), "broker 12 is not registered"),
        (assigned("b", &[(0, &[-3])]), "broker -3 is not registered"),
        (assigned("b", &[(0, &[1, 1])]), "broker 1 is listed more"),
        (assigned("b", &[(0, &[2])]), "replica list [2]: all brokers"),
        (
            assigned("b", &[(0, &[0]), (1, &[0, 1])]),
            "assignment with 2 replicas for partition 1:",
        ),
        (configured("b", "count", Some("1")), "config 'count': unk"),
        (
            configured("b", "retention.ms", Some("soon")),
            "value 'soon' of config retention.ms:",
        ),
    ] {
        let request = CreateTopicsRequest::default().with_topics(vec![topic]);
        assert_starts(&cluster.message(admin::create_topics, request, 7), start);
    }
    for count in [i32::MIN, -22, 0, 1, i32::MAX] {
        let start = format!("partition count {count}: ");
        assert_starts(&cluster.grow(count, &[]), &start);
    }
    assert!(cluster.grow(-22, &[]).ends_with("count (1)"));
    assert_starts(&cluster.grow(2, &[&[0, 9]]), "broker 9 is not registered");
    assert_starts(&cluster.grow(3, &[&[0, 1]]), "assignment with 1 replica");
    let by_id = DeleteTopicState::default().with_topic_id(Uuid::max());
    let request = DeleteTopicsRequest::default().with_topics(vec![by_id.with_name(None)]);
    let message = cluster.message(admin::delete_topics, request, 6);
    assert_starts(&message, "topic ID _____________________w: ");
}

#[test]
fn partition_and_broker_errors_repeat_the_values_of_the_client() {
    let mut cluster = with_topic();
    for (index, target, start) in [
        (7, Some(&[0][..]), "partition 7: topic a only has"),
        (0, None, "partition 0: the partition has no reassignment"),
        (0, Some(&[0, 12][..]), "broker 12 is not registered"),
        (0, Some(&[0][..]), "replica list [0]: writes with acks=all"),
    ] {
        let partition = ReassignablePartition::default()
            .with_partition_index(index)
            .with_replicas(target.map(ids));
        let topic = ReassignableTopic::default()
            .with_name(name("a"))
            .with_partitions(vec![partition]);
        let request = AlterPartitionReassignmentsRequest::default().with_topics(vec![topic]);
        let message = cluster.message(admin::alter_partition_reassignments, request, 1);
        assert_starts(&message, start);
    }
    for (kind, start) in [(0, "preferred election: broker 0"), (1, "unclean election")] {
        let topic = TopicPartitions::default().with_topic(name("a"));
        let request = ElectLeadersRequest::default()
            .with_election_type(kind)
            .with_topic_partitions(Some(vec![topic.with_partitions(vec![0])]));
        assert_starts(&cluster.message(admin::elect_leaders, request, 2), start);
    }
    let request = UnregisterBrokerRequest::default().with_broker_id(messages::BrokerId(12));
    let message = cluster.message(admin::unregister_broker, request, 0);
    assert_eq!(message, "broker 12 is not registered");
}

#[test]
fn config_errors_name_no_rest_resource() {
    let mut cluster = with_topic();
    let resources = [
        (TOPIC, "a"),
        (TOPIC, "missing"),
        (BROKER, ""),
        (BROKER, "1"),
        (GROUP, "g"),
        (GROUP, "g\n"),
        (CLIENT_METRICS, "m"),
    ];
    let mut names = vec!["no.such".to_owned(), "no such".to_owned()];
    for (kind, resource) in [resources[0], resources[4], resources[6]] {
        let configs = cluster.describe(kind, resource).configs;
        names.extend(configs.iter().map(|config| config.name.to_string()));
    }
    let of_brokers = cluster.image.describe(&dmq_metadata::Scope::Broker(None));
    names.extend(of_brokers.iter().map(|config| config.name.to_owned()));
    let mut rejected = 0;
    for (kind, resource) in resources {
        for name in &names {
            for value in [Some("-22"), Some("9223372036854775807"), None] {
                let request = incremental(kind, resource, name, value).with_validate_only(true);
                let message = cluster.message(admin::incremental_alter_configs, request, 1);
                rejected += usize::from(!message.is_empty());
            }
        }
    }
    assert!(rejected > names.len(), "{rejected}");
    let request = incremental(BROKER, "1", "min.insync.replicas", Some("1"));
    let message = cluster.message(admin::incremental_alter_configs, request, 1);
    assert!(message.ends_with("on the cluster-wide broker defaults"));
}

#[test]
fn security_errors_repeat_the_values_of_the_client() {
    let mut cluster = Cluster::new();
    for iterations in [-22, 1] {
        let upsertion = ScramCredentialUpsertion::default()
            .with_name(text("ann"))
            .with_mechanism(1)
            .with_iterations(iterations)
            .with_salted_password(vec![1].into());
        let request = AlterUserScramCredentialsRequest::default().with_upsertions(vec![upsertion]);
        let message = cluster.message(admin::alter_user_scram_credentials, request, 0);
        assert_starts(&message, &format!("iteration count {iterations}: "));
    }
    let acl = AclCreation::default()
        .with_resource_type(4)
        .with_resource_name(text("other"))
        .with_resource_pattern_type(3)
        .with_principal(text("User:ann"))
        .with_host(text("*"))
        .with_operation(2)
        .with_permission_type(3);
    let request = CreateAclsRequest::default().with_creations(vec![acl]);
    let message = cluster.message(admin::create_acls, request, 3);
    assert_starts(&message, "resource name 'other': ");
    for (key, start) in [
        ("speed", "quota 'speed': unknown"),
        ("producer_byte_rate", "producer_byte_rate '-22': "),
    ] {
        let user = EntityData::default().with_entity_type(text("user"));
        let entry = EntryData::default()
            .with_entity(vec![user.with_entity_name(None)])
            .with_ops(vec![
                OpData::default().with_key(text(key)).with_value(-22.0),
            ]);
        let request = AlterClientQuotasRequest::default().with_entries(vec![entry]);
        let message = cluster.message(admin::alter_client_quotas, request, 1);
        assert_starts(&message, start);
    }
}
