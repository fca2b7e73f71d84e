//! Handlers that read the query log, and list and cancel running queries (ADR 141). The queries are
//! in the data plane, so a [`QueryLogReader`] fetches them. Nothing is written to the control log.

use std::fmt::Debug;
use std::sync::Arc;

use takt_control_wire::takt::admin::v1 as wire;
use takt_kit::{ApiError, ErrorCode};
use takt_model::TenantId;
use tonic::Status;
use uuid::Uuid;

use crate::auth::AuthGuard;
use crate::call::{AdminCallContext, HandlerRegistry};
use crate::errors::{invalid_argument, invalid_field, traces_unavailable_error};
use crate::page::page_size;
use crate::request::parse_tenant;
use crate::traffic::hide_node_names;

const DEFAULT_PAGE_SIZE: u32 = 100;

/// Access to the queries of all processes.
#[tonic::async_trait]
pub trait QueryLogReader: Debug + Send + Sync {
    /// Returns up to `page_size` entries that match the filters of `request`.
    async fn list(
        &self,
        tenant: TenantId,
        request: wire::ListQueriesRequest,
        page_size: usize,
    ) -> Result<wire::ListQueriesResponse, QueryLogError>;

    /// Returns the running queries of `tenant`, or of all tenants. Each query is listed under the
    /// first of its tenants that is visible, and omitted if none is.
    async fn list_running(
        &self,
        tenant: Option<&TenantId>,
        is_visible: &(dyn for<'a> Fn(&'a TenantId) -> bool + Sync),
    ) -> wire::ListRunningQueriesResponse;

    /// Cancels a query, and records `auditor` as the reason.
    async fn cancel(
        &self,
        tenant: TenantId,
        id: Uuid,
        auditor: String,
    ) -> Result<wire::QueryRecord, QueryLogError>;
}

/// The reason why a [`QueryLogReader`] failed.
#[derive(Debug)]
pub enum QueryLogError {
    InvalidPageToken,
    /// The object store failed. The reader has logged the details, which name buckets and hosts.
    StoreUnavailable,
    NotRunning,
    /// The query may run in a process that did not respond.
    ProcessMissing,
}

impl From<QueryLogError> for Status {
    fn from(error: QueryLogError) -> Self {
        let error = match error {
            QueryLogError::InvalidPageToken => {
                let text = "the page token is not valid for this list";
                return invalid_argument("PAGE_TOKEN_INVALID", text);
            }
            QueryLogError::StoreUnavailable => ApiError::new(
                ErrorCode::Unavailable,
                "QUERY_LOG_UNAVAILABLE",
                "cannot read the query log from the object store; the server's log has the cause",
            ),
            QueryLogError::NotRunning => ApiError::new(
                ErrorCode::NotFound,
                "QUERY_NOT_RUNNING",
                "the tenant has no running query with this ID; it may have ended",
            ),
            QueryLogError::ProcessMissing => ApiError::new(
                ErrorCode::Unavailable,
                "QUERY_LOG_UNAVAILABLE",
                "the query was not found, but at least one process did not respond; retry",
            ),
        };
        error.to_grpc_status()
    }
}

pub(crate) fn register_handlers(methods: &mut HandlerRegistry, guard: &AuthGuard) {
    let for_log = guard.clone();
    methods.add_unary(move |call, request| list_queries(call, for_log.clone(), request));
    let for_running = guard.clone();
    methods.add_unary(move |call, request| list_running(call, for_running.clone(), request));
    methods.add_unary(cancel_query);
}

fn reader(call: &AdminCallContext) -> Result<&Arc<dyn QueryLogReader>, Status> {
    let reader = call.shared.queries.as_ref();
    reader.ok_or_else(traces_unavailable_error)
}

async fn list_queries(
    call: AdminCallContext,
    guard: AuthGuard,
    request: wire::ListQueriesRequest,
) -> Result<wire::ListQueriesResponse, Status> {
    let tenant = parse_tenant(&request.tenant)?;
    check_filters(&request)?;
    let size = match request.page_size {
        0 => page_size(DEFAULT_PAGE_SIZE),
        requested => page_size(requested),
    };

    let mut response = reader(&call)?.list(tenant, request, size).await?;
    hide_node_names(&call, &guard, &mut response.missing_nodes)?;
    Ok(response)
}

fn check_filters(request: &wire::ListQueriesRequest) -> Result<(), Status> {
    match wire::QueryOutcome::try_from(request.outcome) {
        Ok(wire::QueryOutcome::Running) => {
            let text = "the log has only queries that have ended; use `ListRunningQueries`";
            return Err(invalid_field("outcome", "QUERY_FILTER_INVALID", text));
        }
        Err(_) => {
            let text = format!("the outcome {} is unknown", request.outcome);
            return Err(invalid_field("outcome", "QUERY_FILTER_INVALID", text));
        }
        Ok(_) => {}
    }
    match request.from.zip(request.to) {
        Some((from, to)) if from >= to => {
            let text = "`to` must be after `from`";
            Err(invalid_field("to", "QUERY_FILTER_INVALID", text))
        }
        _ => Ok(()),
    }
}

async fn list_running(
    call: AdminCallContext,
    guard: AuthGuard,
    request: wire::ListRunningQueriesRequest,
) -> Result<wire::ListRunningQueriesResponse, Status> {
    let named = match request.tenant.as_str() {
        "" => None,
        text => Some(parse_tenant(text)?),
    };
    let is_visible = |tenant: &TenantId| match &named {
        Some(named) => named == tenant,
        None => call.visible_tenants.contains(tenant),
    };

    let queries = reader(&call)?;
    let mut response = queries.list_running(named.as_ref(), &is_visible).await;
    hide_node_names(&call, &guard, &mut response.missing_nodes)?;
    Ok(response)
}

async fn cancel_query(
    call: AdminCallContext,
    request: wire::CancelQueryRequest,
) -> Result<wire::CancelQueryResponse, Status> {
    let tenant = parse_tenant(&request.tenant)?;
    let id = Uuid::parse_str(&request.id).map_err(|_| {
        let text = format!(
            "`{:.64}` is not a query ID; `takt ctl query list-running` shows the IDs",
            request.id
        );
        invalid_field("id", "QUERY_ID_INVALID", text)
    })?;

    let auditor = call.read_caller().name;
    let query = Some(reader(&call)?.cancel(tenant, id, auditor).await?);
    Ok(wire::CancelQueryResponse { query })
}
