//! The `DmqMetadataCluster` custom resource, which describes one metadata quorum.

use std::collections::BTreeMap;

use kube::CustomResource;
use schemars::{JsonSchema, Schema};
use serde::{Deserialize, Serialize};

use crate::auth::Auth;
use crate::backup::BackupSettings;
use crate::bootstrap::{Bootstrap, RestoreFrom};
use crate::compat::{Compat, DmqJava};
use crate::config;
use crate::image::Image;
use crate::kafka::{self, Kafka};
use crate::monitoring::Monitoring;
use crate::names;
use crate::pod::PodSettings;
use crate::policy::{NetworkPolicySettings, PodDisruptionBudgetSettings, UpdateStrategy};
use crate::raft::Raft;
use crate::recovery::Recovery;
use crate::rule::{Violation, immutable_optional, rule};
use crate::service::Service;
use crate::status::DmqMetadataClusterStatus;
use crate::storage::Storage;
use crate::store::Store;
use crate::tls::{Certificates, ClientTls, Port, Tls};
use crate::topic_policy::{self, TopicPolicy};

/// A DMQ metadata quorum: 1, 3, 5 or 7 nodes that use Raft to elect a controller and store the
/// metadata of a DMQ cluster.
#[derive(CustomResource, JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[kube(
    group = "dmq.io",
    version = "v1alpha1",
    kind = "DmqMetadataCluster",
    plural = "dmqmetadataclusters",
    singular = "dmqmetadatacluster",
    shortname = "dmqmc",
    category = "dmq",
    doc = "A DMQ metadata quorum: 1, 3, 5 or 7 nodes that use Raft to elect a controller and store \
         the metadata of a DMQ cluster.",
    namespaced,
    status = "DmqMetadataClusterStatus",
    derive = "PartialEq",
    derive = "Default",
    scale(
        spec_replicas_path = ".spec.replicas",
        status_replicas_path = ".status.replicas",
        label_selector_path = ".status.selector"
    ),
    printcolumn(name = "Replicas", type_ = "integer", json_path = ".spec.replicas"),
    printcolumn(name = "Ready", type_ = "integer", json_path = ".status.readyReplicas"),
    printcolumn(name = "Leader", type_ = "string", json_path = ".status.leader.podName"),
    printcolumn(name = "Term", type_ = "integer", format = "int64", json_path = ".status.term"),
    printcolumn(name = "Version", type_ = "string", json_path = ".status.version"),
    printcolumn(name = "Status", type_ = "string", json_path = ".status.phase"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Voters", type_ = "integer", json_path = ".status.voters", priority = 1),
    printcolumn(name = "Tolerates", type_ = "integer", json_path = ".status.failuresTolerated", priority = 1),
    printcolumn(name = "Updated", type_ = "integer", json_path = ".status.updatedReplicas", priority = 1),
    printcolumn(name = "Operation", type_ = "string", json_path = ".status.operation.type", priority = 1),
    printcolumn(name = "Message", type_ = "string", json_path = ".status.conditions[?(@.type==\"Ready\")].message", priority = 1),
    printcolumn(name = "ClusterId", type_ = "string", json_path = ".status.clusterId", priority = 1),
    // These come last, so that scripts find the older columns where they were.
    printcolumn(name = "Brokers", type_ = "string", json_path = ".status.conditions[?(@.type==\"BrokersOnline\")].message"),
    printcolumn(name = "Unavailable", type_ = "string", json_path = ".status.conditions[?(@.type==\"PartitionsAvailable\")].message"),
    validation = Rule::new("size(self.metadata.name) <= 40")
        .message("metadata.name must not be longer than 40 characters, because Service and pod names \
             are derived from it"),
    validation = Rule::new("self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')")
        .message("metadata.name must start with a letter and contain only lowercase letters, digits \
             and hyphens, because it is used as a Service name")
)]
#[serde(rename_all = "camelCase")]
#[schemars(transform = rules)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "they are independent fields of the API"
)]
pub struct DmqMetadataClusterSpec {
    /// Number of nodes: 1, 3, 5 or 7. Every node is a voter. You can change this at any time,
    /// including with `kubectl scale`. New nodes are promoted together once they have all caught
    /// up, and a node is removed from the quorum before its pod is deleted.
    #[serde(default = "three")]
    #[schemars(range(min = 1, max = 7))]
    pub replicas: i32,
    /// ID of the DMQ cluster, which brokers store: 1 to 64 letters, digits, underscores or hyphens.
    /// It may end in `==`. By default it is derived from this resource's UID. Immutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64))]
    pub cluster_id: Option<String>,
    /// Initial state of the quorum. If omitted, the quorum starts empty. Immutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bootstrap: Option<Bootstrap>,
    /// DMQ Metadata version to run, as major.minor.patch. Defaults to the operator's version. You
    /// can upgrade by one minor version at a time or to the next major's .0 release (0.7 to 0.8 or
    /// 1.0), and downgrade only until the feature level is raised. The annotation
    /// dmq.io/allow-unsafe-upgrade: "true" lifts these restrictions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64))]
    pub version: Option<String>,
    /// Container image for the nodes. Defaults to the repository configured in the operator, with
    /// spec.version as the tag.
    #[serde(default)]
    pub image: Image,
    /// DNS domain of the Kubernetes cluster, such as cluster.local. Defaults to the operator's
    /// domain at the time it first reconciles this resource, which is recorded in the ConfigMap
    /// `<name>-identity-1`. Immutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 96))]
    pub cluster_domain: Option<String>,
    /// If true, the operator only updates the status and makes no other changes. It does not even
    /// move the dmq.io/controller label to a new leader.
    #[serde(default)]
    pub suspend: bool,
    /// If true, the operator stops all nodes, the controller last, and keeps their volumes. Set it
    /// back to false to resume the quorum with its data intact.
    #[serde(default)]
    pub hibernate: bool,
    /// If true, the API server rejects attempts to delete this resource. Requires Kubernetes 1.30
    /// or later and the operator's Helm chart. If a protected resource is deleted anyway, its
    /// volumes are retained.
    #[serde(default)]
    pub deletion_protection: bool,
    /// Per-node volume for the Raft log.
    #[serde(default)]
    pub storage: Storage,
    /// SQL database in which each node keeps a queryable copy of the metadata. Set exactly one of
    /// `postgres` or `sqlite`. Defaults to a PostgreSQL sidecar in each pod. The store type is
    /// immutable. A node can start, vote and serve requests while its database is unavailable.
    #[serde(default)]
    pub store: Store,
    /// Raft timeouts and limits. Changing them triggers a rolling restart.
    #[serde(default)]
    pub raft: Raft,
    /// Ports that the nodes listen on, and settings for the Services `<name>` (any ready node) and
    /// `<name>-controller` (routes to the controller). If one of these names is already taken, as
    /// happens with quorums named `meta` and `meta-controller`, the operator reports a conflict and
    /// leaves the existing Service alone.
    #[serde(default)]
    pub service: Service,
    /// Additional node settings. `config::rules` generates the user-facing description.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(transform = config::rules)]
    pub config: BTreeMap<String, String>,
    /// How pods are restarted when the pod template changes. They restart one at a time, the
    /// controller last.
    #[serde(default)]
    pub update_strategy: UpdateStrategy,
    /// How the operator handles a member that has lost its data.
    #[serde(default)]
    pub recovery: Recovery,
    /// PodDisruptionBudget settings.
    #[serde(default)]
    pub pod_disruption_budget: PodDisruptionBudgetSettings,
    /// NetworkPolicy settings.
    #[serde(default)]
    pub network_policy: NetworkPolicySettings,
    /// Prometheus Operator integration. Set to `{}` to enable both scraping and alerts. Disabled if
    /// omitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub monitoring: Option<Monitoring>,
    /// Pod scheduling, resources and metadata. Changing them triggers a rolling restart.
    #[serde(default)]
    pub pod: PodSettings,
    /// Backup schedule and default destination. If omitted, every backup must specify its own
    /// destination.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<BackupSettings>,
    /// TLS for peer and client connections.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<Tls>,
    /// If true, the REST API needs no token unless `auth` is set, and is served in plaintext unless
    /// `tls.clients` is set. Any client can then read and write, except on the admin endpoints.
    /// Every other setting that opens a port requires this too.
    #[serde(default)]
    pub insecure: bool,
    /// Authentication for the REST API. If omitted, clients need a token, unless `insecure` is set.
    /// The Secret `<name>-operator-token` has the admin token.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub auth: Option<Auth>,
    /// Compatibility with other protocols.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compat: Option<Compat>,
    /// Lets Apache Kafka brokers use the quorum as their KRaft controllers. Set to `{}` for the
    /// defaults. The brokers' settings are published in the ConfigMap and the Secret
    /// `<name>-kafka`. Adding this field triggers a rolling restart, and it cannot be removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kafka: Option<Kafka>,
    /// Rules that every change to a topic must obey, at most 100. If set, even to `[]`, the operator
    /// removes all other policies. If omitted, it leaves the quorum's policies alone. Requires
    /// feature level 11. Changes take effect without a restart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 100))]
    pub topic_policies: Option<Vec<TopicPolicy>>,
}

fn rules(schema: &mut Schema) {
    rule(
        schema,
        "replicas",
        "self.replicas in [1, 3, 5, 7]",
        Violation::Invalid(
            "replicas must be 1, 3, 5 or 7; an even number of voters adds no fault tolerance",
        ),
    );
    rule(
        schema,
        "clusterId",
        "!has(self.clusterId) || self.clusterId.matches('^[A-Za-z0-9_-]+={0,2}$')",
        Violation::Must("be 1 to 64 letters, digits, underscores or hyphens, and may end in =="),
    );
    immutable_optional(
        schema,
        "clusterId",
        "clusterId cannot be changed, added or removed, because it is stored on brokers and \
         volumes",
    );
    immutable_optional(
        schema,
        "bootstrap",
        "bootstrap cannot be changed, added or removed after creation; create a new \
         DmqMetadataCluster instead",
    );
    rule(
        schema,
        "version",
        "!has(self.version) || self.version.matches('^(0|[1-9][0-9]*)[.](0|[1-9][0-9]*)[.](0|[1-9][0-9]*)(-[0-9A-Za-z-]+([.][0-9A-Za-z-]+)*)?$')",
        Violation::Must("be major.minor.patch without a leading v, such as 0.7.0"),
    );
    rule(
        schema,
        "clusterDomain",
        "!has(self.clusterDomain) || self.clusterDomain.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')",
        Violation::Must("be a DNS domain without a leading or trailing dot, such as cluster.local"),
    );
    immutable_optional(
        schema,
        "clusterDomain",
        "clusterDomain cannot be changed, added or removed, because it is part of the peer \
         addresses",
    );
    kafka::spec_rules(schema);
    topic_policy::spec_rules(schema);
}

impl Default for DmqMetadataClusterSpec {
    fn default() -> Self {
        Self {
            replicas: three(),
            cluster_id: None,
            bootstrap: None,
            version: None,
            image: Image::default(),
            cluster_domain: None,
            suspend: false,
            hibernate: false,
            deletion_protection: false,
            storage: Storage::default(),
            store: Store::default(),
            raft: Raft::default(),
            service: Service::default(),
            config: BTreeMap::new(),
            update_strategy: UpdateStrategy::default(),
            recovery: Recovery::default(),
            pod_disruption_budget: PodDisruptionBudgetSettings::default(),
            network_policy: NetworkPolicySettings::default(),
            pod: PodSettings::default(),
            backup: None,
            monitoring: None,
            tls: None,
            insecure: false,
            auth: None,
            compat: None,
            kafka: None,
            topic_policies: None,
        }
    }
}

fn three() -> i32 {
    3
}

impl DmqMetadataClusterSpec {
    /// Returns `spec.tls.clients`.
    pub fn client_tls(&self) -> Option<&ClientTls> {
        self.tls.as_ref()?.clients.as_ref()
    }

    /// Returns the certificate settings for a port.
    pub fn certificates(&self, port: Port) -> Option<&Certificates> {
        match port {
            Port::Peers => self.tls.as_ref()?.peers.as_ref(),
            Port::Clients => Some(&self.client_tls()?.certificates),
        }
    }
}

impl DmqMetadataCluster {
    /// Returns the backup to initialise the quorum from, if any.
    pub fn restore_from(&self) -> Option<&RestoreFrom> {
        self.spec.bootstrap.as_ref()?.restore_from.as_ref()
    }

    /// Returns `spec.compat.dmqJava`.
    pub fn dmq_java(&self) -> Option<&DmqJava> {
        self.spec.compat.as_ref()?.dmq_java.as_ref()
    }

    /// Returns the resource's name, from which the names of all owned resources are derived.
    pub fn instance(&self) -> &str {
        self.metadata.name.as_deref().unwrap_or_default()
    }

    /// Returns the namespace, which is empty only if the resource was never stored.
    pub fn in_namespace(&self) -> &str {
        self.metadata.namespace.as_deref().unwrap_or_default()
    }

    /// Returns the UID, which is empty only if the resource was never stored.
    pub fn object_uid(&self) -> &str {
        self.metadata.uid.as_deref().unwrap_or_default()
    }

    /// Returns `metadata.generation`, which is 0 only if the resource was never stored.
    pub fn spec_generation(&self) -> i64 {
        self.metadata.generation.unwrap_or_default()
    }

    /// Returns the value of an annotation.
    pub fn annotation(&self, key: &str) -> Option<&str> {
        let annotations = self.metadata.annotations.as_ref()?;
        annotations.get(key).map(String::as_str)
    }

    /// Returns the value of an annotation that requests an action, without any surrounding
    /// whitespace or quotes left by a shell or editor.
    pub fn request(&self, key: &str) -> Option<&str> {
        self.annotation(key).map(names::bare)
    }

    /// Whether the `dmq.io/plan-only` annotation blocks changes. Anything but an explicit negative
    /// counts as true, so that a typo cannot make the operator act.
    pub fn is_plan_only(&self) -> bool {
        let is_no = |text: &str| ["false", "no", "off", "0"].contains(&&*text.to_ascii_lowercase());
        let text = self.request(names::annotation::PLAN_ONLY);
        text.is_some_and(|text| !is_no(text))
    }

    /// Whether the resource has a deletion timestamp.
    pub fn is_deleted(&self) -> bool {
        self.metadata.deletion_timestamp.is_some()
    }
}
