//! Error codes for API responses, and their mapping to gRPC and HTTP statuses.

use std::time::Duration;

use tonic_types::{ErrorDetails, StatusExt as _};

/// The category of a rejected or failed request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ErrorCode {
    Invalid,
    Unauthenticated,
    Denied,
    NotFound,
    Conflict,
    /// A rate limit, queue or budget is exhausted. A later retry may succeed.
    Exhausted,
    Unavailable,
    Internal,
}

impl ErrorCode {
    #[must_use]
    pub fn to_grpc(self) -> tonic::Code {
        match self {
            Self::Invalid => tonic::Code::InvalidArgument,
            Self::Unauthenticated => tonic::Code::Unauthenticated,
            Self::Denied => tonic::Code::PermissionDenied,
            Self::NotFound => tonic::Code::NotFound,
            Self::Conflict => tonic::Code::FailedPrecondition,
            Self::Exhausted => tonic::Code::ResourceExhausted,
            Self::Unavailable => tonic::Code::Unavailable,
            Self::Internal => tonic::Code::Internal,
        }
    }

    #[must_use]
    pub fn to_http(self) -> http::StatusCode {
        match self {
            Self::Invalid => http::StatusCode::BAD_REQUEST,
            Self::Unauthenticated => http::StatusCode::UNAUTHORIZED,
            Self::Denied => http::StatusCode::FORBIDDEN,
            Self::NotFound => http::StatusCode::NOT_FOUND,
            Self::Conflict => http::StatusCode::CONFLICT,
            Self::Exhausted => http::StatusCode::TOO_MANY_REQUESTS,
            Self::Unavailable => http::StatusCode::SERVICE_UNAVAILABLE,
            Self::Internal => http::StatusCode::INTERNAL_SERVER_ERROR,
        }
    }
}

/// An error response to a caller, with a code, a stable reason, a message and an optional retry delay.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct ApiError {
    pub code: ErrorCode,
    /// Stable upper-case identifier for programs to match on, such as `TENANT_UNKNOWN`.
    pub reason: &'static str,
    pub message: String,
    /// How long to wait before a retry. Set only if a retry can help.
    pub retry_after: Option<Duration>,
    /// The request field that caused the error, if any.
    pub field: Option<&'static str>,
}

impl ApiError {
    /// Creates an error. It masks any credential that `message` quotes, because clients log errors.
    #[must_use]
    pub fn new(code: ErrorCode, reason: &'static str, message: impl Into<String>) -> Self {
        let message: String = message.into();
        Self {
            code,
            reason,
            message: takt_model::mask_credentials(&message).into_owned(),
            retry_after: None,
            field: None,
        }
    }

    #[must_use]
    pub fn with_retry_after(mut self, wait: Duration) -> Self {
        self.retry_after = Some(wait);
        self
    }

    #[must_use]
    pub fn with_field(mut self, field: &'static str) -> Self {
        self.field = Some(field);
        self
    }

    /// Converts the error to a gRPC status with `ErrorInfo`, plus `RetryInfo` if `retry_after` is set and `BadRequest`
    /// if `field` is set.
    #[must_use]
    pub fn to_grpc_status(&self) -> tonic::Status {
        let mut details =
            ErrorDetails::with_error_info(self.reason, "takt", std::collections::HashMap::new());
        if let Some(wait) = self.retry_after {
            details.set_retry_info(Some(wait));
        }
        if let Some(field) = self.field {
            details.add_bad_request_violation(field, self.message.clone());
        }
        tonic::Status::with_error_details(self.code.to_grpc(), self.message.clone(), details)
    }

    /// Converts the error to trailers, to end a gRPC response that has already started.
    #[must_use]
    pub fn to_grpc_trailers(&self) -> Option<http::HeaderMap> {
        let mut trailers = http::HeaderMap::new();
        let added = self.to_grpc_status().add_header(&mut trailers);
        added.ok().map(|()| trailers)
    }
}

/// Returns the delay in a response's `Retry-After` header, if it is given in seconds.
#[must_use]
pub fn retry_after(headers: &http::HeaderMap) -> Option<Duration> {
    let seconds = headers.get(http::header::RETRY_AFTER)?.to_str().ok()?;
    seconds.parse().ok().map(Duration::from_secs)
}

/// Returns the message of the root cause of `error`, which is the last in its chain of sources.
#[must_use]
pub fn root_cause(error: &dyn std::error::Error) -> String {
    error.source().map_or_else(|| error.to_string(), root_cause)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_does_not_quote_a_token() {
        let message = format!("invalid name `takt_{}`", "aB3-".repeat(12));
        let error = ApiError::new(ErrorCode::Invalid, "NAME_INVALID", message);
        assert_eq!(error.message, "invalid name `<secret>`");
    }

    #[test]
    fn a_rejection_carries_reason_and_retry_to_grpc() {
        let error = ApiError::new(ErrorCode::Exhausted, "RATE_LIMITED", "slow down")
            .with_retry_after(Duration::from_secs(5));
        let status = error.to_grpc_status();
        assert_eq!(
            (status.code(), status.message()),
            (tonic::Code::ResourceExhausted, "slow down")
        );
        let details = status.get_error_details();
        assert_eq!(
            details.error_info().map(|info| info.reason.as_str()),
            Some("RATE_LIMITED")
        );
        assert_eq!(
            details.retry_info().and_then(|info| info.retry_delay),
            Some(Duration::from_secs(5))
        );
    }
}
