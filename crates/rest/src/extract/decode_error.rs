//! Deserialisation errors that report the field, its value and what was expected.

use std::fmt;

use dmq_api::problem::Problem;
use dmq_api::status::Code;
use dmq_metadata::{FeatureLevel, PARTITIONS_PER_COMMAND_MAX};
use serde::de::{self, Expected, Unexpected};

use crate::error::ApiError;

/// Why a value could not be deserialised into its target type.
#[derive(Debug, thiserror::Error)]
#[error("{path} is {found}: {rule}")]
pub(super) struct DecodeError {
    code: Code,
    /// Path of the field, relative to the value being deserialised. Empty for that value itself.
    path: String,
    /// The field's value, or a description such as "missing".
    found: String,
    rule: String,
}

impl DecodeError {
    /// Reports that the current value is invalid. The enclosing array or object adds the path.
    pub(super) fn here(code: Code, expected: impl fmt::Display) -> Self {
        Self::of_field(code, "", "", format!("expected {expected}"))
    }

    /// Reports a duplicate field.
    pub(super) fn duplicate(field: &str) -> Self {
        let rule = "it must appear only once".to_owned();
        Self::of_field(Code::DuplicateField, field, "duplicated", rule)
    }

    fn of_field(code: Code, field: &str, found: &str, rule: String) -> Self {
        Self {
            code,
            path: field.to_owned(),
            found: found.to_owned(),
            rule,
        }
    }

    /// Prefixes the path with `step`, the key or index of `value` in the enclosing object or array.
    pub(super) fn within(mut self, step: &str, value: impl fmt::Display) -> Self {
        if self.path.is_empty() {
            self.found = value.to_string();
            self.rule = range_of(step).unwrap_or(self.rule);
        }
        let is_name = !self.path.is_empty() && !self.path.starts_with('[');
        let dot = if is_name { "." } else { "" };
        self.path = format!("{step}{dot}{}", self.path);
        self
    }

    /// Uses `body` as the field name if the top-level value itself is invalid.
    pub(super) fn in_body(self, body: impl fmt::Display) -> Self {
        if self.path.is_empty() {
            return self.within("body", body);
        }
        self
    }

    /// Changes the error code to the one for query and path parameters.
    pub(super) fn in_parameters(self) -> Self {
        let code = Code::InvalidParameter;
        Self { code, ..self }
    }
}

/// Describes the valid range of numeric fields whose range is narrower than their type's.
fn range_of(field: &str) -> Option<String> {
    let range = match field {
        "numPartitions" | "partitionCount" => format!("from 1 to {PARTITIONS_PER_COMMAND_MAX}"),
        "replicationFactor" => "from 1 to the number of registered brokers".to_owned(),
        "port" => "from 1 to 65535".to_owned(),
        "featureLevel" => format!("up to {}", FeatureLevel::MAX),
        _ => return None,
    };
    Some(format!("expected an integer {range}"))
}

impl From<DecodeError> for ApiError {
    fn from(error: DecodeError) -> Self {
        Self::from(Problem::new(error.code, error.to_string()).with_field(error.path))
    }
}

/// Maps serde's error kinds to error codes. Wrong types and unknown or duplicate fields are
/// malformed requests (400). Out-of-range numbers, unknown variants and missing fields are
/// validation failures (422).
impl de::Error for DecodeError {
    fn custom<T: fmt::Display>(rule: T) -> Self {
        Self::of_field(Code::InvalidRequest, "", "", rule.to_string())
    }

    fn invalid_type(_: Unexpected<'_>, expected: &dyn Expected) -> Self {
        Self::here(Code::InvalidType, expected)
    }

    fn invalid_value(_: Unexpected<'_>, expected: &dyn Expected) -> Self {
        Self::here(Code::InvalidRequest, expected)
    }

    fn unknown_variant(_: &str, known: &'static [&'static str]) -> Self {
        Self::here(Code::InvalidRequest, one_of(known))
    }

    fn unknown_field(field: &str, known: &'static [&'static str]) -> Self {
        let rule = format!("expected {}", one_of(known));
        Self::of_field(Code::UnknownField, field, "unknown", rule)
    }

    fn missing_field(field: &'static str) -> Self {
        let rule = "this field is required".to_owned();
        Self::of_field(Code::InvalidRequest, field, "missing", rule)
    }

    fn duplicate_field(field: &'static str) -> Self {
        Self::duplicate(field)
    }
}

/// Formats the allowed values for an error message.
pub(super) fn one_of(known: &[&str]) -> String {
    match known {
        [] => "nothing".to_owned(),
        _ => format!("one of {}", known.join(", ")),
    }
}
