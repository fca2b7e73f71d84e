//! Query errors, and the HTTP and gRPC statuses that Tempo's clients expect for them.

use std::time::Duration;

use http::StatusCode;
use takt_kit::budget::BudgetExhausted;
use takt_kit::fair_budget::FairShareScope;
use takt_kit::{ApiError, ErrorCode};
use takt_trace_view::diff;
use tonic::metadata::AsciiMetadataValue;

/// The gRPC metadata key for the limit of [`QueryError::QueryTooLarge`], which shares its status
/// code with invalid requests.
pub(crate) const MEMORY_LIMIT_KEY: &str = "takt-query-memory-limit";
/// The gRPC metadata key that marks a querier's block error as [`QueryError::StoreUnavailable`].
pub(crate) const STORE_UNAVAILABLE_KEY: &str = "takt-store-unavailable";

/// An invalid request. The API responds with status 400 and this text.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct InvalidRequest(String);

impl InvalidRequest {
    pub fn parameter(name: &'static str, reason: impl Into<String>) -> Self {
        let reason: String = reason.into();
        Self(format!("invalid {name}: {reason}"))
    }

    pub fn message(text: impl Into<String>) -> Self {
        Self(text.into())
    }
}

/// The reason why two traces cannot be compared.
#[derive(Debug, thiserror::Error)]
pub enum TraceDiffError {
    #[error("Not Found")]
    NotFound,
    /// One trace is partial, so its missing spans would look like differences.
    #[error("fetch {side} trace: trace {id}: partial traces cannot be diffed: {why}")]
    Partial {
        side: &'static str,
        id: String,
        why: String,
    },
    #[error(
        "trace diff input too large: combined trace size {bytes} bytes exceeds limit {limit} bytes"
    )]
    TooLarge { bytes: u64, limit: u64 },
    #[error("the spans of the traces are nested too deeply to be compared")]
    TooDeep,
}

/// The reason why a query failed.
#[derive(Debug, thiserror::Error)]
pub enum QueryError {
    #[error(transparent)]
    Invalid(#[from] InvalidRequest),
    /// Invalid TraceQL. The text shows the line, a caret at the error and, if possible, a suggestion.
    #[error("invalid TraceQL query: {0}")]
    Query(String),
    #[error("no org id")]
    NoTenant,
    #[error(transparent)]
    Rejected(#[from] ApiError),
    #[error("trace exceeds max size (max bytes: {0})")]
    TraceTooLarge(u64),
    #[error(transparent)]
    Diff(#[from] TraceDiffError),
    #[error("job queue full")]
    QueueFull,
    /// The caller runs too many queries; the tenant's remaining slots are reserved for other callers.
    #[error(
        "{0} queries are already running with these credentials, and the remaining slots (`query.max_outstanding_per_tenant`) are reserved for other callers; retry when some have finished"
    )]
    CallerQueueFull(usize),
    #[error("not enough free memory for the query: {0}")]
    Memory(#[from] BudgetExhausted),
    /// The tenant or caller has used its fair share of query memory, and the rest is reserved for others.
    #[error(
        "the queries of {whose} use {held} bytes of memory, their fair share is {share} bytes, and the remaining query memory is reserved for other callers; retry when some have finished, or narrow the time range"
    )]
    OverFairShare {
        whose: FairShareScope,
        held: usize,
        share: usize,
    },
    /// Like `Memory` or `OverFairShare`, but without sizes, which would reveal the amount of hidden data.
    #[error(
        "not enough free memory for this query right now; retry later, or narrow the time range"
    )]
    OutOfMemory,
    #[error(
        "the query needs more than the {0} bytes of memory allowed per query; narrow the time range, or use fewer groups or attributes"
    )]
    QueryTooLarge(usize),
    #[error(
        "the query reads more than {0} bytes, which is the tenant's limit (`read.max_bytes_per_query`); narrow the time range or make the query more selective"
    )]
    ReadLimitExceeded(u64),
    #[error("unable to process request in the configured timeout")]
    TimedOut,
    /// The client disconnected, or the server is stopping.
    #[error("context canceled")]
    Cancelled,
    #[error(
        "an administrator has cancelled this query (ID {0}); narrow the time range or make the query more selective before you run it again"
    )]
    CancelledByAuditor(uuid::Uuid),
    #[error("a block cannot be read: {0}")]
    Store(#[source] takt_store_reader::Error),
    /// Requests to the object store fail or time out. The data may be intact, so the client should retry.
    #[error("{0}")]
    StoreUnavailable(String),
    #[error("a block is damaged: {0}")]
    Block(#[from] takt_block::Error),
    /// Stored data is unreadable: a querier reported a bad block, or none of the query's blocks could be read.
    #[error("{0}")]
    Unreadable(String),
    /// The result lacks data, and the caller does not accept such a result.
    #[error(
        "the result is incomplete: {0} (to get the partial result, set the header `X-Takt-Fail-On-Missing-Data` to `false`)"
    )]
    MissingData(String),
    /// Another process rejected the job because it is short of memory.
    #[error("{0}")]
    Busy(String),
    #[error("the request to a querier (`query.queriers`) failed: {0}")]
    Querier(String),
    /// A querier cannot be reached, is stopping, or does not respond in time.
    #[error("a querier (`query.queriers`) is unavailable: {0}")]
    QuerierUnavailable(String),
    /// A bug in Takt, such as stored spans that cannot be encoded or a worker that panicked.
    #[error("{0}")]
    Internal(String),
}

impl From<takt_store_reader::Error> for QueryError {
    fn from(error: takt_store_reader::Error) -> Self {
        match error.is_failed_request() {
            true => Self::StoreUnavailable(Self::Store(error).to_string()),
            false => Self::Store(error),
        }
    }
}

/// Treats an aborted evaluation as a cancelled query.
impl From<takt_engine::EvalAborted> for QueryError {
    fn from(_: takt_engine::EvalAborted) -> Self {
        Self::Cancelled
    }
}

impl From<takt_trace_view::Error> for QueryError {
    fn from(error: takt_trace_view::Error) -> Self {
        match error {
            takt_trace_view::Error::Stopped(stopped) => stopped.into(),
            takt_trace_view::Error::Encoding(_) => Self::Internal(error.to_string()),
        }
    }
}

impl From<diff::DiffError> for QueryError {
    fn from(error: diff::DiffError) -> Self {
        match error {
            diff::DiffError::TooDeep => TraceDiffError::TooDeep.into(),
            diff::DiffError::Json(_) => Self::Internal(error.to_string()),
        }
    }
}

impl From<QueryError> for tonic::Status {
    fn from(error: QueryError) -> Self {
        error.to_grpc()
    }
}

impl QueryError {
    #[must_use]
    pub fn status(&self) -> StatusCode {
        match self {
            Self::Invalid(_) | Self::Query(_) => StatusCode::BAD_REQUEST,
            Self::NoTenant => StatusCode::UNAUTHORIZED,
            Self::Rejected(reject) => reject.code.to_http(),
            Self::TraceTooLarge(_) | Self::QueryTooLarge(_) | Self::ReadLimitExceeded(_) => {
                StatusCode::UNPROCESSABLE_ENTITY
            }
            Self::Diff(TraceDiffError::NotFound) => StatusCode::NOT_FOUND,
            Self::Diff(TraceDiffError::Partial { .. } | TraceDiffError::TooDeep) => {
                StatusCode::UNPROCESSABLE_ENTITY
            }
            Self::Diff(TraceDiffError::TooLarge { .. })
            | Self::QueueFull
            | Self::CallerQueueFull(_)
            | Self::Memory(_)
            | Self::OverFairShare { .. }
            | Self::OutOfMemory
            | Self::Busy(_) => StatusCode::TOO_MANY_REQUESTS,
            Self::TimedOut
            | Self::StoreUnavailable(_)
            | Self::QuerierUnavailable(_)
            | Self::MissingData(_) => StatusCode::SERVICE_UNAVAILABLE,
            Self::Cancelled | Self::CancelledByAuditor(_) => {
                StatusCode::from_u16(499).expect("499 is in the range of status codes")
            }
            Self::Store(_)
            | Self::Block(_)
            | Self::Unreadable(_)
            | Self::Querier(_)
            | Self::Internal(_) => StatusCode::INTERNAL_SERVER_ERROR,
        }
    }

    /// Whether the error concerns a single block, so that the query can continue with the other blocks.
    pub(crate) fn is_block_error(&self) -> bool {
        matches!(
            self,
            Self::Store(_) | Self::StoreUnavailable(_) | Self::Block(_) | Self::Unreadable(_)
        )
    }

    /// Whether the query failed for lack of shared query memory, as opposed to exceeding its own limit.
    pub(crate) fn is_memory_shortage(&self) -> bool {
        matches!(
            self,
            Self::Memory(_) | Self::OverFairShare { .. } | Self::OutOfMemory | Self::Busy(_)
        )
    }

    /// Whether an immediate retry may succeed.
    pub(crate) fn is_retryable(&self) -> bool {
        matches!(
            self,
            Self::Store(_)
                | Self::StoreUnavailable(_)
                | Self::Unreadable(_)
                | Self::Internal(_)
                | Self::Querier(_)
                | Self::QuerierUnavailable(_)
        )
    }

    /// Returns the `Retry-After` value in seconds, if the error is temporary.
    #[must_use]
    pub fn retry_after_seconds(&self) -> Option<u64> {
        match self {
            Self::QueueFull | Self::CallerQueueFull(_) => Some(1),
            Self::Rejected(reject) => reject.retry_after.map(|wait| wait.as_secs().max(1)),
            _ => self.is_memory_shortage().then_some(1),
        }
    }

    /// Returns the status that Tempo's gRPC clients expect.
    #[must_use]
    pub fn to_grpc(&self) -> tonic::Status {
        if let Self::Rejected(error) = self {
            return error.to_grpc_status();
        }
        if let Some(seconds) = self.retry_after_seconds() {
            let busy = ApiError::new(ErrorCode::Exhausted, "QUERIES_BUSY", self.to_string());
            return busy
                .with_retry_after(Duration::from_secs(seconds))
                .to_grpc_status();
        }
        let code = match self.status().as_u16() {
            400 | 422 => tonic::Code::InvalidArgument,
            401 => tonic::Code::Unauthenticated,
            404 => tonic::Code::NotFound,
            429 => tonic::Code::ResourceExhausted,
            499 => tonic::Code::Cancelled,
            503 if matches!(self, Self::TimedOut) => tonic::Code::DeadlineExceeded,
            503 => tonic::Code::Unavailable,
            _ => tonic::Code::Internal,
        };
        let mut status = tonic::Status::new(code, self.to_string());
        if let Self::QueryTooLarge(limit) = self {
            let limit = AsciiMetadataValue::from(*limit);
            status.metadata_mut().insert(MEMORY_LIMIT_KEY, limit);
        }
        status
    }
}

#[cfg(test)]
mod tests {
    use tonic::Code;

    use super::*;

    #[test]
    fn a_temporary_state_is_unavailable_in_both_protocols() {
        let moved = ApiError::new(ErrorCode::Unavailable, "MOVED", "the tenant has just moved");
        for error in [
            QueryError::Rejected(moved.clone()),
            QueryError::Rejected(moved.with_retry_after(Duration::from_secs(1))),
            QueryError::QuerierUnavailable("connection refused".to_owned()),
            QueryError::StoreUnavailable("connection refused".to_owned()),
        ] {
            assert_eq!(error.status(), StatusCode::SERVICE_UNAVAILABLE, "{error}");
            assert_eq!(error.to_grpc().code(), Code::Unavailable, "{error}");
        }
    }
}
