//! `DescribeConfigs`. Brokers handle it themselves, so it comes only from clients that connect to a
//! controller.

use dmq_metadata::kafka::AclOperation;
use dmq_metadata::{
    ConfigKind, ConfigResource, ConfigSource, DescribedConfig, Image, Scope, Topic, kafka,
};
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResult, DescribeConfigsSynonym,
};
use kafka_protocol::messages::{DescribeConfigsRequest, DescribeConfigsResponse};

use super::{distinct, invalid_request, resource, status, text, unknown_topic};
use crate::context::Context;
use crate::failure::Failure;
use crate::plan::Plan;

/// Kafka's codes for the source of a value.
const FROM_TOPIC: i8 = 1;
const FROM_CLUSTER: i8 = 3;
const FROM_DEFAULT: i8 = 5;
const FROM_SUBSCRIPTION: i8 = 7;
const FROM_GROUP: i8 = 8;

/// Bounds the response, which is hundreds of times larger than the request.
const RESOURCES_MAX: usize = 10_000;

pub(crate) fn describe_configs(
    request: DescribeConfigsRequest,
    _version: i16,
    _context: &Context<'_>,
) -> Plan<DescribeConfigsResponse> {
    Plan::new(Vec::new(), move |context, _| {
        let key =
            |given: &DescribeConfigsResource| (given.resource_type, given.resource_name.clone());
        let resources = distinct(request.resources, key);
        let is_too_large = resources.len() > RESOURCES_MAX;
        let results = resources.into_iter().map(|(given, _)| {
            let configs = if is_too_large {
                let message = format!("a request can describe at most {RESOURCES_MAX} resources");
                Err(invalid_request(message))
            } else {
                describe(context, &given)
            };
            result(given, configs, request.include_synonyms)
        });
        DescribeConfigsResponse::default().with_results(results.collect())
    })
}

fn result(
    given: DescribeConfigsResource,
    configs: Result<Vec<DescribeConfigsResourceResult>, Failure>,
    with_synonyms: bool,
) -> DescribeConfigsResult {
    let (code, message) = status(&configs);
    let mut configs = configs.unwrap_or_default();
    if let Some(names) = given.configuration_keys.filter(|names| !names.is_empty()) {
        configs.retain(|config| names.contains(&config.name));
    }
    if !with_synonyms {
        for config in &mut configs {
            config.synonyms = Vec::new();
        }
    }
    DescribeConfigsResult::default()
        .with_resource_type(given.resource_type)
        .with_resource_name(given.resource_name)
        .with_error_code(code)
        .with_error_message(message)
        .with_configs(configs)
}

fn describe(
    context: &Context<'_>,
    given: &DescribeConfigsResource,
) -> Result<Vec<DescribeConfigsResourceResult>, Failure> {
    let (image, kind, name) = (context.image, given.resource_type, &given.resource_name);
    resource::authorize(&context.access, AclOperation::DescribeConfigs, kind, name)?;
    let scope = match resource::parse(kind, name)? {
        ConfigResource::Topic(topic) => {
            let topic = image.topic(&topic).ok_or_else(unknown_topic)?;
            return Ok(of_topic(image, topic));
        }
        ConfigResource::Scope(scope) => scope,
    };
    let all = |scope: &Scope, own: i8| -> Vec<_> {
        let configs = image.describe(scope);
        configs
            .iter()
            .map(|config| entry(config, config.name, own))
            .collect()
    };
    match scope {
        Scope::Broker(None) => {
            let mut configs = all(&scope, FROM_CLUSTER);
            for config in &mut configs {
                config.synonyms.retain(|value| value.source == FROM_CLUSTER);
            }
            configs.retain(|config| !config.synonyms.is_empty());
            Ok(configs)
        }
        // A controller has no configs of its own, so it shows what brokers inherit.
        Scope::Broker(Some(id)) if resource::is_controller(image, id) => {
            Ok(all(&Scope::Broker(None), FROM_CLUSTER))
        }
        Scope::Broker(Some(id)) => Err(invalid_request(format!(
            "node {id} is not a controller; use --bootstrap-server to describe a broker"
        ))),
        Scope::Group(_) => Ok(all(&scope, FROM_GROUP)),
        _ => Ok(all(&scope, FROM_SUBSCRIPTION)),
    }
}

/// Describes every config of a topic, with the values that brokers receive.
pub(super) fn of_topic(image: &Image, topic: &Topic) -> Vec<DescribeConfigsResourceResult> {
    let own = kafka::topic_configs(image, topic);
    let inherited: Vec<(&str, String)> = image
        .configs_in(&Scope::Broker(None))
        .filter_map(|row| Some((row.name.as_str(), kafka::property_value(row)?)))
        .collect();
    let configs = image.describe_topic(topic).into_iter().map(|config| {
        let (name, spec) = (config.name, config.spec);
        let sent = config.values.into_iter().filter_map(|(source, stored)| {
            let value = match source {
                ConfigSource::Own => value_of(&own, name)?,
                ConfigSource::Defaults => value_of(&inherited, spec.broker_name)?,
                ConfigSource::BuiltIn => stored?,
            };
            Some((source, stored.and(Some(value))))
        });
        let values = sent.collect();
        entry(
            &DescribedConfig { name, spec, values },
            spec.broker_name,
            FROM_TOPIC,
        )
    });
    configs.collect()
}

fn value_of<'a>(configs: &'a [(&str, String)], name: &str) -> Option<&'a str> {
    let (_, value) = configs.iter().find(|(known, _)| *known == name)?;
    Some(value.as_str())
}

/// Converts a config whose sensitive values are already redacted. Inherited values appear under
/// `inherited_name`, unless it is empty, and the resource's own value has the source `own`.
fn entry(
    config: &DescribedConfig<'_>,
    inherited_name: &str,
    own: i8,
) -> DescribeConfigsResourceResult {
    let synonym = |(source, value): &(ConfigSource, Option<&str>)| {
        let (name, source) = match source {
            ConfigSource::Own => (config.name, own),
            ConfigSource::Defaults => (inherited_name, FROM_CLUSTER),
            ConfigSource::BuiltIn => (inherited_name, FROM_DEFAULT),
        };
        DescribeConfigsSynonym::default()
            .with_name(text(if name.is_empty() { config.name } else { name }))
            .with_value(value.map(text))
            .with_source(source)
    };
    let synonyms: Vec<_> = config.values.iter().map(synonym).collect();
    let effective = synonyms.first();
    DescribeConfigsResourceResult::default()
        .with_name(text(config.name))
        .with_value(effective.and_then(|first| first.value.clone()))
        .with_config_source(effective.map_or(FROM_DEFAULT, |first| first.source))
        .with_is_sensitive(config.spec.is_sensitive())
        .with_config_type(type_code(config.spec.kind))
        .with_documentation(None)
        .with_synonyms(synonyms)
}

fn type_code(kind: ConfigKind) -> i8 {
    match kind.type_name() {
        "BOOLEAN" => 1,
        "STRING" => 2,
        "INT" => 3,
        "LONG" => 5,
        "DOUBLE" => 6,
        "LIST" => 7,
        "PASSWORD" => 9,
        _ => 0,
    }
}
