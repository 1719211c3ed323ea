//! A validator for the subset of JSON Schema that the OpenAPI document uses.

use anyhow::{Context as _, bail, ensure};
use serde_json::{Map, Value};

/// The OpenAPI document served by a node.
pub(super) struct Document(pub(super) Value);

/// Returns the items of an array, or an empty slice for any other value.
pub(super) fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

/// Returns the fields of an object, or nothing for any other value.
pub(super) fn fields(object: &Value) -> impl Iterator<Item = (&String, &Value)> {
    object.as_object().into_iter().flat_map(Map::iter)
}

/// Returns the type names that a schema allows.
pub(super) fn types(schema: &Value) -> impl Iterator<Item = &str> {
    let all = std::iter::once(&schema["type"]).chain(items(&schema["type"]));
    all.filter_map(Value::as_str)
}

impl Document {
    /// Follows the schema's `$ref`, if it has one.
    pub(super) fn resolve<'a>(&'a self, schema: &'a Value) -> &'a Value {
        let target = schema["$ref"].as_str();
        let target = target.and_then(|target| self.0.pointer(target.strip_prefix('#')?));
        target.unwrap_or(schema)
    }

    /// Validates `value` against `schema`. Undocumented fields are errors too.
    pub(super) fn check(&self, schema: &Value, value: &Value) -> anyhow::Result<()> {
        self.check_part(schema, value)?;
        let mut names = fields(value).map(|(name, _)| name);
        let unknown = names.find(|name| !self.has_field(schema, name));
        unknown.map_or(Ok(()), |name| bail!("{name} is undocumented"))
    }

    fn has_field(&self, schema: &Value, name: &str) -> bool {
        let schema = self.resolve(schema);
        let lists = ["allOf", "anyOf", "oneOf"].into_iter();
        let mut parts = lists.flat_map(|list| items(&schema[list]));
        let is_free = schema["type"] == "object" && schema["properties"].is_null();
        is_free
            || schema["properties"].get(name).is_some()
            || parts.any(|part| self.has_field(part, name))
    }

    fn check_part(&self, schema: &Value, value: &Value) -> anyhow::Result<()> {
        let schema = self.resolve(schema);
        check_plain(schema, value)?;
        for part in items(&schema["allOf"]) {
            self.check_part(part, value)?;
        }
        for (list, most) in [("oneOf", 1), ("anyOf", usize::MAX)] {
            let choices = items(&schema[list]);
            let errors = choices
                .iter()
                .filter_map(|one| self.check(one, value).err());
            let errors: Vec<String> = errors.map(|error| format!("{error:#}")).collect();
            let matching = choices.len() - errors.len();
            ensure!(
                choices.is_empty() || (1..=most).contains(&matching),
                "{matching} {list} alternatives match: {errors:?}"
            );
        }
        if let Some(schema) = schema.get("items") {
            let mut items = items(value).iter();
            items.try_for_each(|item| self.check(schema, item))?;
        }
        for (name, field) in fields(value) {
            let others = schema.get("additionalProperties");
            if let Some(schema) = schema["properties"].get(name).or(others) {
                self.check(schema, field).with_context(|| name.clone())?;
            }
        }
        Ok(())
    }
}

/// Checks the keywords that have no subschemas.
fn check_plain(schema: &Value, value: &Value) -> anyhow::Result<()> {
    ensure!(*schema != false, "the field is not allowed");
    ensure!(schema["$ref"].is_null(), "unresolved reference {schema}");
    let fits = |name| match name {
        "null" => value.is_null(),
        "boolean" => value.is_boolean(),
        "integer" => value.is_i64() || value.is_u64(),
        "number" => value.is_number(),
        "string" => value.is_string(),
        "array" => value.is_array(),
        _ => value.is_object(),
    };
    let kind = &schema["type"];
    ensure!(kind.is_null() || types(schema).any(fits), "not {kind}");
    let names = items(&schema["enum"]);
    ensure!(
        names.is_empty() || names.contains(value),
        "not one of the enum values"
    );
    if let (Some(lowest), Some(number)) = (schema["minimum"].as_f64(), value.as_f64()) {
        ensure!(number >= lowest, "below the minimum of {lowest}");
    }
    let has_format = match (schema["format"].as_str(), value) {
        (Some("int32"), Value::Number(_)) => value.as_i64().is_some_and(is_int32),
        (Some("int64"), Value::Number(_)) => value.is_i64(),
        (Some("uuid"), Value::String(text)) => text.split('-').map(str::len).eq([8, 4, 4, 4, 12]),
        _ => true,
    };
    ensure!(has_format, "not a valid {}", schema["format"]);
    for name in items(&schema["required"]).iter().filter_map(Value::as_str) {
        let is_missing = value.is_object() && value.get(name).is_none();
        ensure!(!is_missing, "{name} is missing");
    }
    Ok(())
}

fn is_int32(number: i64) -> bool {
    i32::try_from(number).is_ok()
}
