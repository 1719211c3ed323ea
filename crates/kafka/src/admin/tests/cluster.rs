//! Features, brokers and the description of the quorum.

use super::*;

#[test]
fn update_features_lowers_a_level_only_for_a_downgrade() {
    let mut cluster = Cluster::new();
    let key = FeatureUpdateKey::default().with_feature(text("group.version"));
    let request = |key| UpdateFeaturesRequest::default().with_feature_updates(vec![key]);
    for upgrade_type in [0, 1] {
        let request = request(key.clone().with_upgrade_type(upgrade_type));
        let response = cluster.send(admin::update_features, request, 2);
        assert_eq!(
            error(response.error_code),
            Some(Error::InvalidUpdateVersion)
        );
    }
    let preview = request(key.clone().with_upgrade_type(2)).with_validate_only(true);
    assert_eq!(
        cluster
            .send(admin::update_features, preview, 1)
            .results
            .len(),
        1
    );
    assert_eq!(cluster.image.kafka_feature("group.version"), 1);
    let response = cluster.send(
        admin::update_features,
        request(key.with_allow_downgrade(true)),
        0,
    );
    assert_eq!(
        (
            response.error_code,
            cluster.image.kafka_feature("group.version")
        ),
        (0, 0)
    );
}

#[test]
fn unregister_broker_rejects_unknown_ids() {
    let mut cluster = Cluster::new();
    let unknown = Some(Error::BrokerIdNotRegistered);
    for (id, expected) in [(2, None), (2, unknown), (-1, unknown)] {
        let request = UnregisterBrokerRequest::default().with_broker_id(messages::BrokerId(id));
        let response = cluster.send(admin::unregister_broker, request, 0);
        assert_eq!(error(response.error_code), expected);
    }
}

#[test]
fn describe_quorum_needs_the_leader_but_describe_cluster_does_not() {
    let mut cluster = Cluster::new();
    let topic = describe_quorum_request::TopicData::default()
        .with_topic_name(name("__cluster_metadata"))
        .with_partitions(vec![describe_quorum_request::PartitionData::default()]);
    let request = DescribeQuorumRequest::default().with_topics(vec![topic]);
    for (version, nodes) in [(0, 0), (1, 0), (2, 2)] {
        let response = cluster.send(admin::describe_quorum, request.clone(), version);
        let state = &response.topics[0].partitions[0];
        assert_eq!((state.leader_id.0, state.leader_epoch), (9001, 3));
        let messages = [&response.error_message, &state.error_message];
        assert_eq!(messages.map(Option::as_deref), [Some(""); 2]);
        assert_eq!(
            (state.current_voters.len(), response.nodes.len()),
            (1, nodes)
        );
    }
    cluster.quorum.leader = Some(NodeId(2));
    let response = cluster.send(admin::describe_quorum, request, 2);
    let code = response.topics[0].partitions[0].error_code;
    assert_eq!(error(code), Some(Error::NotLeaderOrFollower));

    let request = DescribeClusterRequest::default();
    let response = cluster.send(
        admin::describe_cluster,
        request.clone().with_endpoint_type(2),
        2,
    );
    assert_eq!(
        (response.controller_id.0, response.brokers.len()),
        (9002, 2)
    );
    for (version, expected) in [
        (0, Error::InvalidRequest),
        (1, Error::MismatchedEndpointType),
    ] {
        let response = cluster.send(admin::describe_cluster, request.clone(), version);
        assert_eq!(error(response.error_code), Some(expected));
    }
}
