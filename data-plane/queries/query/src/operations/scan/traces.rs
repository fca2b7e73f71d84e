//! Finds and reads the traces of a search in small batches, all from the same snapshot, so that the caller can choose a sample.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use takt_block::{BlockMeta, ScanRequest, TraceFilter};
use takt_engine::{NEWEST_FIRST, SearchOptions};
use takt_model::{RequestCategory, TenantId, TimeRange, TraceId, UnixNano};
use takt_trace::{Projection, SpanColumns};
use takt_traceql::{Query, Static};

use crate::base::error::QueryError;
use crate::base::response::QueryResponse;
use crate::base::work::{QueryHandle, RunningQuery};
use crate::executor::context::RequestContext;
use crate::merge::{MergedResult, QueryExecution};
use crate::operations::cells::route_to_cells;
use crate::operations::series::{extrapolate_by_default, prepare_extrapolation};
use crate::plan::hints::{self, EXTRAPOLATE};
use crate::plan::{self, QueryPlan};
use crate::sources::source_table::SpanSource;
use crate::sources::split_traces::SplitTraceSources;
use crate::sources::stripes::list_stripes;
use crate::sources::{QuerySources, gather, list_sources_for_plan};

/// A trace ID with the trace's start and end time.
#[derive(Debug, Clone, Copy)]
pub struct TraceTimes {
    pub id: TraceId,
    pub times: TimeRange,
}

/// Finds and reads the traces that match a search. Both steps fail if the query exceeds a limit or is cancelled.
#[derive(Debug)]
pub struct TraceReader<'a> {
    context: RequestContext,
    tenants: Vec<TenantId>,
    query: Query,
    sources: QuerySources,
    running: RunningQuery,
    is_weighted: bool,
    bytes_read: &'a AtomicU64,
    missing: Vec<String>,
    warnings: Vec<String>,
}

impl<'a> TraceReader<'a> {
    /// Compiles the search and lists its sources. `bytes_read` is shared by a request's readers, to enforce the tenant's read limit.
    ///
    /// # Errors
    /// When the query is invalid.
    pub async fn open(
        context: &RequestContext,
        tenants: &[TenantId],
        query: &str,
        range: TimeRange,
        bytes_read: &'a AtomicU64,
    ) -> Result<Self, QueryError> {
        let (mut query, mut warnings) = plan::parse_query(query)?;
        warnings.extend(hints::normalize(&mut query));
        query.order = None;
        let context = context.apply_dropped_hint(&query);
        let places = route_to_cells(&context, tenants, RequestCategory::Search)?;
        let mut missing = Vec::new();
        if !places.remote.is_empty() {
            missing.push("traces in other cells (Takt installations) were not compared".to_owned());
        }
        let whole = compile_search(&query, &(range.start.0..range.end.0), 1)?;
        let whole = QueryPlan::Search(whole);
        let mut weighted = query.clone();
        extrapolate_by_default(&mut weighted);
        let estimates = prepare_extrapolation(&context, tenants, &mut weighted, &places)?;
        let is_weighted = weighted.hint(EXTRAPOLATE) == Some(&Static::Bool(true));

        let listing = Box::pin(list_sources_for_plan(&context, &places.local, &whole));
        let (mut sources, running) = listing.await?;
        warnings.append(&mut sources.warnings);
        warnings.extend(estimates);
        Ok(Self {
            is_weighted,
            context,
            tenants: places.local,
            query,
            sources,
            running,
            bytes_read,
            missing,
            warnings,
        })
    }

    /// Whether each trace must be weighted by the inverse of its sample rate.
    pub fn is_weighted(&self) -> bool {
        self.is_weighted
    }

    /// Returns about `limit` of the newest traces that start in `range`, newest first.
    pub async fn find_newest(
        &mut self,
        range: &Range<u64>,
        limit: usize,
    ) -> Result<Vec<TraceTimes>, QueryError> {
        let (context, tenants) = (&self.context, &self.tenants);
        let mut search = compile_search(&self.query, range, limit)?;
        // Under a label policy, a search that prunes is delayed, and a reader runs many searches.
        search.may_prune = context.has_full_access(tenants);
        let plan = Arc::new(QueryPlan::Search(search));
        let listed = (self.sources.clone(), context.begin_query(tenants));
        let mut run = QueryExecution::from_sources(context, tenants, plan, listed);
        while run.advance().await? {}
        run.record_cost();
        self.check_read_limit(run.progress.cost.bytes, run.progress.cost.spans)?;
        // An unreadable time range only makes the result partial, because the caller also searches other ranges.
        let missing = run.partial_reasons();
        self.missing
            .extend(missing.unwrap_or_else(|failure| vec![failure.to_string()]));
        self.warnings.append(&mut run.progress.warnings);
        let hits = match &mut run.result {
            MergedResult::Search(best) => best.hits(),
            MergedResult::Merged(_) => Vec::new(),
        };
        if range.start > 0 && hits.iter().any(|hit| hit.start == 0) {
            let reason = "traces in which a span has no start time were not compared";
            self.missing.push(reason.to_owned());
        }
        // The search also finds traces that started before `range`. Drop them, because they would bias the sample toward slow traces.
        let started = hits.into_iter().filter(|hit| range.contains(&hit.start));
        let traces = started.map(|hit| TraceTimes {
            id: hit.trace,
            times: TimeRange {
                start: UnixNano(hit.start),
                end: UnixNano(hit.end),
            },
        });
        Ok(traces.collect())
    }

    /// Reads whole traces, and calls `convert` with their spans on a worker thread.
    pub async fn read<T: Send + 'static>(
        &self,
        traces: &[TraceTimes],
        projection: &Projection,
        convert: impl FnOnce(&SpanColumns) -> T + Send + 'static,
    ) -> Result<T, QueryError> {
        let context = &self.context;
        let sources = &self.sources;
        let handle = &context.handle_for_reads(&self.tenants, self.running.handle());
        let may_contain =
            |meta: &BlockMeta, it: &TraceTimes| meta.overlaps(it.times) && meta.may_contain(it.id);
        let is_needed = |meta: &BlockMeta| traces.iter().any(|trace| may_contain(meta, trace));
        let stripes = list_stripes(context.store(), &sources.blocks, &is_needed).await;
        let live = sources.recent.iter().cloned().map(SpanSource::Live);
        let stored = stripes
            .skip_failed_blocks(handle)
            .into_iter()
            .map(SpanSource::Block);
        let places: Vec<SpanSource> = live.chain(stored).collect();
        let locate = |trace: &TraceTimes| -> SplitTraceSources {
            let found = (0..).zip(&places).filter(|(_, source)| match source {
                SpanSource::Live(_) => true,
                SpanSource::Block(meta) => may_contain(meta, trace),
            });
            let found = found.map(|(place, _)| place).collect();
            (TraceFilter::fingerprint(trace.id), found)
        };
        let located: Vec<SplitTraceSources> = traces.iter().map(locate).collect();
        let request = ScanRequest::new(projection.clone());
        let parts = gather::read_fragments(context, &places, &located, &request, handle).await?;
        let bytes = parts.memory() as u64;
        context.record_bytes_read(&self.tenants, bytes);
        let spans = parts.fragments.iter().map(|it| it.len() as u64).sum();
        self.check_read_limit(bytes, spans)?;
        let convert = move |_: &QueryHandle| Ok(convert(&parts.merge_deduplicated()));
        context.workers().run(handle, convert).await
    }

    /// Returns the warnings, and the reasons why the traces are incomplete.
    ///
    /// # Errors
    /// When no block could be read.
    pub fn finish(mut self) -> Result<QueryResponse<()>, QueryError> {
        self.missing.extend(self.running.partial_reasons()?);
        Ok(QueryResponse {
            warnings: self.warnings,
            ..QueryResponse::new((), self.missing)
        })
    }

    /// Adds a read to those of the request, and fails if they exceed its limit.
    fn check_read_limit(&self, bytes: u64, visible_spans: u64) -> Result<(), QueryError> {
        let limit = self.context.read_limit(&self.tenants);
        let counted = limit.counted_bytes(bytes, visible_spans);
        limit.check(self.bytes_read.fetch_add(counted, Ordering::Relaxed) + counted)
    }
}

fn compile_search(
    query: &Query,
    range: &Range<u64>,
    limit: usize,
) -> Result<plan::CompiledSearch, QueryError> {
    let window = TimeRange {
        start: UnixNano(range.start),
        end: UnixNano(range.end.saturating_sub(1).max(range.start)),
    };
    let options = SearchOptions {
        // The engine expects one more than the number of traces to return.
        limit: limit + 1,
        spans_per_set: 1,
        order: NEWEST_FIRST,
        after: None,
    };
    let query = takt_traceql::optimise(query.clone());
    plan::CompiledSearch::new(&query, window, options)
}
