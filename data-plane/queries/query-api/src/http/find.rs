//! The route that searches for a value, both as a trace ID and as the value of any attribute.

use takt_endpoints::parameters::{PAGE, VALUE};
use takt_endpoints::table;
use takt_query::{FindRequest, FindResponse, InvalidRequest};

use super::queries::{AdmittedQuery, OperationLabel};
use super::route::{QueryResult, QueryRoute};
use crate::request::{search, time};

pub(super) fn routes() -> Vec<QueryRoute> {
    vec![QueryRoute::new(&table::FIND, OperationLabel::Search, find)]
}

async fn find(call: AdmittedQuery) -> QueryResult<FindResponse> {
    let request = parse_find_request(&call)?;
    let found = takt_query::find_value(&call.context, &call.tenants, &request).await?;
    call.respond_json(found).await
}

fn parse_find_request(call: &AdmittedQuery) -> Result<FindRequest, InvalidRequest> {
    let (params, settings) = (&call.params, call.settings());
    // Pasted text often has spaces or a line break around it.
    let value = params.get(VALUE).unwrap_or_default().trim();
    if value.is_empty() {
        let reason = "give the trace ID or attribute value to find";
        return Err(InvalidRequest::parameter("value", reason));
    }
    let max_bytes = settings.max_query_expression_size_bytes;
    if value.len() > max_bytes {
        let reason = format!("it has {} bytes, and the limit is {max_bytes}", value.len());
        return Err(InvalidRequest::parameter("value", reason));
    }
    let limits = call.limits();
    let bounds = &settings.search;
    Ok(FindRequest {
        value: value.to_owned(),
        window: time::parse_search_window(params, call.now(), limits.max_search_duration)?,
        limit: search::parse_limit(params, bounds.default_result_limit, bounds.max_result_limit)?,
        page: params.get(PAGE).map(str::to_owned),
    })
}
