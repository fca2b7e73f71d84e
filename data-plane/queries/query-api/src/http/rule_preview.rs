//! The route that shows what attribute rules would change in stored spans.

use axum::Router;
use axum::response::Response;
use axum::routing::get;
use takt_analysis::RulePreviewRequest;
use takt_query::InvalidRequest;

use super::ApiState;
use super::queries::{AdmittedQuery, IncomingQuery, OperationLabel};
use crate::request::{query_text, search, time};

pub(super) fn router() -> Router<ApiState> {
    Router::new().route("/api/attribute-rules/preview", get(preview).post(preview))
}

async fn preview(query: IncomingQuery) -> Response {
    query
        .run(OperationLabel::Search, async |call: AdmittedQuery| {
            let request = parse_request(&call)?;
            let preview = takt_analysis::preview_rules(&call.context, &call.tenants, &request);
            let preview = Box::pin(preview).await?;
            call.respond_json(preview).await
        })
        .await
}

fn parse_request(call: &AdmittedQuery) -> Result<RulePreviewRequest, InvalidRequest> {
    let params = &call.params;
    let query = query_text(params, call.settings().max_query_expression_size_bytes)?;
    let window = time::parse_search_window(params, call.now(), call.limits().max_search_duration)?;
    let limit = search::parse_limit(
        params,
        RulePreviewRequest::DEFAULT_TRACES,
        RulePreviewRequest::MAX_TRACES,
    )?;
    RulePreviewRequest::new(params.get("rules"), query, window, limit)
}
