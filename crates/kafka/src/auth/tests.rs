//! Compares the authorizer with a naive model, and defines what the other tests of access share.

mod requests;

use std::net::IpAddr;

use dmq_ids::Rng;
use dmq_metadata::kafka::{
    Acl, AclOperation, CLUSTER_RESOURCE, PatternType, Permission, ResourceType,
};
use dmq_metadata::{AlterAcls, Command};

use super::{Access, Client, Policy};
use crate::api::request::tests::Controller;

/// Some are prefixes of others, and some have characters that the stored form escapes.
const NAMES: [&str; 10] = ["a", "ab", "abc", "b", "*", "*a", "a|", "a%7C", "aé", "aéb"];
const PRINCIPALS: [&str; 5] = ["User:a", "User:ab", "User:*", "Group:a", "Group:*"];
/// Each host, with the addresses that it matches.
const HOSTS: [(&str, &[&str]); 5] = [
    ("*", &ADDRESSES),
    ("10.0.0.1", &["10.0.0.1"]),
    ("10.0.0.0/24", &["10.0.0.1", "10.0.0.2"]),
    ("0:0:0:0:0:0:0:1", &["::1"]),
    ("::1", &["::1"]),
];
const ADDRESSES: [&str; 4] = ["10.0.0.1", "10.0.0.2", "10.0.1.1", "::1"];
const OPERATIONS: [AclOperation; 9] = [
    AclOperation::All,
    AclOperation::Read,
    AclOperation::Write,
    AclOperation::Create,
    AclOperation::Delete,
    AclOperation::Alter,
    AclOperation::Describe,
    AclOperation::AlterConfigs,
    AclOperation::DescribeConfigs,
];

fn client(principal: &str) -> Client {
    Client {
        has_token: false,
        principal: principal.to_owned(),
        address: IpAddr::from([10, 0, 0, 1]),
    }
}

/// Returns an ACL for all resources of a type, from any host.
fn acl(principal: &str, permission: Permission, operation: AclOperation, on: ResourceType) -> Acl {
    let is_cluster = on == ResourceType::Cluster;
    Acl {
        resource_type: on,
        pattern: PatternType::Literal,
        resource_name: if is_cluster { CLUSTER_RESOURCE } else { "*" }.to_owned(),
        principal: principal.to_owned(),
        host: "*".to_owned(),
        operation,
        permission,
    }
}

fn with_acls(create: Vec<Acl>) -> Controller {
    let (mut controller, delete) = (Controller::new(), Vec::new());
    let command = Command::AlterAcls(AlterAcls { create, delete });
    controller.run(command).unwrap();
    controller
}

fn pick<T: Copy>(rng: &mut Rng, from: &[T]) -> T {
    *rng.pick(from).unwrap()
}

fn random_acl(rng: &mut Rng) -> Acl {
    let (allow, deny) = (Permission::Allow, Permission::Deny);
    Acl {
        resource_type: pick(rng, &[ResourceType::Topic, ResourceType::Group]),
        pattern: pick(rng, PatternType::ALL),
        resource_name: pick(rng, &NAMES).to_owned(),
        principal: pick(rng, &PRINCIPALS).to_owned(),
        host: pick(rng, &HOSTS).0.to_owned(),
        operation: pick(rng, &OPERATIONS),
        permission: pick(rng, &[allow, allow, deny]),
    }
}

/// Scans all ACLs. Returns which rule decides, and whether it allows the operation on the topic.
fn model(
    acls: &[Acl],
    policy: &Policy,
    client: &Client,
    wanted: AclOperation,
    topic: &str,
) -> (usize, bool) {
    use AclOperation::{All, Alter, AlterConfigs, Delete, Describe, DescribeConfigs, Read, Write};
    let on_topic = acls.iter().filter(|acl| {
        let name = acl.resource_name.as_str();
        acl.resource_type == ResourceType::Topic
            && match acl.pattern {
                PatternType::Literal => name == topic || name == "*",
                PatternType::Prefixed => topic.starts_with(name),
            }
    });
    let on_topic: Vec<&Acl> = on_topic.collect();
    let address = client.address.to_string();
    let has = |permission: Permission, operations: &[AclOperation]| {
        on_topic.iter().any(|acl| {
            let (_, addresses) = HOSTS.iter().find(|(host, _)| *host == acl.host).unwrap();
            acl.permission == permission
                && operations.contains(&acl.operation)
                && [client.principal.as_str(), "User:*"].contains(&acl.principal.as_str())
                && addresses.contains(&address.as_str())
        })
    };
    let implying: &[AclOperation] = match wanted {
        Describe => &[Read, Write, Delete, Alter],
        DescribeConfigs => &[AlterConfigs],
        _ => &[],
    };
    let rules = [
        (policy.super_users.contains(&client.principal), true),
        (has(Permission::Deny, &[All, wanted]), false),
        (has(Permission::Allow, &[All, wanted]), true),
        (has(Permission::Allow, implying), true),
        (on_topic.is_empty(), policy.allow_if_no_acl),
        (true, false),
    ];
    let rule = rules.iter().position(|(applies, _)| *applies).unwrap();
    (rule, rules[rule].1)
}

#[test]
fn authorizer_agrees_with_a_scan_of_all_acls() {
    let mut decided = [0_usize; 6];
    for seed in 0..200 {
        let rng = &mut Rng::new(seed);
        let count = pick(rng, &[2, 10, 80]);
        let mut acls: Vec<Acl> = (0..count).map(|_| random_acl(rng)).collect();
        acls.sort();
        acls.dedup();
        let image = with_acls(acls.clone()).image;
        for _ in 0..100 {
            let policy = Policy {
                super_users: Vec::from_iter(rng.once_in(4).then(|| "User:a".to_owned())),
                allow_if_no_acl: rng.once_in(2),
                may_be_off: rng.once_in(2),
            };
            let client = Client {
                has_token: false,
                principal: pick(rng, &PRINCIPALS).to_owned(),
                address: pick(rng, &ADDRESSES).parse().unwrap(),
            };
            let operation = pick(rng, &OPERATIONS[1..]);
            let topic = [pick(rng, &NAMES), pick(rng, &["", "", "c", "|"])].concat();
            let (rule, expected) = model(&acls, &policy, &client, operation, &topic);
            let access = Access::new(&policy, &image, &client, &());
            assert_eq!(
                access.allows(operation, ResourceType::Topic, &topic),
                expected,
                "seed {seed}, rule {rule}: {client:?} {operation} {topic:?} {policy:?} {acls:#?}"
            );
            decided[rule] += 1;
        }
    }
    assert!(decided.iter().all(|count| *count > 10), "{decided:?}");
}

#[test]
fn authorizer_is_turned_on_by_a_super_user_by_allow_if_no_acl_or_by_an_acl() {
    let (read, topic) = (AclOperation::Read, ResourceType::Topic);
    let empty = Controller::new().image;
    let secured = with_acls(vec![acl("User:b", Permission::Allow, read, topic)]).image;
    let policy = |super_users: &[&str], allow_if_no_acl| Policy {
        super_users: super_users.iter().copied().map(str::to_owned).collect(),
        allow_if_no_acl,
        may_be_off: false,
    };
    let client = client("User:a");
    for (policy, image, expected) in [
        (policy(&[], false), &empty, (false, true)),
        (policy(&["User:b"], false), &empty, (true, false)),
        (policy(&[], true), &empty, (true, true)),
        (policy(&[], false), &secured, (true, false)),
    ] {
        let access = Access::new(&policy, image, &client, &());
        let found = (access.is_enabled(), access.allows(read, topic, "t"));
        assert_eq!(found, expected, "{policy:?}");
    }
}

#[test]
fn recorded_principal_is_short_and_on_one_line() {
    assert_eq!(client("User:a\nb").recorded_as().as_str(), "User:a?b");
    let long = client(&format!("User:x{}", "é".repeat(200))).recorded_as();
    assert!(long.as_str().starts_with("User:xé") && long.as_str().len() == 254);
}
