//! Looks up a trace by ID: reads its parts from live segments and blocks, and removes duplicate spans.

mod shared_spans;
mod views;

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use opentelemetry_proto::tonic::common::v1::KeyValue;
use takt_model::{RequestCategory, SpanId, TenantId, TraceId};
use takt_trace::decode::{DecodeLimits, Decoder};
use takt_trace::{Projection, SpanColumns, SpanStatusCode, encode, lossless};
use takt_wire::tempopb::TraceByIdMetrics;
use tokio::time::Instant;

use super::cells::{PendingCellRequests, RemoteCellSpans, query_other_cells, route_to_cells};
use super::dropped::{dropped_spans_warning, read_pending_spans};
use crate::base::error::QueryError;
use crate::base::request::TraceLookupRequest;
use crate::base::request::parameters::window_parameters;
use crate::base::response::{EncodedTrace, extend_unique};
use crate::base::work::QueryHandle;
use crate::executor::context::RequestContext;
use crate::sources::columns::EXPANSION;
use crate::sources::list_sources_with_spans;
use crate::sources::trace_fragments::{
    TraceFragment, copy_live_fragment, oldest_first, read_fragments,
};

pub use views::{trace_diff, trace_view};

/// The message for a trace that is partial because the sampler still buffers some of its spans.
pub const BUFFERED_SPANS_NOTICE: &str = "the sampling decision for this trace is made, but its earlier spans are still buffered in the sampler and will appear later";

/// The result of a trace lookup. It has no spans if the trace was not found.
#[derive(Debug, Clone, Default)]
pub struct TraceResult {
    pub trace: EncodedTrace,
    /// The size limit in bytes, if the trace was truncated to it.
    pub truncated_at: Option<u64>,
    /// Whether spans are known to be missing. A partial reason alone only means that they may be missing.
    pub is_incomplete: bool,
    /// The tenants in which sampling has dropped spans that the result lacks.
    partly_dropped: Vec<TenantId>,
}

impl TraceResult {
    #[must_use]
    pub fn is_found(&self) -> bool {
        !self.trace.proto.is_empty() || self.truncated_at.is_some()
    }
}

/// Returns all readable spans of a trace.
///
/// # Errors
/// When no block can be read, or stored spans cannot be encoded.
#[tracing::instrument(level = "debug", name = "trace_by_id", skip_all)]
pub async fn find_trace(
    context: &RequestContext,
    tenants: &[TenantId],
    request: &TraceLookupRequest,
) -> Result<TraceResult, QueryError> {
    if context.has_full_access(tenants) {
        return find_kept_or_dropped(context, tenants, request).await;
    }
    // Hold the permit during the delay too, so that the wait of other lookups does not reveal whether a hidden trace exists.
    let asks = context.begin_query(tenants);
    let _place = context
        .executor()
        .state()
        .lookups
        .acquire_permit(asks.handle())
        .await;
    let began = Instant::now();
    let whole = find_kept_or_dropped(context, tenants, request).await?;
    if !whole.is_found() {
        tokio::time::sleep_until(context.delay_end(began)).await;
    }
    Ok(whole)
}

/// Looks up a trace among the kept traces, and then among the dropped traces if it was not found.
async fn find_kept_or_dropped(
    context: &RequestContext,
    tenants: &[TenantId],
    request: &TraceLookupRequest,
) -> Result<TraceResult, QueryError> {
    let whole = find_kept_trace(context, tenants, request).await?;
    let Some(dropped) = context.for_dropped_traces().filter(|_| !whole.is_found()) else {
        return Ok(whole);
    };
    let mut found = find_trace_in_sources(&dropped, tenants, request, BTreeMap::new()).await?;
    let reasons = whole.trace.partial_reasons;
    extend_unique(&mut found.trace.partial_reasons, reasons);
    Ok(found)
}

/// Looks up a kept trace. If a part of it waits to be restored, which is rare, repeats the lookup
/// with that part (ADR 62).
async fn find_kept_trace(
    context: &RequestContext,
    tenants: &[TenantId],
    request: &TraceLookupRequest,
) -> Result<TraceResult, QueryError> {
    let lookup = |pending| Box::pin(find_trace_in_sources(context, tenants, request, pending));
    let found = lookup(BTreeMap::new()).await?;

    let mut pending = BTreeMap::new();
    for tenant in &found.partly_dropped {
        match read_pending_spans(context, tenant, request.id).await {
            Ok(spans) => pending.extend(spans.map(|spans| (tenant.clone(), spans))),
            // The result is already marked as partial.
            Err(error) => tracing::debug!(%error, "cannot read the dropped part of a trace"),
        }
    }
    if pending.is_empty() {
        return Ok(found);
    }
    lookup(pending).await
}

async fn find_trace_in_sources(
    context: &RequestContext,
    tenants: &[TenantId],
    request: &TraceLookupRequest,
    pending: BTreeMap<TenantId, SpanColumns>,
) -> Result<TraceResult, QueryError> {
    let has_full_access = context.has_full_access(tenants);
    let routes = route_to_cells(context, tenants, RequestCategory::Traces)?;
    let path = format!("/api/traces/{}", request.id);
    let mut others = query_other_cells(context, &routes, &path, window_parameters(request.window));
    let limit = context.executor().limits(tenants).max_bytes_per_trace.0;
    // The trace matches if it overlaps the window as a whole, even if some of its parts lie outside.
    let window = request.window.range();
    let sources =
        list_sources_with_spans(context, &routes.local, window, Some(request.id), pending);
    let (sources, running) = others.poll_while_running(sources).await?;
    let handle = running.handle();
    let fragments = read_fragments(context, request, &sources, &Projection::All, handle);
    let (mut fragments, is_complete) = others.poll_while_running(fragments).await?;
    let mut partial_reasons = running.partial_reasons()?;
    let more = fragments_from_cells(context, request.id, others, &mut partial_reasons, handle);
    fragments.extend(more.await?);
    let start = fragments.iter().map(|part| part.times.start).min();
    let end = fragments.iter().map(|part| part.times.end).max();
    let overlaps = |(start, end)| window.overlaps(start, end);
    if !start.zip(end).is_some_and(overlaps) {
        let mut not_found = TraceResult::default();
        not_found.trace.partial_reasons = partial_reasons;
        return Ok(not_found);
    }
    if !is_complete {
        partial_reasons.push("blocks outside the requested time range were not searched, and may contain more spans of the trace; omit `start` and `end` to search all blocks".to_owned());
    }
    // The size limit also counts hidden spans, so only a caller with full access learns that it was reached.
    let is_marked = fragments.iter().any(TraceFragment::is_marked_too_large);
    let is_oversized = has_full_access && (is_marked || sources.trace.is_oversized);
    if is_oversized {
        partial_reasons.push(format!("the trace has reached its size limit of {limit} bytes, so later spans may have been rejected"));
    }
    if has_full_access && sources.trace.has_buffered_spans {
        partial_reasons.push(BUFFERED_SPANS_NOTICE.to_owned());
    }
    // Under a label policy, this compares only the spans that the caller may see.
    let kept: Vec<_> = fragments.iter().map(|part| &*part.columns).collect();
    let mut partly_dropped = Vec::new();
    for tenant in &routes.local {
        if let Some(warning) = dropped_spans_warning(context, tenant, request.id, &kept).await {
            partial_reasons.push(warning);
            partly_dropped.push(tenant.clone());
        }
    }
    let cost = to_lookup_metrics(&fragments);
    context.record_bytes_read(tenants, cost.inspected_bytes);
    let metrics = match has_full_access {
        true => cost,
        false => TraceByIdMetrics::default(),
    };
    let assemble = move |handle: &QueryHandle| {
        let (mut proto, truncated_at) = assemble_trace(fragments, limit, handle)?;
        if !has_full_access {
            proto = sort_attributes(&proto)?;
        }
        Ok((proto, truncated_at))
    };
    let (proto, truncated_at) = context.workers().run(handle, assemble).await?;
    if let Some(limit) = truncated_at {
        partial_reasons.push(format!(
            "Trace exceeds maximum size of {limit} bytes, a partial trace is returned"
        ));
    }
    Ok(TraceResult {
        trace: EncodedTrace {
            proto,
            metrics,
            partial_reasons,
            ..EncodedTrace::default()
        },
        truncated_at,
        is_incomplete: is_oversized || truncated_at.is_some(),
        partly_dropped,
    })
}

/// Returns the parts of the trace that other cells have.
async fn fragments_from_cells(
    context: &RequestContext,
    id: TraceId,
    mut others: PendingCellRequests<RemoteCellSpans>,
    missing: &mut Vec<String>,
    handle: &QueryHandle,
) -> Result<Vec<TraceFragment>, QueryError> {
    let mut fragments = Vec::new();
    for answer in others.collect_responses(missing).await? {
        let RemoteCellSpans(spans) = answer.message;
        let decode = move |handle: &QueryHandle| {
            let (mut columns, mut lease) = (SpanColumns::default(), handle.new_memory_lease());
            lease.resize(spans.len().saturating_mul(EXPANSION))?;
            let decoded = Decoder::default().append(&mut columns, &spans, &DecodeLimits::UNLIMITED);
            decoded.map_err(|error| {
                QueryError::Unreadable(format!(
                    "cannot decode the spans from another cell: {error}"
                ))
            })?;
            copy_live_fragment(&columns, id, handle)
        };
        fragments.extend(context.workers().run(handle, decode).await?);
    }
    Ok(fragments)
}

fn to_lookup_metrics(fragments: &[TraceFragment]) -> TraceByIdMetrics {
    let stored = || fragments.iter().filter(|it| it.arrival.is_some());
    TraceByIdMetrics {
        inspected_bytes: fragments.iter().map(|fragment| fragment.bytes_read).sum(),
        backend_reads: stored().count() as u64,
        backend_bytes: stored().map(|fragment| fragment.bytes_read).sum(),
        ..TraceByIdMetrics::default()
    }
}

/// Sorts all attributes of an encoded trace by key. The stored order depends on other spans in the same columns, so it
/// could reveal the attributes of hidden spans.
fn sort_attributes(proto: &[u8]) -> Result<Vec<u8>, QueryError> {
    let mut trace = takt_trace_view::decode_trace_for_editing(proto)?;
    let sort = |attributes: &mut Vec<KeyValue>| attributes.sort_by(|a, b| a.key.cmp(&b.key));
    for group in &mut trace.resource_spans {
        if let Some(resource) = &mut group.resource {
            sort(&mut resource.attributes);
        }
        for scope in &mut group.scope_spans {
            if let Some(scope) = &mut scope.scope {
                sort(&mut scope.attributes);
            }
            for span in &mut scope.spans {
                sort(&mut span.attributes);
                span.events
                    .iter_mut()
                    .for_each(|event| sort(&mut event.attributes));
                span.links
                    .iter_mut()
                    .for_each(|link| sort(&mut link.attributes));
            }
        }
    }
    Ok(lossless::encode(&trace))
}

/// Encodes the fragments as one trace with unique spans and IDs. Also returns `limit` (0 means none) if it truncated the trace.
fn assemble_trace(
    mut fragments: Vec<TraceFragment>,
    limit: u64,
    handle: &QueryHandle,
) -> Result<(Vec<u8>, Option<u64>), QueryError> {
    // The key includes the times: a retried span has identical times, but Zipkin sends different spans with one ID and kind.
    let mut seen = HashSet::<(SpanId, u8, u64, u64)>::new();
    for fragment in oldest_first(&mut fragments) {
        let columns = Arc::clone(&fragment.columns);
        fragment.rows.retain(|row| {
            let at = *row as usize;
            let times = (columns.start[at], columns.duration[at]);
            seen.insert((columns.span_id[at], columns.kind[at], times.0, times.1))
        });
    }
    let max_bytes = usize::try_from(limit)
        .ok()
        .filter(|it| *it > 0)
        .unwrap_or(usize::MAX);
    let (mut proto, is_whole) = encode_up_to_limit(&fragments, max_bytes, |_, _| true, handle)?;
    if !is_whole {
        // Root spans and failed spans explain a trace best, so they are encoded first.
        proto.clear();
        for rank in 0..3 {
            let has_rank = |columns: &SpanColumns, row| truncation_rank(columns, row) == rank;
            proto.extend(
                encode_up_to_limit(&fragments, max_bytes - proto.len(), has_rank, handle)?.0,
            );
        }
    }
    let kinds = seen.iter().map(|(id, kind, ..)| (*id, *kind)).collect();
    if shared_spans::has_zipkin_shared_ids(&kinds) {
        proto = shared_spans::assign_unique_ids(&proto).map_err(|error| {
            QueryError::Internal(format!("cannot decode stored spans: {error}"))
        })?;
    }
    Ok((proto, (!is_whole).then_some(limit)))
}

/// Returns a span's rank in a truncated trace, where lower ranks are kept first: 0 for a root, 1 for a failed span, else 2.
fn truncation_rank(columns: &SpanColumns, row: usize) -> u8 {
    let status = SpanStatusCode(columns.status[row]);
    match (columns.parent_id[row].is_zero(), status) {
        (true, _) => 0,
        (false, SpanStatusCode::ERROR) => 1,
        (false, _) => 2,
    }
}

/// Encodes as many of the selected spans as fit into `max_bytes`. Also returns whether all of them fit.
fn encode_up_to_limit(
    fragments: &[TraceFragment],
    max_bytes: usize,
    is_selected: impl Fn(&SpanColumns, usize) -> bool,
    handle: &QueryHandle,
) -> Result<(Vec<u8>, bool), QueryError> {
    let mut proto = Vec::new();
    for TraceFragment { columns, rows, .. } in fragments {
        if !handle.should_continue() {
            return Err(QueryError::Cancelled);
        }
        let mut rows = rows.clone();
        rows.retain(|row| is_selected(columns, *row as usize));
        let bytes = encode::encode_trace_proto(columns, &rows);
        let left = max_bytes - proto.len();
        if bytes.len() > left {
            proto.extend(encode_truncated(columns, &rows, bytes.len(), left));
            return Ok((proto, false));
        }
        proto.extend(bytes);
    }
    Ok((proto, true))
}

/// Encodes a prefix of `rows` that fits into `left` bytes. `size` is the encoded size of all `rows`.
fn encode_truncated(columns: &SpanColumns, rows: &[u32], size: usize, left: usize) -> Vec<u8> {
    let mut keep = rows.len() * left / size.max(1);
    while keep > 0 {
        let bytes = encode::encode_trace_proto(columns, &rows[..keep]);
        if bytes.len() <= left {
            return bytes;
        }
        keep -= keep.div_ceil(10);
    }
    Vec::new()
}
