//! Evaluates ACLs as Kafka's `StandardAuthorizer` does.

use std::collections::BTreeSet;

use dmq_metadata::Image;
use dmq_metadata::kafka::{Acl, AclOperation, PatternType, Permission, ResourceType};

use super::{Client, host};

/// As a literal resource name, this matches every resource of its type.
pub const ANY_RESOURCE: &str = "*";
/// Matches principals of every type.
const ANY_PRINCIPAL: &str = "User:*";

/// Returns whether the ACLs allow the operation, or `None` if the resource has no ACL for anyone.
pub(super) fn decide(
    image: &Image,
    client: &Client,
    operation: AclOperation,
    kind: ResourceType,
    name: &str,
) -> Option<bool> {
    let mut verdict = None;
    let patterns = patterns(image, kind, name);
    for acl in patterns.flat_map(|(pattern, name)| image.acls_on(kind, pattern, name)) {
        let applies = covers(acl, operation)
            && (acl.principal == client.principal || acl.principal == ANY_PRINCIPAL)
            && host::matches(&acl.host, client.address);
        if applies && acl.permission == Permission::Deny {
            return Some(false);
        }
        verdict = Some(applies || verdict == Some(true));
    }
    verdict
}

/// The resources that an ACL applies to.
pub type Resources<'a> = (ResourceType, PatternType, &'a str);

/// Returns the patterns among `created` that give a resource its first ACL, without allowing
/// everyone everything. Where resources without ACLs are open, these lock clients out.
pub fn closed_by<'a>(created: &'a [Acl], image: &Image) -> BTreeSet<Resources<'a>> {
    let resources = |acl: &'a Acl| (acl.resource_type, acl.pattern, acl.resource_name.as_str());
    let mut closed: BTreeSet<Resources<'a>> = created.iter().map(resources).collect();
    for acl in created {
        let allows_all = acl.permission == Permission::Allow && acl.operation == AclOperation::All;
        if allows_all && acl.principal == ANY_PRINCIPAL && acl.host == "*" {
            closed.remove(&resources(acl));
        }
    }
    closed.retain(|&(kind, pattern, name)| {
        // An ACL on one name leaves the rest of that prefix open.
        let is_as_wide = |(other, text): &(PatternType, &str)| {
            pattern == PatternType::Literal
                || *other == PatternType::Prefixed
                || *text == ANY_RESOURCE
        };
        let mut wider = patterns(image, kind, name).filter(is_as_wide);
        wider.all(|(other, text)| image.acls_on(kind, other, text).next().is_none())
    });
    closed
}

/// Lists the patterns that match the name, so that the ACLs of other resources are never read. The
/// prefixes end where no ACL continues them, so a long name costs no more lookups than a short one.
fn patterns<'a>(
    image: &'a Image,
    kind: ResourceType,
    name: &'a str,
) -> impl Iterator<Item = (PatternType, &'a str)> {
    let prefixes = (1..=name.len()).filter_map(move |end| name.get(..end));
    let prefixes = prefixes.take_while(move |prefix| image.has_acl_prefix(kind, prefix));
    let literals = [name, ANY_RESOURCE].map(|name| (PatternType::Literal, name));
    let prefixes = prefixes.map(|prefix| (PatternType::Prefixed, prefix));
    literals.into_iter().chain(prefixes)
}

/// Allowing an operation also allows those that it implies. Denying it denies only itself.
fn covers(acl: &Acl, wanted: AclOperation) -> bool {
    use AclOperation::{All, Alter, AlterConfigs, Delete, Describe, DescribeConfigs, Read, Write};
    match (acl.operation, wanted) {
        (All, _) => true,
        (Read | Write | Delete | Alter, Describe) | (AlterConfigs, DescribeConfigs) => {
            acl.permission == Permission::Allow
        }
        (own, _) => own == wanted,
    }
}
