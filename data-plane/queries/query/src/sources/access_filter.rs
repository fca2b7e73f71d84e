//! Applies a caller's label policy, which restricts the spans that the caller may see.
//!
//! The policy's selectors are evaluated on the source data, and the visible spans are decoded into new segments. The query then
//! runs on those segments only, so structure, durations, counts and tag values reveal nothing about hidden spans.
//! A metrics query that evaluates each span independently uses the selectors as its first filter instead.

mod sampling_decisions;
mod scope;

use std::sync::Arc;

use futures::{FutureExt as _, TryStreamExt as _};
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::common::v1::KeyValue;
use prost::Message as _;
use takt_block::BlockMeta;
use takt_engine::Bitmap;
use takt_model::{TenantId, TraceId};
use takt_policy::access_filter::{Redaction, RedactionLevel};
use takt_trace::decode::{DecodeLimits, Decoder};
use takt_trace::{Projection, Segment, SpanColumns, encode, reorder};

use self::sampling_decisions::ReadPurpose;
pub(crate) use self::scope::VisibleScope;
use super::QuerySources;
use super::columns::{load_columns, trace_ordinals};
use super::recent::{RecentSegment, SegmentLocation};
use super::stripes::list_stripes;
use super::trace_fragments::read_block_fragment;
use crate::base::error::QueryError;
use crate::base::work::{QueryHandle, buffered_in_order};
use crate::executor::context::RequestContext;
use crate::executor::filtered_block_cache::FilteredBlockKey;
use crate::plan::access_filter::{CompiledAccessFilter, CompiledAccessRule, TenantAccessRules};

/// The spans of one source after the label policy is applied, encoded as OTLP.
#[derive(Debug, Default)]
struct AccessFilteredSpans {
    visible: Vec<u8>,
    /// The spans that the caller may not see. Only filled for a lookup by trace ID.
    hidden: Vec<u8>,
}

/// Replaces the sources of one tenant by segments with the spans that the caller may see.
pub(crate) async fn filter_sources(
    access_filter: &CompiledAccessFilter,
    context: &RequestContext,
    tenant: &TenantId,
    sources: &mut QuerySources,
    scope: &VisibleScope,
    handle: &QueryHandle,
) -> Result<(), QueryError> {
    let Some(rules) = access_filter.rules.get(tenant) else {
        return Ok(());
    };
    let trace_id = match scope {
        VisibleScope::Trace(id) => Some(*id),
        VisibleScope::Window { .. } => None,
    };
    // Only the visible spans count toward the query's own memory limit.
    let (all, mut lease) = (
        handle.without_query_memory_limit(),
        handle.new_memory_lease(),
    );
    let (mut parts, mut parts_lease) = (Vec::new(), all.new_memory_lease());
    for segment in &sources.fetch_segments(context, &all).await? {
        let compiled = Arc::clone(&rules.compiled);
        let filter = move |columns: &SpanColumns, handle: &QueryHandle| {
            filter_columns(columns, &compiled, trace_id, handle)
        };
        parts.push(
            context
                .workers()
                .run_on_segment(segment, &all, filter)
                .await?,
        );
        parts_lease.resize_waiting(total_bytes(&parts)).await?;
    }
    let mut purpose = ReadPurpose::Evaluation;
    if let Some(id) = trace_id {
        purpose = ReadPurpose::Response;
        let stored = sources.blocks.iter().map(|meta| {
            let stored = filter_stored_trace(context, meta, &rules.compiled, id, &all);
            all.job_tolerating_block_errors(meta.key(), stored)
        });
        let mut stored = buffered_in_order(stored.collect(), context.settings().concurrent_blocks);
        while let Some(part) = stored.try_next().await? {
            parts.extend(part);
            parts_lease.resize_waiting(total_bytes(&parts)).await?;
        }
    }
    let mut segments = vec![decode_segment(access_filter, context, parts, purpose, handle).await?];
    lease.resize_waiting(segments[0].columns().memory()).await?;
    segments.extend(
        Box::pin(visible_stripes(
            access_filter,
            context,
            tenant,
            &sources.blocks,
            scope,
            handle,
        ))
        .await?,
    );
    handle.retain_lease(lease);
    segments.retain(|segment| !segment.columns().is_empty());
    // Each segment gets its own lane number, because two segments may contain copies of the same span.
    let recent = |(lane, segment)| RecentSegment {
        lane,
        location: SegmentLocation::Local(segment),
    };
    *sources = QuerySources {
        recent: segments.into_iter().enumerate().map(recent).collect(),
        trace: sources.trace,
        warnings: std::mem::take(&mut sources.warnings),
        ..QuerySources::default()
    };
    Ok(())
}

/// Returns the visible spans of each stripe in a time-range `scope`. Returns nothing for a lookup by trace ID.
async fn visible_stripes(
    access_filter: &CompiledAccessFilter,
    context: &RequestContext,
    tenant: &TenantId,
    blocks: &[Arc<BlockMeta>],
    scope: &VisibleScope,
    handle: &QueryHandle,
) -> Result<Vec<Segment>, QueryError> {
    let (VisibleScope::Window { window, outside }, Some(rules)) =
        (scope, access_filter.rules.get(tenant))
    else {
        return Ok(Vec::new());
    };
    let (mut segments, mut bytes, mut lease) = (Vec::new(), 0, handle.new_memory_lease());
    let is_in_window = |meta: &BlockMeta| meta.may_have_spans_in(*window);
    let within = Box::pin(list_stripes(context.store(), blocks, &is_in_window)).await;
    let within = within
        .skip_failed_blocks(handle)
        .into_iter()
        .map(|meta| (meta, None));
    let outside = outside.values().filter(|(meta, _)| meta.tenant == *tenant);
    let stripes = Vec::from_iter(
        within.chain(outside.map(|(meta, traces)| (Arc::clone(meta), Some(traces)))),
    );
    for (meta, traces) in stripes {
        let visible = handle.retry_for_memory(|| {
            visible_segment(access_filter, context, &meta, rules, handle).boxed()
        });
        let Some(mut segment) = handle.tolerate_block_error(meta.key(), visible.await)? else {
            continue;
        };
        if let Some(traces) = traces.cloned() {
            let select = move |spans: &SpanColumns, _: &QueryHandle| {
                Ok(reorder::select_traces(
                    spans,
                    &trace_ordinals(spans, &traces),
                ))
            };
            segment = Segment::new(
                context
                    .workers()
                    .run_on_segment(&segment, handle, select)
                    .await?,
            );
        }
        bytes += segment.columns().memory();
        lease.resize_waiting(bytes).await?;
        segments.push(segment);
    }
    handle.retain_lease(lease);
    Ok(segments)
}

/// Returns the visible spans of a stripe. The result is cached, and shared by callers with the same rules.
async fn visible_segment(
    access_filter: &CompiledAccessFilter,
    context: &RequestContext,
    meta: &Arc<BlockMeta>,
    rules: &TenantAccessRules,
    handle: &QueryHandle,
) -> Result<Segment, QueryError> {
    let key = FilteredBlockKey {
        stripe: meta.stripe_key(),
        size: meta.size,
        rules: Arc::clone(&rules.text),
    };
    let cache = &context.executor().state().visible_blocks.0;
    if let Some(known) = cache.get(&key) {
        return Ok(known);
    }
    let parts = filter_block(
        context,
        meta,
        &rules.compiled,
        &handle.without_query_memory_limit(),
    )
    .await?;
    let segment = decode_segment(
        access_filter,
        context,
        parts,
        ReadPurpose::Evaluation,
        handle,
    )
    .await?;
    cache.insert(key, segment.clone());
    Ok(segment)
}

async fn decode_segment(
    access_filter: &CompiledAccessFilter,
    context: &RequestContext,
    parts: Vec<AccessFilteredSpans>,
    purpose: ReadPurpose,
    handle: &QueryHandle,
) -> Result<Segment, QueryError> {
    let redaction = access_filter.redaction.clone();
    let decode = move |_: &QueryHandle| {
        let mut columns = merge_visible_spans(&parts, &redaction)?;
        sampling_decisions::strip_sampling_decisions(&mut columns, purpose);
        Ok(columns)
    };
    let columns = context.workers().run(handle, decode).await?;
    Ok(Segment::new(columns))
}

fn total_bytes(parts: &[AccessFilteredSpans]) -> usize {
    parts
        .iter()
        .map(|part| part.visible.len() + part.hidden.len())
        .sum()
}

/// Reads every row group of a block, and returns the visible spans of each.
async fn filter_block(
    context: &RequestContext,
    meta: &Arc<BlockMeta>,
    rules: &Arc<Vec<CompiledAccessRule>>,
    handle: &QueryHandle,
) -> Result<Vec<AccessFilteredSpans>, QueryError> {
    let opened = context.store().open_cached(meta).await?;
    let (mut parts, mut bytes) = (Vec::new(), 0);
    for group in 0..opened.group_count() {
        let (mut lease, all) = (handle.new_memory_lease(), &Projection::All);
        let columns = load_columns(context, &opened, group, all, handle, &mut lease).await?;
        bytes += columns.memory() as u64;
        let rules = Arc::clone(rules);
        let work = move |handle: &QueryHandle| filter_columns(&columns, &rules, None, handle);
        parts.push(context.workers().run(handle, work).await?);
    }
    context
        .executor()
        .record_bytes_read(std::slice::from_ref(&meta.tenant), bytes);
    Ok(parts)
}

/// Reads one trace from a block and applies the access rules. Returns `None` if the block does not have the trace.
async fn filter_stored_trace(
    context: &RequestContext,
    meta: &Arc<BlockMeta>,
    rules: &Arc<Vec<CompiledAccessRule>>,
    id: TraceId,
    handle: &QueryHandle,
) -> Result<Option<AccessFilteredSpans>, QueryError> {
    let Some(fragment) = read_block_fragment(context, meta, id, &Projection::All, handle).await?
    else {
        return Ok(None);
    };
    context
        .executor()
        .record_bytes_read(std::slice::from_ref(&meta.tenant), fragment.bytes_read);
    let rules = Arc::clone(rules);
    let work =
        move |handle: &QueryHandle| filter_columns(&fragment.columns, &rules, Some(id), handle);
    context.workers().run(handle, work).await.map(Some)
}

/// Applies the access rules to in-memory spans. If `trace_id` is set, returns only that trace's spans, including hidden ones.
fn filter_columns(
    columns: &SpanColumns,
    rules: &[CompiledAccessRule],
    trace_id: Option<TraceId>,
    handle: &QueryHandle,
) -> Result<AccessFilteredSpans, QueryError> {
    let one;
    let columns = match trace_id {
        None => columns,
        Some(id) => {
            let Some(trace) = columns.traces.find(id) else {
                return Ok(AccessFilteredSpans::default());
            };
            one = reorder::select_traces(columns, &[trace]);
            &one
        }
    };
    let mut seen = Bitmap::zeros(columns.len());
    for rule in rules {
        seen.or(&rule.visible_rows(columns, handle)?);
    }
    let message = |rows: &Bitmap| {
        let rows: Vec<u32> = rows.iter().collect();
        encode::encode_trace_proto(columns, &rows)
    };
    let mut part = AccessFilteredSpans {
        visible: message(&seen),
        hidden: Vec::new(),
    };
    if trace_id.is_some() {
        let mut hidden = Bitmap::ones(columns.len());
        hidden.subtract(&seen);
        part.hidden = message(&hidden);
    }
    Ok(part)
}

/// Decodes the visible spans of all parts, without duplicates. If a trace also has hidden spans, `redaction` decides whether
/// to omit the hidden spans, include them in redacted form, or hide the whole trace.
fn merge_visible_spans(
    parts: &[AccessFilteredSpans],
    redaction: &Redaction,
) -> Result<SpanColumns, QueryError> {
    let mut columns = SpanColumns::default();
    let mut decoder = Decoder::with_deduplication(&columns);
    let mut enter = |message: &[u8]| {
        let entered = decoder.append(&mut columns, message, &DecodeLimits::UNLIMITED);
        let entered = entered.map_err(|error| QueryError::Internal(error.to_string()));
        entered.map(drop)
    };
    let is_hidden = parts.iter().any(|part| !part.hidden.is_empty());
    let is_seen = parts.iter().any(|part| !part.visible.is_empty());
    if !is_seen || (is_hidden && redaction.mode == RedactionLevel::Hide) {
        return Ok(SpanColumns::default());
    }
    for part in parts {
        enter(&part.visible)?;
    }
    if redaction.mode == RedactionLevel::Attributes {
        for part in parts.iter().filter(|part| !part.hidden.is_empty()) {
            enter(&redact_spans(&part.hidden, redaction)?)?;
        }
    }
    Ok(columns)
}

/// Strips encoded spans down to their IDs, name, kind, times, status code and the attributes that `redaction` reveals.
fn redact_spans(message: &[u8], redaction: &Redaction) -> Result<Vec<u8>, QueryError> {
    let request = ExportTraceServiceRequest::decode(message);
    let mut request = request.map_err(|error| QueryError::Internal(error.to_string()))?;
    let keep = |scope: &str, attributes: &mut Vec<KeyValue>| {
        let revealed = |attribute: &KeyValue| {
            let name = format!("{scope}.{}", attribute.key);
            redaction.reveal.contains(&name)
        };
        attributes.retain(revealed);
    };
    for of in &mut request.resource_spans {
        of.schema_url.clear();
        if let Some(resource) = &mut of.resource {
            keep("resource", &mut resource.attributes);
            resource.dropped_attributes_count = 0;
            resource.entity_refs.clear();
        }
        for of in &mut of.scope_spans {
            of.scope = None;
            of.schema_url.clear();
            for span in &mut of.spans {
                keep("span", &mut span.attributes);
                span.events.clear();
                span.links.clear();
                span.trace_state.clear();
                span.dropped_attributes_count = 0;
                span.dropped_events_count = 0;
                span.dropped_links_count = 0;
                if let Some(status) = &mut span.status {
                    status.message.clear();
                }
            }
        }
    }
    Ok(request.encode_to_vec())
}
