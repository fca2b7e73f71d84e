//! The routes that return a trace by its id, or compare two traces.

use axum::Router;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::response::Response;
use axum::routing::any;
use http::{Extensions, HeaderMap, Method, StatusCode, Uri};
use takt_query::QueryError;

use super::ApiState;
use super::queries::{AdmittedQuery, IncomingQuery, OperationLabel};
use crate::caller::request_context;
use crate::missing_data::TraceWithStatus;
use crate::{request, response};

pub(super) fn router() -> Router<ApiState> {
    Router::new()
        .route("/api/traces/{id}", any(trace_v1))
        .route("/api/v2/traces/{id}", any(trace_v2))
        .route("/api/v2/traces/diff", any(diff))
}

async fn trace_v1(Path(id): Path<String>, query: IncomingQuery) -> Response {
    query
        .run(OperationLabel::Traces, async |call: AdmittedQuery| {
            let request = request::trace::parse(&id, &call.params, call.now())?;
            let found = takt_query::find_trace(&call.context, &call.tenants, &request).await?;
            if !found.is_found() {
                return Ok(response::trace_not_found(&found.trace.partial_reasons));
            }
            if let Some(max) = found.truncated_at {
                return Err(QueryError::TraceTooLarge(max));
            }
            let size = found.trace.proto.len();
            call.encode_response(size, move |form| {
                response::encode_trace_v1(form, found.trace)
            })
            .await
        })
        .await
}

async fn trace_v2(Path(id): Path<String>, query: IncomingQuery) -> Response {
    query
        .run(OperationLabel::Traces, async |call: AdmittedQuery| {
            let request = request::trace::parse(&id, &call.params, call.now())?;
            let view = request::trace::parse_transform(&call.params, call.settings())?;
            let found =
                takt_query::trace_view(&call.context, &call.tenants, &request, view).await?;
            let size = found.trace.proto.len();
            let is_found = found.is_found();
            let write = move |form| response::encode_trace_v2(form, &found.trace);
            let mut encoded = call.encode_response(size, write).await?;
            if is_found {
                encoded.extensions_mut().insert(TraceWithStatus);
            }
            Ok(encoded)
        })
        .await
}

async fn diff(
    State(state): State<ApiState>,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    extensions: Extensions,
    body: Bytes,
) -> Response {
    if method != Method::POST {
        return response::plain_text(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed");
    }
    let mut query =
        IncomingQuery::from_url(request_context(&state.executor, &extensions), headers, &uri);
    let request = request::diff::parse(&body);
    if let Ok(request) = &request {
        let ids = format!("{},{}", request.base.id, request.compare.id);
        query = query.with_logged_parameter("ids", ids);
    }
    query
        .run(OperationLabel::Traces, async |call: AdmittedQuery| {
            let request = request?;
            let found = Box::pin(takt_query::trace_diff(
                &call.context,
                &call.tenants,
                &request,
            ))
            .await?;
            let size = found.message.len();
            let write = move |_| {
                let document = response::from_json_bytes(found.message);
                Ok(response::with_partial_result_header(
                    document,
                    &found.partial_reasons,
                ))
            };
            call.encode_response(size, write).await
        })
        .await
}
