//! The query endpoints.

use std::time::Duration;

use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::{FromRequest, OriginalUri, Request};
use axum::response::Response;
use axum::routing::any;
use http::header::{CONTENT_LENGTH, CONTENT_TYPE, TRANSFER_ENCODING};
use http::{HeaderMap, HeaderValue, StatusCode, Uri};
use prost::Message as _;
use serde::Serialize;
use takt_http::{BodyError, read_body};
use takt_model::{TenantId, UnixNano};
use takt_query::work::MemoryLease;
use takt_query::{
    Executor, InvalidRequest, QueryError, QueryLimits, QueryResponse, RequestContext, Settings,
    TrackedRead,
};

use super::ApiState;
use crate::caller::request_context;
use crate::json::NamedMessage;
use crate::logged_request::{describe_request, tenants_or_log_rejection};
use crate::params::{Params, decode_path_segment};
use crate::response::{EncodedResponse, ResponseFormat};
use crate::{missing_data, request, response};

pub(super) fn router() -> Router<ApiState> {
    Router::new()
        .route("/api/search", any(search))
        .route("/api/search/tags", any(tag_names_v1))
        .route("/api/v2/search/tags", any(tag_names_v2))
        .route("/api/search/tag/{*rest}", any(tag_values_v1))
        .route("/api/v2/search/tag/{*rest}", any(tag_values_v2))
        .route("/api/metrics/query_range", any(query_range))
        .route("/api/metrics/query", any(query_instant))
        .route(
            "/api/echo",
            any(|| async { response::plain_text(StatusCode::OK, "echo\n") }),
        )
}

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
    context: RequestContext,
    headers: HeaderMap,
    path: String,
    query_string: String,
    form: Option<Body>,
    /// Parameters that only the query log needs, because the handler takes them from the body.
    logged_parameters: Vec<(&'static str, String)>,
}

impl IncomingQuery {
    pub(super) fn from_url(context: RequestContext, headers: HeaderMap, uri: &Uri) -> Self {
        Self {
            context,
            headers,
            path: uri.path().to_owned(),
            query_string: uri.query().unwrap_or_default().to_owned(),
            form: None,
            logged_parameters: Vec::new(),
        }
    }

    pub(super) fn with_logged_parameter(mut self, name: &'static str, value: String) -> Self {
        self.logged_parameters.push((name, value));
        self
    }
}

impl FromRequest<ApiState> for IncomingQuery {
    type Rejection = Response;

    async fn from_request(request: Request, state: &ApiState) -> Result<Self, Response> {
        let headers = request.headers();
        let context = request_context(&state.executor, request.extensions());
        let mut query = Self::from_url(context, headers.clone(), request.uri());
        let is_form = |it: &HeaderValue| it.as_bytes().starts_with(FORM);
        if headers.get(CONTENT_TYPE).is_some_and(is_form) {
            query.form = Some(request.into_body());
            return Ok(query);
        }
        let is_empty = headers
            .get(CONTENT_LENGTH)
            .is_none_or(|length| length == "0");
        if is_empty && !headers.contains_key(TRANSFER_ENCODING) {
            return Ok(query);
        }
        let words = "a POST query must be a form with the content type `application/x-www-form-urlencoded`\n";
        Err(response::plain_text(
            StatusCode::UNSUPPORTED_MEDIA_TYPE,
            words,
        ))
    }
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
    pub(super) context: RequestContext,
    pub(super) tenants: Vec<TenantId>,
    pub(super) params: Params,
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
    pub(super) async fn encode_response(
        &self,
        size: usize,
        write: impl FnOnce(ResponseFormat) -> Result<EncodedResponse, QueryError> + Send + 'static,
    ) -> Result<Response, QueryError> {
        let (context, form) = (&self.context, self.format);
        let running = context.begin_query(&self.tenants);
        let mut lease = running.handle().new_memory_lease();
        lease.resize(size.saturating_mul(TEXT_SIZE_FACTOR))?;
        let written = context
            .workers()
            .run_if_large(running.handle(), size, move || write(form))
            .await?;
        lease.resize(written.body().len())?;
        Ok(written.map(|body| {
            Bytes::from_owner(BodyWithMemoryLease {
                body,
                _lease: lease,
            })
            .into()
        }))
    }

    /// Responds with JSON, for a result that has no protobuf form. The result is serialized on the current task, not on
    /// a worker, because the limits of its route keep the result small.
    pub(super) async fn respond_json(
        &self,
        response: QueryResponse<impl Serialize>,
    ) -> Result<Response, QueryError> {
        let body = serde_json::to_vec(&response.message).map_err(response::encoding_error)?;
        self.respond_raw_json(body, response::metadata_headers(&response))
            .await
    }

    pub(super) async fn respond_raw_json(
        &self,
        body: Vec<u8>,
        metadata: HeaderMap,
    ) -> Result<Response, QueryError> {
        let size = body.len();
        let write = move |_| {
            Ok(response::with_headers(
                response::from_json_bytes(body),
                metadata,
            ))
        };
        self.encode_response(size, write).await
    }

    async fn respond_message<T: NamedMessage + 'static>(
        &self,
        response: QueryResponse<T>,
    ) -> Result<Response, QueryError> {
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
    /// Runs `work` with the steps that all query routes share: tenancy, the query log, admission,
    /// the timeout, cancellation, the check for missing data, and metrics.
    pub(super) async fn run<F>(
        self,
        op: OperationLabel,
        work: impl FnOnce(AdmittedQuery) -> F,
    ) -> Response
    where
        F: Future<Output = Result<Response, QueryError>>,
    {
        let Self {
            mut context,
            headers,
            path,
            query_string,
            form,
            logged_parameters,
        } = self;
        if matches!(op, OperationLabel::Metrics) && missing_data::is_from_grafana(&headers) {
            context = context.with_failure_on_missing_data(true);
        }
        let describe = |params: &Params| {
            let extra = logged_parameters.iter();
            extra.fold(describe_request(&path, params), |request, (name, value)| {
                request.with_parameter(name, value)
            })
        };
        let mut params = Params::parse(&query_string);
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
        let call = AdmittedQuery {
            params,
            format: ResponseFormat::from_accept_header(&headers),
            tenants: read.tenants().to_vec(),
            context: read.context().clone(),
        };
        let result = read.run(Box::pin(work(call))).await.and_then(|response| {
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

async fn search(query: IncomingQuery) -> Response {
    query
        .run(OperationLabel::Search, async |call: AdmittedQuery| {
            let longest = call.limits().max_search_duration;
            let request =
                request::search::parse(&call.params, call.settings(), call.now(), longest)?;
            let found = takt_query::search(&call.context, &call.tenants, &request).await?;
            call.respond_message(found).await
        })
        .await
}

async fn tag_names_v1(query: IncomingQuery) -> Response {
    query
        .run(OperationLabel::Metadata, async |call: AdmittedQuery| {
            let request =
                request::tags::parse_names_request(&call.params, call.settings(), call.now())?;
            let found = takt_query::tag_names(&call.context, &call.tenants, &request).await?;
            call.respond_message(found.into_v1_response()).await
        })
        .await
}

async fn tag_names_v2(query: IncomingQuery) -> Response {
    query
        .run(OperationLabel::Metadata, async |call: AdmittedQuery| {
            let request =
                request::tags::parse_names_request(&call.params, call.settings(), call.now())?;
            let found = takt_query::tag_names(&call.context, &call.tenants, &request).await?;
            call.respond_message(found.into_v2_response()).await
        })
        .await
}

async fn tag_values_v1(OriginalUri(uri): OriginalUri, query: IncomingQuery) -> Response {
    let Some(tag) = tag_from_uri(&uri) else {
        return response::not_found();
    };
    query
        .run(OperationLabel::Metadata, async |call: AdmittedQuery| {
            let request = request::tags::parse_values_request(
                &tag?,
                &call.params,
                call.settings(),
                call.now(),
            )?;
            let found = takt_query::tag_values_v1(&call.context, &call.tenants, &request).await?;
            call.respond_message(found).await
        })
        .await
}

async fn tag_values_v2(OriginalUri(uri): OriginalUri, query: IncomingQuery) -> Response {
    let Some(tag) = tag_from_uri(&uri) else {
        return response::not_found();
    };
    query
        .run(OperationLabel::Metadata, async |call: AdmittedQuery| {
            let request = request::tags::parse_values_request(
                &tag?,
                &call.params,
                call.settings(),
                call.now(),
            )?;
            let found = takt_query::tag_values_v2(&call.context, &call.tenants, &request).await?;
            let size = found.message.encoded_len();
            call.encode_response(size, move |form| response::encode_tag_values(form, &found))
                .await
        })
        .await
}

async fn query_range(query: IncomingQuery) -> Response {
    query
        .run(OperationLabel::Metrics, async |call: AdmittedQuery| {
            let longest = call.limits().max_metrics_duration;
            let request =
                request::metrics::parse_range(&call.params, call.settings(), call.now(), longest)?;
            let found = takt_query::query_range(&call.context, &call.tenants, request).await?;
            let size = found.encoded_len();
            let scope = call.context.cell_scope();
            let encode = move |form| response::encode_series(form, scope, &found);
            call.encode_response(size, encode).await
        })
        .await
}

async fn query_instant(query: IncomingQuery) -> Response {
    query
        .run(OperationLabel::Metrics, async |call: AdmittedQuery| {
            let longest = call.limits().max_metrics_duration;
            let request = request::metrics::parse_instant(
                &call.params,
                call.settings(),
                call.now(),
                longest,
            )?;
            let found = takt_query::query_instant(&call.context, &call.tenants, request).await?;
            let size = found.encoded_len();
            let scope = call.context.cell_scope();
            let encode = move |form| response::encode_series(form, scope, &found);
            call.encode_response(size, encode).await
        })
        .await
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
