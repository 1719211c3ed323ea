//! `IncrementalAlterConfigs`, and the older `AlterConfigs`, which replaces all of a resource's
//! configs.

use std::collections::BTreeMap;

use dmq_metadata::kafka::AclOperation;
use dmq_metadata::{
    AlterConfigs, ConfigAction, ConfigEdit, ConfigResource, ConfigSpec, Image, Operation, Scope,
};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::{
    AlterConfigsRequest, AlterConfigsResponse, IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse, alter_configs_response, incremental_alter_configs_response,
};
use kafka_protocol::protocol::StrBytes;

use super::resource::{self, BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP, TOPIC};
use super::{batch, distinct, invalid_request, status};
use crate::context::Context;
use crate::failure::{Failure, Outcome};
use crate::plan::Plan;
use crate::ratio::without_exponent;

/// Kafka's codes for the config operations.
const SET: i8 = 0;
const DELETE: i8 = 1;
const APPEND: i8 = 2;
const SUBTRACT: i8 = 3;

/// A resource's type and name.
type Key = (i8, StrBytes);
/// The operation and value for each config. If a name appears twice, the last one wins.
type Edits = BTreeMap<StrBytes, (i8, Option<StrBytes>)>;

/// What happens to the configs that a request does not mention.
#[derive(Clone, Copy, PartialEq, Eq)]
enum OtherConfigs {
    Keep,
    Delete,
}

/// How a request arrived. A broker validates its own configs before it forwards them.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Route {
    Forwarded,
    Direct,
}

pub(crate) fn incremental_alter_configs(
    request: IncrementalAlterConfigsRequest,
    _version: i16,
    context: &Context<'_>,
) -> Plan<IncrementalAlterConfigsResponse> {
    incremental(context, request, Route::Forwarded)
}

pub(crate) fn incremental_alter_configs_directly(
    request: IncrementalAlterConfigsRequest,
    _version: i16,
    context: &Context<'_>,
) -> Plan<IncrementalAlterConfigsResponse> {
    incremental(context, request, Route::Direct)
}

pub(crate) fn alter_configs(
    request: AlterConfigsRequest,
    _version: i16,
    context: &Context<'_>,
) -> Plan<AlterConfigsResponse> {
    replacing(context, request, Route::Forwarded)
}

pub(crate) fn alter_configs_directly(
    request: AlterConfigsRequest,
    _version: i16,
    context: &Context<'_>,
) -> Plan<AlterConfigsResponse> {
    replacing(context, request, Route::Direct)
}

fn incremental(
    context: &Context<'_>,
    request: IncrementalAlterConfigsRequest,
    route: Route,
) -> Plan<IncrementalAlterConfigsResponse> {
    let resources = request.resources.into_iter().map(|given| {
        let configs = given.configs.into_iter();
        let edits = configs.map(|config| (config.name, (config.config_operation, config.value)));
        ((given.resource_type, given.resource_name), edits.collect())
    });
    let plan = plan(context, resources.collect(), OtherConfigs::Keep, route);
    plan.with_validate_only(request.validate_only)
        .map(|outcomes| {
            let results = outcomes.into_iter().map(|((kind, name), outcome)| {
                let (code, message) = status(&outcome);
                incremental_alter_configs_response::AlterConfigsResourceResponse::default()
                    .with_resource_type(kind)
                    .with_resource_name(name)
                    .with_error_code(code)
                    .with_error_message(message)
            });
            IncrementalAlterConfigsResponse::default().with_responses(results.collect())
        })
}

fn replacing(
    context: &Context<'_>,
    request: AlterConfigsRequest,
    route: Route,
) -> Plan<AlterConfigsResponse> {
    let resources = request.resources.into_iter().map(|given| {
        let configs = given.configs.into_iter();
        let edits = configs.map(|config| (config.name, (SET, config.value)));
        ((given.resource_type, given.resource_name), edits.collect())
    });
    let plan = plan(context, resources.collect(), OtherConfigs::Delete, route);
    plan.with_validate_only(request.validate_only)
        .map(|outcomes| {
            let results = outcomes.into_iter().map(|((kind, name), outcome)| {
                let (code, message) = status(&outcome);
                alter_configs_response::AlterConfigsResourceResponse::default()
                    .with_resource_type(kind)
                    .with_resource_name(name)
                    .with_error_code(code)
                    .with_error_message(message)
            });
            AlterConfigsResponse::default().with_responses(results.collect())
        })
}

fn plan(
    context: &Context<'_>,
    resources: Vec<(Key, Edits)>,
    others: OtherConfigs,
    route: Route,
) -> Plan<Vec<(Key, Outcome)>> {
    let mut items = Vec::new();
    for ((key, edits), unique) in distinct(resources, |(key, _)| key.clone()) {
        let operation = unique.and_then(|()| operation(context, &key, edits, others, route));
        items.push((key, operation));
    }
    batch::plan(context.image, items, |_, outcomes| outcomes)
}

fn operation(
    context: &Context<'_>,
    (kind, name): &Key,
    mut edits: Edits,
    others: OtherConfigs,
    route: Route,
) -> Result<Operation, Failure> {
    if ![TOPIC, BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP].contains(kind) {
        let message = format!("unknown resource type {kind}");
        return Err(Failure::new(ResponseError::UnsupportedVersion, message));
    }
    let (image, access) = (context.image, &context.access);
    match (*kind, others) {
        // Loggers are rejected below. Kafka checks this right first, in incremental requests only.
        (BROKER_LOGGER, OtherConfigs::Keep) => {
            access.require_cluster(AclOperation::ClusterAction)?;
        }
        (BROKER_LOGGER, OtherConfigs::Delete) => {}
        _ => resource::authorize(access, AclOperation::AlterConfigs, *kind, name)?,
    }
    let resource = resource::parse(*kind, name)?;
    if others == OtherConfigs::Delete {
        for name in replaced_names(image, &resource) {
            edits.entry(name).or_insert((DELETE, None));
        }
    }
    let mut edits: Vec<ConfigEdit> = edits.into_iter().map(edit).collect::<Result<_, _>>()?;
    // MirrorMaker deletes every config that has its default in the source cluster, including those
    // that only older versions have.
    edits.retain(|edit| {
        edit.action != ConfigAction::Delete || image.knows_config(resource.scope(), &edit.name)
    });
    for edit in &mut edits {
        drop_invalid_items(image, &resource, edit);
    }
    check_broker_exists(image, &resource, &edits)?;
    let alter = AlterConfigs { resource, edits };
    if route == Route::Direct {
        alter.check_without_broker(image)?;
    }
    alter.check_for(image)?;
    Ok(Operation::AlterConfigs(alter))
}

/// KRaft validates only the resulting list, so subtracting an item that no list can have succeeds.
fn drop_invalid_items(image: &Image, resource: &ConfigResource, edit: &mut ConfigEdit) {
    if edit.action != ConfigAction::Subtract {
        return;
    }
    let is_valid = |item: &&str| {
        let alone = AlterConfigs {
            resource: resource.clone(),
            edits: vec![ConfigEdit {
                name: edit.name.clone(),
                action: ConfigAction::Subtract,
                value: (*item).to_owned(),
            }],
        };
        alone.check_for(image).is_ok()
    };
    // An oversized value is rejected whole, which also bounds the work.
    if i16::try_from(edit.value.len()).is_ok() {
        let items: Vec<&str> = edit.value.split(',').filter(is_valid).collect();
        edit.value = items.join(",");
    }
}

fn edit(
    (name, (operation, value)): (StrBytes, (i8, Option<StrBytes>)),
) -> Result<ConfigEdit, Failure> {
    let (action, value) = match (operation, value.as_deref()) {
        (DELETE, _) | (SET, None) => (ConfigAction::Delete, ""),
        (SET, Some(value)) => (ConfigAction::Set, value),
        (APPEND, Some(value)) => (ConfigAction::Append, value),
        (SUBTRACT, Some(value)) => (ConfigAction::Subtract, value),
        (APPEND | SUBTRACT, None) => {
            return Err(invalid_request("append and subtract require a value"));
        }
        (other, _) => return Err(invalid_request(format!("unknown config operation {other}"))),
    };
    Ok(ConfigEdit {
        name: name.to_string(),
        action,
        value: without_exponent(&name, value).into_owned(),
    })
}

/// Returns the stored configs that `AlterConfigs` deletes unless it mentions them. Brokers do not
/// describe the controller's configs, so a client that writes back what it has read omits them.
fn replaced_names(image: &Image, resource: &ConfigResource) -> Vec<StrBytes> {
    match resource {
        ConfigResource::Topic(topic) => {
            let topic = image.topic(topic).into_iter();
            let configs = topic.flat_map(|topic| topic.configs.iter());
            configs.map(|(name, _)| super::text(name)).collect()
        }
        ConfigResource::Scope(scope) => {
            let own = image.configs_in(scope);
            own.filter(|row| !ConfigSpec::is_controller_only(scope, &row.name))
                .map(|row| super::text(&row.name))
                .collect()
        }
    }
}

/// REST can configure a broker before it registers, but Kafka's clients expect an error.
fn check_broker_exists(
    image: &Image,
    resource: &ConfigResource,
    edits: &[ConfigEdit],
) -> Result<(), Failure> {
    let ConfigResource::Scope(Scope::Broker(Some(id))) = *resource else {
        return Ok(());
    };
    if image.broker(id).is_some() {
        Ok(())
    } else if resource::is_controller(image, id) {
        // With `--bootstrap-controller`, Kafka's reassignment tool clears throttles on controllers.
        if edits.iter().all(|edit| edit.action == ConfigAction::Delete) {
            return Ok(());
        }
        Err(invalid_request(format!(
            "node {id} is a controller, which has no dynamic configs; edit its configuration file"
        )))
    } else {
        let message = format!("broker {id} is not registered");
        Err(Failure::new(ResponseError::BrokerIdNotRegistered, message))
    }
}
