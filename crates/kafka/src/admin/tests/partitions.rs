//! Elections and reassignments.

use dmq_metadata::FeatureLevel;

use super::*;

#[test]
fn elect_leaders_omits_settled_partitions_only_if_none_are_named() {
    let mut cluster = Cluster::new();
    cluster.create(vec![assigned("a", &[(0, &[0, 1]), (1, &[1, 0])])]);
    assert_eq!(cluster.reassign(Some(&[1, 0]), false), None);
    let mut elect = |topics: Option<Vec<TopicPartitions>>| -> Vec<(i32, Option<Error>)> {
        let request = ElectLeadersRequest::default().with_topic_partitions(topics);
        let response = cluster.send(admin::elect_leaders, request, 0);
        let results = response.replica_election_results[0].partition_result.iter();
        results
            .map(|it| (it.partition_id, error(it.error_code)))
            .collect()
    };
    assert_eq!(elect(None), [(0, None)]);
    let named = TopicPartitions::default()
        .with_topic(name("a"))
        .with_partitions(vec![0, -1]);
    let expected = [
        (0, Some(Error::ElectionNotNeeded)),
        (-1, Some(Error::UnknownTopicOrPartition)),
    ];
    assert_eq!(elect(Some(vec![named])), expected);
    assert_eq!(cluster.partition("a", 0).leader, Some(BrokerId(1)));
    let request = ElectLeadersRequest::default().with_election_type(2);
    let response = cluster.send(admin::elect_leaders, request, 2);
    assert_eq!(error(response.error_code), Some(Error::InvalidRequest));
}

#[test]
fn reassignment_is_listed_and_cancelled_by_null_but_not_by_an_empty_list() {
    let mut cluster = Cluster::new();
    cluster.create(vec![assigned("a", &[(0, &[0, 1])])]);
    assert_eq!(
        cluster.reassign(None, true),
        Some(Error::NoReassignmentInProgress)
    );
    assert_eq!(
        cluster.reassign(Some(&[0, 1, 2]), false),
        Some(Error::InvalidReplicationFactor)
    );
    assert_eq!(cluster.reassign(Some(&[2, 1]), false), None);
    assert_eq!(
        cluster.reassign(Some(&[]), true),
        Some(Error::InvalidReplicaAssignment)
    );
    let request = ListPartitionReassignmentsRequest::default();
    let listed = cluster.send(admin::list_partition_reassignments, request.clone(), 0);
    let moving = &listed.topics[0].partitions[0];
    assert_eq!(moving.replicas, ids(&[2, 1, 0]));
    assert_eq!(moving.adding_replicas, ids(&[2]));
    assert_eq!(moving.removing_replicas, ids(&[0]));
    assert_eq!(cluster.reassign(None, false), None);
    assert!(
        cluster
            .send(admin::list_partition_reassignments, request, 0)
            .topics
            .is_empty()
    );
}

#[test]
fn changed_reassignment_never_drops_an_uncompared_replica() {
    for target in [None, Some(&[1, 3][..]), Some(&[3, 2])] {
        let (mut cluster, id) = (Cluster::new(), TopicId(Uuid::from_u128(100)));
        cluster.image = fixtures::offline_move(FeatureLevel::MIN, "a", id).image;
        let outcome = cluster.reassign(target, true);
        assert_eq!(outcome, None, "{target:?}");
        assert_eq!(cluster.partition("a", 0).replicas.len(), 3);
    }
}
