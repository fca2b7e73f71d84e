//! Trace search: finds the best matching traces in live segments and blocks, then loads the summary of each.

pub(crate) mod page;
pub(crate) mod respond;
mod summaries;

use std::collections::BTreeMap;

use takt_engine::{NEWEST_FIRST, SearchOptions, TraceHit};
use takt_model::{RequestCategory, TenantId, TraceId};
use takt_trace::TraceSummary;
use takt_traceql::Order;
use takt_wire::tempopb::SearchResponse;

use super::cells::{PendingCellRequests, merge, query_other_cells, route_to_cells};
use super::series::enable_extrapolation;
use crate::base::error::{InvalidRequest, QueryError};
use crate::base::request::{self, SearchCriteria};
use crate::base::response::QueryResponse;
use crate::executor::context::RequestContext;
use crate::merge::{MergedResult, QueryExecution};
use crate::plan::{self, QueryPlan, hints};
use page::PageCursor;

/// The warning for a query that needs whole traces but runs in several cells.
pub(crate) const CROSS_CELL_WARNING: &str = "the query ran in several cells (Takt installations), and each cell sees only its own spans. A condition on several spans of a trace matches only if those spans are in the same cell";

const STREAMED_TOO_EARLY: &str = "some traces were streamed before their distant parts were found, so they are incomplete or may not match; look them up by ID";

type Summaries = BTreeMap<TraceId, TraceSummary>;

/// The values by which a search has ordered and paged its traces. For a split trace, the value can come from the
/// matching part alone, whereas the response describes the whole trace.
pub(crate) type SortKeys = BTreeMap<TraceId, u64>;

/// A running search.
#[derive(Debug)]
pub struct SearchRun {
    context: RequestContext,
    run: QueryExecution,
    remote: PendingCellRequests<SearchResponse>,
    is_multi_cell: bool,
    /// Whether some of the queried cells hold copies of the same spans.
    has_mirror: bool,
    order: Order,
    limit: usize,
    left_pad: bool,
    /// Whether this is a search by tags, whose response has no spans.
    is_by_tags: bool,
    /// The traces that updates have returned.
    streamed: Summaries,
    warnings: Vec<String>,
    /// A hash of the request, which ties page tokens to this search.
    fingerprint: u64,
}

/// Returns the best matching traces: the newest, unless the query has another order.
///
/// # Errors
/// When the query is invalid, no block can be read, or the query exceeds a limit.
#[tracing::instrument(level = "debug", skip_all)]
pub async fn search(
    context: &RequestContext,
    tenants: &[TenantId],
    request: &request::TraceSearchRequest,
) -> Result<QueryResponse<SearchResponse>, QueryError> {
    let mut search = plan_search(context, tenants, request).await?;
    while search.advance().await? {}
    search.finish().await
}

/// Parses and plans a search. [`SearchRun::advance`] executes it.
///
/// # Errors
/// As [`search`].
pub async fn plan_search(
    context: &RequestContext,
    tenants: &[TenantId],
    request: &request::TraceSearchRequest,
) -> Result<SearchRun, QueryError> {
    let (mut query, mut warnings) = plan::parse_query(&request.criteria.to_traceql())?;
    let context = &context.apply_dropped_hint(&query);
    let places = route_to_cells(context, tenants, RequestCategory::Search)?;
    let is_multi_cell = places.cell_count() > 1;
    if request.page.is_some() && is_multi_cell {
        let text = "pagination is not supported for a search across several cells; narrow the time range or raise `limit`";
        return Err(InvalidRequest::parameter("page", text).into());
    }
    let window = request.window.range();
    let limit = request.limit as usize;
    let fingerprint = page::fingerprint(request);
    let page = request.page.as_deref();
    let page = page
        .map(|token| PageCursor::parse(token, fingerprint))
        .transpose()?;
    let order = query.order.unwrap_or(NEWEST_FIRST);
    let mut options = SearchOptions {
        // One more than the limit, to find out whether there are more results.
        limit: limit.saturating_add(1),
        spans_per_set: request.spans_per_set as usize,
        order,
        after: page.map(|page| (page.key, page.trace)),
    };
    let is_by_tags = matches!(request.criteria, SearchCriteria::Legacy(_));
    if is_by_tags {
        // The client did not write the query, and receives none of its spans.
        warnings.clear();
        options.spans_per_set = 1;
    } else {
        warnings.extend(hints::normalize(&mut query));
        enable_extrapolation(context, tenants, &mut query);
    }
    let search = plan::CompiledSearch::new(&takt_traceql::optimise(query), window, options)?;
    let plan = QueryPlan::Search(search);
    if is_multi_cell && !plan.evaluates_spans_independently() {
        warnings.push(CROSS_CELL_WARNING.to_owned());
    }
    Ok(SearchRun {
        context: context.clone(),
        run: QueryExecution::start(context, &places.local, plan).await?,
        remote: query_other_cells(context, &places, "/api/search", request.parameters()),
        is_multi_cell,
        has_mirror: places.has_mirror,
        order,
        limit,
        left_pad: context.executor().limits(tenants).left_pad_trace_ids,
        is_by_tags,
        streamed: Summaries::new(),
        warnings,
        fingerprint,
    })
}

impl SearchRun {
    /// Executes one step. Returns false when the search is complete.
    pub async fn advance(&mut self) -> Result<bool, QueryError> {
        self.remote.poll_while_running(self.run.advance()).await
    }

    /// Returns the progress, and the traces that have become certain to be in the result since the last call.
    pub async fn next_update(&mut self) -> Result<SearchResponse, QueryError> {
        // Another cell can add spans to any trace, and Grafana keeps the first version of a trace that it receives.
        let complete_from = self.run.progress.complete_from;
        let complete_from = complete_from.filter(|_| !self.is_multi_cell);
        let hits = match (&mut self.run.result, complete_from) {
            (MergedResult::Search(best), Some(newest_left)) => best.take_final_hits(newest_left),
            (MergedResult::Search(_) | MergedResult::Merged(_), _) => Vec::new(),
        };
        let summaries = Box::pin(self.load_summaries(&hits)).await?;
        self.streamed.extend(summaries.clone());
        Ok(self.build_response(hits, &summaries))
    }

    /// Returns the complete result.
    pub async fn finish(self) -> Result<QueryResponse<SearchResponse>, QueryError> {
        let (response, _) = Box::pin(self.finish_with_sort_keys()).await?;
        Ok(response)
    }

    /// Returns the complete result, and the sort keys of the traces that this cell has found.
    pub(crate) async fn finish_with_sort_keys(
        mut self,
    ) -> Result<(QueryResponse<SearchResponse>, SortKeys), QueryError> {
        let (hits, summaries) = Box::pin(self.load_final_hits()).await?;
        let (order, limit) = (self.order, self.limit);
        let sort_key = |hit: &TraceHit| (hit.trace, hit.start_or_duration(order));
        let sort_keys: SortKeys = hits.iter().map(sort_key).collect();
        let cut = matches!(&self.run.result, MergedResult::Search(best) if best.is_truncated());
        let more = cut || self.run.progress.ended_early;
        let mut partial_reasons = Vec::new();
        let mut limit_notices = Vec::new();
        let mut next_page = None;
        if more {
            limit_notices.push(format!(
                "the limit of {} traces was reached, and there may be more",
                self.limit
            ));
            next_page = hits.last().map(|last| PageCursor {
                key: last.start_or_duration(self.order),
                trace: last.trace,
            });
        }
        let mut next_page = next_page.map(|page| page.to_token(self.fingerprint));
        let mut message = self.build_response(hits, &summaries);
        self.warnings.append(&mut self.run.progress.warnings);
        if self.run.progress.restarts > 0
            && (self.streamed.iter()).any(|(id, sent)| summaries.get(id) != Some(sent))
        {
            partial_reasons.push(STREAMED_TOO_EARLY.to_owned());
        }
        partial_reasons.extend(self.run.partial_reasons()?);
        self.run.record_cost();
        for other in self.remote.collect_responses(&mut partial_reasons).await? {
            limit_notices.extend(other.limit_notices);
            if merge::merge_search_responses(
                &mut message,
                other.message,
                (order, limit),
                self.has_mirror,
            ) && !more
            {
                limit_notices.push(format!(
                    "the limit of {limit} traces was reached, and there are more"
                ));
            }
            self.warnings.extend(other.warnings);
            next_page = other.next_page;
        }
        // Only a search in a single cell has pages. If that cell is remote, its token is passed on.
        next_page = next_page.filter(|_| !self.is_multi_cell);
        let response = QueryResponse {
            message,
            partial_reasons,
            limit_notices,
            warnings: self.warnings,
            next_page,
        };
        Ok((response, sort_keys))
    }

    /// Returns the hits of the finished search and their summaries. Repeats the search if it has missed parts of these traces.
    async fn load_final_hits(&mut self) -> Result<(Vec<TraceHit>, Summaries), QueryError> {
        loop {
            let hits = match &mut self.run.result {
                MergedResult::Search(best) => best.hits(),
                MergedResult::Merged(_) => Vec::new(),
            };
            let summaries = Box::pin(self.load_summaries(&hits)).await?;
            if !Box::pin(self.run.restart_if_parts_were_missed(&summaries)).await? {
                return Ok((hits, summaries));
            }
            while Box::pin(self.advance()).await? {}
        }
    }

    /// Loads the summaries of `hits`. The future does not borrow `self`, which is not `Sync`.
    fn load_summaries<'a>(
        &self,
        hits: &'a [TraceHit],
    ) -> impl Future<Output = Result<Summaries, QueryError>> + Send + use<'a> {
        let context = self.context.clone();
        let (places, handle) = (self.run.sources_of_hits(), self.run.job_handle().clone());
        let known = hits
            .iter()
            .filter_map(|hit| self.run.trace_summary(hit.trace));
        let known: Summaries = known.map(|head| (head.id, head.clone())).collect();
        async move { summaries::load_summaries(&context, &places, hits, known, &handle).await }
    }

    fn build_response(&self, mut hits: Vec<TraceHit>, summaries: &Summaries) -> SearchResponse {
        if self.is_by_tags {
            hits.iter_mut().for_each(|hit| hit.sets.clear());
        }
        respond::build_search_response(hits, summaries, &self.run.progress, self.left_pad)
    }
}
