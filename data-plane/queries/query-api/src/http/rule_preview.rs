//! The route that shows what attribute rules would change in stored spans.

use axum::Router;
use axum::response::Response;
use axum::routing::get;
use takt_analysis::RulePreviewRequest;
use takt_model::attribute_rules::{AttributeRule, AttributeRules, SensitiveValue};
use takt_query::InvalidRequest;
use takt_query::request::{SearchCriteria, TraceSearchRequest};

use super::ApiState;
use super::queries::{AdmittedQuery, IncomingQuery, OperationLabel};
use crate::request::{query_text, search, time};

const DEFAULT_TRACES: u32 = 100;
const MAX_TRACES: u32 = 1000;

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
    let rules = match params.get("rules") {
        Some(text) => text.parse(),
        None => AttributeRules::new(&SensitiveValue::ALL.map(AttributeRule::ready_made)),
    };
    let rules = rules.and_then(|rules| rules.check_field_keys().map(|()| rules));

    let query = query_text(params, call.settings().max_query_expression_size_bytes)?;
    let max_duration = call.limits().max_search_duration;
    Ok(RulePreviewRequest {
        rules: rules.map_err(|why| InvalidRequest::parameter("rules", why))?,
        search: TraceSearchRequest {
            criteria: SearchCriteria::TraceQl(query.unwrap_or("{ }").to_owned()),
            window: time::parse_search_window(params, call.now(), max_duration)?,
            limit: search::parse_limit(params, DEFAULT_TRACES, MAX_TRACES)?,
            spans_per_set: 1,
            page: None,
        },
    })
}
