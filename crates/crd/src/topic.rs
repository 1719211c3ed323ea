//! The `DmqTopic` custom resource.

use std::collections::BTreeMap;

use kube::CustomResource;
use schemars::{JsonSchema, Schema};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::Readiness;
use crate::rule::{Violation, immutable_optional, rule};

/// The desired state of a topic.
#[derive(CustomResource, JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[kube(
    group = "dmq.io",
    version = "v1alpha1",
    kind = "DmqTopic",
    plural = "dmqtopics",
    singular = "dmqtopic",
    shortname = "dmqt",
    doc = "A Kafka topic. Deleting this resource keeps the topic, unless spec.deletionPolicy is \
         Delete.",
    namespaced,
    status = "DmqTopicStatus",
    derive = "PartialEq",
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.cluster"),
    printcolumn(
        name = "Topic",
        type_ = "string",
        json_path = ".status.topicName",
        priority = 1
    ),
    printcolumn(
        name = "Partitions",
        type_ = "integer",
        json_path = ".status.partitions"
    ),
    printcolumn(name = "Replicas", type_ = "integer", json_path = ".status.replicas"),
    printcolumn(
        name = "Ready",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Ready\")].status"
    ),
    printcolumn(
        name = "Reason",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Ready\")].reason"
    ),
    printcolumn(
        name = "Age",
        type_ = "date",
        json_path = ".metadata.creationTimestamp"
    ),
    printcolumn(
        name = "Message",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Ready\")].message",
        priority = 1
    )
)]
#[serde(rename_all = "camelCase")]
#[schemars(transform = rules)]
#[allow(
    clippy::duplicated_attributes,
    reason = "several columns have the same type"
)]
#[non_exhaustive]
pub struct DmqTopicSpec {
    /// Name of the `DmqMetadataCluster`, in the same namespace. Immutable.
    #[schemars(length(min = 1, max = 40))]
    pub cluster: String,
    /// Name of the topic. Defaults to the name of this resource. Immutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 249))]
    pub topic_name: Option<String>,
    /// Number of partitions, which can only grow. If omitted, a new topic gets the cluster's
    /// default, and an existing one keeps its number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 2_147_483_647))]
    pub partitions: Option<i32>,
    /// Replication factor. A change runs as a throttled job. If omitted, a new topic gets the
    /// cluster's default, and an existing one keeps its replicas.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 32_767))]
    pub replicas: Option<i32>,
    /// How full a change of `replicas` may leave a broker's disk, from 1 to 100 percent. Defaults
    /// to 85, and 100 means no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 100))]
    pub max_disk_percent: Option<i32>,
    /// Topic configs by Kafka's names, at most 128. A value is a string, a number or a boolean.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(transform = any_values)]
    pub config: BTreeMap<String, Value>,
    /// Whether deleting this resource also deletes the topic and all its records. Defaults to
    /// `Retain`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deletion_policy: Option<crate::Retention>,
    /// With `deletionPolicy: Delete`, for how many milliseconds the topic keeps its records, and
    /// returns with its resource. Defaults to 86400000 (one day), and is at most 7 days.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 604_800_000))]
    pub deletion_delay_ms: Option<i64>,
    /// The ID of an existing topic that this resource may adopt, even though the spec could discard
    /// its records, adds partitions or removes replicas. The status names the ID if it is needed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 36))]
    pub confirm_adoption: Option<String>,
}

/// A CRD has no type for "string, number or boolean", so the operator checks the values.
fn any_values(schema: &mut Schema) {
    schema.insert("maxProperties".to_owned(), json!(128));
    let any = json!({"x-kubernetes-preserve-unknown-fields": true});
    schema.insert("additionalProperties".to_owned(), any);
}

fn rules(schema: &mut Schema) {
    let immutable = Violation::Forbidden("cluster is immutable");
    rule(
        schema,
        "cluster",
        "self.cluster == oldSelf.cluster",
        immutable,
    );
    let message = "topicName is immutable, because Kafka cannot rename a topic";
    immutable_optional(schema, "topicName", message);
}

/// Observed state of the topic.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase", default)]
#[non_exhaustive]
pub struct DmqTopicStatus {
    /// The conditions, and the generation that they reflect.
    #[serde(flatten)]
    pub readiness: Readiness,
    /// Name of the topic that this resource manages.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topic_name: Option<String>,
    /// UUID of that topic.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topic_id: Option<String>,
    /// ID of the DMQ cluster in which the topic was last seen.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,
    /// The quorum's incarnation at that time. A restore or recovery changes it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub incarnation: Option<String>,
    /// Current number of partitions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub partitions: Option<i64>,
    /// The fewest replicas that a partition has, without those that are being added.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replicas: Option<i64>,
    /// Configs that the topic had when it was adopted, and that the spec has never named. The
    /// operator leaves them alone.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unmanaged_configs: Vec<String>,
    /// The job that changes the replication factor, until the topic has that factor.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub job: Option<ReplicasJob>,
}

/// A job that changes a topic's replication factor.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ReplicasJob {
    /// Job ID, as in `kubectl dmq jobs get`.
    pub id: i64,
    /// The replication factor that it aims for.
    pub replicas: i64,
}

impl AsMut<Readiness> for DmqTopicStatus {
    fn as_mut(&mut self) -> &mut Readiness {
        &mut self.readiness
    }
}

impl DmqTopic {
    /// Returns for how long the topic can be undeleted once this resource has deleted it.
    pub fn deletion_delay_ms(&self) -> u64 {
        const DAY_MS: u64 = 86_400_000;
        self.spec
            .deletion_delay_ms
            .map_or(DAY_MS, i64::unsigned_abs)
    }

    /// Returns the name of the topic in Kafka.
    pub fn topic_name(&self) -> &str {
        let name = self.spec.topic_name.as_deref();
        name.or(self.metadata.name.as_deref()).unwrap_or_default()
    }
}
