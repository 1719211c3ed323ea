//! `CreateAcls`, `DeleteAcls` and `DescribeAcls`.

mod filter;

use std::collections::BTreeMap;

use dmq_metadata::kafka::{
    Acl, AclOperation, METADATA_VERSION, PatternType, Permission, ResourceType,
};
use dmq_metadata::{ACL_CHANGES_MAX, AlterAcls, Command, Image};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::create_acls_response::AclCreationResult;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::delete_acls_response::{
    DeleteAclsFilterResult, DeleteAclsMatchingAcl,
};
use kafka_protocol::messages::describe_acls_response::{AclDescription, DescribeAclsResource};
use kafka_protocol::messages::{
    CreateAclsRequest, CreateAclsResponse, DeleteAclsRequest, DeleteAclsResponse,
    DescribeAclsRequest, DescribeAclsResponse,
};

use self::filter::{Filter, Search};
use super::security_batch::{Packing, RECORDS_MAX, Results, too_many};
use super::{invalid_request, status, text};
use crate::auth::is_subnet;
use crate::context::Context;
use crate::error_response::ErrorResponse as _;
use crate::failure::Failure;
use crate::plan::Plan;

/// The first `metadata.version` at which the host of an ACL can be a subnet.
const SUBNETS_LEVEL: i16 = 32;
/// Bounds the time that the filters of one request take.
const COMPARISONS_MAX: usize = 20_000_000;
/// Bounds the response, which lists an ACL once for each filter that selects it.
const MATCHES_MAX: usize = 10 * RECORDS_MAX;
/// An ACL counts as a further match for each multiple of this length.
const MATCH_BYTES: usize = 256;

const CREATIONS: Packing<Acl> = Packing {
    changes_max: ACL_CHANGES_MAX,
    bytes,
    command: |create| {
        let delete = Vec::new();
        Command::AlterAcls(AlterAcls { create, delete })
    },
};

const DELETIONS: Packing<Acl> = Packing {
    command: |delete| {
        let create = Vec::new();
        Command::AlterAcls(AlterAcls { create, delete })
    },
    ..CREATIONS
};

/// The ACLs that a request changes, without duplicates.
#[derive(Default)]
struct DistinctAcls {
    acls: Vec<Acl>,
    positions: BTreeMap<Acl, usize>,
}

/// The ACLs that a filter selects, each with its position in [`DistinctAcls`].
type Matches = Result<Vec<(Acl, usize)>, Failure>;

impl DistinctAcls {
    fn position(&mut self, acl: &Acl) -> usize {
        *self.positions.entry(acl.clone()).or_insert_with(|| {
            self.acls.push(acl.clone());
            self.acls.len() - 1
        })
    }
}

pub(crate) fn create_acls(
    request: CreateAclsRequest,
    version: i16,
    context: &Context<'_>,
) -> Plan<CreateAclsResponse> {
    if let Err(failure) = require_authorizer(context) {
        return Plan::ready(request.error_response(version, &failure));
    }
    let (image, mut distinct) = (context.image, DistinctAcls::default());
    let creations = request.creations.iter();
    let items: Vec<_> = creations
        .map(|creation| parse(creation, image).map(|acl| distinct.position(&acl)))
        .collect();
    let is_new = |acl: &&Acl| image.acl_row(acl).is_none();
    if distinct.acls.iter().filter(is_new).count() > RECORDS_MAX {
        return Plan::ready(request.error_response(version, &too_many("ACLs")));
    }
    CREATIONS.plan(distinct.acls, move |results| {
        let results = items.into_iter().map(|item| {
            let (code, message) = status(&item.and_then(|position| results.at(position)));
            AclCreationResult::default()
                .with_error_code(code)
                .with_error_message(message)
        });
        CreateAclsResponse::default().with_results(results.collect())
    })
}

/// An ACL that is created after the filters were resolved is not deleted, as if it had come later.
pub(crate) fn delete_acls(
    request: DeleteAclsRequest,
    version: i16,
    context: &Context<'_>,
) -> Plan<DeleteAclsResponse> {
    let resolved = require_authorizer(context).and_then(|()| resolve(&request, context.image));
    match resolved {
        Ok((acls, _)) if context.access.is_opened_by_deleting(&acls) => {
            Plan::ready(request.error_response(version, &last_acl()))
        }
        Ok((acls, filters)) => DELETIONS.plan(acls, move |results| {
            let filters = filters.into_iter().map(|matches| deleted(matches, results));
            DeleteAclsResponse::default().with_filter_results(filters.collect())
        }),
        Err(failure) => Plan::ready(request.error_response(version, &failure)),
    }
}

pub(crate) fn describe_acls(
    request: DescribeAclsRequest,
    version: i16,
    context: &Context<'_>,
) -> Plan<DescribeAclsResponse> {
    let filter = DeleteAclsFilter::default()
        .with_resource_type_filter(request.resource_type_filter)
        .with_resource_name_filter(request.resource_name_filter.clone())
        .with_pattern_type_filter(request.pattern_type_filter)
        .with_principal_filter(request.principal_filter.clone())
        .with_host_filter(request.host_filter.clone())
        .with_operation(request.operation)
        .with_permission_type(request.permission_type);
    let filter = match require_authorizer(context).and_then(|()| Filter::parse(&filter)) {
        Ok(filter) => filter,
        Err(failure) => return Plan::ready(request.error_response(version, &failure)),
    };
    let mut resources = BTreeMap::<_, Vec<_>>::new();
    for acl in Search::new(context.image).find(&filter) {
        let description = AclDescription::default()
            .with_principal(text(&acl.principal))
            .with_host(text(&acl.host))
            .with_operation(acl.operation.code())
            .with_permission_type(acl.permission.code());
        let (kind, pattern) = (acl.resource_type.code(), acl.pattern.code());
        let resource = resources.entry((kind, pattern, acl.resource_name));
        resource.or_default().push(description);
    }
    let resources = resources.into_iter().map(|((kind, pattern, name), acls)| {
        DescribeAclsResource::default()
            .with_resource_type(kind)
            .with_pattern_type(pattern)
            .with_resource_name(text(&name))
            .with_acls(acls)
    });
    let response = DescribeAclsResponse::default().with_error_message(None);
    Plan::ready(response.with_resources(resources.collect()))
}

/// The first ACL would otherwise turn on the authorizer, and lock out the brokers.
fn require_authorizer(context: &Context<'_>) -> Result<(), Failure> {
    if context.access.is_enabled() {
        return Ok(());
    }
    let message = "the authorizer is disabled; add the brokers' principals to kafka.super-users";
    Err(Failure::new(ResponseError::SecurityDisabled, message))
}

/// The response has no room for a warning, and only REST could turn the authorizer on again.
fn last_acl() -> Failure {
    invalid_request(
        "deleting the last ACL would turn the controllers' authorizer off and let every client do \
         everything; first add the brokers' principals to kafka.super-users on every node, or set \
         kafka.acknowledge-authorizer-off",
    )
}

fn parse(creation: &AclCreation, image: &Image) -> Result<Acl, Failure> {
    let (resource_type, pattern) = (creation.resource_type, creation.resource_pattern_type);
    let permission = creation.permission_type;
    let acl = Acl {
        resource_type: known("resource type", resource_type, ResourceType::from_code)?,
        pattern: known("pattern type", pattern, PatternType::from_code)?,
        resource_name: creation.resource_name.to_string(),
        principal: creation.principal.to_string(),
        host: creation.host.to_string(),
        operation: known("operation", creation.operation, AclOperation::from_code)?,
        permission: known("permission", permission, Permission::from_code)?,
    };
    acl.check()?;
    check_acl_host(&acl.host, image)?;
    Ok(acl)
}

/// Checks the host of a new ACL. An older broker would never match a subnet, and so ignore an ACL
/// that denies one.
pub fn check_acl_host(host: &str, image: &Image) -> Result<(), Failure> {
    if host.is_empty() {
        Err(invalid_request("the host is empty; use * for any host"))
    } else if !host.contains('/') {
        Ok(())
    } else if image.kafka_feature(METADATA_VERSION) < SUBNETS_LEVEL {
        let message = format!("a subnet as the host requires metadata.version {SUBNETS_LEVEL}");
        Err(Failure::new(ResponseError::UnsupportedVersion, message))
    } else if !is_subnet(host) {
        let message = "the host is not a valid subnet, such as 10.0.0.0/8";
        Err(invalid_request(message))
    } else {
        Ok(())
    }
}

fn known<T>(field: &str, code: i8, parse: fn(i8) -> Option<T>) -> Result<T, Failure> {
    parse(code).ok_or_else(|| invalid_request(format!("invalid {field} {code}")))
}

fn bytes(acl: &Acl) -> usize {
    acl.resource_name.len() + acl.principal.len() + acl.host.len()
}

/// Returns the ACLs to delete, and the matches of each filter.
fn resolve(
    request: &DeleteAclsRequest,
    image: &Image,
) -> Result<(Vec<Acl>, Vec<Matches>), Failure> {
    let (mut search, mut distinct) = (Search::new(image), DistinctAcls::default());
    let (mut filters, mut matched) = (Vec::new(), 0);
    for filter in &request.filters {
        filters.push(Filter::parse(filter).map(|filter| {
            let found = search.find(&filter);
            matched += found
                .iter()
                .map(|acl| 1 + bytes(acl) / MATCH_BYTES)
                .sum::<usize>();
            let with_position = |acl: Acl| {
                let position = distinct.position(&acl);
                (acl, position)
            };
            found.into_iter().map(with_position).collect::<Vec<_>>()
        }));
        if distinct.acls.len() > RECORDS_MAX {
            return Err(invalid_request(format!(
                "the filters select more than {RECORDS_MAX} ACLs; use narrower filters"
            )));
        }
        if matched > MATCHES_MAX || search.comparisons > COMPARISONS_MAX {
            let message = "the request has too many broad filters; split it";
            return Err(invalid_request(message));
        }
    }
    Ok((distinct.acls, filters))
}

/// A failure to delete an ACL is also reported on its filter, as in Kafka.
fn deleted(matches: Matches, results: &Results) -> DeleteAclsFilterResult {
    let (mut overall, mut acls) = (Ok(()), Vec::new());
    let matches = matches.unwrap_or_else(|failure| {
        overall = Err(failure);
        Vec::new()
    });
    for (acl, position) in matches {
        let result = results.at(position);
        let (code, message) = status(&result);
        overall = overall.and(result);
        let matching = DeleteAclsMatchingAcl::default()
            .with_error_code(code)
            .with_error_message(message)
            .with_resource_type(acl.resource_type.code())
            .with_resource_name(text(&acl.resource_name))
            .with_pattern_type(acl.pattern.code())
            .with_principal(text(&acl.principal))
            .with_host(text(&acl.host))
            .with_operation(acl.operation.code())
            .with_permission_type(acl.permission.code());
        acls.push(matching);
    }
    let (code, message) = status(&overall);
    DeleteAclsFilterResult::default()
        .with_error_code(code)
        .with_error_message(message)
        .with_matching_acls(acls)
}
