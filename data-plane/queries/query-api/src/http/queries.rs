//! The steps that all queries share, before and after their handlers.

use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::extract::{FromRequest as _, FromRequestParts as _, Path, Request};
use axum::response::{IntoResponse as _, Response};
use http::header::{CONTENT_LENGTH, CONTENT_TYPE, TRANSFER_ENCODING};
use http::{HeaderMap, HeaderValue, Method, StatusCode, Uri};
use serde::Serialize;
use takt_endpoints::parameters::IDS;
use takt_endpoints::{Endpoint, ParameterKind};
use takt_http::{BodyError, read_body};
use takt_model::{TenantId, UnixNano};
use takt_query::work::MemoryLease;
use takt_query::{
    Executor, InvalidRequest, QueryError, QueryLimits, QueryResponse, RequestContext, Settings,
    TrackedRead,
};

use super::ApiState;
use super::route::{QueryHandler, QueryResult};
use crate::caller::request_context;
use crate::json::NamedMessage;
use crate::logged_request::{describe_request, tenants_or_log_rejection, trace_ids_in_body};
use crate::openapi::Protobuf;
use crate::params::{Params, decode_path_segment};
use crate::response::{EncodedResponse, ResponseFormat};
use crate::{missing_data, response};

const FORM: &[u8] = b"application/x-www-form-urlencoded";
const MAX_FORM_BYTES: usize = 2 << 20;
const FORM_TIMEOUT: Duration = Duration::from_secs(20);

takt_model::named! {
    /// The `op` label of an endpoint in Tempo's query metrics.
    #[derive(Debug, Clone, Copy)]
    pub(super) enum OperationLabel {
        Traces => "traces",
        Search => "search",
        Metadata => "metadata",
        Metrics => "metrics",
    }
}

/// A query request before its tenants are identified and it is admitted. Its parameters come from the URL and then from
/// the posted form, if any.
pub(super) struct IncomingQuery {
    endpoint: &'static Endpoint,
    state: ApiState,
    context: RequestContext,
    method: Method,
    headers: HeaderMap,
    uri: Uri,
    /// An invalid value is rejected after admission, so that the query log has the request.
    path_value: Result<String, InvalidRequest>,
    form: Option<Body>,
    body: Bytes,
}

impl IncomingQuery {
    /// Reads the parts of a request that `endpoint` declares. Fails with the response for a malformed request.
    pub(super) async fn read(
        endpoint: &'static Endpoint,
        state: ApiState,
        request: Request,
    ) -> Result<Self, Response> {
        let (mut head, body) = request.into_parts();
        let path_value = match endpoint.path_parameter.map(|parameter| parameter.kind) {
            None => Ok(String::new()),
            Some(ParameterKind::FieldName) => {
                tag_from_uri(&head.uri).ok_or_else(response::not_found)?
            }
            Some(_) => match Path::<String>::from_request_parts(&mut head, &state).await {
                Ok(Path(value)) => Ok(value),
                Err(rejection) => return Err(rejection.into_response()),
            },
        };
        let mut query = Self {
            endpoint,
            context: request_context(&state.executor, &head.extensions),
            state,
            method: head.method.clone(),
            headers: head.headers.clone(),
            uri: head.uri.clone(),
            path_value,
            form: None,
            body: Bytes::new(),
        };

        if endpoint.request_body.is_none() {
            query.form = has_form(&head.headers)?.then_some(body);
        } else if head.method == Method::POST {
            let body = Bytes::from_request(Request::from_parts(head, body), &()).await;
            query.body = body.map_err(|rejection| rejection.into_response())?;
        } else {
            return Err(response::plain_text(
                StatusCode::METHOD_NOT_ALLOWED,
                "Method Not Allowed",
            ));
        }
        Ok(query)
    }
}

/// Returns whether the body of a request is a form. Fails if it has any other body.
fn has_form(headers: &HeaderMap) -> Result<bool, Response> {
    let is_form = |it: &HeaderValue| it.as_bytes().starts_with(FORM);
    if headers.get(CONTENT_TYPE).is_some_and(is_form) {
        return Ok(true);
    }
    let is_empty = headers
        .get(CONTENT_LENGTH)
        .is_none_or(|length| length == "0");
    if is_empty && !headers.contains_key(TRANSFER_ENCODING) {
        return Ok(false);
    }
    let words =
        "a POST query must be a form with the content type `application/x-www-form-urlencoded`\n";
    Err(response::plain_text(
        StatusCode::UNSUPPORTED_MEDIA_TYPE,
        words,
    ))
}

/// Reads a posted form, and charges its size to the query's memory `lease`.
async fn read_form(form: Body, lease: &mut MemoryLease) -> Result<String, QueryError> {
    let read = read_body(form, MAX_FORM_BYTES, FORM_TIMEOUT, |bytes| {
        lease.resize(bytes)
    })
    .await;
    let form = read.map_err(|error| match error {
        BodyError::TooLarge => InvalidRequest::message(format!(
            "the form in the request body is larger than {MAX_FORM_BYTES} bytes"
        ))
        .into(),
        BodyError::TimedOut | BodyError::Broken => InvalidRequest::message(
            "the form in the request body was incomplete or took too long to arrive",
        )
        .into(),
        BodyError::NoMemory(failure) => failure,
    })?;
    String::from_utf8(form.into()).map_err(|_| {
        InvalidRequest::message("the form in the request body is not valid UTF-8").into()
    })
}

/// A query that has passed admission control, with its tenants and parameters.
pub(super) struct AdmittedQuery {
    pub(super) state: ApiState,
    pub(super) context: RequestContext,
    pub(super) tenants: Vec<TenantId>,
    pub(super) method: Method,
    pub(super) params: Params,
    /// The value of the endpoint's path parameter, if it has one.
    pub(super) path_value: String,
    /// The request's body, if the endpoint declares one.
    pub(super) body: Bytes,
    pub(super) format: ResponseFormat,
}

/// Estimated size of an encoded response, as a multiple of its protobuf size.
const TEXT_SIZE_FACTOR: usize = 4;

impl AdmittedQuery {
    pub(super) fn settings(&self) -> &Settings {
        self.context.settings()
    }

    pub(super) fn now(&self) -> UnixNano {
        self.context.executor().now()
    }

    pub(super) fn limits(&self) -> QueryLimits {
        self.context.executor().limits(&self.tenants)
    }

    /// Encodes a response by calling `write`. `size` is the size of the message in bytes before this encoding. The
    /// memory for the encoded body stays reserved until the client has received the body.
    pub(super) async fn encode_response<T>(
        &self,
        size: usize,
        write: impl FnOnce(ResponseFormat) -> Result<EncodedResponse, QueryError> + Send + 'static,
    ) -> QueryResult<T> {
        let (context, form) = (&self.context, self.format);
        let running = context.begin_query(&self.tenants);
        let mut lease = running.handle().new_memory_lease();
        lease.resize(size.saturating_mul(TEXT_SIZE_FACTOR))?;
        let written = context
            .workers()
            .run_if_large(running.handle(), size, move || write(form))
            .await?;
        lease.resize(written.body().len())?;
        let response: Response = written.map(|body| {
            Bytes::from_owner(BodyWithMemoryLease {
                body,
                _lease: lease,
            })
            .into()
        });
        Ok(response.into())
    }

    /// Responds with JSON, for a result that has no protobuf form. The result is serialized on the current task, not on
    /// a worker, because the limits of its route keep the result small.
    pub(super) async fn respond_json<T: Serialize>(
        &self,
        response: QueryResponse<T>,
    ) -> QueryResult<T> {
        let body = serde_json::to_vec(&response.message).map_err(response::encoding_error)?;
        self.respond_raw_json(body, response::metadata_headers(&response))
            .await
    }

    /// Responds with JSON, for a result that has no warnings and is never marked as partial.
    pub(super) async fn respond_with<T: Serialize>(&self, result: T) -> QueryResult<T> {
        self.respond_json(QueryResponse::new(result, Vec::new()))
            .await
    }

    pub(super) async fn respond_raw_json<T>(
        &self,
        body: Vec<u8>,
        metadata: HeaderMap,
    ) -> QueryResult<T> {
        let size = body.len();
        let write = move |_| {
            Ok(response::with_headers(
                response::from_json_bytes(body),
                metadata,
            ))
        };
        self.encode_response(size, write).await
    }

    pub(super) async fn respond_message<T: NamedMessage + 'static>(
        &self,
        response: QueryResponse<T>,
    ) -> QueryResult<Protobuf<T>> {
        let size = response.message.encoded_len();
        self.encode_response(size, move |form| response::encode_message(form, &response))
            .await
    }
}

/// A response body with its memory reservation.
struct BodyWithMemoryLease {
    body: Vec<u8>,
    _lease: MemoryLease,
}

impl AsRef<[u8]> for BodyWithMemoryLease {
    fn as_ref(&self) -> &[u8] {
        &self.body
    }
}

impl IncomingQuery {
    /// Runs `handler` with the steps that all query routes share: tenancy, the query log, admission,
    /// the timeout, cancellation, the check for missing data, and metrics.
    pub(super) async fn run(self, op: OperationLabel, handler: QueryHandler) -> Response {
        let Self {
            endpoint,
            method,
            state,
            mut context,
            headers,
            uri,
            path_value,
            form,
            body,
        } = self;
        if matches!(op, OperationLabel::Metrics) && missing_data::is_from_grafana(&headers) {
            context = context.with_failure_on_missing_data(true);
        }
        let ids = trace_ids_in_body(endpoint, &body).unwrap_or_default();
        let describe =
            |params: &Params| describe_request(uri.path(), params).with_parameter(IDS.name, &ids);
        let query_string = uri.query().unwrap_or_default();
        let mut params = Params::parse(query_string);
        let tenants = match tenants_or_log_rejection(&context, &headers, || describe(&params)) {
            Ok(tenants) => tenants,
            Err(failure) => return response::from_error(&failure),
        };
        let mut counted = QueryMetricsGuard {
            executor: context.executor().clone(),
            tenant: tenants[0].clone(),
            op,
            outcome: None,
        };

        // Read the form before admission, so that a slow upload does not count as a running query.
        let mut lease = context.begin_query(&tenants).handle().new_memory_lease();
        let mut prepared = missing_data::apply_header(context.clone(), &headers);
        if let Some(form) = form.filter(|_| prepared.is_ok()) {
            match read_form(form, &mut lease).await {
                Ok(form) => params = Params::parse(&format!("{query_string}&{form}")),
                Err(failure) => prepared = Err(failure),
            }
        }

        let context = prepared.as_ref().unwrap_or(&context);
        let mut read = TrackedRead::begin(context, tenants, describe(&params));
        if let Err(failure) = read.check(prepared).and_then(|_| read.admit()) {
            return counted.finish(Err(failure));
        }
        let call = path_value.map(|path_value| AdmittedQuery {
            method,
            state,
            params,
            path_value,
            body,
            format: ResponseFormat::from_accept_header(&headers),
            tenants: read.tenants().to_vec(),
            context: read.context().clone(),
        });
        let work = Box::pin(async move { handler(call?).await });
        let result = read.run(work).await.and_then(|response| {
            if !missing_data::is_marked_by_grafana(&headers, response.extensions()) {
                missing_data::check_result(read.context(), response.headers())?;
            }
            if response.status().is_server_error() {
                read.fail(&response.status().to_string());
            }
            Ok(response)
        });
        counted.finish(read.finish(result))
    }
}

/// Records a query in the metrics when dropped, so that queries whose client disconnected are counted too.
struct QueryMetricsGuard {
    executor: Executor,
    tenant: TenantId,
    op: OperationLabel,
    /// `None` while the query runs. Then `Some(false)` after a server error (5xx), and `Some(true)` otherwise.
    outcome: Option<bool>,
}

impl QueryMetricsGuard {
    fn finish(&mut self, result: Result<Response, QueryError>) -> Response {
        match result {
            Ok(response) => {
                self.outcome = Some(true);
                response
            }
            Err(failure) => {
                let status = failure.status();
                self.outcome = Some(!status.is_server_error());
                if status == StatusCode::INTERNAL_SERVER_ERROR {
                    tracing::error!(tenant = %self.tenant, op = self.op.name(), error = &failure as &dyn std::error::Error, "query failed");
                }
                response::from_error(&failure)
            }
        }
    }
}

impl Drop for QueryMetricsGuard {
    fn drop(&mut self) {
        let cancelled = self.outcome.is_none();
        self.executor.metrics().count_query(
            &self.tenant,
            self.op.name(),
            cancelled,
            self.outcome.unwrap_or(true),
        );
    }
}

/// Extracts the tag from `…/search/tag/{tag}/values`. The tag may contain slashes, escaped or not.
fn tag_from_uri(uri: &Uri) -> Option<Result<String, InvalidRequest>> {
    let (_, rest) = uri.path().split_once("/search/tag/")?;
    let tag = if rest == "values" {
        ""
    } else {
        rest.strip_suffix("/values")?
    };
    Some(decode_path_segment(tag).ok_or_else(|| {
        InvalidRequest::message("please provide a valid tagName: it is not properly URL-escaped")
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tags_may_hold_slashes_and_escapes() {
        let tag = |path: &str| tag_from_uri(&path.parse().unwrap()).map(Result::unwrap);
        assert_eq!(
            tag("/api/search/tag/service.name/values").as_deref(),
            Some("service.name")
        );
        assert_eq!(
            tag("/p/api/v2/search/tag/span.a%2Fb/values").as_deref(),
            Some("span.a/b")
        );
        assert_eq!(
            tag("/api/v2/search/tag/.a/values/b/values").as_deref(),
            Some(".a/values/b")
        );
        assert_eq!(
            tag("/api/search/tag/x%2Fvalues"),
            None,
            "an escaped slash is part of the name"
        );
        assert_eq!(tag("/api/search/tag//values").as_deref(), Some(""));
    }
}
