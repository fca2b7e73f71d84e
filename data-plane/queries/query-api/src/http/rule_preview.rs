//! The route that shows what attribute rules would change in stored spans.

use takt_analysis::{RulePreview, RulePreviewRequest};
use takt_endpoints::parameters::RULES;
use takt_endpoints::table;
use takt_query::InvalidRequest;

use super::queries::{AdmittedQuery, OperationLabel};
use super::route::{QueryResult, QueryRoute};
use crate::request::{query_text, search, time};

pub(super) fn routes() -> Vec<QueryRoute> {
    vec![QueryRoute::new(
        &table::RULE_PREVIEW,
        OperationLabel::Search,
        preview,
    )]
}

async fn preview(call: AdmittedQuery) -> QueryResult<RulePreview> {
    let request = parse_request(&call)?;
    let preview = takt_analysis::preview_rules(&call.context, &call.tenants, &request);
    let preview = Box::pin(preview).await?;
    call.respond_json(preview).await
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
    RulePreviewRequest::new(params.get(RULES), query, window, limit)
}
