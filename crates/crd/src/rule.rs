//! Helpers that add CEL validation rules to a schema, for use in `#[schemars(transform = ...)]`.
//!
//! The API server evaluates the rules on every write. It rejects an invalid resource with the
//! rule's message and does not store it.

use kube::core::{Message, Reason, Rule, validate};
use schemars::Schema;
use serde_json::{Value, json};

/// The error reported when a rule fails.
pub(crate) enum Violation<'a> {
    /// Renders as `<field> is '<value>', but must <text>`. Works only for string fields: the API
    /// server assumes that `string()` of a number has unbounded length and rejects the rule as too
    /// expensive.
    Must(&'a str),
    /// The value is invalid.
    Invalid(&'a str),
    /// The value is valid in itself, but the change or the combination is not allowed.
    Forbidden(&'a str),
    /// A required field is missing.
    Required(&'a str),
}

impl Violation<'_> {
    fn parts(self, field: &str) -> (Message, Reason) {
        match self {
            Self::Must(rule) => {
                let sentence = format!("\"{field} is '\" + self.{field} + \"', but must {rule}\"");
                (Message::Expression(sentence), Reason::FieldValueInvalid)
            }
            Self::Invalid(text) => (Message::from(text), Reason::FieldValueInvalid),
            Self::Forbidden(text) => (Message::from(text), Reason::FieldValueForbidden),
            Self::Required(text) => (Message::from(text), Reason::FieldValueRequired),
        }
    }
}

/// Adds a rule that reports errors on `field`, or on the value itself if `field` is empty.
pub(crate) fn rule(
    schema: &mut Schema,
    field: &str,
    expression: impl Into<String>,
    violation: Violation<'_>,
) {
    let (message, reason) = violation.parts(field);
    let mut rule = Rule::new(expression).message(message);
    // This is the API server's default, and repeating it would only enlarge the CRD.
    if !matches!(reason, Reason::FieldValueInvalid) {
        rule = rule.reason(reason);
    }
    if !field.is_empty() {
        rule = rule.field_path(format!(".{field}"));
    }
    // A rule consists only of strings, so serialising it cannot fail.
    let written = validate(schema, rule);
    debug_assert!(written.is_ok(), "{written:?}");
}

/// Adds a rule that every map key must satisfy. `predicate` refers to the key as `key`.
///
/// The message cannot include the offending key, because the API server rejects such an expression
/// as too expensive.
pub(crate) fn key_rule(schema: &mut Schema, predicate: &str, violation: Violation<'_>) {
    rule(schema, "", format!("self.all(key, {predicate})"), violation);
}

/// Formats items as `a, b and c`.
pub(crate) fn list(items: &[String]) -> String {
    match items {
        [items @ .., last] if !items.is_empty() => format!("{} and {last}", items.join(", ")),
        _ => items.concat(),
    }
}

/// Prevents an optional field from being changed, added or removed after creation.
pub(crate) fn immutable_optional(schema: &mut Schema, field: &str, message: &'static str) {
    let expression = format!(
        "has(self.{field}) == has(oldSelf.{field}) && (!has(self.{field}) || self.{field} == oldSelf.{field})"
    );
    // Attach the rule to the parent, because a removed field has no path.
    rule(schema, "", expression, Violation::Forbidden(message));
}

/// Limits a map to `ENTRIES` entries with values of at most `LENGTH` characters. This also bounds
/// the estimated cost of its rules.
pub(crate) fn bounded_map<const ENTRIES: u32, const LENGTH: u32>(schema: &mut Schema) {
    schema.insert("maxProperties".to_owned(), ENTRIES.into());
    if let Some(Value::Object(values)) = schema.get_mut("additionalProperties") {
        values.insert("maxLength".to_owned(), LENGTH.into());
    }
}

/// Validates label keys and values. Otherwise an invalid label would only be rejected at pod
/// creation.
pub(crate) fn label_syntax(schema: &mut Schema) {
    annotation_syntax(schema);
    key_rule(
        schema,
        "self[key].matches('^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$')",
        Violation::Invalid(
            "values must be at most 63 letters, digits, '-', '_' or '.', and start and end with \
             a letter or digit",
        ),
    );
}

/// Validates annotation keys, which have the same syntax as label keys (see [`label_syntax`]).
pub(crate) fn annotation_syntax(schema: &mut Schema) {
    key_rule(
        schema,
        &format!("key.matches('{QUALIFIED_NAME}')"),
        Violation::Invalid(
            "keys must be an optional DNS prefix and '/', followed by at most 63 letters, \
             digits, '-', '_' or '.' that start and end with a letter or digit",
        ),
    );
}

/// Regex for label and annotation keys.
const QUALIFIED_NAME: &str =
    "^([a-z0-9]([-a-z0-9.]*[a-z0-9])?/)?[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?$";

/// Marks a list as merged by `keys`, so that different field managers can own different items.
pub(crate) fn map_list(schema: &mut Schema, keys: &[&str]) {
    schema.insert("x-kubernetes-list-type".to_owned(), json!("map"));
    schema.insert("x-kubernetes-list-map-keys".to_owned(), json!(keys));
}

/// Marks a list as a set, which forbids duplicates.
pub(crate) fn set_list(schema: &mut Schema) {
    schema.insert("x-kubernetes-list-type".to_owned(), json!("set"));
}
