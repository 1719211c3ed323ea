//! RFC 9457 problem documents, which are the body of every error response.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::rest::membership::Membership;
use crate::status::Code;

/// Media type of a problem document.
pub const CONTENT_TYPE: &str = "application/problem+json";

/// Maximum length of `detail` in bytes. It limits how much client input is echoed back.
const DETAIL_LENGTH_MAX: usize = 2_000;

/// The body of every error response (RFC 9457).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Problem {
    /// `urn:dmq:error:` followed by the error code in lowercase, with hyphens for underscores.
    #[serde(rename = "type")]
    pub kind: String,
    /// A short summary, which is the same for every occurrence of the code.
    pub title: String,
    /// HTTP status code.
    pub status: u16,
    /// An explanation of this occurrence, including the field, value and constraint where
    /// applicable.
    pub detail: String,
    /// The error code, for example `TOPIC_ALREADY_EXISTS`.
    pub code: String,
    /// Whether the request had no effect and may succeed if retried. A 409 or 422 response is
    /// stored under its `Idempotency-Key`, so the retry needs a new key.
    pub retriable: bool,
    /// Whether the request may have been applied despite the error. Retry it with the same
    /// `Idempotency-Key`.
    pub outcome_unknown: bool,
    /// The invalid field, parameter or header.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub field: Option<String>,
    /// Node ID of the controller. Set for `NOT_CONTROLLER`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leader_id: Option<u32>,
    /// REST URL of the controller. Set for `NOT_CONTROLLER`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leader_url: Option<String>,
    /// Index of the latest committed membership. Set for `STALE_MEMBERSHIP`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub membership_index: Option<u64>,
    /// Target of the membership change in progress. Set for `MEMBERSHIP_CHANGING`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub target: Option<Box<Membership>>,
}

impl Problem {
    /// Creates a problem with the status, title and flags of `code`. A long `detail` is truncated.
    pub fn new(code: Code, detail: impl Into<String>) -> Self {
        let row = code.row();
        Self {
            kind: format!(
                "urn:dmq:error:{}",
                row.name.to_ascii_lowercase().replace('_', "-")
            ),
            title: row.title.to_owned(),
            status: row.status.as_u16(),
            detail: truncated(detail.into()),
            code: row.name.to_owned(),
            retriable: row.retriable,
            outcome_unknown: row.outcome_unknown,
            field: None,
            leader_id: None,
            leader_url: None,
            membership_index: None,
            target: None,
        }
    }

    /// Creates a problem that reports an invalid field, its value and the violated constraint.
    pub fn of_field(code: Code, field: &str, value: &str, rule: &str) -> Self {
        let value = truncated(value.to_owned());
        Self::new(code, format!("{field} is '{value}': {rule}")).with_field(field)
    }

    /// Sets the field that caused the problem.
    #[must_use]
    pub fn with_field(mut self, field: impl Into<String>) -> Self {
        self.field = Some(field.into());
        self
    }
}

fn truncated(mut text: String) -> String {
    if text.len() > DETAIL_LENGTH_MAX {
        let cut = (0..=DETAIL_LENGTH_MAX)
            .rev()
            .find(|&at| text.is_char_boundary(at));
        text.truncate(cut.unwrap_or(0));
        text.push_str("...");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn problem_serialises_as_rfc_9457() {
        let problem =
            Problem::of_field(Code::InvalidPartitions, "numPartitions", "0", "at least 1");
        let expected = serde_json::json!({
            "type": "urn:dmq:error:invalid-partitions",
            "title": "Invalid number of partitions",
            "status": 422,
            "detail": "numPartitions is '0': at least 1",
            "code": "INVALID_PARTITIONS",
            "retriable": false,
            "outcomeUnknown": false,
            "field": "numPartitions",
        });
        assert_eq!(serde_json::to_value(problem).unwrap(), expected);
    }

    #[test]
    fn long_detail_is_truncated_at_a_char_boundary() {
        let problem = Problem::new(Code::InvalidTopic, "é".repeat(4_000));
        assert!(problem.detail.len() <= DETAIL_LENGTH_MAX + 3);
        assert!(problem.detail.ends_with("é..."));
    }
}
