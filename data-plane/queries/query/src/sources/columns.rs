//! Reads the columns of a row group, and finds traces in columns.

use std::sync::Arc;

use takt_block::{BlockReader, RowSelector, TraceFilter};
use takt_model::TraceId;
use takt_trace::{Projection, SpanColumns};

use crate::base::TraceFingerprint;
use crate::base::error::QueryError;
use crate::base::work::{MemoryLease, QueryHandle};
use crate::executor::context::RequestContext;

/// Estimated bytes of memory per fetched byte of a row group, whose pages are compressed.
pub(crate) const EXPANSION: usize = 6;

/// Reserves memory in `lease`, then reads the projected columns of a whole row group.
pub(crate) async fn load_columns(
    context: &RequestContext,
    opened: &Arc<BlockReader>,
    group: usize,
    projection: &Projection,
    handle: &QueryHandle,
    lease: &mut MemoryLease,
) -> Result<Arc<SpanColumns>, QueryError> {
    let store = context.store();
    let rows = RowSelector::All;
    // Cached columns need no decoding, so the larger estimate below must not make their query fail.
    if let Some(columns) = store.cached_columns(opened, group, projection, &rows) {
        lease.resize(columns.memory())?;
        return Ok(columns);
    }
    let fetched: u64 = opened
        .byte_ranges(group, projection, &rows)?
        .iter()
        .map(|range| range.end - range.start)
        .sum();
    let room = usize::try_from(fetched).unwrap_or(usize::MAX);
    lease.resize(room.saturating_mul(EXPANSION))?;
    let worker = |decode| context.workers().spawn(handle, decode);
    let columns = store
        .read_columns(opened, group, projection, rows, worker)
        .await?;
    lease.resize(columns.memory())?;
    Ok(columns)
}

/// Returns the ordinals in `columns` of the traces whose fingerprints are in `traces`, which must be sorted.
pub(crate) fn trace_ordinals(columns: &SpanColumns, traces: &[TraceFingerprint]) -> Vec<u32> {
    if traces.is_empty() {
        return Vec::new();
    }
    let all = (0..).zip(&columns.traces.id);
    let among = |id: &TraceId| traces.binary_search(&TraceFilter::fingerprint(*id)).is_ok();
    all.filter(|(_, id)| among(id))
        .map(|(trace, _)| trace)
        .collect()
}
