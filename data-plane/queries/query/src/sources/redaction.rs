//! Applies a caller's label policy to a lookup by trace ID, the only read that may show redacted
//! hidden spans (ADR 45).

use std::sync::Arc;

use futures::TryStreamExt as _;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::common::v1::KeyValue;
use prost::Message as _;
use takt_block::BlockMeta;
use takt_engine::Bitmap;
use takt_model::TraceId;
use takt_policy::access_filter::{Redaction, RedactionLevel};
use takt_trace::decode::{DecodeLimits, Decoder};
use takt_trace::{Projection, Segment, SpanColumns, encode, reorder};

use super::QuerySources;
use super::recent::{RecentSegment, SegmentLocation};
use super::sampling_decisions::{ReadPurpose, strip_sampling_decisions};
use super::trace_fragments::read_block_fragment;
use crate::base::error::QueryError;
use crate::base::work::{QueryHandle, buffered_in_order};
use crate::executor::context::RequestContext;
use crate::plan::access_filter::SpanMask;

/// The name that a hidden span gets, because its own name can contain anything.
const HIDDEN_NAME: &str = "[hidden]";

/// The spans of a trace in one source, encoded as OTLP.
#[derive(Debug, Default)]
struct MaskedFragment {
    visible: Vec<u8>,
    hidden: Vec<u8>,
}

/// Replaces the sources of one tenant by a segment with what the caller may see of the trace `id`.
pub(super) async fn redact_trace(
    context: &RequestContext,
    mask: &Arc<SpanMask>,
    redaction: &Redaction,
    id: TraceId,
    sources: &mut QuerySources,
    handle: &QueryHandle,
) -> Result<(), QueryError> {
    let context = &context.without_access_filter();
    // Only the visible spans count toward the query's own memory limit.
    let unlimited = handle.without_query_memory_limit();
    let mut parts = Vec::new();
    let mut parts_lease = unlimited.new_memory_lease();

    for segment in &sources.fetch_segments(context, &unlimited).await? {
        let mask = Arc::clone(mask);
        let split =
            move |spans: &SpanColumns, handle: &QueryHandle| mask_trace(spans, &mask, id, handle);
        let part = context.workers().run_on_segment(segment, &unlimited, split);
        parts.push(part.await?);
        parts_lease.resize_waiting(total_bytes(&parts)).await?;
    }

    {
        let stored = sources.blocks.iter().map(|meta| {
            let stored = mask_stored_trace(context, meta, mask, id, &unlimited);
            unlimited.job_tolerating_block_errors(meta.key(), stored)
        });
        let mut stored = buffered_in_order(stored.collect(), context.settings().concurrent_blocks);
        while let Some(part) = stored.try_next().await? {
            parts.extend(part);
            parts_lease.resize_waiting(total_bytes(&parts)).await?;
        }
    }

    let redaction = redaction.clone();
    let decode = move |_: &QueryHandle| {
        let mut columns = merge_visible_spans(&parts, &redaction)?;
        strip_sampling_decisions(&mut columns, ReadPurpose::Response);
        Ok(columns)
    };
    let columns = context.workers().run(handle, decode).await?;
    let mut lease = handle.new_memory_lease();
    lease.resize_waiting(columns.memory()).await?;
    handle.retain_lease(lease);

    let mut recent = Vec::new();
    if !columns.is_empty() {
        let location = SegmentLocation::Local(Segment::new(columns));
        recent.push(RecentSegment::new(0, location));
    }
    *sources = QuerySources {
        recent,
        trace: sources.trace,
        warnings: std::mem::take(&mut sources.warnings),
        ..QuerySources::default()
    };
    Ok(())
}

fn total_bytes(parts: &[MaskedFragment]) -> usize {
    parts
        .iter()
        .map(|part| part.visible.len() + part.hidden.len())
        .sum()
}

/// Reads one trace from a block and applies the mask. Returns `None` if the block lacks the trace.
async fn mask_stored_trace(
    context: &RequestContext,
    meta: &Arc<BlockMeta>,
    mask: &Arc<SpanMask>,
    id: TraceId,
    handle: &QueryHandle,
) -> Result<Option<MaskedFragment>, QueryError> {
    let Some(fragment) = read_block_fragment(context, meta, id, &Projection::All, handle).await?
    else {
        return Ok(None);
    };
    context.record_bytes_read(std::slice::from_ref(&meta.tenant), fragment.bytes_read);

    let mask = Arc::clone(mask);
    let work = move |handle: &QueryHandle| mask_trace(&fragment.columns, &mask, id, handle);
    context.workers().run(handle, work).await.map(Some)
}

/// Divides the spans of the trace `id` into the visible and the hidden ones.
fn mask_trace(
    columns: &SpanColumns,
    mask: &SpanMask,
    id: TraceId,
    handle: &QueryHandle,
) -> Result<MaskedFragment, QueryError> {
    let Some(trace) = columns.traces.find(id) else {
        return Ok(MaskedFragment::default());
    };
    let spans = reorder::select_traces(columns, &[trace]);

    let visible = mask.visible_rows(&spans, handle)?;
    let mut hidden = Bitmap::ones(spans.len());
    hidden.subtract(&visible);

    let message = |rows: &Bitmap| encode::encode_trace_proto(&spans, &Vec::from_iter(rows.iter()));
    Ok(MaskedFragment {
        visible: message(&visible),
        hidden: message(&hidden),
    })
}

/// Decodes the visible spans of all parts, without duplicates. If a trace also has hidden spans, `redaction` decides whether
/// to omit the hidden spans, include them in redacted form, or hide the whole trace.
fn merge_visible_spans(
    parts: &[MaskedFragment],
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

/// Strips encoded spans down to their IDs, kind, times, status code and whatever `redaction` reveals.
/// The type is removed too, because the decoded `Span` has no field for it.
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
    let reveals_name = redaction.reveal.contains("span:name");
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
                if !reveals_name {
                    HIDDEN_NAME.clone_into(&mut span.name);
                }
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
