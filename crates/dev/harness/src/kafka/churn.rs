//! Writes over Kafka's protocol that leave the amount of metadata unchanged.

use anyhow::ensure;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use kafka_protocol::messages::{
    CreateTopicsRequest, DeleteTopicsRequest, IncrementalAlterConfigsRequest, TopicName,
};
use kafka_protocol::protocol::StrBytes;

use super::Connection;

/// The number of requests that [`recreate_topic`] sends.
pub const RECREATE_WRITES: u32 = 3;

const TIMEOUT_MS: i32 = 30_000;
const TOPIC_RESOURCE: i8 = 2;

/// Deletes a topic if it exists, creates it with three replicas, and sets one of its configs.
pub async fn recreate_topic(
    connection: &mut Connection,
    name: &str,
    partitions: i32,
) -> anyhow::Result<()> {
    let name = StrBytes::from_string(name.to_owned());
    let delete = DeleteTopicsRequest::default()
        .with_topic_names(vec![TopicName(name.clone())])
        .with_timeout_ms(TIMEOUT_MS);
    let deleted = connection.send(&delete, 5).await?.responses;
    let gone = [0, ResponseError::UnknownTopicOrPartition.code()];
    ensure!(
        matches!(&*deleted, [topic] if gone.contains(&topic.error_code)),
        "{deleted:?}"
    );

    let topic = CreatableTopic::default()
        .with_name(TopicName(name.clone()))
        .with_num_partitions(partitions)
        .with_replication_factor(3);
    let create = CreateTopicsRequest::default()
        .with_topics(vec![topic])
        .with_timeout_ms(TIMEOUT_MS);
    let created = connection.send(&create, 7).await?.topics;
    ensure!(
        matches!(&*created, [topic] if topic.error_code == 0),
        "{created:?}"
    );

    let config = AlterableConfig::default()
        .with_name("retention.ms".into())
        .with_value(Some("3600000".into()));
    let resource = AlterConfigsResource::default()
        .with_resource_type(TOPIC_RESOURCE)
        .with_resource_name(name)
        .with_configs(vec![config]);
    let alter = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
    let altered = connection.send(&alter, 1).await?.responses;
    ensure!(
        matches!(&*altered, [topic] if topic.error_code == 0),
        "{altered:?}"
    );
    Ok(())
}
