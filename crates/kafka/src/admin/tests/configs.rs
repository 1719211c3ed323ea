//! Changing and describing configs.

use super::*;

#[test]
fn incremental_alter_configs_checks_the_resource_and_deletes_null_values() {
    let mut cluster = Cluster::new();
    cluster.create(vec![configured("a", "retention.ms", Some("5"))]);
    let cases = [
        (TOPIC, "", Some(Error::InvalidRequest)),
        (TOPIC, "a b", Some(Error::InvalidTopicException)),
        (TOPIC, "b", Some(Error::UnknownTopicOrPartition)),
        (BROKER, "-1", Some(Error::InvalidRequest)),
        (BROKER, "7", Some(Error::BrokerIdNotRegistered)),
        (3, "a", Some(Error::UnsupportedVersion)),
        (TOPIC, "a", None),
    ];
    for (kind, resource, expected) in cases {
        assert_eq!(
            cluster.set(kind, resource, "retention.ms", None),
            expected,
            "{resource}"
        );
    }
    assert!(find_topic(&cluster.image, "a").unwrap().configs.is_empty());
    let timeout = "consumer.session.timeout.ms";
    assert_eq!(cluster.set(GROUP, "g/1", timeout, Some("50000")), None);
    assert_eq!(
        described(&cluster.describe(GROUP, "g/1"), timeout),
        (Some("50000"), 8)
    );
}

#[test]
fn subtracting_a_malformed_item_removes_only_the_others() {
    let (mut cluster, name) = (Cluster::new(), "leader.replication.throttled.replicas");
    cluster.create(vec![configured("a", name, Some("0:1,1:1"))]);
    for (items, left) in [("0", "0:1,1:1"), ("x, 0:1", "1:1")] {
        let mut request = incremental(TOPIC, "a", name, Some(items));
        request.resources[0].configs[0].config_operation = 3;
        let response = cluster.send(admin::incremental_alter_configs, request, 1);
        assert_eq!(response.responses[0].error_code, 0, "{items}");
        let result = cluster.describe(TOPIC, "a");
        assert_eq!(described(&result, name).0, Some(left));
    }
}

#[test]
fn configs_of_a_controller_can_be_deleted_but_not_set() {
    let (mut cluster, rate) = (Cluster::new(), "leader.replication.throttled.rate");
    assert_eq!(cluster.set(BROKER, "9002", rate, None), None);
    let set = cluster.set(BROKER, "9002", rate, Some("1"));
    assert_eq!(set, Some(Error::InvalidRequest));
}

#[test]
fn alter_configs_deletes_the_configs_that_it_omits() {
    let mut cluster = Cluster::new();
    cluster.create(vec![configured("a", "retention.ms", Some("5"))]);
    let config = alter_configs_request::AlterableConfig::default()
        .with_name(text("segment.ms"))
        .with_value(Some(text("9")));
    let resource = alter_configs_request::AlterConfigsResource::default()
        .with_resource_type(TOPIC)
        .with_resource_name(text("a"))
        .with_configs(vec![config]);
    let request = AlterConfigsRequest::default().with_resources(vec![resource]);
    assert_eq!(
        cluster.send(admin::alter_configs, request, 0).responses[0].error_code,
        0
    );
    let result = cluster.describe(TOPIC, "a");
    assert_eq!(described(&result, "segment.ms"), (Some("9"), 1));
    assert_eq!(described(&result, "retention.ms"), (Some("604800000"), 5));
    assert_eq!(
        described(&result, "compression.type"),
        (Some("producer"), 5)
    );
}

#[test]
fn alter_configs_keeps_the_controller_configs_that_it_omits() {
    let mut cluster = Cluster::new();
    let hidden = [
        ("auto.leader.rebalance.enable", "false"),
        ("default.replication.factor", "3"),
        ("leader.imbalance.check.interval.seconds", "60"),
        ("num.partitions", "6"),
    ];
    for (name, value) in hidden.into_iter().chain([("log.retention.ms", "5")]) {
        assert_eq!(cluster.set(BROKER, "", name, Some(value)), None);
    }
    let written = [("min.insync.replicas", "2"), ("log.roll.ms", "9")];
    let configs = written.map(|(name, value)| {
        alter_configs_request::AlterableConfig::default()
            .with_name(text(name))
            .with_value(Some(text(value)))
    });
    let resource = alter_configs_request::AlterConfigsResource::default()
        .with_resource_type(BROKER)
        .with_configs(configs.into());
    let request = AlterConfigsRequest::default().with_resources(vec![resource]);
    let response = cluster.send(admin::alter_configs, request, 0);
    assert_eq!(response.responses[0].error_code, 0);
    let result = cluster.describe(BROKER, "");
    assert_eq!(result.configs.len(), hidden.len() + written.len());
    for (name, value) in hidden.into_iter().chain(written) {
        assert_eq!(described(&result, name), (Some(value), 3));
    }
    assert_eq!(cluster.set(BROKER, "", "num.partitions", None), None);
    assert_eq!(cluster.image.default_partitions(), 1);
}

#[test]
fn deletion_of_an_unknown_config_is_ignored() {
    let mut cluster = Cluster::new();
    cluster.create(vec![configured("a", "retention.ms", Some("5"))]);
    let mut request = incremental(TOPIC, "a", "retention.ms", Some("7"));
    for name in ["message.format.version", "message.downconversion.enable"] {
        let deletion = incremental_alter_configs_request::AlterableConfig::default()
            .with_name(text(name))
            .with_config_operation(1);
        request.resources[0].configs.push(deletion);
    }
    let response = cluster.send(admin::incremental_alter_configs, request, 1);
    assert_eq!(response.responses[0].error_code, 0);
    let result = cluster.describe(TOPIC, "a");
    assert_eq!(described(&result, "retention.ms"), (Some("7"), 1));
    for (kind, resource, value, expected) in [
        (GROUP, "g", None, None),
        (BROKER, "", None, None),
        (TOPIC, "a", None, None),
        (TOPIC, "b", None, Some(Error::UnknownTopicOrPartition)),
        (TOPIC, "a", Some("1"), Some(Error::InvalidConfig)),
    ] {
        let found = cluster.set(kind, resource, "no such config", value);
        assert_eq!(found, expected, "{kind} {resource}");
    }
}

#[test]
fn host_dependent_config_is_accepted_only_through_a_broker() {
    let mut cluster = Cluster::new();
    let config = "listener.name.tls.sasl.login.class";
    assert_eq!(
        cluster.set(BROKER, "0", config, Some("x")),
        Some(Error::InvalidConfig)
    );
    let request = incremental(BROKER, "0", config, Some("x"));
    let response = cluster.send(admin::incremental_alter_configs, request, 1);
    assert_eq!(response.responses[0].error_code, 0);
}

#[test]
fn describe_configs_hides_sensitive_values_in_synonyms_too() {
    let mut cluster = Cluster::new();
    assert_eq!(
        cluster.set(BROKER, "", "plugin.token", Some("hunter2")),
        None
    );
    for resource in ["", "9001"] {
        let result = cluster.describe(BROKER, resource);
        assert_eq!(described(&result, "plugin.token"), (None, 3));
        assert!(!format!("{result:?}").contains("hunter2"));
    }
    assert_eq!(cluster.describe(BROKER, "").configs.len(), 2);
    assert_eq!(
        error(cluster.describe(BROKER, "0").error_code),
        Some(Error::InvalidRequest)
    );
}

#[test]
fn disabled_deletion_fails_every_topic_with_the_error_of_the_version() {
    let mut cluster = Cluster::new();
    cluster.create(vec![counted("a", 1, 1)]);
    let config = "delete.topic.enable";
    assert_eq!(cluster.set(BROKER, "", config, Some("false")), None);
    let request = DeleteTopicsRequest::default().with_topic_names(vec![name("a"), name("b")]);
    for (version, expected) in [
        (2, Error::InvalidRequest),
        (3, Error::TopicDeletionDisabled),
    ] {
        let response = cluster.send(admin::delete_topics, request.clone(), version);
        let errors = response.responses.iter().map(|it| error(it.error_code));
        assert_eq!(errors.collect::<Vec<_>>(), [Some(expected); 2]);
    }
    assert_eq!(cluster.set(BROKER, "", config, None), None);
    let response = cluster.send(admin::delete_topics, request, 3);
    assert_eq!(response.responses[0].error_code, 0);
}

#[test]
fn additional_config_is_created_described_and_deleted() {
    let mut cluster = Cluster::new();
    let topics = || vec![configured("a", "future.ms", Some("5"))];
    assert_eq!(cluster.create(topics()), [Some(Error::InvalidConfig)]);
    let list = "additional.topic.config.names";
    assert_eq!(cluster.set(BROKER, "", list, Some("future.ms")), None);
    assert_eq!(cluster.create(topics()), [None]);
    assert_eq!(
        described(&cluster.describe(TOPIC, "a"), "future.ms"),
        (Some("5"), 1)
    );
    assert_eq!(cluster.set(TOPIC, "a", "future.ms", None), None);
    assert!(find_topic(&cluster.image, "a").unwrap().configs.is_empty());
}
