//! Routes that list Kafka's ACLs and client quotas.

use axum::extract::State;
use axum::response::Response;
use dmq_api::rest::kafka::{
    KafkaAcl, KafkaAclList, KafkaQuota, KafkaQuotaList, ListAclsQuery, ListQuotasQuery,
};
use dmq_api::rest::query::ReadQuery;
use dmq_metadata::Property;
use dmq_metadata::kafka::{Acl, Quota, ResourceType};
use utoipa_axum::routes;

use super::alter;
use crate::error::ApiError;
use crate::extract::Read;
use crate::http::respond;
use crate::openapi::{ReadErrors, StateNotRetained, ValidationFailed};
use crate::routes::topics::page_length;
use crate::state::{App, Routes};

/// Maximum page size of both lists.
const LIMIT_MAX: u32 = 1_000;

pub(super) fn routes() -> [Routes; 2] {
    [
        routes!(list_acls, alter::alter_acls),
        routes!(list_quotas, alter::alter_quotas),
    ]
}

/// Lists Kafka's ACLs, ordered by resource, one page at a time.
#[utoipa::path(
    get, path = "/kafka/acls", tag = "cluster", operation_id = "listKafkaAcls",
    params(ReadQuery, ListAclsQuery),
    responses(
        (status = 200, description = "A page of ACLs", body = KafkaAclList),
        StateNotRetained,
        ValidationFailed,
        ReadErrors,
    )
)]
async fn list_acls(
    State(app): State<App>,
    Read { freshness, query }: Read<ListAclsQuery>,
) -> Result<Response, ApiError> {
    let page = Page::parse(query.limit, query.after.as_deref())?;
    let kind = query.resource_type.as_deref();
    let kind = kind.map(resource_type).transpose()?;
    let view = app
        .retained_views
        .view(&app.handle, freshness, query.pin, query.at_index)
        .await?;
    let (name, principal) = (query.resource_name.as_ref(), query.principal.as_ref());
    let matching = view.image.acls_after(&page.after).filter(|(_, acl)| {
        kind.is_none_or(|kind| kind == acl.resource_type)
            && name.is_none_or(|name| *name == acl.resource_name)
            && principal.is_none_or(|principal| *principal == acl.principal)
    });
    let (acls, next) = page.read(matching, to_acl);
    respond::viewed(&view, &KafkaAclList { acls, next })
}

/// Lists Kafka's client quotas, ordered by entity, one page at a time.
#[utoipa::path(
    get, path = "/kafka/quotas", tag = "cluster", operation_id = "listKafkaQuotas",
    params(ReadQuery, ListQuotasQuery),
    responses(
        (status = 200, description = "A page of quotas", body = KafkaQuotaList),
        StateNotRetained,
        ValidationFailed,
        ReadErrors,
    )
)]
async fn list_quotas(
    State(app): State<App>,
    Read { freshness, query }: Read<ListQuotasQuery>,
) -> Result<Response, ApiError> {
    let page = Page::parse(query.limit, query.after.as_deref())?;
    let view = app
        .retained_views
        .view(&app.handle, freshness, query.pin, query.at_index)
        .await?;
    let (quotas, next) = page.read(view.image.quotas_after(&page.after), to_quota);
    respond::viewed(&view, &KafkaQuotaList { quotas, next })
}

/// A requested page. Its cursor is a property's name in hexadecimal, which needs no URL encoding.
struct Page {
    limit: usize,
    /// The name of the last property on the previous page, or empty for the first page.
    after: String,
}

impl Page {
    fn parse(limit: Option<u32>, cursor: Option<&str>) -> Result<Self, ApiError> {
        let limit = page_length(limit, LIMIT_MAX)?;
        let cursor = cursor.unwrap_or_default();
        let bytes = hex::decode(cursor).ok();
        let Some(after) = bytes.and_then(|bytes| String::from_utf8(bytes).ok()) else {
            let rule = "must be the `next` value of the previous page";
            return Err(ApiError::invalid("after", cursor, rule));
        };
        Ok(Self { limit, after })
    }

    /// Returns the page's items, and the cursor of the next page if there is one.
    fn read<'a, V: 'a, T>(
        &self,
        matching: impl Iterator<Item = (&'a Property, &'a V)>,
        show: fn(&V) -> T,
    ) -> (Vec<T>, Option<String>) {
        let mut matching = matching.map(|(row, value)| (row, show(value)));
        let (rows, items): (Vec<&Property>, Vec<T>) = matching.by_ref().take(self.limit).unzip();
        let last = matching.next().and(rows.last());
        (items, last.map(|row| hex::encode(&row.name)))
    }
}

fn resource_type(text: &str) -> Result<ResourceType, ApiError> {
    alter::one_of("resourceType", text, ResourceType::ALL)
}

fn to_acl(acl: &Acl) -> KafkaAcl {
    KafkaAcl {
        resource_type: acl.resource_type.to_string(),
        pattern_type: acl.pattern.to_string(),
        resource_name: acl.resource_name.clone(),
        principal: acl.principal.clone(),
        host: acl.host.clone(),
        operation: acl.operation.to_string(),
        permission: acl.permission.to_string(),
    }
}

fn to_quota(Quota { key, value }: &Quota) -> KafkaQuota {
    let parts = key.entity.parts();
    let entity = parts
        .map(|(kind, name)| (kind.to_owned(), name.name().map(str::to_owned)))
        .collect();
    KafkaQuota {
        entity,
        name: key.name.clone(),
        // The image only accepts decimal numbers.
        value: value.parse().unwrap_or_default(),
    }
}
