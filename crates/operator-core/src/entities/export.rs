//! Describes existing topics and users as resources that change nothing when they are applied.

use std::collections::{BTreeMap, BTreeSet};

use dmq_api::rest::kafka::KafkaAcl;
use dmq_crd::{DmqMetadataCluster, DmqTopic, DmqUser};
use serde_json::{Map, Value, json};
use sha2::{Digest as _, Sha256};

use super::topics::{INTERNAL, MIN_ISR, THROTTLE_LISTS, Topic, Topics};
use super::users::{self, Rights, User, Users};
use super::{Entity, Verdict};

/// The limit for a `DmqUser`, and a readable length for a `DmqTopic`.
const NAME_MAX: usize = 63;
const HASH_LENGTH: usize = 8;

/// Returns a `DmqTopic` for each topic that none of the namespace's `existing` resources names.
pub fn topics(all: &Topics, cluster: &DmqMetadataCluster, existing: &[DmqTopic]) -> Vec<Value> {
    let names = Names::new(cluster, existing);
    let topics = all.by_name.iter();
    let topics = topics.filter(|(name, _)| !INTERNAL.contains(&name.as_str()));
    let manifest = |(name, topic): (&String, _)| {
        names.manifest::<DmqTopic>("topicName", name, topic_spec(topic))
    };
    topics.filter_map(manifest).collect()
}

fn topic_spec(topic: &Topic) -> Value {
    let mut configs = topic.configs.clone();
    configs.retain(|name, _| !THROTTLE_LISTS.contains(&name.as_str()));
    let mut spec = json!({"partitions": topic.partitions});
    // A spec would make the job's temporary values permanent.
    if topic.is_reassigning {
        configs.remove(MIN_ISR);
    } else if topic.replicas.start() == topic.replicas.end() {
        spec["replicas"] = json!(topic.replicas.start());
    }
    if !configs.is_empty() {
        spec["config"] = json!(configs);
    }
    spec
}

/// Returns a `DmqUser`, or why there can be none, for each user that no `existing` resource names.
pub fn users(
    all: &Users,
    cluster: &DmqMetadataCluster,
    existing: &[DmqUser],
) -> Vec<Result<Value, String>> {
    let names = Names::new(cluster, existing);
    let checked = |(name, user): (&String, &User)| {
        let manifest = names.manifest::<DmqUser>("userName", name, user_spec(user))?;
        let resource = serde_json::from_value::<DmqUser>(manifest.clone());
        Some(match resource.map(|it| users::plan(&it, all, cluster)) {
            Ok(Ok(rights)) if rights == Rights::default() => Ok(manifest),
            Ok(Err(Verdict { message, .. })) => Err(message),
            _ => Err(format!(
                "User:{name} has ACLs or quotas that a DmqUser cannot express"
            )),
        })
    };
    all.by_name.iter().filter_map(checked).collect()
}

/// The quorum does not know passwords, so the operator could neither keep one that it manages, nor
/// restore one that it has revoked.
fn user_spec(user: &User) -> Value {
    let mut spec = json!({"authentication": {"type": "external"}, "deletionPolicy": "Retain"});
    let mut rules: BTreeMap<KafkaAcl, Vec<String>> = BTreeMap::new();
    for mut acl in user.acls.iter().cloned() {
        let operation = std::mem::take(&mut acl.operation);
        rules
            .entry(acl)
            .or_default()
            .push(camel_case(&operation, true));
    }
    if !rules.is_empty() {
        let rules: Vec<Value> = rules
            .iter()
            .map(|(acl, operations)| rule(acl, operations))
            .collect();
        spec["authorization"] = json!({"acls": rules});
    }
    if !user.quotas.is_empty() {
        let quotas = user.quotas.iter();
        let quotas = quotas.map(|(name, value)| (camel_case(name, false), number(*value)));
        spec["quotas"] = quotas.collect::<Map<_, _>>().into();
    }
    spec
}

fn rule(acl: &KafkaAcl, operations: &[String]) -> Value {
    let resource = json!({"type": camel_case(&acl.resource_type, false)});
    let mut rule = json!({"resource": resource, "operations": operations});
    if acl.resource_type != "CLUSTER" {
        rule["resource"]["name"] = json!(acl.resource_name);
    }
    if acl.pattern_type == "PREFIXED" {
        rule["resource"]["patternType"] = json!("prefix");
    }
    if acl.host != "*" {
        rule["host"] = json!(acl.host);
    }
    if acl.permission == "DENY" {
        rule["type"] = json!("deny");
    }
    rule
}

/// Writes a whole number without a fraction.
fn number(value: f64) -> Value {
    let whole = value.to_string().parse::<u64>();
    whole.map_or_else(|_| value.into(), Value::from)
}

fn camel_case(name: &str, is_capitalised: bool) -> String {
    let mut is_upper = is_capitalised;
    let letters = name.chars().filter_map(|letter| {
        let was_upper = std::mem::replace(&mut is_upper, letter == '_');
        let cased = if was_upper {
            letter.to_ascii_uppercase()
        } else {
            letter.to_ascii_lowercase()
        };
        (!is_upper).then_some(cased)
    });
    letters.collect()
}

/// What the existing resources of one kind have taken.
struct Names<'a> {
    cluster: &'a DmqMetadataCluster,
    resources: BTreeSet<&'a str>,
    targets: BTreeSet<&'a str>,
}

impl<'a> Names<'a> {
    fn new<K: Entity>(cluster: &'a DmqMetadataCluster, existing: &'a [K]) -> Self {
        let own = existing
            .iter()
            .filter(|it| it.cluster() == cluster.instance());
        Self {
            cluster,
            resources: existing
                .iter()
                .filter_map(|it| it.meta().name.as_deref())
                .collect(),
            targets: own.map(Entity::target).collect(),
        }
    }

    /// Wraps a spec, unless a resource names `target` already. `field` gets the target's name if the
    /// resource cannot have it.
    fn manifest<K: Entity>(&self, field: &str, target: &str, mut spec: Value) -> Option<Value> {
        if self.targets.contains(target) {
            return None;
        }
        let mut name = target.to_owned();
        if !is_resource_name(target) || self.resources.contains(target) {
            name = hashed_name(self.cluster.instance(), target);
            spec[field] = json!(target);
        }
        spec["cluster"] = json!(self.cluster.instance());
        Some(json!({
            "apiVersion": K::api_version(&()),
            "kind": K::kind(&()),
            "metadata": {"name": name, "namespace": self.cluster.in_namespace()},
            "spec": spec,
        }))
    }
}

pub(super) fn is_resource_name(name: &str) -> bool {
    let is_allowed = |it: char| it.is_ascii_lowercase() || it.is_ascii_digit() || it == '-';
    let is_label =
        |it: &str| !it.is_empty() && it.chars().all(is_allowed) && it.trim_matches('-') == it;
    name.len() <= NAME_MAX && name.split('.').all(is_label)
}

/// The hash keeps apart names that differ only in what a resource's name cannot have.
fn hashed_name(cluster: &str, target: &str) -> String {
    let words = target.split(|it: char| !it.is_ascii_alphanumeric());
    let words: Vec<&str> = words.filter(|it| !it.is_empty()).collect();
    let mut readable = words.join("-").to_ascii_lowercase();
    readable.truncate(NAME_MAX - HASH_LENGTH - 1);
    let hash = hex::encode(Sha256::digest(format!("{cluster}/{target}")));
    let name = format!("{readable}-{hash:.HASH_LENGTH$}");
    name.trim_start_matches('-').to_owned()
}
