//! Strict parsing of JSON request bodies.

use dmq_api::status::Code;
use serde::de::{DeserializeOwned, IgnoredAny};

use super::decode_error::DecodeError;
use super::shape::ShapeLimits;
use super::strict::Strict;
use crate::error::ApiError;

/// Some tools prepend this to UTF-8 text.
const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

pub(crate) fn read<T: DeserializeOwned>(body: &[u8]) -> Result<T, ApiError> {
    check(body, ShapeLimits::ORDINARY)?;
    parse(body)
}

pub(super) fn check(body: &[u8], limits: ShapeLimits) -> Result<(), ApiError> {
    if body.contains(&0) {
        let detail = "the body is binary, UTF-16 or UTF-32; send JSON as UTF-8";
        return Err(ApiError::new(Code::MalformedJson, detail));
    }
    limits.check(body)
}

/// Parses a body that has passed [`check`].
pub(super) fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, ApiError> {
    let body = body.strip_prefix(BYTE_ORDER_MARK).unwrap_or(body);
    let mut parser = serde_json::Deserializer::from_slice(body);
    let request = serde_path_to_error::deserialize(Strict(&mut parser));
    let request = request.map_err(|error| explain(&error, body))?;
    parser.end().map_err(|error| malformed(&error))?;
    Ok(request)
}

fn explain(error: &serde_path_to_error::Error<serde_json::Error>, body: &[u8]) -> ApiError {
    // A syntax error takes precedence, even if it follows the invalid field.
    if let Err(syntax) = serde_json::from_slice::<IgnoredAny>(body) {
        return malformed(&syntax);
    }
    if !error.inner().is_data() {
        return malformed(error.inner());
    }
    let text = error.inner().to_string();
    let message = text
        .rsplit_once(" at line ")
        .map_or(&*text, |(message, _)| message);
    DecodeError::new(error.path(), message).into()
}

fn malformed(error: &serde_json::Error) -> ApiError {
    let detail = format!("the body is not valid JSON: {error}");
    ApiError::new(Code::MalformedJson, detail)
}

#[cfg(test)]
mod tests {
    use axum::response::IntoResponse;
    use dmq_api::problem::Problem;
    use dmq_api::rest::quorum::InitializeRequest;
    use dmq_api::rest::topics::CreateTopicRequest;
    use http_body_util::BodyExt;

    use super::*;

    async fn problem_of<T: DeserializeOwned>(body: &str) -> Problem {
        let error = read::<T>(body.as_bytes()).err().unwrap();
        let bytes = error
            .into_response()
            .into_body()
            .collect()
            .await
            .unwrap()
            .to_bytes();
        serde_json::from_slice(&bytes).unwrap()
    }

    async fn check(cases: &[(&str, &str, Option<&str>, &str)]) {
        for &(body, code, field, text) in cases {
            let problem = problem_of::<CreateTopicRequest>(body).await;
            assert_eq!(problem.code, code, "{body}: {problem:?}");
            assert_eq!(problem.field.as_deref(), field, "{body}: {problem:?}");
            assert!(problem.detail.contains(text), "{body}: {problem:?}");
        }
    }

    #[tokio::test]
    async fn invalid_json_is_reported_as_malformed() {
        let deep = format!("{}1{}", "[".repeat(33), "]".repeat(33));
        check(&[
            ("{", "MALFORMED_JSON", None, "EOF"),
            ("", "MALFORMED_JSON", None, "EOF"),
            (r#"{"nope": 1"#, "MALFORMED_JSON", None, "EOF"),
            ("{} {}", "MALFORMED_JSON", None, "trailing"),
            (
                r#"{"numPartitions": NaN}"#,
                "MALFORMED_JSON",
                None,
                "expected",
            ),
            (
                r#"{"numPartitions": 1e999}"#,
                "MALFORMED_JSON",
                None,
                "out of range",
            ),
            (&deep, "MALFORMED_JSON", None, "deeper than 32"),
        ])
        .await;
    }

    #[tokio::test]
    async fn utf8_bom_is_accepted_and_utf16_is_rejected() {
        let body = "{\"topicName\": \"a\"}";
        let marked = format!("\u{feff}{body}");
        let read_name =
            |bytes: &[u8]| read::<CreateTopicRequest>(bytes).map(|body| body.topic_name);
        assert_eq!(read_name(marked.as_bytes()).unwrap().as_deref(), Some("a"));
        for text in [body, &marked] {
            let units = || text.encode_utf16();
            for bytes in [
                units().flat_map(u16::to_le_bytes).collect::<Vec<u8>>(),
                units().flat_map(u16::to_be_bytes).collect(),
            ] {
                let error = format!("{:?}", read_name(&bytes).unwrap_err());
                assert!(error.contains("UTF-16"), "{error}");
            }
        }
    }

    #[tokio::test]
    async fn type_and_unknown_field_errors_name_the_field() {
        check(&[
            ("[]", "INVALID_TYPE", Some("body"), "expected"),
            ("7", "INVALID_TYPE", Some("body"), "an object"),
            (
                r#"{"nope": 1}"#,
                "UNKNOWN_FIELD",
                Some("nope"),
                "expected one of",
            ),
            (
                r#"{"numPartitions": "3"}"#,
                "INVALID_TYPE",
                Some("numPartitions"),
                "\"3\", expected an integer",
            ),
            (
                r#"{"numPartitions": 1.5}"#,
                "INVALID_TYPE",
                Some("numPartitions"),
                "`1.5`, expected an integer",
            ),
            (
                r#"{"configs": {"a": []}}"#,
                "INVALID_TYPE",
                Some("configs.a"),
                "a string",
            ),
            (
                r#"{"assignments": [[1], ["x"]]}"#,
                "INVALID_TYPE",
                Some("assignments[1][0]"),
                "x",
            ),
        ])
        .await;
    }

    #[tokio::test]
    async fn duplicate_key_is_rejected() {
        let in_map = r#"{"configs": {"retention.ms": 1, "retention.ms": 2}}"#;
        check(&[
            (
                r#"{"topicName": "a", "topicName": "b"}"#,
                "DUPLICATE_FIELD",
                Some("topicName"),
                "duplicated",
            ),
            (
                in_map,
                "DUPLICATE_FIELD",
                Some("configs.retention.ms"),
                "duplicated",
            ),
        ])
        .await;
    }

    #[tokio::test]
    async fn out_of_range_number_reports_the_valid_range() {
        let rule = "1 to 10000";
        check(&[
            (
                r#"{"replicationFactor": -1}"#,
                "INVALID_REQUEST",
                Some("replicationFactor"),
                "1 to the number of registered brokers",
            ),
            (
                r#"{"numPartitions": -1}"#,
                "INVALID_REQUEST",
                Some("numPartitions"),
                rule,
            ),
            (
                r#"{"numPartitions": 4294967296}"#,
                "INVALID_REQUEST",
                Some("numPartitions"),
                rule,
            ),
        ])
        .await;
    }

    #[tokio::test]
    async fn missing_field_in_array_element_reports_its_path() {
        let problem = problem_of::<InitializeRequest>("{\"voters\": [{\"id\": 1}]}").await;
        assert_eq!(
            (problem.status, problem.field.as_deref()),
            (422, Some("voters[0].directoryId"))
        );
    }

    #[tokio::test]
    async fn error_quotes_only_the_start_of_a_long_value() {
        let long = "a".repeat(10_000);
        for body in [
            format!(r#"{{"numPartitions": "{long}"}}"#),
            format!(r#"{{"{long}": 1}}"#),
        ] {
            let detail = problem_of::<CreateTopicRequest>(&body).await.detail;
            assert!(
                detail.len() < 500 && detail.contains("expected"),
                "{detail}"
            );
        }
    }

    #[test]
    fn brackets_in_strings_do_not_count_towards_depth() {
        let body = format!(
            "{{\"topicName\": \"{}\\\"{}\"}}",
            "[".repeat(40),
            "{".repeat(40)
        );
        assert!(read::<CreateTopicRequest>(body.as_bytes()).is_ok());
    }
}
