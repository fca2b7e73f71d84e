//! Encodes responses: JSON or protobuf according to `Accept`, and plain text for errors.

use std::fmt::Write as _;

use axum::body::Body;
use axum::response::Response;
use http::header::{ACCEPT, CONTENT_TYPE, RETRY_AFTER};
use http::{HeaderMap, HeaderValue, StatusCode};
use prost::Message as _;
use serde::Serialize;
use takt_query::{
    CellScope, EncodedTrace, FINE_BUCKETS_HEADER, LIMIT_ONLY_HEADER, NEXT_PAGE_HEADER,
    PARTIAL_HEADER, QueryError, QueryResponse, WARNING_HEADER,
};
use takt_trace_view::llm;
use takt_trace_view::outline::TraceOutline;
use takt_wire::tempopb::{
    PartialStatus, PruneStatus, SearchTagValuesV2Response, TraceByIdResponse,
};

use crate::json::{self, NamedMessage};

/// The encoding of a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ResponseFormat {
    Json,
    Protobuf,
    /// A JSON format for language models. A message type without such a format is sent as plain JSON.
    Llm,
    /// A trace in columnar JSON, for the console. Other messages are sent as plain JSON.
    Outline,
}

impl ResponseFormat {
    /// Chooses the format from the `Accept` header. If the header lists several formats, the order of preference is
    /// `Outline`, `Protobuf`, `Json`, `Llm`. The default is `Json`.
    pub(crate) fn from_accept_header(headers: &HeaderMap) -> Self {
        let accepts = |wanted: &str| {
            headers
                .get_all(ACCEPT)
                .iter()
                .any(|value| value.to_str().is_ok_and(|text| text.contains(wanted)))
        };
        if accepts("application/vnd.takt.outline") {
            Self::Outline
        } else if accepts("application/protobuf") {
            Self::Protobuf
        } else if !accepts("application/json") && accepts("application/vnd.grafana.llm") {
            Self::Llm
        } else {
            Self::Json
        }
    }

    fn content_type(self) -> HeaderValue {
        HeaderValue::from_static(match self {
            Self::Json => "application/json",
            Self::Protobuf => "application/protobuf",
            Self::Llm => "application/vnd.grafana.llm+json",
            Self::Outline => "application/vnd.takt.outline+json",
        })
    }
}

/// A response with its encoded body.
pub(crate) type EncodedResponse = Response<Vec<u8>>;

pub(crate) fn encode_message<T: NamedMessage>(
    form: ResponseFormat,
    response: &QueryResponse<T>,
) -> Result<EncodedResponse, QueryError> {
    let written = match form {
        ResponseFormat::Protobuf => with_content_type(form, response.message.encode_to_vec()),
        ResponseFormat::Json | ResponseFormat::Llm | ResponseFormat::Outline => {
            encode_json(&response.message)?
        }
    };
    Ok(with_headers(written, metadata_headers(response)))
}

/// Encodes the result of a metrics query, and tells another cell that it does not come from Tempo.
///
/// As in Tempo, the result is JSON whatever a client accepts. Only another cell gets protobuf,
/// because it cannot parse the JSON form of a label that is infinite or NaN.
pub(crate) fn encode_series(
    form: ResponseFormat,
    scope: CellScope,
    result: &impl NamedMessage,
) -> Result<EncodedResponse, QueryError> {
    let mut response = match (form, scope) {
        (ResponseFormat::Protobuf, CellScope::Local) => {
            with_content_type(form, result.encode_to_vec())
        }
        _ => encode_json(result)?,
    };
    let headers = response.headers_mut();
    headers.insert(FINE_BUCKETS_HEADER, HeaderValue::from_static("true"));
    Ok(response)
}

/// Returns the HTTP headers or gRPC trailers for a result: why it is partial, its warnings, and its next page.
pub(crate) fn metadata_headers<T>(response: &QueryResponse<T>) -> HeaderMap {
    let mut headers = HeaderMap::new();
    if response.partial_reasons.is_empty() && !response.limit_notices.is_empty() {
        headers.insert(LIMIT_ONLY_HEADER, HeaderValue::from_static("true"));
    }
    let reasons = [&response.limit_notices[..], &response.partial_reasons].concat();
    let entries = [
        (PARTIAL_HEADER, reasons.join("; ")),
        (WARNING_HEADER, response.warnings.join("; ")),
        (
            NEXT_PAGE_HEADER,
            response.next_page.clone().unwrap_or_default(),
        ),
    ];
    for (name, text) in entries {
        if !text.is_empty()
            && let Ok(value) = HeaderValue::try_from(sanitize_header_value(&text))
        {
            headers.insert(name, value);
        }
    }
    headers
}

/// Replaces the characters that a header cannot contain with question marks.
fn sanitize_header_value(text: &str) -> String {
    let printable = |c: char| {
        if c == ' ' || c.is_ascii_graphic() {
            c
        } else {
            '?'
        }
    };
    text.chars().map(printable).collect()
}

/// Encodes the tag values of API version 2, which have a special format for language models.
pub(crate) fn encode_tag_values(
    form: ResponseFormat,
    response: &QueryResponse<SearchTagValuesV2Response>,
) -> Result<EncodedResponse, QueryError> {
    match form {
        ResponseFormat::Llm => Ok(with_headers(
            serialize_json(form, &llm::tag_values(&response.message))?,
            metadata_headers(response),
        )),
        ResponseFormat::Json | ResponseFormat::Protobuf | ResponseFormat::Outline => {
            encode_message(form, response)
        }
    }
}

/// Encodes a message as JSON, regardless of the `Accept` header.
pub(crate) fn encode_json(message: &impl NamedMessage) -> Result<EncodedResponse, QueryError> {
    json::to_json(message)
        .map(from_json_bytes)
        .map_err(encoding_error)
}

/// Builds a response from a body that is already encoded as JSON.
pub(crate) fn from_json_bytes(document: Vec<u8>) -> EncodedResponse {
    with_content_type(ResponseFormat::Json, document)
}

fn serialize_json(
    form: ResponseFormat,
    message: &impl Serialize,
) -> Result<EncodedResponse, QueryError> {
    let body = serde_json::to_vec(message).map_err(encoding_error)?;
    Ok(with_content_type(form, body))
}

pub(crate) fn encoding_error(error: impl std::fmt::Display) -> QueryError {
    QueryError::Internal(format!("cannot encode the response as JSON: {error}"))
}

/// Encodes a trace for API version 1, whose response is only the trace. As in Tempo, the JSON field `resourceSpans` is
/// renamed to `batches`.
pub(crate) fn encode_trace_v1(
    form: ResponseFormat,
    found: EncodedTrace,
) -> Result<EncodedResponse, QueryError> {
    let form = match form {
        ResponseFormat::Outline => ResponseFormat::Json,
        other => other,
    };
    let body = match form {
        ResponseFormat::Protobuf => found.proto,
        // Language models get plain JSON under their own content type, as from Tempo.
        ResponseFormat::Json | ResponseFormat::Llm | ResponseFormat::Outline => {
            takt_trace::encode::to_tempo_json(&found.proto)
                .map_err(encoding_error)?
                .replacen("\"resourceSpans\":", "\"batches\":", 1)
                .into_bytes()
        }
    };
    Ok(with_partial_result_header(
        with_content_type(form, body),
        &found.partial_reasons,
    ))
}

/// Returns the 404 response for a missing trace. Its body is empty, as in Tempo, unless some data could not be read.
pub(crate) fn trace_not_found(missing: &[String]) -> Response {
    let mut body = String::new();
    if !missing.is_empty() {
        let missing = missing.join("; ");
        body = format!(
            "trace not found, but some data could not be read, so the trace may exist: {missing}"
        );
    }
    with_partial_result_header(plain_text(StatusCode::NOT_FOUND, body), missing)
}

/// Encodes a trace for API version 2, whose response also has the query's metrics and status.
pub(crate) fn encode_trace_v2(
    form: ResponseFormat,
    found: &EncodedTrace,
) -> Result<EncodedResponse, QueryError> {
    let reasons = [&found.partial_reasons[..], &found.omissions.notices].concat();
    let status = if reasons.is_empty() {
        PartialStatus::Complete
    } else {
        PartialStatus::Partial
    };
    let around = TraceByIdResponse {
        trace: None,
        metrics: Some(found.metrics.clone()),
        status: status.into(),
        message: reasons.join("; "),
        prune_status: found.omissions.prune_status.into(),
    };
    let response = match form {
        ResponseFormat::Protobuf => {
            // Write the encoded trace as field 1 (length-delimited), then the other fields. This avoids decoding it.
            let mut body = vec![0x0a];
            prost::encoding::encode_varint(found.proto.len() as u64, &mut body);
            body.extend_from_slice(&found.proto);
            body.extend(around.encode_to_vec());
            with_content_type(form, body)
        }
        ResponseFormat::Json => {
            with_content_type(form, trace_v2_json(found, &around)?.into_bytes())
        }
        ResponseFormat::Llm => {
            let trace = takt_trace_view::decode_trace(&found.proto)?;
            match llm::trace_response(&trace, &found.metrics, &around.message) {
                Some(found) => serialize_json(form, &found)?,
                None => with_content_type(form, b"{}".to_vec()),
            }
        }
        ResponseFormat::Outline => serialize_json(
            form,
            &TraceOutline::from_trace(&takt_trace_view::decode_trace(&found.proto)?),
        )?,
    };
    let mut metadata = QueryResponse::new((), found.partial_reasons.clone());
    metadata.limit_notices.clone_from(&found.omissions.notices);
    Ok(with_headers(response, metadata_headers(&metadata)))
}

fn trace_v2_json(found: &EncodedTrace, around: &TraceByIdResponse) -> Result<String, QueryError> {
    let trace = takt_trace::encode::to_tempo_json(&found.proto).map_err(encoding_error)?;
    let metrics = serde_json::to_string(&found.metrics).map_err(encoding_error)?;
    let mut out = format!(r#"{{"trace":{trace},"metrics":{metrics}"#);
    if !around.message.is_empty() {
        let message = serde_json::to_string(&around.message).map_err(encoding_error)?;
        let _ = write!(out, r#","status":"PARTIAL","message":{message}"#);
    }
    if found.omissions.prune_status != PruneStatus::NotPruned {
        let status = found.omissions.prune_status.as_str_name();
        let _ = write!(out, r#","pruneStatus":"{status}""#);
    }
    out.push('}');
    Ok(out)
}

/// Builds a plain-text response, the format of Tempo's errors and status pages.
pub(crate) fn plain_text(status: StatusCode, body: impl Into<Body>) -> Response {
    let mut response = Response::new(body.into());
    *response.status_mut() = status;
    response.headers_mut().insert(
        CONTENT_TYPE,
        HeaderValue::from_static("text/plain; charset=utf-8"),
    );
    response
}

/// Returns the response for an unknown path.
pub(crate) fn not_found() -> Response {
    plain_text(StatusCode::NOT_FOUND, "404 page not found\n")
}

pub(crate) fn from_error(error: &QueryError) -> Response {
    let mut response = plain_text(error.status(), error.to_string());
    if let Some(seconds) = error.retry_after_seconds() {
        response
            .headers_mut()
            .insert(RETRY_AFTER, HeaderValue::from(seconds));
    }
    response
}

fn with_content_type(form: ResponseFormat, body: Vec<u8>) -> EncodedResponse {
    let mut response = Response::new(body);
    response
        .headers_mut()
        .insert(CONTENT_TYPE, form.content_type());
    response
}

pub(crate) fn with_partial_result_header<B>(
    response: Response<B>,
    missing: &[String],
) -> Response<B> {
    with_headers(
        response,
        metadata_headers(&QueryResponse::new((), missing.to_vec())),
    )
}

pub(crate) fn with_headers<B>(mut response: Response<B>, headers: HeaderMap) -> Response<B> {
    response.headers_mut().extend(headers);
    response
}
