//! Evaluates ACLs as Kafka's `StandardAuthorizer` does.

use dmq_metadata::Image;
use dmq_metadata::kafka::{Acl, AclOperation, PatternType, Permission, ResourceType};

use super::{Client, host};

/// As a literal resource name, this matches every resource of its type.
const ANY_RESOURCE: &str = "*";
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
