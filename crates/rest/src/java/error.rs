//! Error responses with the status codes and header that the Java client expects.

use axum::response::{IntoResponse, Response};
use dmq_metadata::Rejection;
use dmq_runtime::handle::HandleError;
use http::{HeaderValue, StatusCode};

use crate::error::ApiError;

/// An error whose detail is also sent in `X-Error-Message`, because the Java client prints that
/// header and ignores the body.
pub(super) struct JavaError(ApiError);

impl From<ApiError> for JavaError {
    fn from(error: ApiError) -> Self {
        Self(error)
    }
}

impl From<HandleError> for JavaError {
    fn from(error: HandleError) -> Self {
        Self(error.into())
    }
}

impl From<Rejection> for JavaError {
    fn from(rejection: Rejection) -> Self {
        Self(rejection.into())
    }
}

impl IntoResponse for JavaError {
    fn into_response(self) -> Response {
        let printable = |letter: char| {
            if letter.is_ascii_graphic() {
                letter
            } else {
                ' '
            }
        };
        // The Java client uses a different name for this field.
        let detail = &self.0.problem().detail;
        let detail = detail.replace("numPartitions is", "partitionCount is");
        let message: String = detail.chars().map(printable).collect();
        let mut response = self.0.into_response();
        if response.status() == StatusCode::UNPROCESSABLE_ENTITY {
            *response.status_mut() = StatusCode::BAD_REQUEST;
        }
        if let Ok(message) = HeaderValue::from_str(&message) {
            response.headers_mut().insert("x-error-message", message);
        }
        response
    }
}
