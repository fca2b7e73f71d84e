//! OTLP's rules for when a client may retry a failed request. Forwarders and `takt send` follow them.

use std::time::Duration;

use http::header::RETRY_AFTER;
use http::{HeaderMap, StatusCode};
use takt_model::UnixNano;
use tonic::Code;
use tonic_types::StatusExt as _;

/// Whether and when an OTLP client may retry a failed request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RetryAdvice {
    Never,
    /// Retry after this delay or after the client's own backoff, whichever is longer.
    After(Duration),
}

impl RetryAdvice {
    /// The advice for a temporary failure without a requested delay, such as a broken connection.
    pub const WITH_BACKOFF: Self = Self::After(Duration::ZERO);

    /// The HTTP statuses that report a temporary failure.
    pub const HTTP_STATUSES: [StatusCode; 5] = [
        StatusCode::REQUEST_TIMEOUT,
        StatusCode::TOO_MANY_REQUESTS,
        StatusCode::BAD_GATEWAY,
        StatusCode::SERVICE_UNAVAILABLE,
        StatusCode::GATEWAY_TIMEOUT,
    ];

    /// Classifies an HTTP error response that arrived at `now`.
    #[must_use]
    pub fn from_http(status: StatusCode, headers: &HeaderMap, now: UnixNano) -> Self {
        if !Self::HTTP_STATUSES.contains(&status) {
            return Self::Never;
        }
        let delay = takt_kit::retry_after(headers).or_else(|| time_until_retry_date(headers, now));
        Self::After(delay.unwrap_or_default())
    }

    /// Classifies a gRPC error status.
    #[must_use]
    pub fn from_grpc(status: &tonic::Status) -> Self {
        let info = status.get_details_retry_info();
        match status.code() {
            // Without `RetryInfo`, this code means that the request can never succeed, for example because of its size.
            Code::ResourceExhausted if info.is_none() => Self::Never,
            Code::ResourceExhausted
            | Code::Aborted
            | Code::Cancelled
            | Code::DataLoss
            | Code::DeadlineExceeded
            | Code::OutOfRange
            | Code::Unavailable => {
                Self::After(info.and_then(|info| info.retry_delay).unwrap_or_default())
            }
            _ => Self::Never,
        }
    }
}

/// Returns the delay of a `Retry-After` header that has a date instead of a number of seconds.
fn time_until_retry_date(headers: &HeaderMap, now: UnixNano) -> Option<Duration> {
    let text = headers.get(RETRY_AFTER)?.to_str().ok()?;
    let date = chrono::DateTime::parse_from_rfc2822(text).ok()?;
    let since_epoch = Duration::from_secs(u64::try_from(date.timestamp()).ok()?);
    Some(since_epoch.saturating_sub(Duration::from_nanos(now.0)))
}

#[cfg(test)]
mod tests {
    use tonic_types::ErrorDetails;

    use super::*;

    const HALF_A_MINUTE: Duration = Duration::from_secs(30);

    #[test]
    fn only_temporary_http_statuses_are_retried() {
        let is_retried = |status: &u16| {
            let status = StatusCode::from_u16(*status).unwrap();
            RetryAdvice::from_http(status, &HeaderMap::new(), UnixNano::MIN) != RetryAdvice::Never
        };
        let retried: Vec<u16> = (300..600).filter(is_retried).collect();
        assert_eq!(retried, [408, 429, 502, 503, 504]);
    }

    #[test]
    fn retry_after_is_a_number_of_seconds_or_a_date() {
        let now = UnixNano(60_000_000_000);
        for (value, delay) in [
            ("30", HALF_A_MINUTE),
            ("Thu, 01 Jan 1970 00:01:30 GMT", HALF_A_MINUTE),
            ("Thu, 01 Jan 1970 00:00:30 GMT", Duration::ZERO),
            ("soon", Duration::ZERO),
        ] {
            let mut headers = HeaderMap::new();
            headers.insert(RETRY_AFTER, value.parse().unwrap());
            let advice = RetryAdvice::from_http(StatusCode::SERVICE_UNAVAILABLE, &headers, now);
            assert_eq!(advice, RetryAdvice::After(delay), "{value}");
        }
    }

    #[test]
    fn retry_info_sets_the_delay_and_makes_resource_exhausted_temporary() {
        let delayed = RetryAdvice::After(HALF_A_MINUTE);
        for (code, without_info, with_info) in [
            (Code::ResourceExhausted, RetryAdvice::Never, delayed),
            (Code::Unavailable, RetryAdvice::WITH_BACKOFF, delayed),
            (Code::OutOfRange, RetryAdvice::WITH_BACKOFF, delayed),
            (Code::DataLoss, RetryAdvice::WITH_BACKOFF, delayed),
            (Code::Internal, RetryAdvice::Never, RetryAdvice::Never),
        ] {
            let status = tonic::Status::new(code, "no");
            assert_eq!(RetryAdvice::from_grpc(&status), without_info, "{code:?}");

            let details = ErrorDetails::with_retry_info(Some(HALF_A_MINUTE));
            let status = tonic::Status::with_error_details(code, "no", details);
            assert_eq!(RetryAdvice::from_grpc(&status), with_info, "{code:?}");
        }
    }
}
