//! User-configurable pod settings.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{
    Affinity, EnvVar, PodSecurityContext, ResourceRequirements, SecurityContext, Toleration,
    TopologySpreadConstraint,
};
use schemars::{JsonSchema, Schema};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::rule::{
    Violation, annotation_syntax, bounded_map, key_rule, label_syntax, list, map_list, rule,
};

/// Pod scheduling, resources and metadata. Changing them triggers a rolling restart.
#[derive(JsonSchema, Serialize, Deserialize, Clone, Debug, Default, PartialEq)]
#[serde(rename_all = "camelCase", default)]
pub struct PodSettings {
    /// Additional pod labels, at most 32. Keys reserved by the operator or Kubernetes are rejected.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(transform = labels)]
    pub labels: BTreeMap<String, String>,
    /// Additional pod annotations, at most 32. Keys reserved by the operator or kubectl are
    /// rejected.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(transform = annotations)]
    pub annotations: BTreeMap<String, String>,
    /// Resource requests and limits for the node container, such as
    /// `{requests: {cpu: 500m, memory: 512Mi}, limits: {memory: 1Gi}}`. Write fractional CPUs as
    /// 500m or as a quoted string ("0.5"). Without a request or limit, the request defaults to
    /// 100m for CPU and 256Mi for memory, unless the quorum was created without them.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(transform = resources)]
    pub resources: Option<ResourceRequirements>,
    /// Pod affinity rules. By default, pods prefer to run on different Kubernetes nodes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub affinity: Option<Affinity>,
    /// Topology spread constraints, at most 8. By default, pods are spread across zones as evenly
    /// as possible.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8), transform = spread)]
    pub topology_spread_constraints: Vec<TopologySpreadConstraint>,
    /// Pod tolerations, at most 32.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 32))]
    pub tolerations: Vec<Toleration>,
    /// Labels that a Kubernetes node must have to run the pods, at most 32.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(transform = bounded_labels)]
    pub node_selector: BTreeMap<String, String>,
    /// Name of the pods' PriorityClass.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub priority_class_name: Option<String>,
    /// Termination grace period in seconds, from 10 to 3600. Defaults to
    /// raft.transferTimeoutSeconds + 30.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 10, max = 3600))]
    pub termination_grace_period_seconds: Option<i64>,
    /// Additional environment variables for the node container, at most 64. Variables that
    /// configure the node are rejected; use spec.config or the corresponding spec field instead.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), transform = environment)]
    pub env: Vec<EnvVar>,
    /// Overrides for single fields of the pod security context, in the members' pods and in the
    /// pods that back up, restore or recover the quorum. By default, the pods run as user and group
    /// 65532, which is also their fsGroup, and PostgreSQL runs as 999. Setting runAsUser or
    /// runAsGroup changes both. Choose the user when you create the quorum, because the files on
    /// its volumes belong to that user.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub security_context: Option<PodSecurityContext>,
    /// Overrides for single fields of the security context of every container in those pods. By
    /// default, containers have a read-only root file system, no capabilities and no privilege
    /// escalation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub container_security_context: Option<SecurityContext>,
}

fn bounded_labels(schema: &mut Schema) {
    bounded_map::<32, 63>(schema);
    label_syntax(schema);
}

fn labels(schema: &mut Schema) {
    bounded_labels(schema);
    key_rule(
        schema,
        "!key.matches('^(dmq[.]io/|apps[.]kubernetes[.]io/|statefulset[.]kubernetes[.]io/|app[.]kubernetes[.]io/(name|instance|managed-by|component)$|controller-revision-hash$)')",
        Violation::Forbidden(
            "labels must not use keys reserved by the operator or Kubernetes: dmq.io/*, \
             apps.kubernetes.io/*, statefulset.kubernetes.io/*, controller-revision-hash and \
             app.kubernetes.io/{name,instance,managed-by,component}",
        ),
    );
}

fn annotations(schema: &mut Schema) {
    bounded_map::<32, 4096>(schema);
    annotation_syntax(schema);
    key_rule(
        schema,
        "!key.startsWith('dmq.io/') && !key.startsWith('kubectl.kubernetes.io/')",
        Violation::Forbidden(
            "annotations must not use keys reserved by the operator or kubectl: dmq.io/* and \
             kubectl.kubernetes.io/*",
        ),
    );
}

/// Rejects two constraints with the same topology key and policy, as Kubernetes does for pods.
fn spread(schema: &mut Schema) {
    map_list(schema, &["topologyKey", "whenUnsatisfiable"]);
}

/// Rejects variables that map to node settings, because they would override the generated config
/// file. `POD_*` has always been reserved as well.
fn environment(schema: &mut Schema) {
    map_list(schema, &["name"]);
    let item = schema
        .get_mut("items")
        .and_then(|items| items.pointer_mut("/properties/name"));
    if let Some(Value::Object(name)) = item {
        name.insert("minLength".to_owned(), 1.into());
        name.insert("maxLength".to_owned(), 256.into());
    }
    let mut sections = dmq_settings::table::sections();
    sections.push("POD".to_owned());
    let names: Vec<String> = sections.iter().map(|first| format!("{first}_*")).collect();
    let message = format!(
        "env must not set {}, because these configure the node; use spec.config or the \
         corresponding spec field",
        list(&names)
    );
    let expression = format!(
        "self.all(item, !item.name.matches('^({})_'))",
        sections.join("|")
    );
    rule(schema, "", expression, Violation::Forbidden(&message));
}

/// Removes `claims` from the schema, because the pods use no devices, and bounds the resource maps.
pub(crate) fn resources(schema: &mut Schema) {
    if let Some(Value::Object(properties)) = schema.get_mut("properties") {
        properties.remove("claims");
        for amounts in ["limits", "requests"] {
            if let Some(Value::Object(amounts)) = properties.get_mut(amounts) {
                amounts.insert("maxProperties".to_owned(), 16.into());
            }
        }
    }
}
