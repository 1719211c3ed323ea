//! The object that a user applies: one metadata quorum.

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
use crate::monitoring::Monitoring;
use crate::names;
use crate::pod::PodSettings;
use crate::policy::{NetworkPolicySettings, PodDisruptionBudgetSettings, UpdateStrategy};
use crate::raft::Raft;
use crate::recovery::Recovery;
use crate::rule::{Says, immutable_optional, rule};
use crate::service::Service;
use crate::status::DmqMetadataClusterStatus;
use crate::storage::Storage;
use crate::store::Store;
use crate::tls::{Certificates, ClientTls, Port, Tls};

/// A DMQ metadata quorum: 1, 3, 5 or 7 nodes that elect a controller by Raft and keep the metadata of a DMQ cluster.
#[derive(CustomResource, JsonSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[kube(
    group = "dmq.io",
    version = "v1alpha1",
    kind = "DmqMetadataCluster",
    plural = "dmqmetadataclusters",
    singular = "dmqmetadatacluster",
    shortname = "dmqmc",
    category = "dmq",
    doc = "A DMQ metadata quorum: 1, 3, 5 or 7 nodes that elect a controller by Raft and keep the metadata of a DMQ cluster.",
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
    validation = Rule::new("size(self.metadata.name) <= 40")
        .message("metadata.name must not be longer than 40 characters: the names of Services and pods are built from it"),
    validation = Rule::new("self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')")
        .message("metadata.name must begin with a letter and hold a-z, 0-9 and - only: Services are named after it")
)]
#[serde(rename_all = "camelCase")]
#[schemars(transform = rules)]
pub struct DmqMetadataClusterSpec {
    /// Number of nodes, all of them voters: 1, 3, 5 or 7. It may be changed at any time, also by `kubectl scale`. New nodes get
    /// their votes together when all of them have caught up, and a node leaves the quorum before its pod is deleted.
    #[serde(default = "three")]
    #[schemars(range(min = 1, max = 7))]
    pub replicas: i32,
    /// Name of the DMQ cluster, which its brokers keep: 1 to 64 of A-Z a-z 0-9 _ -. Default: made from the object's uid. Cannot
    /// be changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64))]
    pub cluster_id: Option<String>,
    /// How the quorum begins. Left out: empty. Cannot be changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bootstrap: Option<Bootstrap>,
    /// Release of DMQ Metadata as major.minor.patch. Default: the operator's own. It goes up by at most one minor release at a
    /// time, or to the next major's .0 (from 0.7 to 0.8 or 1.0), and down only until the feature level is raised, unless the object
    /// has the annotation dmq.io/allow-unsafe-upgrade: "true".
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64))]
    pub version: Option<String>,
    /// Image of the nodes. Default: the repository that the operator was installed with, and spec.version as tag.
    #[serde(default)]
    pub image: Image,
    /// DNS domain of the Kubernetes cluster, such as cluster.local. Default: the operator's own domain when it first sees this
    /// object, kept in ConfigMap `<name>-identity-1`. Cannot be changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 96))]
    pub cluster_domain: Option<String>,
    /// The operator only observes and reports. It does not even move the label dmq.io/controller to the next leader.
    #[serde(default)]
    pub suspend: bool,
    /// All nodes stop, the controller last, and their volumes stay. When this is false again, the quorum goes on with all its data.
    #[serde(default)]
    pub hibernate: bool,
    /// The API server refuses to delete the object until this is false. That needs Kubernetes 1.30 and the operator's chart. The
    /// volumes outlive a protected object in any case.
    #[serde(default)]
    pub deletion_protection: bool,
    /// Volume of the Raft log, one for each node.
    #[serde(default)]
    pub storage: Storage,
    /// Where each node keeps a copy of the metadata in SQL, for people and tools: exactly one of `postgres` and `sqlite`. Left
    /// out: a PostgreSQL in each pod. The kind cannot be changed. A node starts, votes and serves without its database.
    #[serde(default)]
    pub store: Store,
    /// Timing and limits of consensus. A change restarts the nodes one by one.
    #[serde(default)]
    pub raft: Raft,
    /// The Services `<name>` (every ready node) and `<name>-controller` (requests reach the controller), and the ports of the
    /// nodes. If another object has one of these names, for example because there are objects `meta` and `meta-controller`, the
    /// operator reports a conflict and does not touch it.
    #[serde(default)]
    pub service: Service,
    /// Further settings of the nodes. `config::rules` describes them to users.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(transform = config::rules)]
    pub config: BTreeMap<String, String>,
    /// How pods are replaced when their template changes: one at a time, the controller's last.
    #[serde(default)]
    pub update_strategy: UpdateStrategy,
    /// What the operator does by itself after a loss.
    #[serde(default)]
    pub recovery: Recovery,
    /// The PodDisruptionBudget of the pods.
    #[serde(default)]
    pub pod_disruption_budget: PodDisruptionBudgetSettings,
    /// The NetworkPolicies of the pods.
    #[serde(default)]
    pub network_policy: NetworkPolicySettings,
    /// Scraping and alerts by the Prometheus Operator; `{}` switches both on. Left out: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub monitoring: Option<Monitoring>,
    /// Scheduling, resources and metadata of the pods. A change restarts the nodes one by one.
    #[serde(default)]
    pub pod: PodSettings,
    /// Backups of this quorum. Left out: only backups with a destination of their own can be made.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<BackupSettings>,
    /// TLS between the nodes and for clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<Tls>,
    /// The accounts of REST. Left out: every caller may use all routes but those of administrators.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub auth: Option<Auth>,
    /// Support for other programs' protocols.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compat: Option<Compat>,
}

fn rules(schema: &mut Schema) {
    rule(
        schema,
        "replicas",
        "self.replicas in [1, 3, 5, 7]",
        Says::Invalid(
            "replicas must be 1, 3, 5 or 7: an even number of voters tolerates no more failures than one less",
        ),
    );
    rule(
        schema,
        "clusterId",
        "!has(self.clusterId) || self.clusterId.matches('^[A-Za-z0-9_-]+$')",
        Says::Must("be 1 to 64 of A-Z a-z 0-9 _ -"),
    );
    immutable_optional(
        schema,
        "clusterId",
        "clusterId cannot be changed, added or removed: brokers and volumes keep it",
    );
    immutable_optional(
        schema,
        "bootstrap",
        "bootstrap cannot be changed, added or removed: a quorum begins once. Create another object instead",
    );
    rule(
        schema,
        "version",
        "!has(self.version) || self.version.matches('^(0|[1-9][0-9]*)[.](0|[1-9][0-9]*)[.](0|[1-9][0-9]*)(-[0-9A-Za-z-]+([.][0-9A-Za-z-]+)*)?$')",
        Says::Must("be major.minor.patch, such as 0.1.0, without v in front"),
    );
    rule(
        schema,
        "clusterDomain",
        "!has(self.clusterDomain) || self.clusterDomain.matches('^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$')",
        Says::Must("be a DNS domain without dots at its ends, such as cluster.local"),
    );
    immutable_optional(
        schema,
        "clusterDomain",
        "clusterDomain cannot be changed, added or removed: the members reach each other by it",
    );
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
            auth: None,
            compat: None,
        }
    }
}

fn three() -> i32 {
    3
}

impl DmqMetadataClusterSpec {
    /// `spec.tls.clients`.
    pub fn client_tls(&self) -> Option<&ClientTls> {
        self.tls.as_ref()?.clients.as_ref()
    }

    /// What the spec says about the certificate of a port.
    pub fn certificates(&self, port: Port) -> Option<&Certificates> {
        match port {
            Port::Peers => self.tls.as_ref()?.peers.as_ref(),
            Port::Clients => Some(&self.client_tls()?.certificates),
        }
    }
}

impl DmqMetadataCluster {
    /// The backup that the quorum begins with, if it does not begin empty.
    pub fn restore_from(&self) -> Option<&RestoreFrom> {
        self.spec.bootstrap.as_ref()?.restore_from.as_ref()
    }

    /// `spec.compat.dmqJava`.
    pub fn dmq_java(&self) -> Option<&DmqJava> {
        self.spec.compat.as_ref()?.dmq_java.as_ref()
    }

    /// Name of the object, from which all children's names are built.
    pub fn instance(&self) -> &str {
        self.metadata.name.as_deref().unwrap_or_default()
    }

    /// Namespace of the object; empty only on one that was never stored.
    pub fn in_namespace(&self) -> &str {
        self.metadata.namespace.as_deref().unwrap_or_default()
    }

    /// uid of the object; empty only on one that was never stored.
    pub fn object_uid(&self) -> &str {
        self.metadata.uid.as_deref().unwrap_or_default()
    }

    /// Generation of the spec; 0 only on an object that was never stored.
    pub fn spec_generation(&self) -> i64 {
        self.metadata.generation.unwrap_or_default()
    }

    /// An annotation of the object.
    pub fn annotation(&self, key: &str) -> Option<&str> {
        let annotations = self.metadata.annotations.as_ref()?;
        annotations.get(key).map(String::as_str)
    }

    /// What a user asks for by an annotation, without the spaces and quotes that a shell or an editor left around it.
    pub fn request(&self, key: &str) -> Option<&str> {
        self.annotation(key).map(names::bare)
    }

    /// Whether the annotation `dmq.io/plan-only` forbids changes. Every value but a clear no counts, because the operator must not
    /// act by mistake.
    pub fn is_plan_only(&self) -> bool {
        let is_no = |text: &str| ["false", "no", "off", "0"].contains(&&*text.to_ascii_lowercase());
        let text = self.request(names::annotation::PLAN_ONLY);
        text.is_some_and(|text| !is_no(text))
    }

    /// `kubectl delete` was called.
    pub fn is_deleted(&self) -> bool {
        self.metadata.deletion_timestamp.is_some()
    }
}
