//! Reconcile errors, with a message for users and a short reason for metrics.

use std::fmt::Write as _;
use std::time::Duration;

use dmq_api::client::ClientError;
use kube::core::response::Status;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A Kubernetes API request failed or timed out.
    #[error("error {what}: {}", kubernetes(.source))]
    Kube {
        /// The operation, such as "reading Secret x".
        what: String,
        source: kube::Error,
    },
    /// A request to a node failed or timed out.
    #[error("error {what}: {}", chain(.source))]
    Node {
        /// The operation, such as "changing the quorum membership".
        what: String,
        source: ClientError,
    },
    /// The observed state is stale. The next reconcile observes it again.
    #[error("{0}")]
    Changed(String),
    /// A create-once resource already exists with different content.
    #[error("{0}")]
    CreateOnce(String),
    /// A required resource is missing or invalid.
    #[error("{0}")]
    Unusable(String),
    /// A backup was interrupted and will be retried.
    #[error("{0}")]
    Interrupted(String),
    #[error("reconcile timed out after {0:?}")]
    TimedOut(Duration),
}

impl Error {
    /// Returns a short, stable reason for metrics and logs.
    pub fn reason(&self) -> &'static str {
        match self {
            Self::Kube { source, .. } => match source {
                kube::Error::Api(status) if status.is_conflict() => "conflict",
                kube::Error::Api(status) if has_changed(status) => "changed",
                kube::Error::Api(status) if status.is_forbidden() => "forbidden",
                kube::Error::Api(status) if status.is_invalid() => "invalid",
                kube::Error::Api(_) => "kubernetes-refused",
                kube::Error::BuildRequest(_) => "invalid",
                _ => "kubernetes-unreachable",
            },
            Self::Node { .. } => "node",
            Self::Changed(_) => "changed",
            Self::CreateOnce(_) => "latch",
            Self::Unusable(_) => "unusable",
            Self::Interrupted(_) => "backup",
            Self::TimedOut(_) => "timeout",
        }
    }

    /// Whether the error will persist until a user intervenes.
    pub fn is_permanent(&self) -> bool {
        match self {
            Self::Kube {
                source: kube::Error::Api(status),
                ..
            } => {
                (400..500).contains(&status.code)
                    && ![409, 429].contains(&status.code)
                    && !self.is_conflict()
                    && !is_quota_error(status)
            }
            Self::Kube { source, .. } => matches!(source, kube::Error::BuildRequest(_)),
            Self::CreateOnce(_) | Self::Unusable(_) => true,
            _ => false,
        }
    }

    /// Whether the error was caused by a concurrent change. This is expected, and the next
    /// reconcile sees the new state.
    pub fn is_conflict(&self) -> bool {
        match self {
            Self::Kube {
                source: kube::Error::Api(status),
                ..
            } => status.is_conflict() || has_changed(status),
            Self::Changed(_) => true,
            _ => false,
        }
    }
}

/// Whether a quota is exhausted or has not been calculated yet. Both may resolve without
/// intervention.
fn is_quota_error(status: &Status) -> bool {
    status.is_forbidden() && status.message.contains("quota")
}

/// Whether the target of a write was deleted or recreated with another UID, or its namespace is
/// terminating.
fn has_changed(status: &Status) -> bool {
    let details = status.details.as_ref();
    let mut causes = details.iter().flat_map(|details| &details.causes);
    status.is_not_found()
        || causes
            .any(|cause| cause.field == "metadata.uid" || cause.reason == "NamespaceTerminating")
}

/// Attaches the failed operation to an error.
pub trait ErrorContext<T> {
    /// `what` completes the phrase "error ...", for example "reading Secret x".
    fn doing(self, what: impl Into<String>) -> Result<T, Error>;
}

impl<T> ErrorContext<T> for Result<T, kube::Error> {
    fn doing(self, what: impl Into<String>) -> Result<T, Error> {
        self.map_err(|source| Error::Kube {
            what: what.into(),
            source,
        })
    }
}

impl<T> ErrorContext<T> for Result<T, ClientError> {
    fn doing(self, what: impl Into<String>) -> Result<T, Error> {
        self.map_err(|source| Error::Node {
            what: what.into(),
            source,
        })
    }
}

/// Returns the API server's error message without the rest of the response.
pub fn kubernetes(error: &kube::Error) -> String {
    match error {
        kube::Error::Api(status) => status.message.clone(),
        other => other.to_string(),
    }
}

/// Formats an error with its chain of causes.
pub fn chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        let _ = write!(text, ": {error}");
        cause = error.source();
    }
    text
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn api_error(code: u16, reason: &str, details: &Value) -> Error {
        let status = json!({"status": "Failure", "message": "no", "reason": reason, "code": code, "details": details});
        let status: Status = serde_json::from_value(status).unwrap();
        Error::Kube {
            what: "writing".to_owned(),
            source: kube::Error::Api(status.boxed()),
        }
    }

    #[test]
    fn missing_or_replaced_resource_is_a_conflict_but_invalid_value_is_not() {
        let field = |field: &str| json!({"causes": [{"reason": "FieldValueInvalid", "message": "no", "field": field}]});
        for conflict in [
            api_error(409, "Conflict", &json!({})),
            api_error(404, "NotFound", &json!({})),
            api_error(422, "Invalid", &field("metadata.uid")),
            api_error(
                403,
                "Forbidden",
                &json!({"causes": [{"reason": "NamespaceTerminating"}]}),
            ),
        ] {
            assert!(
                conflict.is_conflict() && !conflict.is_permanent(),
                "{conflict:?}"
            );
        }
        let wrong = api_error(422, "Invalid", &field("spec.template"));
        assert!(!wrong.is_conflict() && wrong.is_permanent());
    }

    #[test]
    fn name_that_cannot_be_requested_is_a_permanent_error() {
        let secrets = kube::core::Request::new("/api/v1/namespaces/shop/secrets");
        let request = secrets.get("shop/login", &kube::api::GetParams::default());
        let result = request.map_err(kube::Error::BuildRequest);
        let error = result.doing("reading Secret shop/login").unwrap_err();
        assert!(error.is_permanent(), "{error}");
        assert_eq!(error.reason(), "invalid");
    }

    /// These values are labels of `dmq_operator_reconcile_errors_total`, which alerts match on.
    #[test]
    fn metric_reasons_are_stable() {
        let none = json!({});
        for (error, word) in [
            (api_error(409, "Conflict", &none), "conflict"),
            (api_error(404, "NotFound", &none), "changed"),
            (api_error(422, "Invalid", &none), "invalid"),
            (
                api_error(503, "ServiceUnavailable", &none),
                "kubernetes-refused",
            ),
            (Error::Changed(String::new()), "changed"),
            (Error::CreateOnce(String::new()), "latch"),
            (Error::TimedOut(Duration::ZERO), "timeout"),
        ] {
            assert_eq!(error.reason(), word);
        }
    }

    #[test]
    fn quota_errors_are_transient_and_rbac_errors_are_permanent() {
        for (message, permanent) in [
            (
                "claim \"log-meta-0\" is forbidden: exceeded quota: q, requested: persistentvolumeclaims=1",
                false,
            ),
            (
                "claim \"log-meta-0\" is forbidden: status unknown for quota: q",
                false,
            ),
            (
                "claims is forbidden: User \"u\" cannot create resource",
                true,
            ),
        ] {
            let mut status = Status::failure(message, "Forbidden");
            status.code = 403;
            let error = Error::Kube {
                what: "creating claim log-meta-0".to_owned(),
                source: kube::Error::Api(status.boxed()),
            };
            assert_eq!(error.is_permanent(), permanent, "{message}");
        }
    }

    #[test]
    fn overloaded_api_server_is_a_transient_error() {
        for (code, reason) in [(429, "TooManyRequests"), (503, "ServiceUnavailable")] {
            let busy = api_error(code, reason, &json!({}));
            assert!(!busy.is_conflict() && !busy.is_permanent());
        }
    }
}
