//! The routes that report on services: their statistics, incidents, errors and database statements.

use http::Method;
use takt_analysis::{
    ErrorReport, IncidentReport, ServiceReport, ServicesRequest, StatementReport, TimelineRequest,
};
use takt_endpoints::parameters::{COMPARE, ENVIRONMENT, NAMESPACE, POINTS, SERVICE};
use takt_endpoints::table;
use takt_query::InvalidRequest;
use takt_query::scan::ServiceSelection;

use super::queries::{AdmittedQuery, OperationLabel};
use super::route::{QueryResult, QueryRoute};
use crate::request;
use crate::results::AcceptedIncident;

/// Maximum number of points in a series.
const MAX_POINTS: u32 = 240;

pub(super) fn routes() -> Vec<QueryRoute> {
    vec![
        QueryRoute::new(&table::SERVICES, OperationLabel::Metrics, get_services),
        QueryRoute::new(&table::INCIDENTS, OperationLabel::Metrics, get_incidents),
        QueryRoute::new(&table::INCIDENT, OperationLabel::Metadata, get_incident),
        QueryRoute::new(
            &table::ACCEPT_INCIDENT,
            OperationLabel::Metadata,
            accept_incident,
        ),
        QueryRoute::new(&table::ERRORS, OperationLabel::Metrics, get_errors),
        QueryRoute::new(&table::STATEMENTS, OperationLabel::Search, get_statements),
    ]
}

async fn get_services(call: AdmittedQuery) -> QueryResult<ServiceReport> {
    let request = parse_services_request(&call)?;
    let report = takt_analysis::service_report(&call.context, &call.tenants, &request);
    call.respond_json(Box::pin(report).await?).await
}

async fn get_incidents(call: AdmittedQuery) -> QueryResult<IncidentReport> {
    let request = parse_timeline_request(&call)?;
    let report = call
        .state
        .incidents
        .report(&call.context, &call.tenants, &request);
    call.respond_json(Box::pin(report).await?).await
}

async fn get_incident(call: AdmittedQuery) -> QueryResult<IncidentReport> {
    let report = call
        .state
        .incidents
        .get(&call.context, &call.tenants, &call.path_value);
    call.respond_with(Box::pin(report).await?).await
}

async fn accept_incident(call: AdmittedQuery) -> QueryResult<AcceptedIncident> {
    let incidents = &call.state.incidents;
    let id = call.path_value.clone();
    let accepted = if call.method == Method::DELETE {
        Box::pin(incidents.undo_acceptance(&call.context, &call.tenants, &id)).await?;
        None
    } else {
        Some(Box::pin(incidents.accept(&call.context, &call.tenants, &id)).await?)
    };
    call.respond_with(AcceptedIncident { accepted, id }).await
}

async fn get_errors(call: AdmittedQuery) -> QueryResult<ErrorReport> {
    let request = parse_timeline_request(&call)?;
    let report = takt_analysis::error_report(&call.context, &call.tenants, &request);
    call.respond_json(Box::pin(report).await?).await
}

async fn get_statements(call: AdmittedQuery) -> QueryResult<StatementReport> {
    let request = parse_timeline_request(&call)?;
    let report = takt_analysis::statement_report(&call.context, &call.tenants, &request);
    call.respond_json(Box::pin(report).await?).await
}

fn parse_services_request(call: &AdmittedQuery) -> Result<ServicesRequest, InvalidRequest> {
    let params = &call.params;
    let points = params
        .get_u32_in_range(POINTS, 0..=MAX_POINTS)?
        .unwrap_or(0);
    let compare = params
        .get_bool(COMPARE)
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
            service: params.get(SERVICE).map(str::to_owned),
            // An empty value counts here, because it selects the services without a namespace.
            namespace: params
                .iter()
                .find(|(name, _)| *name == NAMESPACE.name)
                .map(|(_, value)| value.to_owned()),
            environment: params.get(ENVIRONMENT).map(str::to_owned),
        },
        filter: filter.map(str::to_owned),
    })
}
