//! The routes that explain latency.

use axum::Router;
use axum::extract::Path;
use axum::response::Response;
use axum::routing::any;

use super::ApiState;
use super::queries::{Op, Query, QueryRequest};
use crate::{request, response};

pub(super) fn router() -> Router<ApiState> {
    Router::new().route("/api/v2/traces/{id}/analysis", any(analysis))
}

async fn analysis(Path(id): Path<String>, query: Query) -> Response {
    query
        .answer(Op::Traces, async |asked: QueryRequest| {
            let request = request::trace::parse(&id, &asked.params, asked.now())?;
            let found = takt_query::analyze_trace(&asked.context, &asked.tenants, &request).await?;
            let Some(document) = found.message else {
                return Ok(response::no_trace(&found.missing));
            };
            let size = document.len();
            let write = move |_| {
                let document = response::json(document);
                Ok(response::with_missing(document, &found.missing))
            };
            asked.write(size, write).await
        })
        .await
}
