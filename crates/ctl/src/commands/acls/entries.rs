//! The flags that say who may do what, and how they combine with resources into ACLs.

use std::collections::BTreeSet;
use std::net::IpAddr;

use anyhow::{Context as _, bail, ensure};
use dmq_api::rest::kafka::{KafkaAcl, canonical_host};

use super::lists::{self, Names};
use super::resources::{CLUSTER, Resource, Resources};

/// The operations that Kafka checks on each type of resource. `ALL` is valid everywhere.
const OPERATIONS: [(&str, &str); 6] = [
    (
        "TOPIC",
        "READ WRITE CREATE DELETE ALTER DESCRIBE DESCRIBE_CONFIGS ALTER_CONFIGS",
    ),
    (
        "GROUP",
        "READ DELETE DESCRIBE DESCRIBE_CONFIGS ALTER_CONFIGS",
    ),
    (
        "CLUSTER",
        "CREATE ALTER DESCRIBE CLUSTER_ACTION DESCRIBE_CONFIGS ALTER_CONFIGS IDEMPOTENT_WRITE",
    ),
    ("TRANSACTIONAL_ID", "WRITE DESCRIBE TWO_PHASE_COMMIT"),
    ("DELEGATION_TOKEN", "DESCRIBE"),
    ("USER", "CREATE_TOKENS DESCRIBE_TOKENS"),
];

/// The IDs of the flags in [`Entries`].
pub(super) const FLAGS: [&str; 8] = [
    "allow_principal",
    "deny_principal",
    "allow_host",
    "deny_host",
    "operation",
    "producer",
    "idempotent",
    "consumer",
];

#[derive(clap::Args)]
pub(super) struct Entries {
    /// A principal to allow, such as User:alice or `User:*`. May be repeated.
    #[arg(long, value_name = "PRINCIPAL", value_parser = lists::principals)]
    allow_principal: Vec<Names>,
    /// A principal to deny. May be repeated.
    #[arg(long, value_name = "PRINCIPAL", value_parser = lists::principals)]
    deny_principal: Vec<Names>,
    /// An address from which the principals are allowed [default: *]. May be repeated.
    #[arg(long, value_name = "ADDRESS", requires = "allow_principal")]
    #[arg(value_parser = lists::split)]
    allow_host: Vec<Names>,
    /// An address from which the principals are denied [default: *]. May be repeated.
    #[arg(long, value_name = "ADDRESS", requires = "deny_principal")]
    #[arg(value_parser = lists::split)]
    deny_host: Vec<Names>,
    /// An operation, such as read, write or describe-configs [default: all]. May be repeated.
    #[arg(long, value_parser = operation, value_delimiter = ',')]
    #[arg(conflicts_with_all = ["producer", "consumer"])]
    operation: Vec<&'static str>,
    /// Write, describe and create on the topics, and write and describe on the transactional IDs.
    #[arg(long, requires = "topic", conflicts_with = "deny_principal")]
    producer: bool,
    /// With --producer, also idempotent-write on the cluster, which only old clients need.
    #[arg(long, requires = "producer")]
    idempotent: bool,
    /// Read and describe on the topics, and read on the groups.
    #[arg(long, requires_all = ["topic", "group"], conflicts_with = "deny_principal")]
    consumer: bool,
}

/// A permission, a principal and a host.
type Subject<'a> = (&'static str, &'a str, &'a str);

impl Entries {
    pub(super) fn has_principal(&self) -> bool {
        !self.allow_principal.is_empty() || !self.deny_principal.is_empty()
    }

    /// Returns the ACLs to add. Rejects those that could never match a request.
    pub(super) fn to_add(&self, resources: &Resources) -> anyhow::Result<Vec<KafkaAcl>> {
        let (rights, subjects) = (self.rights(resources)?, self.subjects());
        ensure!(
            self.has_principal(),
            "no principal was given; add --allow-principal or --deny-principal"
        );
        for (_, principal, host) in &subjects {
            check_principal(principal)?;
            check_host(host)?;
        }
        let mut acls = BTreeSet::new();
        for (resource, operation) in rights {
            check_right(resource, operation)?;
            let pattern = resource.pattern.stored();
            let pattern = pattern.context("the pattern type must be literal or prefixed")?;
            for &(permission, principal, host) in &subjects {
                acls.insert(KafkaAcl {
                    resource_type: resource.kind.to_owned(),
                    pattern_type: pattern.to_owned(),
                    resource_name: resource.name.to_owned(),
                    principal: principal.to_owned(),
                    host: canonical_host(host),
                    operation: operation.to_owned(),
                    permission: permission.to_owned(),
                });
            }
        }
        Ok(acls.into_iter().collect())
    }

    /// Returns the filter for the ACLs to remove. Without a principal, it selects all ACLs of the
    /// resources.
    pub(super) fn to_remove(
        &self,
        resources: &Resources,
    ) -> anyhow::Result<impl Fn(&KafkaAcl) -> bool> {
        ensure!(
            !resources.all().is_empty(),
            "no resource was given; add --topic, --group, --cluster or --transactional-id, or use \
             --principal to remove all ACLs of a principal"
        );
        let (rights, subjects) = (self.rights(resources)?, self.subjects());
        let has_operations = !self.operation.is_empty() || self.producer || self.consumer;
        ensure!(
            self.has_principal() || !has_operations,
            "no principal was given; add --allow-principal or --deny-principal"
        );
        Ok(move |acl: &KafkaAcl| {
            let is_theirs = subjects.iter().any(|&(permission, principal, host)| {
                permission == acl.permission
                    && principal == acl.principal
                    && canonical_host(host) == canonical_host(&acl.host)
            });
            rights.iter().any(|(resource, operation)| {
                resource.selects(acl)
                    && (subjects.is_empty() || (is_theirs && *operation == acl.operation))
            })
        })
    }

    /// Pairs each resource with its operations.
    fn rights<'a>(
        &self,
        resources: &'a Resources,
    ) -> anyhow::Result<Vec<(Resource<'a>, &'static str)>> {
        let mut rights = Vec::new();
        for resource in resources.all() {
            let operations = self.operations(resource.kind);
            ensure!(
                !operations.is_empty(),
                "the given role has no operations on a {} resource; use --operation for it in a \
                 separate command",
                resource.kind
            );
            rights.extend(operations.into_iter().map(|it| (resource, it)));
        }
        ensure!(
            !rights.is_empty(),
            "no resource was given; add --topic, --group, --cluster or --transactional-id"
        );
        if self.idempotent {
            rights.push((CLUSTER, "IDEMPOTENT_WRITE"));
        }
        Ok(rights)
    }

    fn operations(&self, kind: &str) -> Vec<&'static str> {
        let mut operations = self.operation.clone();
        match kind {
            "TOPIC" if self.producer => operations.extend(["WRITE", "DESCRIBE", "CREATE"]),
            "TRANSACTIONAL_ID" if self.producer => operations.extend(["WRITE", "DESCRIBE"]),
            _ => {}
        }
        match kind {
            "TOPIC" if self.consumer => operations.extend(["READ", "DESCRIBE"]),
            "GROUP" if self.consumer => operations.push("READ"),
            _ => {}
        }
        if operations.is_empty() && !self.producer && !self.consumer {
            operations.push("ALL");
        }
        operations
    }

    fn subjects(&self) -> Vec<Subject<'_>> {
        let mut subjects = Vec::new();
        for (permission, principals, hosts) in [
            ("ALLOW", &self.allow_principal, &self.allow_host),
            ("DENY", &self.deny_principal, &self.deny_host),
        ] {
            let mut hosts: Vec<&str> = lists::all(hosts).collect();
            if hosts.is_empty() {
                hosts.push("*");
            }
            for principal in lists::all(principals) {
                subjects.extend(hosts.iter().map(|host| (permission, principal, *host)));
            }
        }
        subjects
    }
}

/// Accepts an operation in any letter case, with or without separators.
fn operation(text: &str) -> Result<&'static str, String> {
    let letters = |name: &str| name.trim().replace(['_', '-'], "").to_ascii_uppercase();
    let names = OPERATIONS.into_iter().flat_map(|(_, all)| all.split(' '));
    let known: BTreeSet<&'static str> = names.chain(["ALL"]).collect();
    let found = known.iter().find(|name| letters(name) == letters(text));
    found.copied().ok_or_else(|| {
        let known: Vec<&str> = known.iter().copied().collect();
        format!("expected one of {}", known.join(", "))
    })
}

fn check_right(resource: Resource<'_>, operation: &str) -> anyhow::Result<()> {
    let Resource { kind, name, .. } = resource;
    let row = OPERATIONS.into_iter().find(|(known, _)| *known == kind);
    let supported = row.map_or("", |(_, all)| all);
    ensure!(
        operation == "ALL" || supported.split(' ').any(|known| known == operation),
        "a {kind} resource has no operation {operation}; it supports ALL, {}",
        supported.replace(' ', ", ")
    );
    // Other resources may have an asterisk in their names.
    ensure!(
        kind != "TOPIC"
            || !name.contains('*')
            || (name == "*" && resource.pattern.stored() != Some("PREFIXED")),
        "no topic matches {name}, because * is a wildcard only as a whole literal name; for a \
         prefix, omit the * and add --resource-pattern-type prefixed"
    );
    let is_legal = |letter: char| letter.is_ascii_alphanumeric() || "._-*".contains(letter);
    ensure!(
        kind != "TOPIC" || name.chars().all(is_legal),
        "no topic matches {name}, because topic names contain only letters, digits, `.`, `_` and \
         `-`; separate several topics with commas"
    );
    Ok(())
}

fn check_principal(principal: &str) -> anyhow::Result<()> {
    match principal.split_once(':') {
        None => bail!("principal {principal} has no type; write User:{principal}"),
        Some((kind, name)) if kind != "User" && kind.eq_ignore_ascii_case("user") => {
            bail!("the type of principal {principal} is case-sensitive; write User:{name}")
        }
        Some((_, "")) => bail!("principal {principal} has no name"),
        Some((_, name)) if name.starts_with(' ') => {
            bail!("principal {principal} has a space after its type, so it matches no user")
        }
        Some((_, name))
            if name.contains(" User:")
                || name.contains(",User:")
                || name.contains(char::is_control)
                || (name.contains(';') && !name.contains('=')) =>
        {
            bail!("principal {principal:?} is a list; separate its principals with commas")
        }
        Some(_) => Ok(()),
    }
}

/// The node checks subnets.
fn check_host(host: &str) -> anyhow::Result<()> {
    ensure!(
        host == "*" || host.contains('/') || canonical_host(host).parse::<IpAddr>().is_ok(),
        "host {host} would never match; use an IP address, a CIDR block or *"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        resources: Resources,
        #[command(flatten)]
        entries: Entries,
    }

    fn parse(flags: &str) -> Line {
        Line::try_parse_from(format!("acls {flags}").split(' ')).unwrap()
    }

    fn added(flags: &str) -> anyhow::Result<Vec<KafkaAcl>> {
        let line = parse(flags);
        line.entries.to_add(&line.resources)
    }

    fn summary(acl: &KafkaAcl) -> String {
        format!("{} {}", acl.resource_name, acl.operation)
    }

    #[test]
    fn roles_expand_as_in_kafka_acls() {
        let flags = "--allow-principal User:a --producer --consumer --idempotent --topic t \
                     --group g --transactional-id x";
        let acls: Vec<String> = added(flags).unwrap().iter().map(summary).collect();
        assert_eq!(
            acls.join(","),
            "kafka-cluster IDEMPOTENT_WRITE,g READ,t CREATE,t DESCRIBE,t READ,t WRITE,\
             x DESCRIBE,x WRITE"
        );
    }

    #[test]
    fn acl_that_could_never_match_is_not_added() {
        for (flags, cause) in [
            ("User:a", "no resource"),
            ("a --topic t", "write User:a"),
            ("user:a --topic t", "write User:a"),
            ("User: --topic t", "no name"),
            ("User:a --topic t*", "prefixed"),
            ("User:a --topic t;u", "with commas"),
            (
                "User:a --topic * --resource-pattern-type prefixed",
                "wildcard",
            ),
            (
                "User:a --topic t --resource-pattern-type match",
                "literal or prefixed",
            ),
            ("User:a --group g --operation write", "no operation WRITE"),
            ("User:a --topic t --cluster --producer", "CLUSTER"),
            ("User:a --topic t --allow-host localhost", "IP address"),
        ] {
            let error = added(&format!("--allow-principal {flags}")).unwrap_err();
            assert!(error.to_string().contains(cause), "{flags}: {error}");
        }
    }

    #[test]
    fn removal_selects_by_pattern_principal_and_operation() {
        let stored = [
            "--allow-principal User:a --topic orders --operation read",
            "--deny-principal User:a --topic orders --operation write",
            "--allow-principal User:a --topic * --operation describe",
            "--allow-principal User:b --topic ord --resource-pattern-type prefixed",
        ]
        .map(|flags| added(flags).unwrap())
        .concat();
        for (flags, expected) in [
            ("--topic orders", "orders READ,orders WRITE"),
            ("--topic ord", ""),
            ("--topic ord --resource-pattern-type any", "ord ALL"),
            ("--group orders --resource-pattern-type match", ""),
            (
                "--topic orders --resource-pattern-type match",
                "orders READ,orders WRITE,* DESCRIBE,ord ALL",
            ),
            ("--topic orders --allow-principal User:a", ""),
            (
                "--topic orders --allow-principal User:a --operation read,write",
                "orders READ",
            ),
        ] {
            let line = parse(flags);
            let selects = line.entries.to_remove(&line.resources).unwrap();
            let selected = stored.iter().filter(|acl| selects(acl));
            let selected: Vec<String> = selected.map(summary).collect();
            assert_eq!(selected.join(","), expected, "{flags}");
        }
    }

    #[test]
    fn host_is_added_and_removed_in_any_spelling() {
        let flags = "--deny-principal User:a --topic t --deny-host 2001:db8::1";
        let (mut acl, line) = (added(flags).unwrap().remove(0), parse(flags));
        assert_eq!(acl.host, "2001:db8:0:0:0:0:0:1");
        let selects = line.entries.to_remove(&line.resources).unwrap();
        for (stored, is_selected) in [
            ("2001:db8:0:0:0:0:0:1", true),
            ("2001:DB8::1", true),
            ("::1", false),
        ] {
            stored.clone_into(&mut acl.host);
            assert_eq!(selects(&acl), is_selected, "{stored}");
        }
    }

    #[test]
    fn principal_that_would_match_no_user_is_rejected() {
        for principal in [
            "User:a\nUser:b",
            "User:eve;bob",
            "User: eve",
            "User:a User:b",
        ] {
            assert!(check_principal(principal).is_err(), "{principal}");
        }
    }

    #[test]
    fn lists_mean_the_same_as_repeated_flags() {
        let lists = "--deny-principal User:eve,User:CN=a,OU=b --deny-host 10.0.0.1,10.0.0.2 \
                     --topic a,b";
        let repeated = "--deny-principal User:eve --deny-principal User:CN=a,OU=b --deny-host \
                        10.0.0.1 --deny-host 10.0.0.2 --topic a --topic b";
        let acls = added(lists).unwrap();
        assert_eq!((acls.len(), &acls), (8, &added(repeated).unwrap()));
        let line = parse(lists);
        assert!(
            acls.iter()
                .all(line.entries.to_remove(&line.resources).unwrap())
        );
        assert!(acls.iter().all(line.resources.filter()));
    }
}
