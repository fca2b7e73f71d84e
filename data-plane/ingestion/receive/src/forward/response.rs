//! Interprets the response of a forwarder's destination.

use http::HeaderValue;
use http_body_util::{BodyExt as _, LengthLimitError, Limited};
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceResponse;
use prost::Message as _;
use takt_kit::{Clock as _, SystemClock};
use tonic::{Code, Status};

use super::Destination;
use crate::RetryAdvice;

const MAX_RESPONSE_BYTES: usize = 64 << 10;
/// Size of the compression flag and the length before a gRPC message.
const GRPC_PREFIX_BYTES: usize = 5;

/// The error message of a failed attempt, and whether to retry it.
pub(super) type ForwardAttemptError = (String, RetryAdvice);

/// Reads a response, and checks that the destination has accepted every span.
pub(super) async fn ensure_accepted(
    destination: &Destination,
    response: reqwest::Response,
) -> Result<(), ForwardAttemptError> {
    let (head, body) = http::Response::from(response).into_parts();
    if !head.status.is_success() {
        let advice = RetryAdvice::from_http(head.status, &head.headers, SystemClock.now());
        return Err((head.status.to_string(), advice));
    }

    let body = Limited::new(body, MAX_RESPONSE_BYTES).collect().await;
    let body = body.map_err(|error| {
        // Over HTTP, the status has already reported success, so a retry would duplicate spans.
        let advice = match destination.is_grpc && !error.is::<LengthLimitError>() {
            true => RetryAdvice::WITH_BACKOFF,
            false => RetryAdvice::Never,
        };
        (format!("cannot read the response: {error}"), advice)
    })?;
    if !destination.is_grpc {
        return ensure_no_rejected_spans(destination, &body.to_bytes());
    }

    let status = Status::from_header_map(body.trailers().unwrap_or(&head.headers))
        .unwrap_or_else(|| Status::unknown("the response is not a valid gRPC response"));
    if status.code() != Code::Ok {
        let message = mask_secrets(destination, status.message());
        let advice = RetryAdvice::from_grpc(&status);
        return Err((format!("{:?}: {message}", status.code()), advice));
    }
    let body = body.to_bytes();
    let message = body.get(GRPC_PREFIX_BYTES..).unwrap_or_default();
    ensure_no_rejected_spans(destination, message)
}

/// Fails if a successful response reports rejected spans. OTLP forbids retrying such a request.
fn ensure_no_rejected_spans(
    destination: &Destination,
    message: &[u8],
) -> Result<(), ForwardAttemptError> {
    // Some endpoints confirm a request with a body that is not OTLP, such as `OK`.
    let response = ExportTraceServiceResponse::decode(message).unwrap_or_default();
    let partial = response.partial_success.unwrap_or_default();
    if partial.rejected_spans <= 0 {
        return Ok(());
    }
    let (count, reason) = (partial.rejected_spans, partial.error_message);
    let reason = mask_secrets(destination, &reason);
    let why = format!("the destination rejected {count} of the spans: {reason}");
    Err((why, RetryAdvice::Never))
}

/// Masks the destination's credentials in a message from that destination.
fn mask_secrets(destination: &Destination, message: &str) -> String {
    let authorization = destination
        .authorization
        .as_ref()
        .map(HeaderValue::as_bytes);
    destination.endpoint.mask_echoes(message, authorization)
}
