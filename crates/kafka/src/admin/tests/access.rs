//! The checks for each resource in a request, and what responses hide.

use dmq_metadata::AlterAcls;
use dmq_metadata::kafka::{
    Acl, AclOperation, CLUSTER_RESOURCE, PatternType, Permission, ResourceType,
};

use super::*;

const DENIED: Option<Error> = Some(Error::TopicAuthorizationFailed);

impl Cluster {
    /// Gives the client a right, and makes it an ordinary user.
    fn allow(&mut self, operation: AclOperation, resource_type: ResourceType, resource: &str) {
        let create = vec![Acl {
            resource_type,
            pattern: PatternType::Literal,
            resource_name: resource.to_owned(),
            principal: ANONYMOUS.to_owned(),
            host: "*".to_owned(),
            operation,
            permission: Permission::Allow,
        }];
        let delete = Vec::new();
        self.policy.super_users.clear();
        self.accept(Command::AlterAcls(AlterAcls { create, delete }));
    }

    fn delete(&mut self, topic: Option<&str>, id: Uuid) -> (Option<TopicName>, Option<Error>) {
        let target = DeleteTopicState::default().with_name(topic.map(name));
        let request = DeleteTopicsRequest::default().with_topics(vec![target.with_topic_id(id)]);
        let mut response = self.send(admin::delete_topics, request, 6);
        let result = response.responses.remove(0);
        assert!(result.error_code == 0 || result.topic_id == id);
        (result.name, error(result.error_code))
    }
}

#[test]
fn create_topics_checks_each_topic_and_hides_what_may_not_be_described() {
    let mut cluster = Cluster::new();
    cluster.create(vec![counted("old", 1, 1)]);
    cluster.allow(AclOperation::Create, ResourceType::Topic, "a");
    cluster.allow(AclOperation::Create, ResourceType::Topic, "b");
    cluster.allow(AclOperation::DescribeConfigs, ResourceType::Topic, "b");
    let mut topics = Vec::from(["a", "b", "old"].map(|topic| counted(topic, 1, 1)));
    // A denied topic does not count towards the limit of the request.
    topics.push(counted("huge", 20_000, 1));
    let request = CreateTopicsRequest::default().with_topics(topics);
    let results = cluster.send(admin::create_topics, request, 7).topics;
    let found = results.iter().map(|it| {
        let has_configs = it.configs.iter().any(|configs| !configs.is_empty());
        let hidden = error(it.topic_config_error_code);
        (error(it.error_code), hidden, it.num_partitions, has_configs)
    });
    let expected = [
        (None, DENIED, -1, false),
        (None, None, 1, true),
        (DENIED, None, -1, false),
        (DENIED, None, -1, false),
    ];
    assert_eq!(found.collect::<Vec<_>>(), expected);
    cluster.allow(
        AclOperation::Create,
        ResourceType::Cluster,
        CLUSTER_RESOURCE,
    );
    assert_eq!(cluster.create(vec![counted("c", 1, 1)]), [None]);
}

#[test]
fn delete_topics_reveals_only_the_topics_that_may_be_described() {
    let mut cluster = Cluster::new();
    cluster.create(["a", "b", "c"].map(|topic| counted(topic, 1, 1)).into());
    let [a, b, c] = ["a", "b", "c"].map(|topic| find_topic(&cluster.image, topic).unwrap().id.0);
    cluster.allow(AclOperation::Describe, ResourceType::Topic, "b");
    cluster.allow(AclOperation::Describe, ResourceType::Topic, "gone");
    cluster.allow(AclOperation::Delete, ResourceType::Topic, "c");
    let nil = Uuid::nil();
    for (topic, id, shown, expected) in [
        (Some("a"), nil, Some("a"), DENIED),
        (Some("absent"), nil, Some("absent"), DENIED),
        (
            Some("gone"),
            nil,
            Some("gone"),
            Some(Error::UnknownTopicOrPartition),
        ),
        (Some("b"), nil, Some("b"), DENIED),
        (None, a, None, DENIED),
        (None, b, Some("b"), DENIED),
        (None, c, Some("c"), None),
        (None, c, None, Some(Error::UnknownTopicId)),
    ] {
        assert_eq!(cluster.delete(topic, id), (shown.map(name), expected));
    }
    // Reporting a duplicate would confirm that the name has this ID.
    let by_name = DeleteTopicState::default().with_name(Some(name("a")));
    let by_id = DeleteTopicState::default().with_name(None).with_topic_id(a);
    let request = DeleteTopicsRequest::default().with_topics(vec![by_name, by_id]);
    let results = cluster.send(admin::delete_topics, request, 6).responses;
    assert!(
        results
            .iter()
            .map(|it| error(it.error_code))
            .eq([DENIED; 2])
    );
    cluster.allow(
        AclOperation::Delete,
        ResourceType::Cluster,
        CLUSTER_RESOURCE,
    );
    assert_eq!(cluster.delete(None, a), (Some(name("a")), None));
}

#[test]
fn configs_are_checked_on_their_topic_or_group_or_else_on_the_cluster() {
    let mut cluster = Cluster::new();
    cluster.create(vec![counted("t", 1, 1)]);
    cluster.allow(AclOperation::Read, ResourceType::Topic, "*");
    let edits = [
        (TOPIC, "t", "retention.ms"),
        (GROUP, "t", "consumer.session.timeout.ms"),
        (BROKER, "", "log.retention.ms"),
    ];
    let rights = [
        (ResourceType::Topic, "t", Error::TopicAuthorizationFailed),
        (ResourceType::Group, "t", Error::GroupAuthorizationFailed),
        (
            ResourceType::Cluster,
            CLUSTER_RESOURCE,
            Error::ClusterAuthorizationFailed,
        ),
    ];
    for ((kind, resource, config), (on, named, denied)) in edits.into_iter().zip(rights) {
        let hidden = cluster.describe(kind, resource);
        assert_eq!(
            (error(hidden.error_code), hidden.configs.len()),
            (Some(denied), 0)
        );
        assert_eq!(
            cluster.set(kind, resource, config, Some("50000")),
            Some(denied)
        );
        cluster.allow(AclOperation::AlterConfigs, on, named);
        assert_eq!(cluster.set(kind, resource, config, Some("50000")), None);
        assert_eq!(
            described(&cluster.describe(kind, resource), config).0,
            Some("50000")
        );
    }
}

#[test]
fn describe_cluster_lists_only_the_allowed_operations() {
    let operations = |cluster: &mut Cluster| {
        let request = DescribeClusterRequest::default()
            .with_endpoint_type(2)
            .with_include_cluster_authorized_operations(true);
        let response = cluster.send(admin::describe_cluster, request, 2);
        response.cluster_authorized_operations
    };
    let mut cluster = Cluster::new();
    assert_eq!(operations(&mut cluster), 0b1_1111_1010_0000);
    cluster.allow(
        AclOperation::Create,
        ResourceType::Cluster,
        CLUSTER_RESOURCE,
    );
    assert_eq!(operations(&mut cluster), 0);
    // Alter (7) implies Describe (8), which also reveals Create (5).
    cluster.allow(AclOperation::Alter, ResourceType::Cluster, CLUSTER_RESOURCE);
    assert_eq!(operations(&mut cluster), 0b1_1010_0000);
}
