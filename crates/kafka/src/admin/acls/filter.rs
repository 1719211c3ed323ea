//! The filters of `DescribeAcls` and `DeleteAcls`.

use dmq_metadata::Image;
use dmq_metadata::kafka::{Acl, AclOperation, PatternType, Permission, ResourceType};
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;

use super::known;
use crate::failure::Failure;

/// The code that selects every value of a field.
const ANY: i8 = 1;
/// The pattern type that selects the ACLs that apply to a resource.
const MATCH: i8 = 2;
/// The literal resource name that applies to every resource.
const WILDCARD: &str = "*";

/// A field that is `None` selects every value.
pub(super) struct Filter<'a> {
    resource_type: Option<ResourceType>,
    pattern: Option<PatternType>,
    is_match: bool,
    name: Option<&'a str>,
    principal: Option<&'a str>,
    host: Option<&'a str>,
    operation: Option<AclOperation>,
    permission: Option<Permission>,
}

/// Evaluates the filters of one request.
pub(super) struct Search {
    /// Sorted by resource name.
    acls: Vec<Acl>,
    /// The number of ACLs that were compared with a filter so far.
    pub(super) comparisons: usize,
}

impl<'a> Filter<'a> {
    pub(super) fn parse(filter: &'a DeleteAclsFilter) -> Result<Self, Failure> {
        let is_match = filter.pattern_type_filter == MATCH;
        let (resource_type, pattern) = (filter.resource_type_filter, filter.pattern_type_filter);
        let pattern = if is_match { ANY } else { pattern };
        let permission = filter.permission_type;
        Ok(Self {
            resource_type: selected("resource type", resource_type, ResourceType::from_code)?,
            pattern: selected("pattern type", pattern, PatternType::from_code)?,
            is_match,
            name: filter.resource_name_filter.as_deref(),
            principal: filter.principal_filter.as_deref(),
            host: filter.host_filter.as_deref(),
            operation: selected("operation", filter.operation, AclOperation::from_code)?,
            permission: selected("permission", permission, Permission::from_code)?,
        })
    }

    /// Only the resource name has wildcards. `User:*` or `ALL` in an ACL is compared as it is.
    fn selects(&self, acl: &Acl) -> bool {
        self.resource_type.is_none_or(|it| it == acl.resource_type)
            && self.pattern.is_none_or(|it| it == acl.pattern)
            && self.operation.is_none_or(|it| it == acl.operation)
            && self.permission.is_none_or(|it| it == acl.permission)
            && self.principal.is_none_or(|it| it == acl.principal)
            && self.host.is_none_or(|it| it == acl.host)
            && self.name.is_none_or(|name| match acl.pattern {
                _ if name == acl.resource_name => true,
                PatternType::Literal => self.is_match && acl.resource_name == WILDCARD,
                PatternType::Prefixed => self.is_match && name.starts_with(&acl.resource_name),
            })
    }
}

impl Search {
    pub(super) fn new(image: &Image) -> Self {
        let mut acls: Vec<Acl> = image.acls().cloned().collect();
        acls.sort_by(|a, b| a.resource_name.cmp(&b.resource_name));
        Self {
            acls,
            comparisons: 0,
        }
    }

    pub(super) fn find(&mut self, filter: &Filter<'_>) -> Vec<Acl> {
        let mut candidates = self.acls.as_slice();
        if let Some(name) = filter.name.filter(|_| !filter.is_match) {
            let start = candidates.partition_point(|acl| acl.resource_name.as_str() < name);
            let end = candidates.partition_point(|acl| acl.resource_name.as_str() <= name);
            candidates = &candidates[start..end];
        }
        self.comparisons += candidates.len();
        let found = candidates.iter().filter(|acl| filter.selects(acl));
        found.cloned().collect()
    }
}

fn selected<T>(field: &str, code: i8, parse: fn(i8) -> Option<T>) -> Result<Option<T>, Failure> {
    (code != ANY).then(|| known(field, code, parse)).transpose()
}
