//! Builds the JSON responses and errors of the HTTP APIs.

use axum::response::{IntoResponse as _, Response};
use http::header::{CACHE_CONTROL, CONTENT_TYPE, ETAG, RETRY_AFTER, WWW_AUTHENTICATE};
use http::{HeaderName, HeaderValue, StatusCode};
use serde::Serialize;
use tonic::{Code, Status};
use tonic_types::StatusExt as _;

use super::precondition::etag;

/// A successful HTTP response.
#[derive(Debug)]
pub(super) struct Answer(pub(super) Response);

/// The JSON envelope of a list.
#[derive(Debug, Serialize)]
pub(super) struct List<T> {
    pub(super) items: Vec<T>,
    #[serde(rename = "type")]
    pub(super) kind: &'static str,
    /// The token of the next page. Present only if the client requested pagination.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(super) next_page_token: String,
}

#[derive(Debug, Serialize)]
struct Refusal<'a> {
    status: &'static str,
    error: &'a str,
    reason: &'a str,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    fields: Vec<Field<'a>>,
}

#[derive(Debug, Serialize)]
struct Field<'a> {
    field: &'a str,
    error: &'a str,
}

impl Answer {
    /// Returns one resource, with its version as the `ETag`.
    pub(super) fn one(thing: &impl Serialize, version: u64) -> Result<Self, Status> {
        let (tag, json) = ([(ETAG, etag(version))], json(thing)?);
        Ok(Self((StatusCode::OK, HEAD, tag, json).into_response()))
    }

    /// Returns a value without an `ETag`, such as a list or a computed result.
    pub(super) fn many(things: &impl Serialize) -> Result<Self, Status> {
        Ok(Self((StatusCode::OK, HEAD, json(things)?).into_response()))
    }

    pub(super) fn gone() -> Self {
        Self(StatusCode::NO_CONTENT.into_response())
    }
}

/// Headers of every JSON response. They forbid caching, because some responses contain secrets.
const HEAD: [(HeaderName, &str); 2] = [
    (CONTENT_TYPE, "application/json"),
    (CACHE_CONTROL, "no-store"),
];

fn json(thing: &impl Serialize) -> Result<Vec<u8>, Status> {
    serde_json::to_vec(thing).map_err(|error| Status::internal(error.to_string()))
}

/// Converts a gRPC error to an HTTP response. `names_one` is set if the route's path names a single resource.
pub(super) fn refusal(names_one: bool, status: &Status) -> Response {
    let details = status.get_error_details();
    let reason = details.error_info().map_or("", |info| info.reason.as_str());
    let code = match reason {
        // A deleted tenant's name stays reserved, but the resource no longer exists.
        "TENANT_DELETED" if names_one => StatusCode::NOT_FOUND,
        _ => code(status, reason),
    };
    let fields = details.bad_request();
    let fields = fields.map_or(&[][..], |request| &request.field_violations);
    let body = Refusal {
        status: "error",
        error: status.message(),
        reason,
        fields: fields.iter().map(field).collect(),
    };
    let body = serde_json::to_vec(&body).unwrap_or_default();
    let mut response = (code, HEAD, body).into_response();
    let headers = response.headers_mut();
    if code == StatusCode::UNAUTHORIZED {
        let challenge = HeaderValue::from_static("Basic realm=\"takt\", Bearer");
        headers.insert(WWW_AUTHENTICATE, challenge);
    }
    let wait = details.retry_info().and_then(|info| info.retry_delay);
    if let Some(wait) = wait {
        // `Retry-After` supports only whole seconds.
        headers.insert(RETRY_AFTER, HeaderValue::from(wait.as_secs().max(1)));
    }
    response
}

/// Converts a field violation, translating the gRPC field name to the name of the JSON field or HTTP header.
fn field(violation: &tonic_types::FieldViolation) -> Field<'_> {
    let field = match violation.field.as_str() {
        "tenant" | "licence" => "name",
        "change.if_match" => "If-Match",
        "change.command_id" => "Idempotency-Key",
        "envelope" => "token",
        "policy" => "access_policy",
        "expires_at" => "expiration",
        "spec.realms.allow" => "realms.label_policies",
        field => field.strip_prefix("spec.").unwrap_or(field),
    };
    Field {
        field,
        error: &violation.description,
    }
}

fn code(status: &Status, reason: &str) -> StatusCode {
    match (status.code(), reason) {
        (_, "IF_MATCH_MISSING") => StatusCode::PRECONDITION_REQUIRED,
        (_, "VERSION_MISMATCH") => StatusCode::PRECONDITION_FAILED,
        (_, "REQUEST_TOO_LARGE") => StatusCode::PAYLOAD_TOO_LARGE,
        (
            Code::InvalidArgument,
            "REQUEST_MALFORMED" | "REQUEST_BROKEN_OFF" | "IF_MATCH_INVALID" | "QUERY_INVALID"
            | "COMMAND_ID_INVALID",
        ) => StatusCode::BAD_REQUEST,
        (Code::InvalidArgument | Code::OutOfRange, _) => StatusCode::UNPROCESSABLE_ENTITY,
        (Code::Unauthenticated, _) => StatusCode::UNAUTHORIZED,
        (Code::PermissionDenied, _) => StatusCode::FORBIDDEN,
        (Code::NotFound, _) => StatusCode::NOT_FOUND,
        (Code::AlreadyExists | Code::FailedPrecondition | Code::Aborted, _) => StatusCode::CONFLICT,
        (Code::ResourceExhausted, _) => StatusCode::TOO_MANY_REQUESTS,
        (Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled, _) => {
            StatusCode::SERVICE_UNAVAILABLE
        }
        (Code::Ok | Code::Unknown | Code::Unimplemented | Code::Internal | Code::DataLoss, _) => {
            StatusCode::INTERNAL_SERVER_ERROR
        }
    }
}
