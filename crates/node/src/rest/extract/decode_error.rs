//! What is wrong with a value that a request carries: the field, its value and the rule.

use std::fmt;

use dmq_api::problem::Problem;
use dmq_api::status::Code;
use dmq_metadata::{FeatureLevel, PARTITIONS_PER_COMMAND_MAX};
use serde::de::{self, Expected, Unexpected};

use crate::rest::error::ApiError;

/// Why a value does not fit its type.
#[derive(Debug, thiserror::Error)]
#[error("{path} is {found}: {rule}")]
pub(super) struct Misfit {
    code: Code,
    /// The field, as seen from the value that is being read; empty for that value itself.
    path: String,
    /// The field's value, or what else is wrong with the field.
    found: String,
    rule: String,
}

impl Misfit {
    /// The value that is being read is wrong. The list or object that holds it adds its name.
    pub(super) fn here(code: Code, expected: impl fmt::Display) -> Self {
        Self::of_field(code, "", "", format!("expected {expected}"))
    }

    /// A field is there twice.
    pub(super) fn repeated(field: &str) -> Self {
        let rule = "expected once".to_owned();
        Self::of_field(Code::DuplicateField, field, "given twice", rule)
    }

    fn of_field(code: Code, field: &str, found: &str, rule: String) -> Self {
        Self {
            code,
            path: field.to_owned(),
            found: found.to_owned(),
            rule,
        }
    }

    /// The same misfit, as seen from the list or object that has `value` at `step`.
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

    /// The same misfit, as a refusal of a body names it.
    pub(super) fn in_body(self, body: impl fmt::Display) -> Self {
        if self.path.is_empty() {
            return self.within("body", body);
        }
        self
    }

    /// The same misfit, as a refusal of a query or path names it.
    pub(super) fn in_parameters(self) -> Self {
        let code = Code::InvalidParameter;
        Self { code, ..self }
    }
}

/// The rule for a number that may have fewer values than its type.
fn range_of(field: &str) -> Option<String> {
    let range = match field {
        "numPartitions" | "partitionCount" => format!("from 1 to {PARTITIONS_PER_COMMAND_MAX}"),
        "replicationFactor" => "from 1 to the number of registered brokers".to_owned(),
        "port" => "from 1 to 65535".to_owned(),
        "featureLevel" => format!("up to {}", FeatureLevel::MAX),
        _ => return None,
    };
    Some(format!("expected a whole number {range}"))
}

impl From<Misfit> for ApiError {
    fn from(misfit: Misfit) -> Self {
        Self::from(Problem::new(misfit.code, misfit.to_string()).with_field(misfit.path))
    }
}

/// The kinds of errors that serde knows. Wrong types and fields cannot be read (400); a number out of range and an
/// unknown word can, and break a rule (422).
impl de::Error for Misfit {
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
        let rule = "required".to_owned();
        Self::of_field(Code::InvalidRequest, field, "missing", rule)
    }

    fn duplicate_field(field: &'static str) -> Self {
        Self::repeated(field)
    }
}

/// A choice, as a rule names it.
pub(super) fn one_of(known: &[&str]) -> String {
    match known {
        [] => "nothing".to_owned(),
        _ => format!("one of {}", known.join(", ")),
    }
}
