//! Turns serde's errors into problems that name the field. Serde reports the kind of an error only
//! in its message, so `tests/errors.txt` has a case for each kind.

use dmq_api::problem::Problem;
use dmq_api::status::Code;
use dmq_metadata::{FeatureLevel, PARTITIONS_PER_COMMAND_MAX};
use serde_path_to_error::Path;

use crate::error::ApiError;

/// Maximum number of characters that an error quotes of a request.
const QUOTED_CHARS_MAX: usize = 150;

/// Why a value could not be deserialised into its target type.
pub(super) struct DecodeError {
    code: Code,
    field: String,
    /// Follows the field's name and "is".
    reason: String,
}

impl DecodeError {
    /// Wrong types and unknown or duplicate fields are malformed requests (400). Out-of-range
    /// numbers, unknown variants and missing fields are validation failures (422).
    pub(super) fn new(path: &Path, message: &str) -> Self {
        let path = path.iter().next().map(|_| path.to_string());
        let named = |prefix| {
            let name = message.strip_prefix(prefix)?.strip_suffix('`')?;
            Some(match &path {
                Some(parent) => format!("{parent}.{name}"),
                None => name.to_owned(),
            })
        };
        if let Some(field) = named("missing field `") {
            return Self::of(Code::InvalidRequest, &field, "missing but required".into());
        }
        if let Some(field) = named("duplicate field `") {
            let reason = "duplicated: it must appear only once".into();
            return Self::of(Code::DuplicateField, &field, reason);
        }
        let field = path.as_deref().unwrap_or("body");
        let (found, expected) = message.rsplit_once(", expected ").unzip();
        let expected = expected.map(|expected| in_json_terms(expected, field));
        if message.starts_with("unknown field `") {
            let expected = expected.as_deref().unwrap_or("nothing");
            let reason = format!("unknown: expected {expected}");
            return Self::of(Code::UnknownField, field, reason);
        }
        let code = if message.starts_with("invalid type: ") {
            Code::InvalidType
        } else {
            Code::InvalidRequest
        };
        let found = found.unwrap_or(message);
        let found = ["invalid type: ", "invalid value: "]
            .into_iter()
            .find_map(|kind| found.strip_prefix(kind))
            .unwrap_or(found);
        let found = match found {
            "sequence" => "an array",
            "map" => "an object",
            other => other,
        };
        let expected = expected.map_or_default(|expected| format!(", expected {expected}"));
        let reason = format!("invalid: {}{expected}", shortened(found));
        Self::of(code, field, reason)
    }

    fn of(code: Code, field: &str, reason: String) -> Self {
        let field = shortened(field);
        Self {
            code,
            field,
            reason,
        }
    }

    /// Adapts the error to query or path parameters, for which serde does not quote the value.
    pub(super) fn in_parameters(mut self, given: &[(&str, &str)]) -> Self {
        let value = given.iter().find(|(name, _)| *name == self.field);
        if let (Some((_, value)), Some(rule)) = (value, self.reason.strip_prefix("invalid: ")) {
            let rule = match rule {
                "invalid digit found in string" | "cannot parse integer from empty string" => {
                    "expected an integer that is not negative"
                }
                other => other,
            };
            self.reason = format!("'{}': {rule}", shortened(value).escape_debug());
        }
        self.code = Code::InvalidParameter;
        self
    }
}

impl From<DecodeError> for ApiError {
    fn from(error: DecodeError) -> Self {
        let detail = format!("{} is {}", error.field, error.reason);
        Self::from(Problem::new(error.code, detail).with_field(error.field))
    }
}

/// Replaces the name of a Rust type, and gives the range of a field if it is narrower.
fn in_json_terms(expected: &str, field: &str) -> String {
    let range = match (expected, field.rsplit('.').next().unwrap_or(field)) {
        ("u32", "numPartitions" | "partitionCount") => format!("1 to {PARTITIONS_PER_COMMAND_MAX}"),
        ("u32", "replicationFactor") => "1 to the number of registered brokers".to_owned(),
        ("u32", "featureLevel") => format!("0 to {}", FeatureLevel::MAX),
        ("u16", "port") => format!("1 to {}", u16::MAX),
        ("u16", _) => format!("0 to {}", u16::MAX),
        ("u32", _) => format!("0 to {}", u32::MAX),
        ("u64", _) => format!("0 to {}", u64::MAX),
        ("i16" | "i32" | "i64", _) => return "an integer".to_owned(),
        ("a sequence", _) => return "an array".to_owned(),
        _ if expected.starts_with("struct ") => return "an object".to_owned(),
        _ => return expected.replace('`', ""),
    };
    format!("an integer from {range}")
}

fn shortened(text: &str) -> String {
    text.chars().take(QUOTED_CHARS_MAX).collect()
}
