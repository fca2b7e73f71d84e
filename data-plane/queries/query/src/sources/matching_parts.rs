//! Tests the stored parts of split traces before their other columns are read.

use std::collections::HashSet;
use std::sync::Arc;

use futures::{FutureExt as _, TryStreamExt as _};
use takt_block::{BlockMeta, ScanRequest, TraceFilter};
use takt_model::BlockFormat;
use takt_store_reader::RowGroupDirectory;
use takt_trace::SpanColumns;

use super::row_group::{RowGroupRead, RowGroupScan, read_trace_table, with_row_groups};
use super::source_table::SpanSource;
use super::split_traces::{CONCURRENT_SOURCES, SplitTraceSources, traces_by_source};
use crate::base::TraceFingerprint;
use crate::base::error::QueryError;
use crate::base::work::{QueryHandle, buffered_in_order};
use crate::executor::context::RequestContext;
use crate::plan::scan::SpanConditions;

/// The traces that can have a span which satisfies some conditions.
#[derive(Debug, Default)]
pub(crate) struct MatchingTraces {
    pub(crate) traces: HashSet<TraceFingerprint>,
    pub(crate) bytes_read: u64,
}

/// Returns those of `traces` that can have a span which satisfies `conditions`. Only their parts in
/// native blocks are tested, so a trace with any other part is always returned.
pub(crate) async fn find_matching_traces(
    context: &RequestContext,
    sources: &[SpanSource],
    traces: &[SplitTraceSources],
    conditions: &SpanConditions,
    handle: &QueryHandle,
) -> Result<MatchingTraces, QueryError> {
    let mut all = MatchingTraces::default();
    let mut tests = Vec::new();
    for (source, traces) in traces_by_source(traces) {
        match &sources[source as usize] {
            SpanSource::Block(meta) if meta.block_format() == BlockFormat::Native => {
                let test = test_stripe(context, meta, traces, conditions, handle);
                tests.push(handle.job_tolerating_block_errors(meta.key(), test));
            }
            SpanSource::Block(_) | SpanSource::Live(_) => all.traces.extend(traces),
        }
    }

    let mut tests = buffered_in_order(tests, CONCURRENT_SOURCES);
    while let Some(found) = tests.try_next().await? {
        all.traces.extend(found.traces);
        all.bytes_read += found.bytes_read;
    }
    Ok(all)
}

async fn test_stripe(
    context: &RequestContext,
    stripe: &Arc<BlockMeta>,
    traces: Vec<TraceFingerprint>,
    conditions: &SpanConditions,
    handle: &QueryHandle,
) -> Result<MatchingTraces, QueryError> {
    let table = read_trace_table(context, stripe, handle).await?;
    let numbers = &table.find_by_fingerprints(&traces);
    let ids = table.ids();

    let test = |groups: Vec<RowGroupDirectory>| {
        let test_groups = async move {
            let mut found = MatchingTraces::default();
            for group in groups {
                let rows = group.trace_bounds().rows_of(numbers);
                if rows.is_empty() {
                    continue;
                }

                let mut scan = RowGroupScan::open(context, handle, group, Some(&rows)).await?;
                let matching = scan.select(Some(rows), conditions).await?;
                found.bytes_read += scan.bytes_read;

                for (number, _) in scan.group.trace_bounds().count_rows(Some(&matching)) {
                    let id = ids[number as usize];
                    found.traces.insert(TraceFilter::fingerprint(id));
                }
            }
            Ok(found)
        };
        test_groups.boxed()
    };
    with_row_groups(context, stripe, test).await
}

/// Reads the spans of the sorted `traces` from a stripe of a native block. Only the spans that
/// satisfy `conditions` get the attributes that `request` does not name.
pub(super) async fn read_with_attributes_of_matches(
    context: &RequestContext,
    stripe: &Arc<BlockMeta>,
    traces: &[TraceFingerprint],
    request: &ScanRequest,
    conditions: &SpanConditions,
    handle: &QueryHandle,
) -> Result<Vec<SpanColumns>, QueryError> {
    let table = read_trace_table(context, stripe, handle).await?;
    let numbers = &table.find_by_fingerprints(traces);

    let read = |groups: Vec<RowGroupDirectory>| {
        let read_groups = async move {
            let mut fragments = Vec::new();
            for group in groups {
                let rows = group.trace_bounds().rows_of(numbers);
                if rows.is_empty() {
                    continue;
                }

                let mut scan = RowGroupScan::open(context, handle, group, Some(&rows)).await?;
                if !scan.has_visible_rows() {
                    continue;
                }

                let matching = scan.select(Some(rows.clone()), conditions).await?;
                let mut read =
                    RowGroupRead::new(request.clone(), Some(rows)).with_trace_table(true);
                read.rows.with_all_attributes = Some(matching);
                fragments.push(scan.read(read, |spans, _| Ok(spans.columns)).await?);
            }
            Ok(fragments)
        };
        read_groups.boxed()
    };
    with_row_groups(context, stripe, read).await
}
