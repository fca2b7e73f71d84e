//! The route that ranks the attribute values of a selection of spans.

use takt_analysis::AttributeDifferences;
use takt_endpoints::table;

use super::queries::{AdmittedQuery, OperationLabel};
use super::route::{QueryResult, QueryRoute};
use crate::request;

pub(super) fn routes() -> Vec<QueryRoute> {
    vec![QueryRoute::new(
        &table::DIFFERENCES,
        OperationLabel::Metrics,
        differences,
    )]
}

async fn differences(call: AdmittedQuery) -> QueryResult<AttributeDifferences> {
    let (context, tenants) = (&call.context, &call.tenants);
    let max_duration = call.limits().max_metrics_duration;
    let request =
        request::differences::parse(&call.params, call.settings(), call.now(), max_duration)?;
    let found = Box::pin(takt_analysis::find_differences(context, tenants, &request)).await?;
    call.respond_json(found).await
}
