//! The route that ranks the attribute values of a selection of spans.

use axum::Router;
use axum::response::Response;
use axum::routing::get;

use super::ApiState;
use super::queries::{Op, Query, QueryRequest};
use crate::{request, response};

pub(super) fn router() -> Router<ApiState> {
    Router::new().route("/api/differences", get(differences).post(differences))
}

async fn differences(query: Query) -> Response {
    query
        .answer(Op::Metrics, async |asked: QueryRequest| {
            let (context, tenants) = (&asked.context, &asked.tenants);
            let max_duration = context.executor().limits(tenants).max_metrics_duration;
            let request = request::differences::parse(
                &asked.params,
                asked.settings(),
                asked.now(),
                max_duration,
            )?;
            let found = Box::pin(takt_query::find_differences(context, tenants, &request)).await?;
            let json = serde_json::to_vec(&found.message).map_err(response::unwritable)?;
            let mut response = asked
                .write(json.len(), move |_| Ok(response::json(json)))
                .await?;
            response.headers_mut().extend(response::remarks(&found));
            Ok(response)
        })
        .await
}
