//! Random ACLs, and the requests that create, delete and describe them.

use std::collections::BTreeSet;

use anyhow::ensure;
use dmq_ids::SeededRng;
use dmq_metadata::kafka::{AclOperation, CLUSTER_RESOURCE};
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::{
    CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest, DescribeAclsResponse,
};

use super::side::{Observation, Side, text};
use super::state::Acl;
use super::{NEWEST_VERSION, pick, pick_case};
use crate::wait::wait_until;

/// In a filter, this matches every value of a field.
const ANY: i8 = 1;
/// Kafka's resource types for ACLs.
const TOPIC: i8 = 2;
const GROUP: i8 = 3;
const CLUSTER: i8 = 4;
/// Kafka's pattern types. `MATCH` selects the ACLs that apply to a resource.
const MATCH: i8 = 2;
const LITERAL: i8 = 3;
const PREFIXED: i8 = 4;
const DENY: i8 = 2;
const ALLOW: i8 = 3;

const OPERATIONS: [AclOperation; 14] = {
    use AclOperation::{
        All, Alter, AlterConfigs, ClusterAction, Create, Delete, Describe, DescribeConfigs, Read,
    };
    [
        All,
        All,
        All,
        Alter,
        Alter,
        AlterConfigs,
        AlterConfigs,
        ClusterAction,
        Create,
        Delete,
        Delete,
        Describe,
        DescribeConfigs,
        Read,
    ]
};
const PRINCIPALS: [&str; 7] = [
    "User:*",
    "User:*",
    "User:*",
    "User:alice",
    "User:CN=bob,O=example",
    "Group:alice",
    "Group:*",
];
const HOSTS: [&str; 5] = [
    "*",
    "192.0.2.1",
    "192.0.2.200",
    "2001:db8:0:0:0:0:0:1",
    // No caller has this address. The quorum would match its short form, and KRaft 4.4.0 would not.
    "2001:db8::2",
];
const BLOCKS: [&str; 5] = [
    "192.0.2.0/25",
    "192.0.2.200/32",
    "0.0.0.0/0",
    "2001:db8::/32",
    "::/0",
];

fn random(side: &Side, rng: &mut SeededRng) -> Acl {
    let kind = pick(
        rng,
        &[CLUSTER, CLUSTER, CLUSTER, TOPIC, TOPIC, TOPIC, TOPIC, GROUP],
    );
    let name = match kind {
        CLUSTER => CLUSTER_RESOURCE,
        GROUP => pick(rng, &["g", "*"]),
        _ => pick(rng, &["*", "*", "*", "a", "b", "c", "c.", "c.d", "un"]),
    };
    let has_blocks = side.state.metadata_version() >= NEWEST_VERSION;
    let host = if has_blocks && rng.once_in(3) {
        pick(rng, &BLOCKS)
    } else {
        pick_case(rng, &HOSTS)
    };
    Acl {
        kind,
        name: name.to_owned(),
        pattern: pick(rng, &[LITERAL, LITERAL, PREFIXED]),
        principal: pick(rng, &PRINCIPALS).to_owned(),
        host: host.to_owned(),
        operation: pick(rng, &OPERATIONS).code(),
        permission: pick(rng, &[ALLOW, ALLOW, ALLOW, DENY]),
    }
}

fn creation(acls: &[Acl]) -> CreateAclsRequest {
    let creations = acls.iter().map(|acl| {
        AclCreation::default()
            .with_resource_type(acl.kind)
            .with_resource_name(text(&acl.name))
            .with_resource_pattern_type(acl.pattern)
            .with_principal(text(&acl.principal))
            .with_host(text(&acl.host))
            .with_operation(acl.operation)
            .with_permission_type(acl.permission)
    });
    CreateAclsRequest::default().with_creations(creations.collect())
}

fn everything() -> DeleteAclsFilter {
    DeleteAclsFilter::default()
        .with_resource_type_filter(ANY)
        .with_resource_name_filter(None)
        .with_pattern_type_filter(ANY)
        .with_principal_filter(None)
        .with_host_filter(None)
        .with_operation(ANY)
        .with_permission_type(ANY)
}

/// Returns a filter with some of the fields of an ACL, which usually exists.
fn filter(side: &Side, rng: &mut SeededRng) -> DeleteAclsFilter {
    let mut acls = Vec::from_iter(side.state.acl_set());
    acls.push(random(side, rng));
    let acl = pick(rng, &acls);
    let name = (!rng.once_in(4)).then_some(acl.name.as_str());
    let name = if rng.once_in(5) { Some("c.d") } else { name };
    DeleteAclsFilter::default()
        .with_resource_type_filter(pick(rng, &[ANY, acl.kind]))
        .with_resource_name_filter(name.map(text))
        .with_pattern_type_filter(pick(rng, &[ANY, MATCH, acl.pattern]))
        .with_principal_filter(rng.once_in(2).then(|| text(&acl.principal)))
        .with_host_filter(rng.once_in(2).then(|| text(&acl.host)))
        .with_operation(pick(rng, &[ANY, acl.operation]))
        .with_permission_type(pick(rng, &[ANY, acl.permission]))
}

fn description(filter: DeleteAclsFilter) -> DescribeAclsRequest {
    DescribeAclsRequest::default()
        .with_resource_type_filter(filter.resource_type_filter)
        .with_resource_name_filter(filter.resource_name_filter)
        .with_pattern_type_filter(filter.pattern_type_filter)
        .with_principal_filter(filter.principal_filter)
        .with_host_filter(filter.host_filter)
        .with_operation(filter.operation)
        .with_permission_type(filter.permission_type)
}

fn described(response: &DescribeAclsResponse) -> BTreeSet<Acl> {
    let acls = response.resources.iter().flat_map(|resource| {
        resource.acls.iter().map(move |acl| Acl {
            kind: resource.resource_type,
            name: resource.resource_name.to_string(),
            pattern: resource.pattern_type,
            principal: acl.principal.to_string(),
            host: acl.host.to_string(),
            operation: acl.operation,
            permission: acl.permission_type,
        })
    });
    acls.collect()
}

fn lines(acls: impl IntoIterator<Item = Acl>) -> BTreeSet<String> {
    acls.into_iter().map(|acl| acl.to_string()).collect()
}

/// KRaft's authorizer learns of a change some time after the response.
async fn settle(side: &mut Side) -> anyhow::Result<()> {
    let (request, logged) = (description(everything()), side.state.acl_set());
    wait_until("the authorizer has the ACLs of the log", async || {
        let response = side.connection.send(&request, 3).await?;
        ensure!(response.error_code == 0, "{response:?}");
        Ok((described(&response) == logged).then_some(()))
    })
    .await
}

/// Replaces all ACLs with a random set.
pub(super) async fn reset(side: &mut Side, rng: &mut SeededRng) -> anyhow::Result<()> {
    let request = DeleteAclsRequest::default().with_filters(vec![everything()]);
    let response = side.send(&request, 3).await?;
    ensure!(
        side.state.acls.is_empty(),
        "failed to delete the ACLs: {response:?}"
    );
    settle(side).await?;
    let count = pick(rng, &[3, 12, 20, 30]);
    let acls: Vec<Acl> = (0..count).map(|_| random(side, rng)).collect();
    let results = side.send(&creation(&acls), 3).await?.results;
    for (acl, result) in acls.iter().zip(results) {
        ensure!(result.error_code == 0, "failed to create {acl}: {result:?}");
    }
    settle(side).await
}

pub(super) async fn create(side: &mut Side, rng: &mut SeededRng) -> anyhow::Result<Observation> {
    let cases = [
        "valid",
        "duplicate",
        "empty name",
        "cluster name",
        "no principal type",
        "block",
        "invalid block",
    ];
    let case = pick_case(rng, &cases);
    let (other, mut acl) = (random(side, rng), random(side, rng));
    match case {
        "duplicate" => acl.clone_from(&other),
        "empty name" => acl.name.clear(),
        "cluster name" => (acl.kind, acl.name) = (CLUSTER, "*".to_owned()),
        "no principal type" => "alice".clone_into(&mut acl.principal),
        "block" => pick(rng, &BLOCKS).clone_into(&mut acl.host),
        "invalid block" => pick(rng, &["192.0.2.0/33", "192.0.2/8"]).clone_into(&mut acl.host),
        _ => {}
    }
    let acls = [acl, other];
    let response = side.send(&creation(&acls), pick(rng, &[1, 3])).await?;
    settle(side).await?;
    let mut observed = Observation::new("CreateAcls", case);
    observed.field("", "results", &response.results.len());
    for (acl, result) in acls.iter().zip(response.results) {
        observed.error(&acl.to_string(), result.error_code);
    }
    Ok(observed)
}

pub(super) async fn delete(side: &mut Side, rng: &mut SeededRng) -> anyhow::Result<Observation> {
    let (case, count) = pick_case(rng, &[("valid", 1), ("valid", 1), ("two filters", 2)]);
    let filters = (0..count).map(|_| filter(side, rng)).collect();
    let request = DeleteAclsRequest::default().with_filters(filters);
    let response = side.send(&request, pick(rng, &[1, 3])).await?;
    settle(side).await?;
    let mut observed = Observation::new("DeleteAcls", case);
    for (index, result) in response.filter_results.iter().enumerate() {
        let item = format!("filter {index}");
        let deleted = result.matching_acls.iter().filter(|it| it.error_code == 0);
        let deleted = deleted.map(|acl| Acl {
            kind: acl.resource_type,
            name: acl.resource_name.to_string(),
            pattern: acl.pattern_type,
            principal: acl.principal.to_string(),
            host: acl.host.to_string(),
            operation: acl.operation,
            permission: acl.permission_type,
        });
        observed.error(&item, result.error_code);
        observed.field(&item, "ACLs", &lines(deleted));
    }
    Ok(observed)
}

pub(super) async fn describe(side: &mut Side, rng: &mut SeededRng) -> anyhow::Result<Observation> {
    let request = description(filter(side, rng));
    let response = side.send(&request, pick(rng, &[1, 3])).await?;
    let mut observed = Observation::new("DescribeAcls", "valid");
    observed.error("", response.error_code);
    observed.field("", "resources", &response.resources.len());
    observed.field("", "ACLs", &lines(described(&response)));
    Ok(observed)
}
