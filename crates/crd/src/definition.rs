//! The CRDs as they are installed: made from the types, completed where derive macros cannot express something.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::CustomResourceExt;
use serde_json::{Map, Value, json};

use crate::condition::{self, PENDING_MESSAGE};
use crate::{DmqMetadataBackup, DmqMetadataCluster, DmqMetadataClusterSpec, Reason};

/// The definition of `DmqMetadataCluster`, ready to be installed.
///
/// # Panics
///
/// Never: the result depends only on the types of this crate, and tests build it.
pub fn definition() -> CustomResourceDefinition {
    // Complete, because the API server checks a default against the rules before it fills in the defaults of the fields.
    let spec = json!(DmqMetadataClusterSpec::default());
    completed(DmqMetadataCluster::crd(), Some(&spec))
}

/// The definition of `DmqMetadataBackup`, ready to be installed.
///
/// # Panics
///
/// Never, as for [`definition`].
pub fn backup_definition() -> CustomResourceDefinition {
    completed(DmqMetadataBackup::crd(), None)
}

/// The definition with what the derive macros leave out. `spec` is that of an object without one.
fn completed(
    mut definition: CustomResourceDefinition,
    spec: Option<&Value>,
) -> CustomResourceDefinition {
    for version in &mut definition.spec.versions {
        let schema = version
            .schema
            .as_mut()
            .and_then(|validation| validation.open_api_v3_schema.as_mut());
        if let Some(props) = schema {
            let mut schema = json!(props);
            complete(&mut schema, spec);
            *props = serde_json::from_value(schema)
                .expect("a schema that is changed in a few values is a schema");
        }
    }
    definition
}

/// Fields with types of Kubernetes itself. Their descriptions are left out: Kubernetes' manual has them, and they would be nine
/// tenths of the CRD.
const EMBEDDED: &[&str] = &[
    "/properties/spec/properties/networkPolicy/properties/clients",
    "/properties/spec/properties/networkPolicy/properties/prometheus",
    "/properties/spec/properties/pod/properties/affinity",
    "/properties/spec/properties/pod/properties/env",
    "/properties/spec/properties/pod/properties/resources",
    "/properties/spec/properties/pod/properties/tolerations",
    "/properties/spec/properties/pod/properties/topologySpreadConstraints",
    "/properties/spec/properties/store/properties/postgres/properties/sidecar/properties/resources",
];

fn complete(schema: &mut Value, default_spec: Option<&Value>) {
    for field in EMBEDDED {
        if let Some(Value::Object(field)) = schema.pointer_mut(field) {
            let own = field.remove("description");
            field.values_mut().for_each(without_descriptions);
            field.extend(own.map(|own| ("description".to_owned(), own)));
        }
    }
    walk(schema, &mut as_kubernetes_reads_it);
    walk(schema, &mut quantities);
    if let Some(Value::Object(spec)) = schema.pointer_mut("/properties/spec") {
        spec.extend(default_spec.map(|default| ("default".to_owned(), default.clone())));
    }
    if let Some(Value::Object(status)) = schema.pointer_mut("/properties/status") {
        status.insert("default".to_owned(), json!({}));
    }
    if let Some(Value::Object(phase)) = schema.pointer_mut("/properties/status/properties/phase") {
        phase.insert("default".to_owned(), json!(Reason::Pending.as_str()));
    }
    if let Some(Value::Object(list)) =
        schema.pointer_mut("/properties/status/properties/conditions")
    {
        list.insert("default".to_owned(), json!([pending()]));
    }
}

/// The condition that every object has until the operator has looked at it.
fn pending() -> Value {
    json!({
        "type": condition::READY,
        "status": "Unknown",
        "reason": Reason::Pending.as_str(),
        "message": PENDING_MESSAGE,
        "lastTransitionTime": "1970-01-01T00:00:00Z",
    })
}

/// Removes descriptions. A property may be named `description` too, but only a text is a description.
fn without_descriptions(value: &mut Value) {
    walk(value, &mut |schema| {
        if schema.get("description").is_some_and(Value::is_string) {
            schema.remove("description");
        }
    });
}

/// Calls `change` for every object in the value, the outer ones first.
fn walk(value: &mut Value, change: &mut impl FnMut(&mut Map<String, Value>)) {
    match value {
        Value::Object(object) => {
            change(object);
            object.values_mut().for_each(|value| walk(value, change));
        }
        Value::Array(items) => items.iter_mut().for_each(|value| walk(value, change)),
        _ => {}
    }
}

/// Follows Kubernetes' own kinds: `null` means absent, so that a default replaces it. Avoids formats that the API server does not
/// know, because it warns about them.
fn as_kubernetes_reads_it(schema: &mut Map<String, Value>) {
    if schema.get("nullable").is_some_and(Value::is_boolean) {
        schema.remove("nullable");
    }
    if schema.get("default").is_some_and(Value::is_null) {
        schema.remove("default");
    }
    if let Some(Value::String(text)) = schema.get_mut("description") {
        *text = text.replace('\n', " ").replace("  ", "\n\n");
    }
    if schema.get("format").and_then(Value::as_str) == Some("uint16") {
        schema.insert("format".to_owned(), json!("int32"));
    }
}

/// Makes the API server refuse a CPU or memory value that is not a quantity. The `anyOf` that Kubernetes' own
/// tools add here is left out: it checks nothing more, and every wrong value would get three more errors.
fn quantities(schema: &mut Map<String, Value>) {
    for amounts in ["limits", "requests"] {
        let amount = schema
            .get_mut(amounts)
            .and_then(|amounts| amounts.get_mut("additionalProperties"));
        if let Some(Value::Object(amount)) = amount {
            amount.insert("pattern".to_owned(), json!(QUANTITY));
            amount.insert("x-kubernetes-int-or-string".to_owned(), json!(true));
        }
    }
}

/// The pattern that Kubernetes' own tools write into CRDs.
const QUANTITY: &str = r"^(\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))(([KMGTPE]i)|[numkMGTPE]|([eE](\+|-)?(([0-9]+(\.[0-9]*)?)|(\.[0-9]+))))?$";
