//! Routes that describe and alter the configs of topics, brokers and other resources.

use axum::extract::State;
use axum::response::Response;
use dmq_api::rest::configs::{
    AlterConfigsRequest, AlterConfigsResponse, ConfigResponse, ConfigSource, ConfigSynonym,
    ConfigsResponse,
};
use dmq_api::rest::query::{ReadQuery, TryWriteQuery};
use dmq_api::status::Code;
use dmq_metadata::{
    AlterConfigs, Command, ConfigAction, ConfigEdit, ConfigResource, DescribedConfig, Image,
    Rejection, Reply, Scope,
};
use dmq_replica::ReadRequest;
use dmq_runtime::handle::Handle;
use serde::Deserialize;
use utoipa_axum::routes;

use super::submit::submit_or_dry_run;
use super::topics::{find, topic_ref};
use crate::error::ApiError;
use crate::extract::{Path, Read, Write};
use crate::http::respond;
use crate::openapi::{AuthErrors, IdempotencyKey, ReadErrors, WriteErrors};
use crate::state::{App, Routes};

pub(crate) fn routes() -> Vec<Routes> {
    vec![
        routes!(get_configs, alter_configs),
        routes!(get_user_configs, alter_user_configs),
    ]
}

const CONFIGS: &str = "/configs/{type}/{name}";
/// User configs have a separate route because only admins may change quotas.
const USER_CONFIGS: &str = "/configs/users/{name}";

type Alter = Write<TryWriteQuery, AlterConfigsRequest>;

#[derive(Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Path)]
struct ResourcePath {
    /// `topics` or `brokers`, or `groups` or `client-metrics` if the cluster serves Kafka
    #[serde(rename = "type")]
    #[param(example = "topics")]
    kind: String,
    /// Resource name, broker id, or `default` for the cluster-wide broker defaults
    #[param(example = "orders")]
    name: String,
}

#[derive(Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Path)]
struct UserPath {
    /// Account name, or `default` for all users
    name: String,
}

/// Returns every config of a resource, with the source of each value.
#[utoipa::path(
    get, path = CONFIGS, tag = "configs", operation_id = "getConfigs",
    params(ResourcePath, ReadQuery),
    responses(
        (status = 200, description = "The configs", body = ConfigsResponse),
        (status = 404, description = "No such topic"),
        ReadErrors,
    )
)]
async fn get_configs(
    State(handle): State<Handle>,
    Path(path): Path<ResourcePath>,
    Read { freshness, .. }: Read,
) -> Result<Response, ApiError> {
    describe(&handle, &path.resource()?, freshness).await
}

/// Alters the configs of a topic, broker, Kafka group or client metrics subscription.
///
/// Values can be set, deleted, appended to or subtracted from.
#[utoipa::path(
    patch, path = CONFIGS, tag = "configs", operation_id = "alterConfigs",
    request_body = AlterConfigsRequest,
    params(ResourcePath, TryWriteQuery, IdempotencyKey),
    responses(
        (status = 200, description = "The configs were updated", body = AlterConfigsResponse),
        (status = 404, description = "No such topic"),
        WriteErrors,
    )
)]
async fn alter_configs(
    State(app): State<App>,
    Path(path): Path<ResourcePath>,
    write: Alter,
) -> Result<Response, ApiError> {
    alter(&app, path.resource()?, write).await
}

/// Returns a user's quota and the source of its value.
#[utoipa::path(
    get, path = USER_CONFIGS, tag = "configs", operation_id = "getUserConfigs",
    params(UserPath, ReadQuery),
    responses((status = 200, description = "The configs", body = ConfigsResponse), ReadErrors)
)]
async fn get_user_configs(
    State(handle): State<Handle>,
    Path(path): Path<UserPath>,
    Read { freshness, .. }: Read,
) -> Result<Response, ApiError> {
    describe(&handle, &scope("users", &path.name)?, freshness).await
}

/// Sets or deletes a user's quota.
#[utoipa::path(
    patch, path = USER_CONFIGS, tag = "configs", operation_id = "alterUserConfigs",
    request_body = AlterConfigsRequest, security(("adminToken" = [])),
    params(UserPath, TryWriteQuery, IdempotencyKey),
    responses((status = 200, description = "The configs were updated", body = AlterConfigsResponse), AuthErrors, WriteErrors)
)]
async fn alter_user_configs(
    State(app): State<App>,
    Path(path): Path<UserPath>,
    write: Alter,
) -> Result<Response, ApiError> {
    alter(&app, scope("users", &path.name)?, write).await
}

impl ResourcePath {
    fn resource(&self) -> Result<ConfigResource, ApiError> {
        match self.kind.to_ascii_lowercase().as_str() {
            "topics" | "topic" => topic_ref(&self.name).map(ConfigResource::Topic),
            "brokers" | "broker" => scope("brokers", &self.name.to_ascii_lowercase()),
            kind @ ("groups" | "client-metrics") => scope(kind, &self.name),
            _ => Err(ApiError::of_field(
                Code::InvalidParameter,
                "type",
                &self.kind,
                "expected topics, brokers, users, groups or client-metrics",
            )),
        }
    }
}

fn scope(kind: &str, name: &str) -> Result<ConfigResource, ApiError> {
    Ok(ConfigResource::Scope(Scope::parse(&format!(
        "{kind}/{name}"
    ))?))
}

async fn alter(
    app: &App,
    resource: ConfigResource,
    mut write: Alter,
) -> Result<Response, ApiError> {
    let edits = to_alter(resource, &write.body);
    check(&edits, &app.handle.view().image)?;
    let fingerprint = edits.fingerprint();
    let command = Command::AlterConfigs(edits);
    if let Some(idempotency) = &mut write.idempotency {
        idempotency.fingerprint = fingerprint;
    }
    let show = |reply: &Reply| match reply {
        Reply::ConfigsAltered(changed) => Some(AlterConfigsResponse { changed: *changed }),
        _ => None,
    };
    submit_or_dry_run(app, &write, command, show).await
}

fn check(edits: &AlterConfigs, image: &Image) -> Result<(), Rejection> {
    if image.serves_kafka() {
        edits.check_without_broker(image)?;
    }
    edits.check_for(image)
}

/// Converts a request body into an `AlterConfigs` command.
pub(super) fn to_alter(resource: ConfigResource, body: &AlterConfigsRequest) -> AlterConfigs {
    let edit = |action, name: &str, value| ConfigEdit {
        name: name.trim().to_owned(),
        action,
        value,
    };
    let deletions = body.delete.iter().flatten();
    let mut edits: Vec<_> = deletions
        .map(|name| edit(ConfigAction::Delete, name, String::new()))
        .collect();
    let with_values = [
        (ConfigAction::Set, &body.set),
        (ConfigAction::Append, &body.append),
        (ConfigAction::Subtract, &body.subtract),
    ];
    for (action, values) in with_values {
        edits.extend(
            values
                .iter()
                .flatten()
                .map(|(name, value)| edit(action, name, value.to_string())),
        );
    }
    AlterConfigs { resource, edits }
}

async fn describe(
    handle: &Handle,
    resource: &ConfigResource,
    freshness: ReadRequest,
) -> Result<Response, ApiError> {
    let view = handle.read(freshness).await?;
    let image = &view.image;
    let (own, described) = match resource {
        ConfigResource::Topic(topic) => {
            let topic = find(image, topic).map_err(|error| error.not_found_in(&view, handle))?;
            (ConfigSource::Topic, image.describe_topic(topic))
        }
        ConfigResource::Scope(scope @ Scope::User(_)) => {
            (ConfigSource::User, image.describe(scope))
        }
        // The released `ConfigSource` has no variant for groups or client metrics.
        ConfigResource::Scope(scope) => (ConfigSource::Broker, image.describe(scope)),
    };
    let configs = described
        .iter()
        .filter_map(|config| to_response(config, own))
        .collect();
    respond::viewed(&view, &ConfigsResponse { configs })
}

/// Converts a config for the response. `own` is the source to report for values set directly on the
/// resource.
fn to_response(config: &DescribedConfig<'_>, own: ConfigSource) -> Option<ConfigResponse> {
    use dmq_metadata::ConfigSource::{BuiltIn, Defaults, Own};
    let spec = &config.spec;
    let synonym = |(source, value): &(_, Option<&str>)| {
        let (name, source) = match source {
            Own => (config.name, own),
            Defaults if own == ConfigSource::Topic => {
                (spec.broker_name, ConfigSource::ClusterDefault)
            }
            Defaults => (config.name, ConfigSource::ClusterDefault),
            BuiltIn => (config.name, ConfigSource::Default),
        };
        ConfigSynonym {
            name: name.to_owned(),
            value: value.map(str::to_owned),
            source,
        }
    };
    let synonyms: Vec<ConfigSynonym> = config.values.iter().map(synonym).collect();
    let effective = synonyms.first()?.clone();
    Some(ConfigResponse {
        name: config.name.to_owned(),
        value: effective.value,
        source: effective.source,
        kind: spec.kind.type_name().to_owned(),
        sensitive: spec.is_sensitive(),
        synonyms,
    })
}
