//! Forwards a query to other cells (Takt installations) while this cell runs its own part.
//!
//! Their responses are merged into the local result. If a cell fails, the result is marked as partial. The query fails only if
//! it has no local part and every cell fails.
//!
//! A query with the hint `dropped=true` skips the other cells, and is partial. For `compare()`, a
//! cell returns only its most frequent values, so the counts of rarer values can be too low.

pub(crate) mod merge;

use std::sync::Arc;

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::{BoxFuture, join_all, try_join_all};
use http::StatusCode;
use serde::de::DeserializeOwned;
use takt_cells::{CellClient, TenantsByCell};
use takt_http::{BodyError, read_body};
use takt_kit::{ApiError, ErrorCode};
use takt_model::{RequestCategory, TenantId};

use crate::base::error::QueryError;
use crate::base::request::parameters::Parameters;
use crate::base::response::{
    FINE_BUCKETS_HEADER, LIMIT_ONLY_HEADER, NEXT_PAGE_HEADER, PARTIAL_HEADER, QueryResponse,
    WARNING_HEADER,
};
use crate::executor::context::{CellScope, RequestContext};

/// The `Accept` header for other cells. Tempo's metrics endpoints ignore it and always return JSON.
const ACCEPTED: &str = "application/protobuf";

/// A response of Tempo's API that can be parsed from an HTTP body.
pub(crate) trait CellResponse: Sized + Send + 'static {
    fn parse_body(body: Bytes, is_json: bool) -> Result<Self, String>;

    fn read_headers(&mut self, _headers: &http::HeaderMap) {}

    /// Returns the value that stands for status 404, or `None` if 404 is an error.
    fn for_not_found() -> Option<Self> {
        None
    }
}

impl<M: prost::Message + Default + DeserializeOwned + 'static> CellResponse for M {
    fn parse_body(body: Bytes, is_json: bool) -> Result<Self, String> {
        match is_json {
            true => serde_json::from_slice(&body).map_err(|error| error.to_string()),
            false => Self::decode(body).map_err(|error| error.to_string()),
        }
    }
}

/// The response of another cell to a metrics query.
#[derive(Debug)]
pub(crate) struct CellSeries<M> {
    pub(crate) response: M,
    /// Whether the cell says that it has fine buckets. Tempo and release 0.3.0 do not.
    pub(crate) has_fine_buckets: bool,
}

impl<M: CellResponse> CellResponse for CellSeries<M> {
    fn parse_body(body: Bytes, is_json: bool) -> Result<Self, String> {
        Ok(Self {
            response: M::parse_body(body, is_json)?,
            has_fine_buckets: false,
        })
    }

    fn read_headers(&mut self, headers: &http::HeaderMap) {
        self.has_fine_buckets = headers.contains_key(FINE_BUCKETS_HEADER);
    }
}

/// The protobuf-encoded spans of one trace, as returned by another cell.
#[derive(Debug)]
pub(crate) struct RemoteCellSpans(pub(crate) Bytes);

impl CellResponse for RemoteCellSpans {
    fn parse_body(body: Bytes, is_json: bool) -> Result<Self, String> {
        match is_json {
            true => Err("the response is JSON, but protobuf was requested".to_owned()),
            false => Ok(Self(body)),
        }
    }

    fn for_not_found() -> Option<Self> {
        Some(Self(Bytes::new()))
    }
}

/// The outstanding requests of one query to other cells (Takt installations).
#[derive(derive_more::Debug)]
#[debug("PendingCellRequests")]
pub(crate) struct PendingCellRequests<T> {
    responses: BoxFuture<'static, CellResults<T>>,
    /// Whether the query has no part that runs in this cell.
    is_remote_only: bool,
}

type CellResults<T> = Vec<(String, Result<QueryResponse<T>, QueryError>)>;

impl<T: Send + 'static> PendingCellRequests<T> {
    /// Runs `work`, and polls the requests to the other cells meanwhile.
    pub(crate) fn poll_while_running<W>(
        &mut self,
        work: impl Future<Output = W>,
    ) -> impl Future<Output = W> {
        // Boxed, because this future and the caller's future would otherwise both reserve space for `work`.
        let mut work = Box::pin(work);
        async move {
            tokio::select! {
                biased;
                done = &mut work => return done,
                answers = &mut self.responses => self.responses = std::future::ready(answers).boxed(),
            }
            work.await
        }
    }

    /// Waits for the responses of all cells. Adds failed cells, and the reasons for partial responses, to `missing`.
    pub(crate) async fn collect_responses(
        &mut self,
        missing: &mut Vec<String>,
    ) -> Result<Vec<QueryResponse<T>>, QueryError> {
        let answers =
            std::mem::replace(&mut self.responses, std::future::ready(Vec::new()).boxed());
        let (mut found, mut failed) = (Vec::new(), Vec::new());
        for (cell, response) in answers.await {
            match response {
                Ok(mut response) => {
                    let name_cell = |reason: &String| format!("cell `{cell}`: {reason}");
                    missing.extend(response.partial_reasons.iter().map(name_cell));
                    response.partial_reasons.clear();
                    response.limit_notices = response.limit_notices.iter().map(name_cell).collect();
                    found.push(response);
                }
                Err(failure) => failed.push(failure),
            }
        }
        if self.is_remote_only && found.is_empty() && !failed.is_empty() {
            return Err(failed.swap_remove(0));
        }
        missing.extend(failed.iter().map(ToString::to_string));
        Ok(found)
    }
}

/// Returns the cells to query for `tenants`.
///
/// # Errors
/// When the route is disabled, or a caller with a label policy would query another cell, which would not apply the policy.
pub(crate) fn route_to_cells(
    context: &RequestContext,
    tenants: &[TenantId],
    route: RequestCategory,
) -> Result<TenantsByCell, QueryError> {
    let cells = context.executor().cells();
    for tenant in tenants {
        cells.check_category_enabled(tenant, route)?;
    }
    if context.cell_scope() == CellScope::Local {
        return Ok(TenantsByCell::local_only(tenants));
    }
    let routes = cells.query_targets(tenants)?;
    if !routes.remote.is_empty() && !context.has_full_access(tenants) {
        let text = "a token that is restricted to some spans can only query tenants in this cell (this Takt installation), not in other cells";
        return Err(ApiError::new(ErrorCode::Denied, "SELECTORS_UNFIT", text).into());
    }
    Ok(routes)
}

/// Prepares a request to each remote cell in `routes`. The requests are sent when the result is first polled.
pub(crate) fn query_other_cells<T: CellResponse>(
    context: &RequestContext,
    routes: &TenantsByCell,
    path: &str,
    parameters: Parameters,
) -> PendingCellRequests<T> {
    let question = Arc::new((path.to_owned(), parameters));
    fan_out(context, routes, |request| {
        let question = Arc::clone(&question);
        async move { request.send(&question.0, &question.1).await }
    })
}

/// Like [`query_other_cells`], but with several requests, whose responses pass through `convert`. A cell contributes either
/// all of its responses or none.
pub(crate) fn query_other_cells_batch<T: CellResponse, U: Send + 'static>(
    context: &RequestContext,
    routes: &TenantsByCell,
    path: &'static str,
    questions: Vec<Parameters>,
    convert: impl Fn(T) -> U + Copy + Send + 'static,
) -> PendingCellRequests<Vec<U>> {
    let questions = Arc::new(questions);
    fan_out(context, routes, |request| {
        let questions = Arc::clone(&questions);
        async move {
            let answers = questions
                .iter()
                .map(|question| request.send::<T>(path, question));
            let mut all = QueryResponse::new(Vec::new(), Vec::new());
            for response in try_join_all(answers).await? {
                all.message.push(convert(response.message));
                all.partial_reasons.extend(response.partial_reasons);
            }
            all.partial_reasons.dedup();
            Ok(all)
        }
    })
}

fn fan_out<T, A>(
    context: &RequestContext,
    routes: &TenantsByCell,
    ask: impl Fn(CellRequest) -> A,
) -> PendingCellRequests<T>
where
    T: Send + 'static,
    A: Future<Output = Result<QueryResponse<T>, QueryError>> + Send + 'static,
{
    let request = routes.remote.iter().cloned().map(|(cell, tenants)| {
        let name = cell.name().to_owned();
        let response = ask(CellRequest {
            context: context.clone(),
            cell,
            tenants,
        });
        async { (name, response.await) }
    });
    PendingCellRequests {
        is_remote_only: routes.local.is_empty(),
        responses: join_all(request).boxed(),
    }
}

/// The target of a request to another cell: the cell, and the tenants to query there.
struct CellRequest {
    context: RequestContext,
    cell: Arc<CellClient>,
    tenants: Vec<TenantId>,
}

impl CellRequest {
    async fn send<T: CellResponse>(
        &self,
        path: &str,
        parameters: &Parameters,
    ) -> Result<QueryResponse<T>, QueryError> {
        let running = self.context.begin_query(&self.tenants);
        let (cell, mut lease) = (&self.cell, running.handle().new_memory_lease());
        let response = cell.get(&self.tenants, path, parameters, ACCEPTED).await?;
        let (head, body) = response.into_parts();
        let name = cell.name();
        let unavailable = |reason: String| {
            let text = format!("the request to cell `{name}` failed: {reason}");
            let error = ApiError::new(ErrorCode::Unavailable, "CELL_UNAVAILABLE", text);
            QueryError::from(error)
        };
        // Reserve twice the size, because the body is in memory twice while it is read.
        let read = read_body(body, usize::MAX, cell.timeout(), |bytes| {
            lease.resize(2 * bytes)
        });
        let body = read.await.map_err(|reason| match reason {
            BodyError::NoMemory(failure) => failure,
            BodyError::TooLarge | BodyError::TimedOut | BodyError::Broken => {
                unavailable("the cell's response was incomplete or timed out".to_owned())
            }
        })?;
        let header = |name: &str| {
            let value = head.headers.get(name)?;
            Some(String::from_utf8_lossy(value.as_bytes()).into_owned())
        };
        let reasons: Vec<String> = header(PARTIAL_HEADER).into_iter().collect();
        let (missing, limit_notices) = match head.headers.contains_key(LIMIT_ONLY_HEADER) {
            true => (Vec::new(), reasons),
            false => (reasons, Vec::new()),
        };
        let is_json = header("content-type").is_some_and(|it| it.starts_with("application/json"));
        let mut message = match head.status {
            StatusCode::OK => T::parse_body(body, is_json).map_err(unavailable)?,
            status => {
                let absent = T::for_not_found().filter(|_| status == StatusCode::NOT_FOUND);
                absent.ok_or_else(|| {
                    let message = cell.mask_echoes(&String::from_utf8_lossy(&body));
                    error_from_status(name, status, message.as_bytes())
                })?
            }
        };
        message.read_headers(&head.headers);
        Ok(QueryResponse {
            limit_notices,
            warnings: header(WARNING_HEADER).into_iter().collect(),
            next_page: header(NEXT_PAGE_HEADER),
            ..QueryResponse::new(message, missing)
        })
    }
}

/// Converts a cell's error response. Invalid requests and rate limits keep their meaning; all else becomes `Unavailable`.
fn error_from_status(cell: &str, status: StatusCode, body: &[u8]) -> QueryError {
    let code = match status.as_u16() {
        400 | 422 => ErrorCode::Invalid,
        429 => ErrorCode::Exhausted,
        _ => ErrorCode::Unavailable,
    };
    let text = String::from_utf8_lossy(body);
    let text = format!("cell `{cell}` responded with {status}: {}", text.trim());
    ApiError::new(code, "CELL_REFUSED", text).into()
}
