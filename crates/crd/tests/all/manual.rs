//! Checks that the field tables in the manual match the CRDs.
#![allow(clippy::unwrap_used, reason = "test helpers may unwrap")]

use std::fmt::Write as _;

use dmq_crd::definition::{backup_definition, definition, topic_definition, user_definition};
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use serde_json::Value;

/// Fields whose nested fields are not listed, mostly core types that Kubernetes documents.
const OF_KUBERNETES: [&str; 10] = [
    "resources",
    "securityContext",
    "containerSecurityContext",
    "affinity",
    "tolerations",
    "env",
    "topologySpreadConstraints",
    "prometheus",
    "config",
    "conditions",
];

/// Pairs of a field and another one whose nested fields it shares. Those are listed only once.
const SHARED: [(&str, &str); 3] = [
    (
        "bootstrap.restoreFrom.file.destination",
        "backup.destination",
    ),
    ("store.postgres.sidecar.storage", "store.sqlite.storage"),
    ("tls.clients", "tls.peers"),
];

#[test]
fn tables_of_fields_are_up_to_date() {
    let check = |name: &str, table: String| {
        dmq_golden::check_section("docs/reference/crd.md", name, &table);
    };
    let quorum = parts(definition());
    check("fields", spec(&quorum["spec"]));
    check("status", first_level(&quorum["status"]));
    let backup = parts(backup_definition());
    check("backup-fields", first_level(&backup["spec"]));
    check("backup-status", first_level(&backup["status"]));
    for (kind, definition) in [("topic", topic_definition()), ("user", user_definition())] {
        let parts = parts(definition);
        check(&format!("{kind}-fields"), spec(&parts["spec"]));
        check(&format!("{kind}-status"), first_level(&parts["status"]));
    }
}

fn parts(definition: CustomResourceDefinition) -> Value {
    let definition = serde_json::to_value(definition).unwrap();
    definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"].clone()
}

fn spec(schema: &Value) -> String {
    let mut table = "| Field | Default | Description |\n|---|---|---|\n".to_owned();
    add(schema, schema, "", &Value::Null, &mut table);
    table
}

/// Adds a row for each field below `schema`, except for those that are the same in `listed`.
fn add(root: &Value, schema: &Value, path: &str, listed: &Value, table: &mut String) {
    for (name, field) in schema["properties"].as_object().into_iter().flatten() {
        if listed["properties"][name] == *field {
            continue;
        }
        let path = format!("{path}{name}");
        let mut text = description(field);
        let mut shared = &Value::Null;
        if let Some((_, other)) = SHARED.iter().find(|(own, _)| *own == path) {
            text += &sentence("Has all the fields of", &[*other]);
            shared = other
                .split('.')
                .fold(root, |it, key| &it["properties"][key]);
        }
        let default = match &field["default"] {
            Value::Null | Value::Object(_) => String::new(),
            value => format!("`{}`", value.to_string().trim_matches('"')),
        };
        writeln!(table, "| `{path}` | {default} | {text} |").unwrap();
        // The page describes the fields of these in its own words.
        let is_described = path == "kafka.tls" || name.to_lowercase().ends_with("secretref");
        if !OF_KUBERNETES.contains(&name.as_str()) && !is_described {
            add(root, field, &format!("{path}."), shared, table);
        }
        if name == "acls" || name == "topicPolicies" {
            add(root, &field["items"], &format!("{path}[]."), shared, table);
        }
    }
}

/// Renders one row per top-level field. Nested fields are listed by name only.
fn first_level(schema: &Value) -> String {
    let mut table = "| Field | Description |\n|---|---|\n".to_owned();
    for (name, field) in schema["properties"].as_object().into_iter().flatten() {
        let mut text = description(field);
        if !OF_KUBERNETES.contains(&name.as_str()) {
            text += &sentence("Fields:", &names_below(field));
        }
        writeln!(table, "| `{name}` | {text} |").unwrap();
    }
    table
}

/// Returns a field's description, followed by its allowed values.
fn description(field: &Value) -> String {
    let text = field["description"].as_str().unwrap_or_default();
    let text = text.replace('\n', " ").replace('|', "\\|");
    let choices = field["enum"].as_array().into_iter().flatten();
    let choices: Vec<&str> = choices.filter_map(Value::as_str).collect();
    text + &sentence("One of", &choices)
}

/// Returns the field names of an object, or of a list's items.
fn names_below(field: &Value) -> Vec<&str> {
    let object = field.get("items").unwrap_or(field);
    let fields = object["properties"].as_object().into_iter().flatten();
    fields.map(|(name, _)| name.as_str()).collect()
}

/// Returns a sentence that lists `names`, or an empty string if there are none.
fn sentence(begin: &str, names: &[&str]) -> String {
    if names.is_empty() {
        return String::new();
    }
    format!(" {begin} `{}`.", names.join("`, `"))
}
