//! Errors as JSON: `{"error": "what happened"}` with a fitting status.

use axum::Json;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use eggs_admin::AdminError;
use eggs_client::ClientError;
use eggs_proto::{Refusal, errno};
use serde_json::json;

/// A refused or failed request.
#[derive(Debug)]
pub(crate) struct ApiError {
    status: StatusCode,
    message: String,
}

impl ApiError {
    pub(crate) fn new(status: StatusCode, message: impl Into<String>) -> Self {
        let message = message.into();
        Self { status, message }
    }

    pub(crate) fn bad_request(message: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, message)
    }

    /// Too many requests or jobs are running.
    pub(crate) fn busy() -> Self {
        let message = "the dashboard has too many requests or jobs running; try again soon";
        Self::new(StatusCode::SERVICE_UNAVAILABLE, message)
    }
}

impl From<ClientError> for ApiError {
    fn from(error: ClientError) -> Self {
        let status = match &error {
            ClientError::Refused(Refusal::NotFound | Refusal::NoVersion) => StatusCode::NOT_FOUND,
            ClientError::Refused(Refusal::Exists | Refusal::Changed | Refusal::Locked) => {
                StatusCode::CONFLICT
            }
            ClientError::Unauthorized { .. } | ClientError::Refused(Refusal::Forbidden) => {
                StatusCode::FORBIDDEN
            }
            _ if error.errno() == errno::EINVAL => StatusCode::BAD_REQUEST,
            _ if error.is_retryable() => StatusCode::SERVICE_UNAVAILABLE,
            ClientError::Refused(_) | ClientError::Name(_) | ClientError::TooManyLinks => {
                StatusCode::BAD_REQUEST
            }
            _ => StatusCode::INTERNAL_SERVER_ERROR,
        };
        Self::new(status, error.to_string())
    }
}

impl From<AdminError> for ApiError {
    fn from(error: AdminError) -> Self {
        let status = match error {
            AdminError::Cluster { source, .. } => return source.into(),
            AdminError::Io { .. } => StatusCode::INTERNAL_SERVER_ERROR,
            AdminError::NeedsClusterSecret => StatusCode::FORBIDDEN,
            AdminError::Rejected(_) => StatusCode::CONFLICT,
            AdminError::InvalidArgument(_) => StatusCode::BAD_REQUEST,
            AdminError::Incomplete(_) | AdminError::Degraded(_) => StatusCode::SERVICE_UNAVAILABLE,
        };
        Self::new(status, error.to_string())
    }
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        (self.status, Json(json!({ "error": self.message }))).into_response()
    }
}
