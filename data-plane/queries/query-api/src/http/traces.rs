//! The routes that return a trace by its id, or compare two traces.

use serde_json::Value;
use takt_endpoints::table;
use takt_query::QueryError;
use takt_trace_view::diff::DiffDocument;

use super::queries::{AdmittedQuery, OperationLabel};
use super::route::{QueryResult, QueryRoute};
use crate::missing_data::TraceWithStatus;
use crate::{request, response};

pub(super) fn routes() -> Vec<QueryRoute> {
    vec![
        QueryRoute::new(&table::TRACE_V1, OperationLabel::Traces, trace_v1),
        QueryRoute::new(&table::TRACE_V2, OperationLabel::Traces, trace_v2),
        QueryRoute::new(&table::TRACE_DIFF, OperationLabel::Traces, diff),
    ]
}

async fn trace_v1(call: AdmittedQuery) -> QueryResult<Value> {
    let request = request::trace::parse(&call.path_value, &call.params, call.now())?;
    let found = takt_query::find_trace(&call.context, &call.tenants, &request).await?;
    if !found.is_found() {
        return Ok(response::trace_not_found(&found.trace.partial_reasons).into());
    }
    if let Some(max) = found.truncated_at {
        return Err(QueryError::TraceTooLarge(max));
    }
    let size = found.trace.proto.len();
    call.encode_response(size, move |form| {
        response::encode_trace_v1(form, found.trace)
    })
    .await
}

async fn trace_v2(call: AdmittedQuery) -> QueryResult<Value> {
    let request = request::trace::parse(&call.path_value, &call.params, call.now())?;
    let view = request::trace::parse_transform(&call.params, call.settings())?;
    let found = takt_query::trace_view(&call.context, &call.tenants, &request, view).await?;
    let size = found.trace.proto.len();
    let is_found = found.is_found();
    let write = move |form| response::encode_trace_v2(form, &found.trace);
    let mut encoded = call.encode_response(size, write).await?;
    if is_found {
        encoded.response.extensions_mut().insert(TraceWithStatus);
    }
    Ok(encoded)
}

async fn diff(call: AdmittedQuery) -> QueryResult<DiffDocument> {
    let request = request::diff::parse(&call.body)?;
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
}
