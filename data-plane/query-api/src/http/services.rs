//! The route of the service report.

use axum::Router;
use axum::response::Response;
use axum::routing::any;
use takt_query::{Invalid, ServicesRequest};

use super::ApiState;
use super::queries::{Op, Query, QueryRequest};
use crate::{request, response};

/// Maximum number of points in a series.
const MAX_POINTS: u32 = 240;

pub(super) fn router() -> Router<ApiState> {
    Router::new().route("/api/services", any(services))
}

async fn services(query: Query) -> Response {
    query
        .answer(Op::Metrics, async |asked: QueryRequest| {
            let request = parse(&asked)?;
            let report = takt_query::service_report(&asked.context, &asked.tenants, &request);
            let report = Box::pin(report).await?;
            let json = serde_json::to_vec(&report.message).map_err(response::unwritable)?;
            let mut response = asked
                .write(json.len(), |_| Ok(response::json(json)))
                .await?;
            response.headers_mut().extend(response::remarks(&report));
            Ok(response)
        })
        .await
}

fn parse(asked: &QueryRequest) -> Result<ServicesRequest, Invalid> {
    let (params, limits) = (
        &asked.params,
        asked.context.executor().limits(&asked.tenants),
    );
    let points = params.count("points")?.unwrap_or(0);
    if points > MAX_POINTS {
        let why = format!("`{points}` is more than {MAX_POINTS}");
        return Err(Invalid::parameter("points", why));
    }
    let compare = match params.get("compare") {
        None | Some("true") => true,
        Some("false") => false,
        Some(other) => {
            let why = format!("`{other}` is not `true` or `false`");
            return Err(Invalid::parameter("compare", why));
        }
    };
    let filter = request::expression(params, asked.settings().max_query_expression_size_bytes)?;
    Ok(ServicesRequest {
        window: request::metrics::window(params, asked.now(), limits.max_metrics_duration)?,
        service: params.get("service").map(str::to_owned),
        filter: filter.map(str::to_owned),
        points,
        compare,
    })
}
