//! Creating, growing and deleting topics.

use super::*;

#[test]
fn create_topics_reports_each_fault_and_creates_the_valid_topics() {
    let cases = [
        (counted("first", 2, 3), None),
        (counted("a b", 1, 1), Some(Error::InvalidTopicException)),
        (
            counted("__cluster_metadata", 1, 1),
            Some(Error::InvalidRequest),
        ),
        (counted("b", 0, 1), Some(Error::InvalidPartitions)),
        (counted("c", 1, -2), Some(Error::InvalidReplicationFactor)),
        (counted("d", 1, 4), Some(Error::InvalidReplicationFactor)),
        (
            configured("e", "retention.ms", None),
            Some(Error::InvalidConfig),
        ),
        (
            configured("f", "segment.bytes", Some("100")),
            Some(Error::InvalidConfig),
        ),
        (
            assigned("g", &[(1, &[0])]),
            Some(Error::InvalidReplicaAssignment),
        ),
        (
            assigned("h", &[(0, &[])]),
            Some(Error::InvalidReplicaAssignment),
        ),
        (
            assigned("i", &[(0, &[1, 1])]),
            Some(Error::InvalidReplicaAssignment),
        ),
        (
            assigned("j", &[(0, &[1])]).with_num_partitions(1),
            Some(Error::InvalidRequest),
        ),
        (assigned("last", &[(1, &[2]), (0, &[1])]), None),
    ];
    let (topics, expected): (Vec<_>, Vec<_>) = cases.into_iter().unzip();
    let mut cluster = Cluster::new();
    assert_eq!(cluster.create(topics), expected);
    assert_eq!(cluster.image.topics().count(), 2);
    assert_eq!(cluster.partition("last", 1).replicas, [BrokerId(2)]);
    let existing = cluster.create(vec![counted("first", 0, 0)]);
    assert_eq!(existing, [Some(Error::TopicAlreadyExists)]);
    let duplicates = cluster.create(vec![counted("twice", 1, 1); 2]);
    assert_eq!(duplicates, [Some(Error::InvalidRequest)]);
    let too_many = cluster.create(vec![counted("k", 10_000, 1), counted("l", 1, 1)]);
    assert_eq!(too_many, [Some(Error::PolicyViolation); 2]);
}

#[test]
fn create_topics_describes_a_validated_topic_with_the_defaults_in_every_version() {
    let mut cluster = Cluster::new();
    assert_eq!(cluster.set(BROKER, "", "num.partitions", Some("4")), None);
    let topic = configured("a", "retention.ms", Some("5")).with_num_partitions(-1);
    let request = CreateTopicsRequest::default()
        .with_topics(vec![topic.with_replication_factor(-1)])
        .with_validate_only(true);
    for version in 2..=7 {
        let result = cluster
            .send(admin::create_topics, request.clone(), version)
            .topics
            .remove(0);
        assert_eq!(result.error_code, 0);
        if version >= 5 {
            assert_eq!((result.num_partitions, result.replication_factor), (4, 1));
            let mut configs = result.configs.unwrap();
            configs.retain(|config| config.config_source != 5);
            let sources = configs
                .iter()
                .map(|it| (it.name.as_str(), it.config_source));
            assert!(sources.eq([("min.insync.replicas", 3), ("retention.ms", 1)]));
        }
    }
    assert_eq!(cluster.image.topics().count(), 0);
}

#[test]
fn large_requests_are_split_by_operations_bytes_and_partitions() {
    let mut cluster = Cluster::new();
    let many = (0..2_500).map(|number| counted(&format!("t{number}"), 1, 1));
    let before = cluster.image.index().0;
    assert_eq!(cluster.create(many.collect()), vec![None; 2_500]);
    assert_eq!(cluster.image.index().0, before + 3);

    let pairs: Vec<String> = (0..4_000).map(|number| format!("{number}:1")).collect();
    let (config, value) = ("leader.replication.throttled.replicas", pairs.join(","));
    let bulky = (0..50).map(|number| configured(&format!("u{number}"), config, Some(&value)));
    assert_eq!(cluster.create(bulky.collect()), vec![None; 50]);

    let topics = ["t0", "t1"].map(|topic| {
        let grown = CreatePartitionsTopic::default().with_name(name(topic));
        grown.with_count(10_001).with_assignments(None)
    });
    let request = CreatePartitionsRequest::default().with_topics(topics.into());
    let results = cluster.send(admin::create_partitions, request, 3).results;
    assert!(results.iter().map(|it| it.error_code).eq([0, 0]));
    let request =
        DeleteTopicsRequest::default().with_topic_names(["t0", "t1", "t2"].map(name).into());
    let results = cluster.send(admin::delete_topics, request, 5).responses;
    assert!(results.iter().map(|it| it.error_code).eq([0, 0, 0]));
}

#[test]
fn delete_topics_accepts_names_and_ids_but_not_both_for_one_topic() {
    let mut cluster = Cluster::new();
    cluster.create(["a", "b", "c"].map(|topic| counted(topic, 1, 1)).into());
    let id = |topic| find_topic(&cluster.image, topic).unwrap().id.0;
    let (a, b, c, nil) = (id("a"), id("b"), id("c"), Uuid::nil());
    let targets = [
        (Some("a"), nil),
        (None, b),
        (Some("c"), nil),
        (None, c),
        (Some("no such"), nil),
        (None, Uuid::max()),
        (None, nil),
    ];
    let topics = targets.map(|(topic, id)| {
        DeleteTopicState::default()
            .with_name(topic.map(name))
            .with_topic_id(id)
    });
    let request = DeleteTopicsRequest::default().with_topics(topics.into());
    let results = cluster.send(admin::delete_topics, request, 6).responses;
    let results = results
        .into_iter()
        .map(|it| (it.name, it.topic_id, error(it.error_code)));
    let expected = [
        (Some(name("a")), a, None),
        (Some(name("b")), b, None),
        (Some(name("c")), c, Some(Error::InvalidRequest)),
        (
            Some(name("no such")),
            nil,
            Some(Error::UnknownTopicOrPartition),
        ),
        (None, Uuid::max(), Some(Error::UnknownTopicId)),
        (None, nil, Some(Error::InvalidRequest)),
    ];
    assert_eq!(results.collect::<Vec<_>>(), expected);
    assert_eq!(cluster.image.topics().count(), 1);
}

#[test]
fn create_partitions_reports_the_topic_and_count_before_the_assignments() {
    let mut cluster = Cluster::new();
    cluster.create(vec![counted("a", 1, 2)]);
    let cases: [(&str, i32, &[i32], Option<Error>); 5] = [
        ("b", 2, &[], Some(Error::UnknownTopicOrPartition)),
        ("a", -1, &[], Some(Error::InvalidPartitions)),
        ("a", 2, &[], Some(Error::InvalidReplicaAssignment)),
        ("a", 2, &[2], Some(Error::InvalidReplicaAssignment)),
        ("a", 2, &[2, 0], None),
    ];
    for (topic, count, brokers, expected) in cases {
        let assignment = CreatePartitionsAssignment::default().with_broker_ids(ids(brokers));
        let topic = CreatePartitionsTopic::default()
            .with_name(name(topic))
            .with_count(count)
            .with_assignments(Some(vec![assignment]));
        let request = CreatePartitionsRequest::default().with_topics(vec![topic]);
        let response = cluster.send(admin::create_partitions, request, 0);
        assert_eq!(error(response.results[0].error_code), expected);
    }
    assert_eq!(cluster.partition("a", 1).leader, Some(BrokerId(2)));
}
