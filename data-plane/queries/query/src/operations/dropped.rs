//! Reads the traces that sampling dropped. `takt-sampling-ops` explains and restores them.

use std::collections::HashSet;

use takt_model::{TenantId, TraceId};
use takt_policy::trace_state::RestoreTrigger;
use takt_trace::{Projection, SpanColumns, reorder};

use crate::base::error::QueryError;
use crate::base::request::{RequestWindow, TraceLookupRequest};
use crate::executor::context::RequestContext;
use crate::executor::restored_trace_cache::LOOK_BACK;
use crate::sources::dropped::recorded_sampling_decisions;
use crate::sources::dropped::restore_reason::RestoreReason;
use crate::sources::list_sources;
use crate::sources::recent::{SamplerTraceStatus, collect_ingest_report};
use crate::sources::trace_fragments::{oldest_first, read_fragments};

/// The message for a trace that is partial because sampling kept one part and dropped another.
pub const PARTLY_DROPPED_NOTICE: &str = "this trace was sampled in two parts and one part was dropped. Takt will restore the dropped part if it retains dropped traces and no drop policy matched that part";
const RESTORING_NOTICE: &str = "sampling dropped this trace at first, but then a late span matched a policy that keeps it; its earlier spans are still being restored";
/// The message for a trace that is partial because its dropped part was not stored.
pub const NOT_RESTORABLE_NOTICE: &str = "the earlier spans of this trace were dropped and cannot be restored, because dropped traces are not retained (`sampling.dropped_retention`)";

/// The spans of one trace, without duplicates.
#[derive(Debug)]
pub struct TraceSpans {
    pub spans: Option<SpanColumns>,
    /// Reasons why spans may be missing.
    pub partial_reasons: Vec<String>,
    /// Whether one of the reasons is a damaged block. The other reasons are temporary, such as a failover.
    has_damaged_blocks: bool,
    /// Whether the sampler still buffers spans of the trace, which are missing from `spans`.
    pub has_buffered_spans: bool,
}

impl TraceSpans {
    /// Returns the spans, provided that the result is not partial.
    ///
    /// # Errors
    /// When a source could not be read.
    pub fn require_complete(self) -> Result<Option<SpanColumns>, QueryError> {
        if self.partial_reasons.is_empty() {
            return Ok(self.spans);
        }
        let reasons = self.partial_reasons.join("; ");
        Err(match self.has_damaged_blocks {
            true => QueryError::Unreadable(reasons),
            false => QueryError::StoreUnavailable(reasons),
        })
    }
}

/// Returns the reason why a kept trace is partial, if it has dropped spans that are not among `kept`.
pub async fn dropped_spans_warning(
    context: &RequestContext,
    tenant: &TenantId,
    id: TraceId,
    kept: &[&SpanColumns],
) -> Option<String> {
    let (view, dropped) = (context.executor().view(), context.for_dropped_traces()?);
    let is_revived = || was_restored(kept, id, |trigger| trigger == RestoreTrigger::LateSpan);
    let retention = view.limits(tenant).dropped_retention;
    // This check comes first, because the spans remain lost after the tenant's last sampling policy is removed.
    if retention.is_zero() && is_revived() {
        return Some(NOT_RESTORABLE_NOTICE.to_owned());
    }
    if !view.sampling.may_have_weighted_spans(tenant) {
        return None;
    }
    let read = Box::pin(read_trace(&dropped, tenant, id, &Projection::All)).await;
    let spans = match read.and_then(TraceSpans::require_complete) {
        Ok(spans) => spans,
        Err(error) => {
            return Some(format!(
                "cannot determine whether sampling dropped spans of this trace: {error}"
            ));
        }
    };
    let Some(spans) = spans else {
        // After a short retention only the samplers know of a dropped part. Their decision may concern hidden spans.
        let is_partly_dropped = retention < LOOK_BACK
            && context.has_full_access(std::slice::from_ref(tenant))
            && !was_restored(kept, id, |_| true)
            && is_dropped_by_a_sampler(context, tenant, id).await;
        return is_partly_dropped.then(|| PARTLY_DROPPED_NOTICE.to_owned());
    };
    // Compare the kind too, because Zipkin's client and server spans share an ID.
    let known = kept
        .iter()
        .flat_map(|part| part.span_id.iter().zip(&part.kind));
    let known: HashSet<_> = known.collect();
    let mut dropped = spans.span_id.iter().zip(&spans.kind);
    let has_missing_spans = dropped.any(|span| !known.contains(&span));
    has_missing_spans.then(|| match is_revived() {
        true => RESTORING_NOTICE.to_owned(),
        false => PARTLY_DROPPED_NOTICE.to_owned(),
    })
}

/// Returns the dropped spans of a kept trace that wait to be restored, as the restore will store
/// them. Ignores the caller's label policy, which must be applied to the whole trace afterwards.
///
/// # Errors
/// When no block can be read, or the query runs out of memory.
pub(crate) async fn read_pending_spans(
    context: &RequestContext,
    tenant: &TenantId,
    id: TraceId,
) -> Result<Option<SpanColumns>, QueryError> {
    let context = context.without_access_filter();
    let retention = context.executor().view().limits(tenant).dropped_retention;
    let Some(dropped) = context
        .for_dropped_traces()
        .filter(|_| !retention.is_zero())
    else {
        return Ok(None);
    };

    let (kept, dropped) = futures::try_join!(
        Box::pin(read_trace(&context, tenant, id, &Projection::All)),
        Box::pin(read_trace(&dropped, tenant, id, &Projection::All)),
    )?;
    let (Some(kept), Some(dropped)) = (kept.spans, dropped.require_complete()?) else {
        return Ok(None);
    };
    let reason = RestoreReason::for_split_trace(&kept, &dropped);
    Ok(reason.and_then(|it| it.prepare_restored_spans(Some(kept), dropped)))
}

/// Whether a span of the trace `id` was restored for a reason that `is_wanted` accepts.
fn was_restored(
    kept: &[&SpanColumns],
    id: TraceId,
    is_wanted: impl Fn(RestoreTrigger) -> bool,
) -> bool {
    kept.iter()
        .filter_map(|part| Some(recorded_sampling_decisions(part, part.traces.find(id)?)))
        .flatten()
        .filter_map(|decision| decision.restored)
        .any(is_wanted)
}

/// Whether a sampler in any process remembers that it dropped spans of the trace `id`.
async fn is_dropped_by_a_sampler(context: &RequestContext, tenant: &TenantId, id: TraceId) -> bool {
    let report = Box::pin(collect_ingest_report(context.executor(), tenant, Some(id))).await;
    matches!(report.standing, Some(SamplerTraceStatus::Dropped { .. }))
}

/// Reads a trace from this cell only. `context` determines whether its kept or its dropped spans are read.
///
/// # Errors
/// When no block can be read, or the query runs out of memory.
pub async fn read_trace(
    context: &RequestContext,
    tenant: &TenantId,
    id: TraceId,
    projection: &Projection,
) -> Result<TraceSpans, QueryError> {
    let request = TraceLookupRequest {
        id,
        window: RequestWindow::Everything,
    };
    let tenants = std::slice::from_ref(tenant);
    let window = request.window.range();
    let (sources, running) = list_sources(context, tenants, window, Some(id)).await?;
    let (mut fragments, _) =
        read_fragments(context, &request, &sources, projection, running.handle()).await?;
    context.log_bytes_read(fragments.iter().map(|it| it.bytes_read).sum());
    let parts = oldest_first(&mut fragments).into_iter().filter_map(|part| {
        let trace = part.columns.traces.find(id)?;
        Some(reorder::select_traces(&part.columns, &[trace]))
    });
    let spans = parts.reduce(|mut all, part| {
        reorder::append(&mut all, &part);
        all
    });
    Ok(TraceSpans {
        partial_reasons: running.partial_reasons()?,
        has_damaged_blocks: running.has_damaged_blocks(),
        has_buffered_spans: sources.trace.has_buffered_spans,
        spans: spans.map(reorder::dedup_spans),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_incomplete_trace_is_a_temporary_error_unless_a_block_is_damaged() {
        let status = |has_damaged_blocks| {
            let trace = TraceSpans {
                spans: None,
                partial_reasons: vec!["spans may be missing".to_owned()],
                has_damaged_blocks,
                has_buffered_spans: false,
            };
            trace.require_complete().unwrap_err().status().as_u16()
        };
        assert_eq!([status(false), status(true)], [503, 500]);
    }
}
