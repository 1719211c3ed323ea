//! The requests for ACLs, SCRAM credentials and quotas.

use std::fmt::Write as _;
use std::net::Ipv4Addr;

use bytes::Bytes;
use dmq_metadata::kafka::{FeatureUpdate, METADATA_VERSION, ScramMechanism};
use dmq_metadata::{Command, UpdateKafkaFeatures};
use kafka_protocol::ResponseError as Error;
use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use kafka_protocol::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::{
    AlterClientQuotasRequest, AlterUserScramCredentialsRequest, CreateAclsRequest,
    DeleteAclsRequest, DescribeAclsRequest,
};

use super::{Cluster, error};
use crate::admin::{self, text};
use crate::auth::{Access, Client, Policy};
use crate::context::Context;

const INVALID: Option<Error> = Some(Error::InvalidRequest);
const ANY: i8 = 1;
const MATCH: i8 = 2;
const LITERAL: i8 = 3;
const PREFIXED: i8 = 4;
const RATE: &str = "producer_byte_rate";

impl Cluster {
    fn create_acls(&mut self, creations: Vec<AclCreation>) -> Vec<Option<Error>> {
        let request = CreateAclsRequest::default().with_creations(creations);
        let results = self.send(admin::create_acls, request, 3).results;
        results.iter().map(|it| error(it.error_code)).collect()
    }

    /// Returns the error and the number of matches of each filter.
    fn delete_acls(&mut self, filters: Vec<DeleteAclsFilter>) -> Vec<(Option<Error>, usize)> {
        let request = DeleteAclsRequest::default().with_filters(filters);
        let results = self.send(admin::delete_acls, request, 3).filter_results;
        let results = results.iter();
        results
            .map(|it| (error(it.error_code), it.matching_acls.len()))
            .collect()
    }

    /// Returns the errors in the order of the user names.
    fn alter_credentials(
        &mut self,
        deletions: &[&str],
        upsertions: Vec<ScramCredentialUpsertion>,
    ) -> Vec<Option<Error>> {
        let deletions = deletions.iter().map(|name| {
            ScramCredentialDeletion::default()
                .with_name(text(name))
                .with_mechanism(1)
        });
        let request = AlterUserScramCredentialsRequest::default()
            .with_deletions(deletions.collect())
            .with_upsertions(upsertions);
        let response = self.send(admin::alter_user_scram_credentials, request, 0);
        assert!(!format!("{response:?}").contains("pepper"));
        let results = response.results.iter();
        results.map(|it| error(it.error_code)).collect()
    }

    fn alter_quotas(&mut self, entries: Vec<EntryData>, validate_only: bool) -> Vec<Option<Error>> {
        let request = AlterClientQuotasRequest::default()
            .with_entries(entries)
            .with_validate_only(validate_only);
        let entries = self.send(admin::alter_client_quotas, request, 1).entries;
        entries.iter().map(|it| error(it.error_code)).collect()
    }
}

/// Allows alice to read a topic.
fn acl(pattern: i8, topic: &str) -> AclCreation {
    AclCreation::default()
        .with_resource_type(2)
        .with_resource_name(text(topic))
        .with_resource_pattern_type(pattern)
        .with_principal(text("User:alice"))
        .with_host(text("*"))
        .with_operation(3)
        .with_permission_type(3)
}

fn filter(pattern: i8, name: Option<&str>) -> DeleteAclsFilter {
    DeleteAclsFilter::default()
        .with_resource_type_filter(ANY)
        .with_resource_name_filter(name.map(text))
        .with_pattern_type_filter(pattern)
        .with_principal_filter(None)
        .with_host_filter(None)
        .with_operation(ANY)
        .with_permission_type(ANY)
}

fn description(pattern: i8, name: Option<&str>) -> DescribeAclsRequest {
    DescribeAclsRequest::default()
        .with_resource_type_filter(ANY)
        .with_resource_name_filter(name.map(text))
        .with_pattern_type_filter(pattern)
        .with_principal_filter(None)
        .with_host_filter(None)
        .with_operation(ANY)
        .with_permission_type(ANY)
}

fn upsertion(name: &str, mechanism: i8) -> ScramCredentialUpsertion {
    ScramCredentialUpsertion::default()
        .with_name(text(name))
        .with_mechanism(mechanism)
        .with_iterations(4_096)
        .with_salt(Bytes::from_static(b"pepper"))
        .with_salted_password(Bytes::from_static(b"salted"))
}

fn quota(entity: &[(&str, Option<&str>)], ops: &[(&str, Option<f64>)]) -> EntryData {
    let entity = entity.iter().map(|(kind, name)| {
        EntityData::default()
            .with_entity_type(text(kind))
            .with_entity_name(name.map(text))
    });
    let ops = ops.iter().map(|(key, value)| {
        OpData::default()
            .with_key(text(key))
            .with_value(value.unwrap_or_default())
            .with_remove(value.is_none())
    });
    EntryData::default()
        .with_entity(entity.collect())
        .with_ops(ops.collect())
}

fn hex(bytes: &[u8]) -> String {
    let mut digits = String::new();
    for byte in bytes {
        write!(digits, "{byte:02x}").unwrap();
    }
    digits
}

#[test]
fn create_acls_reports_each_item_and_stores_duplicates_once() {
    let (mut cluster, valid) = (Cluster::new(), || acl(LITERAL, "a"));
    let (creations, expected): (Vec<_>, Vec<_>) = [
        (valid(), None),
        (acl(MATCH, "a"), INVALID),
        (acl(LITERAL, ""), INVALID),
        (valid().with_resource_type(4), INVALID),
        (valid().with_operation(ANY), INVALID),
        (valid().with_permission_type(0), INVALID),
        (valid().with_principal(text("alice")), INVALID),
        (valid().with_host(text("")), INVALID),
        (valid(), None),
        (acl(PREFIXED, "a"), None),
    ]
    .into_iter()
    .unzip();
    for _ in 0..2 {
        assert_eq!(cluster.create_acls(creations.clone()), expected);
        assert_eq!(cluster.image.acls().count(), 2);
    }
}

#[test]
fn create_acls_accepts_subnets_from_metadata_version_32() {
    let mut cluster = Cluster::new();
    let hosts = ["10.0.0.0/8", "2001:db8::/32", "10.0.0.0/33", "host/8"];
    let creations = hosts.map(|host| acl(LITERAL, "a").with_host(text(host)));
    for (level, expected) in [
        (31, [Some(Error::UnsupportedVersion); 4]),
        (32, [None, None, INVALID, INVALID]),
    ] {
        let updates = vec![FeatureUpdate {
            name: METADATA_VERSION.into(),
            level,
            allow_downgrade: false,
        }];
        cluster.accept(Command::UpdateKafkaFeatures(UpdateKafkaFeatures {
            updates,
        }));
        assert_eq!(cluster.create_acls(creations.to_vec()), expected);
    }
}

#[test]
fn acl_requests_fail_while_the_authorizer_is_disabled() {
    let (cluster, policy) = (Cluster::new(), Policy::default());
    let client = Client::anonymous(Ipv4Addr::LOCALHOST.into());
    let codes = cluster.with_context(|context| {
        let access = Access::new(&policy, context.image, &client, &());
        let context = &Context { access, ..*context };
        let create = CreateAclsRequest::default().with_creations(vec![acl(LITERAL, "a")]);
        let create = admin::create_acls(create, 3, context);
        let delete = DeleteAclsRequest::default().with_filters(vec![filter(ANY, None)]);
        let delete = admin::delete_acls(delete, 3, context);
        let describe = admin::describe_acls(description(ANY, None), 3, context);
        assert!(create.commands.is_empty() && delete.commands.is_empty());
        [
            (create.respond)(context, Vec::new()).results[0].error_code,
            (delete.respond)(context, Vec::new()).filter_results[0].error_code,
            (describe.respond)(context, Vec::new()).error_code,
        ]
    });
    assert_eq!(codes.map(error), [Some(Error::SecurityDisabled); 3]);
}

#[test]
fn last_acl_is_deleted_only_if_the_authorizer_stays_on_or_may_be_off() {
    let mut cluster = Cluster::new();
    cluster.create_acls(vec![acl(LITERAL, "a"), acl(LITERAL, "b")]);
    let client = Client::anonymous(Ipv4Addr::LOCALHOST.into());
    let policy = |allow_if_no_acl, may_be_off| Policy {
        super_users: Vec::new(),
        allow_if_no_acl,
        may_be_off,
    };
    for (policy, names, is_deleted) in [
        (policy(false, false), &[None][..], false),
        (policy(false, false), &[Some("a"), Some("b")], false),
        (policy(false, false), &[Some("a"), Some("a")], true),
        (policy(true, false), &[None], true),
        (policy(false, true), &[None], true),
        (cluster.policy.clone(), &[None], true),
    ] {
        let filters = names.iter().map(|name| filter(ANY, *name));
        let request = DeleteAclsRequest::default().with_filters(filters.collect());
        cluster.with_context(|context| {
            let access = Access::new(&policy, context.image, &client, &());
            let context = &Context { access, ..*context };
            let plan = admin::delete_acls(request, 3, context);
            let case = format!("{policy:?} {names:?}");
            assert_eq!(plan.commands.len(), usize::from(is_deleted), "{case}");
            if !is_deleted {
                let result = &(plan.respond)(context, Vec::new()).filter_results[0];
                assert_eq!(error(result.error_code), INVALID, "{case}");
                let message = result.error_message.as_deref().unwrap();
                assert!(message.contains("kafka.super-users"), "{message}");
            }
        });
    }
}

#[test]
fn describe_acls_follows_kafkas_filter_rules() {
    let mut cluster = Cluster::new();
    let literal = ["*", "a", "ab"].map(|name| acl(LITERAL, name));
    let prefixed = ["*", "a", "ab", "abc"].map(|name| acl(PREFIXED, name));
    cluster.create_acls([&literal[..], &prefixed[..]].concat());
    let everyone = acl(LITERAL, "b").with_principal(text("User:*"));
    cluster.create_acls(vec![everyone.with_operation(2)]);
    let literals = || description(LITERAL, None);
    for (request, expected) in [
        (description(ANY, Some("ab")), "3ab 4ab"),
        (description(LITERAL, Some("ab")), "3ab"),
        (description(PREFIXED, Some("abcd")), ""),
        (description(MATCH, Some("ab")), "3* 3ab 4a 4ab"),
        (description(MATCH, None), "3* 3a 3ab 3b 4* 4a 4ab 4abc"),
        (description(ANY, Some("")), ""),
        (literals().with_operation(3), "3* 3a 3ab"),
        (literals().with_principal_filter(Some(text("User:*"))), "3b"),
        (literals().with_host_filter(Some(text("10.0.0.1"))), ""),
        (literals().with_permission_type(2), ""),
        (literals().with_resource_type_filter(3), ""),
    ] {
        let response = cluster.send(admin::describe_acls, request.clone(), 3);
        assert_eq!(response.error_code, 0);
        let resources = response.resources.iter();
        let found = resources.map(|it| format!("{}{}", it.pattern_type, it.resource_name.as_str()));
        assert_eq!(found.collect::<Vec<_>>().join(" "), expected, "{request:?}");
    }
}

#[test]
fn delete_acls_lists_an_acl_under_every_filter_that_selects_it() {
    let mut cluster = Cluster::new();
    let creations = vec![acl(LITERAL, "ab"), acl(PREFIXED, "a"), acl(LITERAL, "b")];
    cluster.create_acls(creations);
    let filters = vec![
        filter(MATCH, Some("ab")),
        filter(9, None),
        filter(PREFIXED, None),
        filter(ANY, Some("c")),
    ];
    let expected = [(None, 2), (INVALID, 0), (None, 1), (None, 0)];
    assert_eq!(cluster.delete_acls(filters), expected);
    assert!(cluster.image.acls().map(|acl| &acl.resource_name).eq(["b"]));
}

#[test]
fn large_acl_requests_need_few_entries_and_have_kafkas_limit() {
    let mut cluster = Cluster::new();
    let many = |count: usize| -> Vec<AclCreation> {
        let names = (0..count).map(|number| format!("{number:060}"));
        names.map(|name| acl(LITERAL, &name)).collect()
    };
    let (start, too_many) = (cluster.image.index().0, Some(Error::PolicyViolation));
    assert_eq!(cluster.create_acls(many(10_001)), vec![too_many; 10_001]);
    assert_eq!(cluster.create_acls(many(10_000)), vec![None; 10_000]);
    assert_eq!(cluster.image.index().0 - start, 3);

    let all = filter(ANY, None);
    assert_eq!(
        cluster.delete_acls(vec![all.clone(); 11]),
        [(INVALID, 0); 11]
    );
    cluster.create_acls(vec![acl(PREFIXED, "a")]);
    assert_eq!(cluster.delete_acls(vec![all]), [(INVALID, 0)]);
    let literal = vec![filter(LITERAL, None)];
    assert_eq!(cluster.delete_acls(literal), [(None, 10_000)]);
    assert_eq!(cluster.image.acls().count(), 1);
}

/// Kafka's `ScramFormatter` derived the expected keys.
#[test]
fn scram_keys_match_kafka() {
    let mut cluster = Cluster::new();
    for (mechanism, stored_key, server_key) in [
        (
            ScramMechanism::Sha256,
            "a4324f74d5b895be",
            "fee09732de6d5652",
        ),
        (
            ScramMechanism::Sha512,
            "f3d0ea46a8c05660",
            "f9273a3772446947",
        ),
    ] {
        let upsertions = vec![upsertion("a", mechanism.code())];
        assert_eq!(cluster.alter_credentials(&[], upsertions), [None]);
        let stored = cluster.image.scram_credential("a", mechanism).unwrap();
        assert_eq!(
            (&stored.salt[..], stored.iterations),
            (&b"pepper"[..], 4_096)
        );
        assert_eq!(hex(&stored.stored_key[..8]), stored_key);
        assert_eq!(hex(&stored.server_key[..8]), server_key);
    }
}

#[test]
fn scram_request_reports_one_result_per_user_in_one_entry() {
    let mut cluster = Cluster::new();
    cluster.alter_credentials(&[], vec![upsertion("a", 1), upsertion("b", 1)]);
    let start = cluster.image.index().0;
    let upsertions = vec![
        upsertion("", 1),
        upsertion("b", 2),
        upsertion("d", 3),
        upsertion("e", 1).with_iterations(4_095),
        upsertion("f", 1).with_iterations(16_385),
        upsertion("g", 1).with_salt("pepper".repeat(200).into()),
        upsertion("h", 2),
    ];
    let unacceptable = Some(Error::UnacceptableCredential);
    let expected = [
        unacceptable,
        None,
        Some(Error::DuplicateResource),
        Some(Error::ResourceNotFound),
        Some(Error::UnsupportedSaslMechanism),
        unacceptable,
        unacceptable,
        unacceptable,
        None,
    ];
    let errors = cluster.alter_credentials(&["a", "b", "c"], upsertions);
    assert_eq!(errors, expected);
    let users = cluster.image.scram_credentials().map(|it| it.user.name);
    assert!(users.eq(["b", "h"]));
    assert_eq!(cluster.image.index().0 - start, 1);
}

#[test]
fn quotas_are_validated_set_and_removed_per_entity() {
    let mut cluster = Cluster::new();
    let (user, rate) = (
        |name: &'static str| [("user", Some(name))],
        [(RATE, Some(1e3))],
    );
    let pair = [("user", Some("a")), ("client-id", None)];
    let entries = vec![
        quota(&pair, &[("request_percentage", Some(12.5)), ("x", None)]),
        quota(&[("ip", None)], &[("connection_creation_rate", Some(5.0))]),
        quota(&[], &rate),
        quota(&[("group", None)], &rate),
        quota(&[("ip", Some("::1"))], &rate),
        quota(&[("ip", None), ("user", None)], &[]),
        quota(&user(""), &rate),
        quota(&user("b"), &[(RATE, Some(0.5))]),
        quota(&user("c"), &[(RATE, Some(f64::NAN))]),
        quota(&user("d"), &[(RATE, Some(1.0)), (RATE, None)]),
        quota(&user("e"), &rate),
        quota(&user("e"), &rate),
    ];
    let expected = [&[None; 2][..], &[INVALID; 9][..]].concat();
    assert_eq!(cluster.alter_quotas(entries.clone(), true), expected);
    assert_eq!(cluster.image.quotas().count(), 0);
    assert_eq!(cluster.alter_quotas(entries, false), expected);
    assert_eq!(cluster.image.quotas().count(), 2);
    assert!(cluster.image.quotas().any(|it| it.value == "12.5"));

    let removal = vec![quota(&pair, &[("request_percentage", None)])];
    assert_eq!(cluster.alter_quotas(removal, false), [None]);
    assert!(cluster.image.quotas().map(|it| &it.value).eq(["5"]));
}

#[test]
fn large_quota_request_needs_few_entries_and_has_kafkas_limit() {
    let mut cluster = Cluster::new();
    let many = |count: usize| -> Vec<EntryData> {
        let entry = |name: String| quota(&[("user", Some(name.as_str()))], &[(RATE, Some(1.0))]);
        (0..count).map(|it| entry(it.to_string())).collect()
    };
    let (start, too_many) = (cluster.image.index().0, Some(Error::PolicyViolation));
    let errors = cluster.alter_quotas(many(10_001), false);
    assert_eq!(errors, vec![too_many; 10_001]);
    assert_eq!(
        cluster.alter_quotas(many(10_000), false),
        vec![None; 10_000]
    );
    assert_eq!(cluster.image.index().0 - start, 2);
    assert_eq!(cluster.image.quotas().count(), 10_000);
}
