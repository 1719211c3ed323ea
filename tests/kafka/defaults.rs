//! Steps for the configs on which durability depends, changed through real brokers.

use anyhow::ensure;
use dmq_harness::kafka::Connection;
use kafka_protocol::messages::alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::{
    AlterConfigsRequest, IncrementalAlterConfigsRequest, incremental_alter_configs_request,
};
use serde_json::json;

use crate::cluster::{Cluster, Partition};

const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const DELETE: i8 = 1;

pub(crate) async fn old_clients_change_configs(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("writing the cluster's defaults back with AlterConfigs");
    let factor = json!({"set": {"default.replication.factor": 3}});
    let rest = cluster.rest().await?;
    let response = rest.patch("/configs/brokers/default", &factor).await?;
    response.success()?;
    let configs =
        [("min.insync.replicas", "2"), ("log.roll.ms", "3600000")].map(|(name, value)| {
            AlterableConfig::default()
                .with_name(name.into())
                .with_value(Some(value.into()))
        });
    let defaults = AlterConfigsResource::default()
        .with_resource_type(BROKER)
        .with_configs(configs.into());
    let request = AlterConfigsRequest::default().with_resources(vec![defaults]);
    let mut broker = Connection::open(cluster.brokers[0].port).await?;
    let response = broker.send(&request, 2).await?;
    ensure!(response.responses[0].error_code == 0, "{response:?}");
    let create = "--create --if-not-exists --topic mirror";
    cluster.tool("TopicCommand", create).await?;
    let has_three = |all: &[Partition]| all.first().is_some_and(|it| it.replicas.len() == 3);
    cluster.agree("mirror", "has 3 replicas", has_three).await?;

    cluster.step("deleting a config that only Kafka 3 has");
    let deletion = incremental_alter_configs_request::AlterableConfig::default()
        .with_name("message.format.version".into())
        .with_config_operation(DELETE);
    let mirror = incremental_alter_configs_request::AlterConfigsResource::default()
        .with_resource_type(TOPIC)
        .with_resource_name("mirror".into())
        .with_configs(vec![deletion]);
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![mirror]);
    let response = broker.send(&request, 1).await?;
    ensure!(response.responses[0].error_code == 0, "{response:?}");
    Ok(())
}

/// The brokers start with 4 threads, and accept each step.
pub(crate) async fn large_thread_pool_raises_an_alarm(cluster: &mut Cluster) -> anyhow::Result<()> {
    cluster.step("doubling a thread pool until a new broker would reject it");
    for (size, is_raised) in [(8, false), (16, false), (32, true), (16, false)] {
        let config = format!("num.io.threads={size}");
        let alter = format!("--alter --entity-type brokers --entity-default --add-config {config}");
        cluster.tool("ConfigCommand", &alter).await?;
        let has_applied = async |it: &mut Cluster| {
            let all = "--describe --all --entity-type brokers";
            let described = it.tool("ConfigCommand", all).await?;
            let overrides_file = format!(":{config}, STATIC_BROKER_CONFIG:");
            Ok(described.matches(&overrides_file).count() == it.brokers.len())
        };
        cluster.until(&config, has_applied).await?;
        let has_followed = async |it: &mut Cluster| {
            let quorum = it.rest().await?.get("/quorum").await?.success()?;
            let alarms = quorum.body::<serde_json::Value>()?["alarms"].to_string();
            Ok(alarms.contains("KAFKA_BROKER_CONFIGS") == is_raised)
        };
        cluster.until("the alarm follows", has_followed).await?;
    }
    Ok(())
}
