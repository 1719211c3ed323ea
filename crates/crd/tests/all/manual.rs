//! Checks that the field tables in the manual match the CRDs.
#![allow(clippy::unwrap_used, reason = "test helpers may unwrap")]

use std::fmt::Write as _;
use std::path::Path;

use dmq_crd::definition::{backup_definition, definition};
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

/// Set `DMQ_WRITE=1` to regenerate the tables instead of comparing them.
#[test]
fn manual_lists_every_field() {
    let page = Path::new("../../docs/reference/crd.md");
    let text = std::fs::read_to_string(page).unwrap();
    let parts = parts(definition());
    let wanted = with_table(&text, "fields", &spec(&parts["spec"]));
    let wanted = with_table(&wanted, "status", &first_level(&parts["status"]));
    let backup = self::parts(backup_definition());
    let wanted = with_table(&wanted, "backup-fields", &first_level(&backup["spec"]));
    let wanted = with_table(&wanted, "backup-status", &first_level(&backup["status"]));
    if std::env::var_os("DMQ_WRITE").is_some() {
        std::fs::write(page, wanted).unwrap();
        return;
    }
    let command = "DMQ_WRITE=1 cargo test -p dmq-crd manual_lists_every_field";
    assert!(text == wanted, "{} is stale; run {command}", page.display());
}

fn parts(definition: CustomResourceDefinition) -> Value {
    let definition = serde_json::to_value(definition).unwrap();
    definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"].clone()
}

/// Returns `page` with the text between the `name` markers replaced by `table`.
fn with_table(page: &str, name: &str, table: &str) -> String {
    let begin = format!("<!-- {name}:begin -->\n");
    let end = format!("<!-- {name}:end -->");
    let (before, rest) = page.split_once(&begin).unwrap();
    let (_, after) = rest.split_once(&end).unwrap();
    format!("{before}{begin}{table}{end}{after}")
}

fn spec(schema: &Value) -> String {
    let mut table = "| Field | Default | Description |\n|---|---|---|\n".to_owned();
    add(schema, "", &mut table);
    table
}

fn add(schema: &Value, path: &str, table: &mut String) {
    for (name, field) in schema["properties"].as_object().into_iter().flatten() {
        let path = format!("{path}{name}");
        let text = description(field);
        let default = match &field["default"] {
            Value::Null | Value::Object(_) => String::new(),
            value => format!("`{}`", value.to_string().trim_matches('"')),
        };
        writeln!(table, "| `{path}` | {default} | {text} |").unwrap();
        // `kafka.tls` has the fields of `tls.peers`.
        if !OF_KUBERNETES.contains(&name.as_str()) && path != "kafka.tls" {
            add(field, &format!("{path}."), table);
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
