//! Routes that change Kafka's ACLs and client quotas.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use axum::extract::State;
use axum::response::Response;
use dmq_api::rest::kafka::{
    AlterAclsRequest, AlterAclsResponse, AlterQuotasRequest, AlterQuotasResponse, KafkaAcl,
    canonical_host,
};
use dmq_api::rest::query::TryWriteQuery;
use dmq_api::rest::topics::ConfigValue;
use dmq_api::status::Code;
use dmq_kafka::auth::{ANY_RESOURCE, Policy, closed_by};
use dmq_kafka::check_acl_host;
use dmq_metadata::kafka::{
    Acl, AclOperation, EntityName, PatternType, Permission, Quota, QuotaEntity, QuotaKey,
    ResourceType,
};
use dmq_metadata::{AlterAcls, Command, Image, QuotaEdit, QuotaUpdate, Reply};
use dmq_replica::ReadRequest;

use crate::error::ApiError;
use crate::extract::{LINEARIZABLE, Write, timeout};
use crate::openapi::{AuthErrors, IdempotencyKey, WriteErrors};
use crate::routes::submit::submit_or_dry_run;
use crate::state::App;

const NAMED_RESOURCES_MAX: usize = 10;

/// Creates and deletes Kafka ACLs atomically.
///
/// The first ACL requires `kafka.super-users`, because it turns on the authorizer.
#[utoipa::path(
    patch, path = "/kafka/acls", tag = "cluster", operation_id = "alterKafkaAcls",
    request_body = AlterAclsRequest, security(("adminToken" = [])),
    params(TryWriteQuery, IdempotencyKey),
    responses(
        (status = 200, description = "The ACLs were updated", body = AlterAclsResponse),
        AuthErrors,
        (status = 422, description = "An ACL is invalid, the first ACL would lock out the brokers, or the cluster does not serve Kafka"),
        WriteErrors,
    )
)]
pub(super) async fn alter_acls(
    State(app): State<App>,
    write: Write<TryWriteQuery, AlterAclsRequest>,
) -> Result<Response, ApiError> {
    let alter = parse_acls(&write.body)?;
    let freshness = ReadRequest {
        wait: timeout(write.query.timeout_ms)?,
        ..LINEARIZABLE
    };
    let view = app.handle.read(freshness).await?;
    let policy = app.kafka.as_ref().map(|kafka| kafka.policy.clone());
    let policy = policy.unwrap_or_default();
    check_creations(&alter.create, &policy, &view.image)?;
    let authorizer_enabled =
        !alter.create.is_empty() || policy.is_enabled_without(&alter.delete, &view.image);
    let warnings = Vec::from_iter(lockout_warning(&alter.create, &policy, &view.image));
    let show = |reply: &Reply| match *reply {
        Reply::KafkaUpdated(changed) => {
            let mut response = AlterAclsResponse::default();
            response.changed = changed;
            response.authorizer_enabled = authorizer_enabled;
            response.warnings = warnings;
            Some(response)
        }
        _ => None,
    };
    submit_or_dry_run(&app, &write, Command::AlterAcls(alter), show).await
}

/// Sets and deletes the Kafka client quotas of one entity atomically.
#[utoipa::path(
    patch, path = "/kafka/quotas", tag = "cluster", operation_id = "alterKafkaQuotas",
    request_body = AlterQuotasRequest, security(("adminToken" = [])),
    params(TryWriteQuery, IdempotencyKey),
    responses(
        (status = 200, description = "The quotas were updated", body = AlterQuotasResponse),
        AuthErrors,
        (status = 422, description = "The entity or a quota is invalid, or the cluster does not serve Kafka"),
        WriteErrors,
    )
)]
pub(super) async fn alter_quotas(
    State(app): State<App>,
    write: Write<TryWriteQuery, AlterQuotasRequest>,
) -> Result<Response, ApiError> {
    let command = Command::AlterClientQuotas(parse_quotas(&write.body)?.into());
    let show = |reply: &Reply| match reply {
        Reply::KafkaUpdated(changed) => Some(AlterQuotasResponse { changed: *changed }),
        _ => None,
    };
    submit_or_dry_run(&app, &write, command, show).await
}

/// Accepts the spellings of Kafka's tools, such as `TRANSACTIONAL_ID` and `transactional-id`.
pub(super) fn one_of<T: Copy + Display>(field: &str, text: &str, all: &[T]) -> Result<T, ApiError> {
    let letters = |name: &str| name.trim().replace(['_', '-'], "").to_ascii_uppercase();
    let wanted = letters(text);
    let mut known = all.iter().copied();
    let found = known.find(|it| letters(&it.to_string()) == wanted);
    found.ok_or_else(|| {
        let names: Vec<String> = all.iter().map(ToString::to_string).collect();
        let rule = format!("must be one of {}", names.join(", "));
        ApiError::invalid(field, text, &rule)
    })
}

/// Parses the items of a list, and adds the position to an error.
pub(super) fn parse_each<T, U>(
    field: &str,
    items: Option<&[T]>,
    parse: impl Fn(&T) -> Result<U, ApiError>,
) -> Result<Vec<U>, ApiError> {
    let all = items.unwrap_or_default().iter().enumerate();
    all.map(|(at, item)| parse(item).map_err(|error| error.within(&format!("{field}[{at}]"))))
        .collect()
}

/// A deletion also covers what the same ACL would create. It keeps its own spelling too, because
/// Kafka's protocol stores a host as it is written.
fn parse_acls(body: &AlterAclsRequest) -> Result<AlterAcls, ApiError> {
    let canonical = |acl: &Acl| Acl {
        host: canonical_host(&acl.host),
        ..acl.clone()
    };
    let create = parse_each("create", body.create.as_deref(), parse_acl)?;
    let create: Vec<Acl> = create.iter().map(canonical).collect();
    let mut delete = parse_each("delete", body.delete.as_deref(), parse_acl)?;
    let listed: BTreeSet<&Acl> = create.iter().chain(&delete).collect();
    let respelt = delete.iter().map(canonical);
    let respelt: Vec<Acl> = respelt.filter(|acl| !listed.contains(acl)).collect();
    delete.extend(respelt);
    Ok(AlterAcls { create, delete })
}

fn parse_acl(acl: &KafkaAcl) -> Result<Acl, ApiError> {
    Ok(Acl {
        resource_type: one_of("resourceType", &acl.resource_type, ResourceType::ALL)?,
        pattern: one_of("patternType", &acl.pattern_type, PatternType::ALL)?,
        resource_name: acl.resource_name.clone(),
        principal: acl.principal.clone(),
        host: acl.host.clone(),
        operation: one_of("operation", &acl.operation, AclOperation::ALL)?,
        permission: one_of("permission", &acl.permission, Permission::ALL)?,
    })
}

/// Checks what `apply` cannot, because it depends on this node's settings or on the brokers.
fn check_creations(acls: &[Acl], policy: &Policy, image: &Image) -> Result<(), ApiError> {
    if acls.is_empty() {
        return Ok(());
    }
    if !image.serves_kafka() {
        let detail = "the cluster does not serve Kafka; set kafka.port on every node";
        return Err(ApiError::new(Code::InvalidRequest, detail));
    }
    if could_lock_out_brokers(acls, policy, image) {
        let detail = "the ACLs could lock the brokers out, because this node has no super users; \
                      add the brokers' principals to kafka.super-users on every node";
        return Err(ApiError::new(Code::InvalidRequest, detail));
    }
    for (at, acl) in acls.iter().enumerate() {
        let within = |error: ApiError| error.within(&format!("create[{at}]"));
        acl.check().map_err(|rejection| within(rejection.into()))?;
        check_acl_host(&acl.host, image)
            .map_err(|failure| within(ApiError::invalid("host", &acl.host, &failure.message)))?;
    }
    Ok(())
}

/// Whether brokers that are allowed only for lack of an ACL could lose their rights. The first ACL
/// turns the authorizer on, and the first one on the cluster ends `allow_if_no_acl` for it.
fn could_lock_out_brokers(acls: &[Acl], policy: &Policy, image: &Image) -> bool {
    let is_on_cluster = |acl: &Acl| acl.resource_type == ResourceType::Cluster;
    let closes_cluster = || {
        policy.allow_if_no_acl && acls.iter().any(is_on_cluster) && !image.acls().any(is_on_cluster)
    };
    policy.super_users.is_empty() && (!image.has_acls() || closes_cluster())
}

/// The brokers have a setting of their own, which may differ from this node's. A wildcard could stop
/// all their clients, so it gets a warning either way.
fn lockout_warning(acls: &[Acl], policy: &Policy, image: &Image) -> Option<String> {
    let mut closed = closed_by(acls, image);
    closed.retain(|(_, _, name)| policy.allow_if_no_acl || *name == ANY_RESOURCE);
    let named = closed.iter().take(NAMED_RESOURCES_MAX);
    let mut named: Vec<String> = named
        .map(|(kind, pattern, name)| format!("{pattern} {kind} '{name}'"))
        .collect();
    if closed.len() > NAMED_RESOURCES_MAX {
        named.push(format!("and {} more", closed.len() - NAMED_RESOURCES_MAX));
    }
    let condition = if policy.allow_if_no_acl {
        "because kafka.allow-everyone-if-no-acl-found is true"
    } else {
        "if the brokers have allow.everyone.if.no.acl.found=true"
    };
    (!closed.is_empty()).then(|| {
        format!(
            "{condition}, resources without ACLs are open to everyone, and this change closes those \
             that match {}. Their other clients are denied until they have ACLs too, or you remove \
             these",
            named.join(", ")
        )
    })
}

fn parse_quotas(body: &AlterQuotasRequest) -> Result<QuotaUpdate, ApiError> {
    let entity = parse_entity(&body.entity)?;
    let normalised = |name: &str| name.trim().to_ascii_lowercase();
    let mut edits = Vec::new();
    for name in body.delete.iter().flatten() {
        // `apply` ignores the deletion of an unknown quota, which would hide a misspelt name.
        let (name, value) = (normalised(name), "1".to_owned());
        let key = QuotaKey {
            entity: entity.clone(),
            name: name.clone(),
        };
        Quota { key, value }.check()?;
        edits.push(QuotaEdit { name, value: None });
    }
    for (name, value) in body.set.iter().flatten() {
        let (name, value) = (normalised(name), Some(decimal(value)));
        edits.push(QuotaEdit { name, value });
    }
    Ok(QuotaUpdate { entity, edits })
}

fn parse_entity(parts: &BTreeMap<String, Option<String>>) -> Result<QuotaEntity, ApiError> {
    let mut entity = QuotaEntity::default();
    for (kind, name) in parts {
        let part = match kind.as_str() {
            "user" => &mut entity.user,
            "client-id" => &mut entity.client_id,
            "ip" => &mut entity.ip,
            _ => {
                let rule = "an entity can have only the keys user, client-id and ip";
                return Err(ApiError::invalid("entity", kind, rule));
            }
        };
        *part = Some(name.clone().map_or(EntityName::Default, EntityName::Named));
    }
    Ok(entity)
}

/// Returns the form in which quotas are stored. Anything but a number is left for
/// [`Quota::check`] to reject.
fn decimal(value: &ConfigValue) -> String {
    let text = value.to_string();
    let number = text.trim().parse::<f64>();
    number.map_or(text, |number| number.to_string())
}
