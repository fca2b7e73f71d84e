//! The errors of the receivers, with their HTTP and gRPC statuses.

use futures::TryFutureExt as _;
use http::StatusCode;
use takt_cells::CELL_REFUSED;
use takt_distributor::RETRY_AFTER;
use takt_kit::{ApiError, ErrorCode, fair_budget};
use takt_model::IdError;

/// Reason code for a request that is too large for a rate limit of another cell. That cell has counted the rejection.
pub(crate) const CELL_RATE_LIMITED: &str = "CELL_RATE_LIMITED";

/// Returns advice for a browser's CORS preflight request, and nothing for other methods.
fn cors_hint(method: &http::Method) -> &'static str {
    if method == http::Method::OPTIONS {
        "; to accept OTLP from web pages, set `receivers.otlp.http.cors`"
    } else {
        ""
    }
}

/// Why a request was rejected.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ReceiveError {
    #[error("no org id")]
    NoTenant,
    #[error(
        "a request can write spans to only one tenant; name a single tenant in `X-Scope-OrgID`"
    )]
    ManyTenants,
    #[error("tenant id contains non-ASCII characters; check `X-Scope-OrgID`")]
    TenantNotAscii,
    #[error("{0}")]
    Tenant(IdError),
    #[error("unknown path `{0}`; send spans to `{1}`")]
    Path(String, String),
    #[error("this port does not accept {protocol} spans; {advice}")]
    Port {
        protocol: &'static str,
        advice: String,
    },
    /// OTLP was sent to a receiver that expects Zipkin. Over HTTP, this becomes [`Self::Port`].
    #[error("request is OTLP, but this receiver expects Zipkin spans")]
    Otlp,
    #[error(
        "unknown path `{0}`; this port accepts only spans, not metrics or logs. If your SDK reports exceptions as logs, set `OTEL_SEMCONV_EXCEPTION_SIGNAL_OPT_IN=logs/dup` to keep them in spans too"
    )]
    NotSpans(String),
    #[error("method `{0}` is not supported, use `POST`{hint}", hint = cors_hint(.0))]
    Method(http::Method),
    #[error("content type `{given}` is not supported, use {supported}")]
    ContentType {
        given: String,
        supported: &'static str,
    },
    #[error(
        "content encoding `{0}` is not supported, use gzip, zstd, snappy, lz4, deflate, zlib or none"
    )]
    Encoding(String),
    #[error(
        "request is larger than {limit} bytes; send smaller batches or raise `receivers.otlp.{key}`"
    )]
    TooLarge { limit: usize, key: &'static str },
    #[error(
        "request is larger than {limit} bytes after decompression; send smaller batches or raise `receivers.otlp.max_decompressed_bytes`"
    )]
    DecompressedTooLarge { limit: usize },
    #[error("request body was not received within {seconds} s (`receivers.otlp.read_timeout`)")]
    Slow { seconds: u64 },
    #[error("connection was lost while reading the request")]
    ConnectionLost,
    #[error("cannot decompress the request as {encoding}: {error}")]
    Corrupt {
        encoding: &'static str,
        error: std::io::Error,
    },
    #[error("request is not an ExportTraceServiceRequest: {0}")]
    Malformed(takt_trace::decode::ProtobufError),
    #[error("request is not OTLP JSON: {0}")]
    Json(String),
    #[error("request is not {0}: {1}")]
    Untranslatable(&'static str, String),
    /// All spans were rejected, in a protocol that cannot report a partial success.
    #[error("{0}")]
    AllSpansRejected(String),
    #[error("request is not a single valid gRPC message: {0}")]
    Framing(&'static str),
    #[error("receiver is busy, retry later; too many request bytes are in flight: {0}")]
    Busy(fair_budget::FairBudgetError),
    #[error("{0}")]
    Rejected(ApiError),
}

impl ReceiveError {
    pub(crate) fn http_status(&self) -> StatusCode {
        match self {
            Self::Path(..) | Self::Port { .. } | Self::NotSpans(_) => StatusCode::NOT_FOUND,
            Self::Method(_) => StatusCode::METHOD_NOT_ALLOWED,
            Self::ContentType { .. } | Self::Encoding(_) => StatusCode::UNSUPPORTED_MEDIA_TYPE,
            Self::TooLarge { .. } | Self::DecompressedTooLarge { .. } => {
                StatusCode::PAYLOAD_TOO_LARGE
            }
            Self::Rejected(reject) if is_too_large(reject) => StatusCode::PAYLOAD_TOO_LARGE,
            Self::Slow { .. }
            | Self::NoTenant
            | Self::ManyTenants
            | Self::TenantNotAscii
            | Self::Tenant(_)
            | Self::ConnectionLost
            | Self::Corrupt { .. }
            | Self::Json(_)
            | Self::Otlp
            | Self::Untranslatable(..)
            | Self::AllSpansRejected(_)
            | Self::Malformed(_)
            | Self::Framing(_)
            | Self::Busy(_)
            | Self::Rejected(_) => self.to_api_error().code.to_http(),
        }
    }

    pub(crate) fn grpc_status(&self) -> tonic::Status {
        match self {
            Self::Path(..) | Self::Port { .. } | Self::NotSpans(_) | Self::Encoding(_) => {
                tonic::Status::unimplemented(self.to_string())
            }
            Self::Slow { .. }
            | Self::Method(_)
            | Self::ContentType { .. }
            | Self::TooLarge { .. }
            | Self::DecompressedTooLarge { .. }
            | Self::NoTenant
            | Self::ManyTenants
            | Self::TenantNotAscii
            | Self::Tenant(_)
            | Self::ConnectionLost
            | Self::Corrupt { .. }
            | Self::Json(_)
            | Self::Otlp
            | Self::Untranslatable(..)
            | Self::AllSpansRejected(_)
            | Self::Malformed(_)
            | Self::Framing(_)
            | Self::Busy(_)
            | Self::Rejected(_) => self.to_api_error().to_grpc_status(),
        }
    }

    /// Converts the error to `ApiError`, the error type that all of Takt's APIs share.
    pub(crate) fn to_api_error(&self) -> ApiError {
        let (code, reason) = match self {
            // Exporters retry every 429, but they retry `RESOURCE_EXHAUSTED` only if it has a retry hint.
            Self::Rejected(reject)
                if reject.reason == CELL_REFUSED && reject.code == ErrorCode::Exhausted =>
            {
                let wait = reject.retry_after.unwrap_or(RETRY_AFTER);
                return reject.clone().with_retry_after(wait);
            }
            Self::Rejected(reject) => return reject.clone(),
            Self::Busy(_) => (ErrorCode::Exhausted, "RECEIVER_BUSY"),
            Self::NoTenant => (ErrorCode::Unauthenticated, "TENANT_MISSING"),
            Self::ManyTenants | Self::TenantNotAscii | Self::Tenant(_) => {
                (ErrorCode::Invalid, "TENANT_INVALID")
            }
            Self::Path(..) | Self::Port { .. } | Self::NotSpans(_) => {
                (ErrorCode::NotFound, "PATH_UNKNOWN")
            }
            Self::Method(_) => (ErrorCode::Invalid, "METHOD_UNSUPPORTED"),
            Self::ContentType { .. } => (ErrorCode::Invalid, "CONTENT_TYPE_UNSUPPORTED"),
            Self::Encoding(_) => (ErrorCode::Invalid, "ENCODING_UNSUPPORTED"),
            // gRPC uses this code for oversized messages. There is no retry hint, because a retry cannot succeed.
            Self::TooLarge { .. } | Self::DecompressedTooLarge { .. } => {
                (ErrorCode::Exhausted, "REQUEST_TOO_LARGE")
            }
            Self::Slow { .. } => (ErrorCode::Unavailable, "REQUEST_SLOW"),
            Self::ConnectionLost => (ErrorCode::Unavailable, "CONNECTION_BROKEN"),
            Self::Corrupt { .. }
            | Self::Json(_)
            | Self::Otlp
            | Self::Untranslatable(..)
            | Self::AllSpansRejected(_)
            | Self::Malformed(_)
            | Self::Framing(_) => (ErrorCode::Invalid, "REQUEST_MALFORMED"),
        };
        let can_retry = matches!(
            self,
            Self::Busy(_) | Self::Slow { .. } | Self::ConnectionLost
        );
        ApiError {
            retry_after: can_retry.then_some(RETRY_AFTER),
            ..ApiError::new(code, reason, self.to_string())
        }
    }
}

/// Runs the work of one request or message, and rejects it with an internal error if that panics.
///
/// OTLP exporters do not retry HTTP 500 or gRPC `INTERNAL`, so they drop the batch. That is the
/// smaller loss: a panic almost always follows from the request's content, so a retry would fail
/// too, and would hold up the sender's later spans until its queue overflows. Failures that pass,
/// such as those of the journal, are ordinary errors and remain retryable.
pub(crate) fn reject_on_panic<T>(
    work: impl Future<Output = Result<T, ReceiveError>>,
) -> impl Future<Output = Result<T, ReceiveError>> {
    takt_kit::catch_panic(work).unwrap_or_else(|error| Err(ReceiveError::Rejected(error)))
}

/// Returns whether the gateway or the distributor has rejected a request permanently because of its size.
fn is_too_large(error: &ApiError) -> bool {
    error.code == ErrorCode::Invalid
        && (error.reason == "REQUEST_TOO_LARGE" || is_rate_limit(error.reason))
}

/// Returns whether an error's reason code is that of a rate limit.
pub(crate) fn is_rate_limit(reason: &str) -> bool {
    matches!(
        reason,
        "RATE_LIMITED" | "CREDENTIAL_RATE_LIMITED" | CELL_RATE_LIMITED
    )
}

#[cfg(test)]
mod tests {
    use tonic_types::StatusExt as _;

    use super::*;

    /// Returns whether the OTLP specification lets an exporter retry, over HTTP and over gRPC.
    fn is_retried(error: &ReceiveError) -> (bool, bool) {
        let status = error.grpc_status();
        let over_grpc = match status.code() {
            tonic::Code::ResourceExhausted => status.get_details_retry_info().is_some(),
            tonic::Code::Cancelled
            | tonic::Code::DeadlineExceeded
            | tonic::Code::Aborted
            | tonic::Code::OutOfRange
            | tonic::Code::Unavailable
            | tonic::Code::DataLoss => true,
            _ => false,
        };
        let over_http = [429, 502, 503, 504].contains(&error.http_status().as_u16());
        (over_http, over_grpc)
    }

    fn rejected(code: ErrorCode, reason: &'static str) -> ReceiveError {
        ReceiveError::Rejected(ApiError::new(code, reason, reason))
    }

    #[test]
    fn exporters_retry_temporary_errors() {
        for error in [
            ReceiveError::Slow { seconds: 30 },
            ReceiveError::ConnectionLost,
            ReceiveError::Busy(fair_budget::FairBudgetError::OverShare {
                owner: fair_budget::FairShareScope::Tenant,
                used: 2,
                share: 1,
            }),
            rejected(ErrorCode::Unavailable, "JOURNAL_FULL"),
            rejected(ErrorCode::Exhausted, CELL_REFUSED),
        ] {
            assert_eq!(is_retried(&error), (true, true), "{error}");
        }
    }

    #[test]
    fn exporters_do_not_retry_permanent_errors() {
        for error in [
            ReceiveError::NoTenant,
            ReceiveError::Encoding("br".to_owned()),
            ReceiveError::TooLarge { limit: 1, key: "" },
            ReceiveError::DecompressedTooLarge { limit: 1 },
            ReceiveError::Json("syntax error".to_owned()),
            rejected(ErrorCode::Invalid, CELL_REFUSED),
            rejected(ErrorCode::Internal, "INTERNAL_ERROR"),
        ] {
            assert_eq!(is_retried(&error), (false, false), "{error}");
        }
    }
}
