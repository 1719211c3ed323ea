//! Evaluates every CEL rule against valid and invalid resources, without an API server.
//!
//! The cases are in `testdata/rules.yaml`. `tests/kube/crd.rs` runs the same cases against a real
//! API server.

use std::collections::BTreeSet;

use dmq_crd::definition::{backup_definition, definition, topic_definition, user_definition};
use kube_cel::{CompiledSchema, ErrorKind, ValidationError, apply_defaults, compile_schema};
use serde::Deserialize;
use serde_json::{Value, json};

/// A rule's expected error, with valid and invalid specs.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Case {
    at: String,
    says: String,
    old: Option<Value>,
    bad: Vec<Value>,
    good: Vec<Value>,
}

/// A resource kind with its schema and test cases.
struct Kind {
    name: &'static str,
    schema: Value,
    compiled: CompiledSchema,
    cases: Vec<Case>,
}

fn kinds() -> [Kind; 4] {
    let kind = |name, definition, cases| {
        let definition =
            serde_json::to_value(definition).expect("the CRD should serialise to JSON");
        let schema = &definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
        Kind {
            name,
            schema: schema.clone(),
            compiled: compile_schema(schema),
            cases: serde_yaml::from_str(cases).expect("the test cases should parse"),
        }
    };
    let clusters = include_str!("../../testdata/rules.yaml");
    let backups = include_str!("../../testdata/backup_rules.yaml");
    [
        kind("DmqMetadataCluster", definition(), clusters),
        kind("DmqMetadataBackup", backup_definition(), backups),
        kind(
            "DmqTopic",
            topic_definition(),
            include_str!("../../testdata/topic_rules.yaml"),
        ),
        kind(
            "DmqUser",
            user_definition(),
            include_str!("../../testdata/user_rules.yaml"),
        ),
    ]
}

impl Kind {
    /// Builds a full resource from a test spec. A `name` key in the spec becomes `metadata.name`.
    fn object(&self, spec: &Value) -> Value {
        let mut spec = spec.clone();
        let name = spec.as_object_mut().and_then(|spec| spec.remove("name"));
        json!({
            "apiVersion": "dmq.io/v1alpha1",
            "kind": self.name,
            "metadata": {"name": name.unwrap_or_else(|| json!("meta"))},
            "spec": spec,
        })
    }

    fn errors(&self, spec: &Value, old: Option<&Value>) -> Vec<ValidationError> {
        let object = |spec| apply_defaults(&self.schema, &self.object(spec));
        kube_cel::validate_compiled(&self.compiled, &object(spec), old.map(object).as_ref())
            .err()
            .map_or_default(kube_cel::ValidationErrors::into_vec)
    }
}

#[test]
fn rules_reject_invalid_specs_and_accept_valid_ones() {
    for kind in kinds() {
        for case in &kind.cases {
            for spec in &case.bad {
                let found = kind.errors(spec, case.old.as_ref());
                let reported = found.iter().any(|error| {
                    error.field_path == case.at && error.message.ends_with(&case.says)
                });
                assert!(
                    reported,
                    "{spec} should fail at {} with: {}\n{found:#?}",
                    case.at, case.says
                );
                let broken = found
                    .iter()
                    .find(|error| error.kind != ErrorKind::ValidationFailure);
                assert!(broken.is_none(), "{spec}: {broken:?}");
                let long = too_long(&kind.schema["properties"]["spec"], spec);
                assert_eq!(long, None, "the API server checks lengths before CEL rules");
            }
            for spec in &case.good {
                let found = kind.errors(spec, case.old.as_ref());
                assert!(found.is_empty(), "{spec} should be accepted\n{found:#?}");
            }
        }
    }
}

/// Finds a string in `value` that exceeds its schema's `maxLength`.
fn too_long<'a>(schema: &Value, value: &'a Value) -> Option<&'a str> {
    match value {
        Value::String(text) => {
            let longest = schema["maxLength"].as_u64();
            longest
                .is_some_and(|longest| text.len() as u64 > longest)
                .then_some(text)
        }
        Value::Object(fields) => fields
            .iter()
            .find_map(|(name, value)| too_long(&schema["properties"][name], value)),
        Value::Array(items) => items
            .iter()
            .find_map(|item| too_long(&schema["items"], item)),
        _ => None,
    }
}

/// Only the operator knows the actual volume sizes, so it validates resizes. The CRD must allow a
/// rejected resize to be reverted.
#[test]
fn volume_size_can_be_changed_and_reverted() {
    let [clusters, ..] = kinds();
    let sized = |size: &str| {
        let request = json!({"size": size});
        [
            json!({"storage": request}),
            json!({"store": {"sqlite": {"storage": request}}}),
            json!({"store": {"postgres": {"sidecar": {"storage": request}}}}),
        ]
    };
    for (small, large) in sized("1Gi").iter().zip(&sized("2Gi")) {
        for (old, new) in [(small, large), (large, small)] {
            let found = clusters.errors(new, Some(old));
            assert!(found.is_empty(), "{old} -> {new}\n{found:#?}");
        }
    }
}

#[test]
fn every_validation_rule_has_a_test_case() {
    let (mut broken, mut rules) = (BTreeSet::new(), BTreeSet::new());
    for kind in kinds() {
        for case in &kind.cases {
            for spec in &case.bad {
                let found = kind.errors(spec, case.old.as_ref());
                broken.extend(found.into_iter().map(|error| error.rule));
            }
        }
        collect(&kind.schema, &mut rules);
    }
    let never: Vec<_> = rules.difference(&broken).collect();
    assert!(never.is_empty(), "no test case violates {never:#?}");
    assert!(rules.len() > 30, "{}", rules.len());
}

fn collect(schema: &Value, rules: &mut BTreeSet<String>) {
    match schema {
        Value::Object(object) => {
            if let Some(Value::Array(own)) = object.get("x-kubernetes-validations") {
                rules.extend(
                    own.iter()
                        .filter_map(|rule| rule["rule"].as_str())
                        .map(str::to_owned),
                );
            }
            object.values().for_each(|value| collect(value, rules));
        }
        Value::Array(items) => items.iter().for_each(|value| collect(value, rules)),
        _ => {}
    }
}
