//! The routes that report on services: their statistics, incidents, errors and database statements.

use axum::Router;
use axum::extract::{Path, State};
use axum::response::Response;
use axum::routing::{any, get, post};
use serde_json::json;
use takt_analysis::{ServicesRequest, TimelineRequest};
use takt_query::scan::ServiceSelection;
use takt_query::{InvalidRequest, QueryResponse};

use super::ApiState;
use super::queries::{AdmittedQuery, IncomingQuery, OperationLabel};
use crate::request;

/// Maximum number of points in a series.
const MAX_POINTS: u32 = 240;

pub(super) fn router() -> Router<ApiState> {
    Router::new()
        .route("/api/services", any(get_services))
        .route("/api/incidents", any(get_incidents))
        .route("/api/incidents/{id}", get(get_incident))
        .route("/api/incidents/accept/{id}", post(accept_incident))
        .route("/api/errors", any(get_errors))
        .route("/api/statements", any(get_statements))
}

async fn get_services(query: IncomingQuery) -> Response {
    query
        .run(OperationLabel::Metrics, async |call: AdmittedQuery| {
            let request = parse_services_request(&call)?;
            let report = takt_analysis::service_report(&call.context, &call.tenants, &request);
            call.respond_json(Box::pin(report).await?).await
        })
        .await
}

async fn get_incidents(State(state): State<ApiState>, query: IncomingQuery) -> Response {
    query
        .run(OperationLabel::Metrics, async |call: AdmittedQuery| {
            let request = parse_timeline_request(&call)?;
            let report = state
                .incidents
                .report(&call.context, &call.tenants, &request);
            call.respond_json(Box::pin(report).await?).await
        })
        .await
}

async fn get_incident(
    State(state): State<ApiState>,
    Path(id): Path<String>,
    query: IncomingQuery,
) -> Response {
    query
        .run(OperationLabel::Metadata, async |call: AdmittedQuery| {
            let report = state.incidents.get(&call.context, &call.tenants, &id);
            let response = QueryResponse::new(Box::pin(report).await?, Vec::new());
            call.respond_json(response).await
        })
        .await
}

async fn accept_incident(
    State(state): State<ApiState>,
    Path(id): Path<String>,
    query: IncomingQuery,
) -> Response {
    query
        .run(OperationLabel::Metadata, async |call: AdmittedQuery| {
            let accepted = state.incidents.accept(&call.context, &call.tenants, &id);
            let message = json!({ "id": id, "accepted": Box::pin(accepted).await? });
            let response = QueryResponse::new(message, Vec::new());
            call.respond_json(response).await
        })
        .await
}

async fn get_errors(query: IncomingQuery) -> Response {
    query
        .run(OperationLabel::Metrics, async |call: AdmittedQuery| {
            let request = parse_timeline_request(&call)?;
            let report = takt_analysis::error_report(&call.context, &call.tenants, &request);
            call.respond_json(Box::pin(report).await?).await
        })
        .await
}

async fn get_statements(query: IncomingQuery) -> Response {
    query
        .run(OperationLabel::Search, async |call: AdmittedQuery| {
            let request = parse_timeline_request(&call)?;
            let report = takt_analysis::statement_report(&call.context, &call.tenants, &request);
            call.respond_json(Box::pin(report).await?).await
        })
        .await
}

fn parse_services_request(call: &AdmittedQuery) -> Result<ServicesRequest, InvalidRequest> {
    let params = &call.params;
    let points = params
        .get_u32_in_range("points", 0..=MAX_POINTS)?
        .unwrap_or(0);
    let compare = params
        .get_bool("compare")
        .map_err(|text| {
            InvalidRequest::parameter("compare", format!("`{text}` is not `true` or `false`"))
        })?
        .unwrap_or(true);
    let TimelineRequest {
        window,
        selection,
        filter,
    } = parse_timeline_request(call)?;
    Ok(ServicesRequest {
        window,
        selection,
        filter,
        points,
        compare,
    })
}

fn parse_timeline_request(call: &AdmittedQuery) -> Result<TimelineRequest, InvalidRequest> {
    let (params, limits) = (&call.params, call.limits());
    let filter = request::query_text(params, call.settings().max_query_expression_size_bytes)?;
    Ok(TimelineRequest {
        window: request::metrics::parse_window(params, call.now(), limits.max_metrics_duration)?,
        selection: ServiceSelection {
            service: params.get("service").map(str::to_owned),
            // An empty value counts here, because it selects the services without a namespace.
            namespace: params
                .iter()
                .find(|(name, _)| *name == "namespace")
                .map(|(_, value)| value.to_owned()),
            environment: params.get("environment").map(str::to_owned),
        },
        filter: filter.map(str::to_owned),
    })
}
