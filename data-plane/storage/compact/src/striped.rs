//! Rewrites blocks, in limited memory, as one striped block: a block whose row groups (stripes) each have an index (ADR 4).
//!
//! The sources are read in the order in which their spans arrived, one row group at a time. A trace that continues in a later source
//! is buffered until its last part is read. If the buffer grows too large, the block ends with the buffered parts, and another begins.

mod output;
mod prescan;

use std::collections::BTreeMap;
use std::sync::Arc;

use takt_block::BlockMeta;
use takt_store::{RowGroupSpans, Store};
use takt_trace::{SpanColumns, reorder};

use self::output::StripedBlockSink;
use self::prescan::{LastSourceBlockByTrace, SourceBlockSummary};
use crate::TenantCompactor;
use crate::rewrite::{RewriteError, RewriteOptions, RewriteStats};

/// A function that takes a batch of spans and returns the spans that a rewrite should keep.
pub type SpanFilterFn = Arc<dyn Fn(SpanColumns) -> SpanColumns + Send + Sync>;

impl TenantCompactor<'_> {
    /// Replaces blocks by a striped native block, and indexes it in the same commit. Without `filter`, all spans are kept.
    ///
    /// # Errors
    /// When reading, writing or committing fails.
    pub async fn rewrite_striped(
        &self,
        blocks: &[Arc<BlockMeta>],
        options: RewriteOptions,
        filter: Option<SpanFilterFn>,
    ) -> Result<RewriteStats, RewriteError> {
        let store = self.catalogue.store().uncached();
        let mut blocks = blocks.to_vec();
        // Sort by arrival, so that deduplication keeps the copy of a span that arrived first.
        blocks.sort_by_key(|meta| meta.arrival_sort_key());
        let mut sources = Vec::new();
        for meta in &blocks {
            sources.extend(store.read_stripes(meta).await?.iter().cloned());
        }
        let SourceBlockSummary { keys, last_parts } =
            SourceBlockSummary::scan(&store, &sources, filter.as_ref()).await?;
        let mut output = StripedBlockSink::new(*self, &blocks, options, keys);
        match Box::pin(self.copy_spans(&store, &sources, last_parts, filter, &mut output)).await {
            Ok(()) => Box::pin(output.commit()).await,
            Err(error) => {
                Box::pin(output.abandon()).await;
                Err(error)
            }
        }
    }

    async fn copy_spans(
        &self,
        store: &Store,
        sources: &[Arc<BlockMeta>],
        last_parts: LastSourceBlockByTrace,
        filter: Option<SpanFilterFn>,
        output: &mut StripedBlockSink<'_>,
    ) -> Result<(), RewriteError> {
        let last_parts = Arc::new(last_parts);
        // The buffered parts of split traces, keyed by the index of the last source that contains spans of the trace.
        let mut waiting = BTreeMap::<usize, Vec<SpanColumns>>::new();
        for (at, source) in sources.iter().enumerate() {
            let (mut groups, arrived) =
                (store.stream_row_groups(source).await?, source.takt.arrived);
            while let Some(RowGroupSpans { spans, .. }) = groups.next().await? {
                let (filter, last_parts) = (filter.clone(), Arc::clone(&last_parts));
                let divide = move || {
                    // The first release stored retried spans twice in one block, and later merges have kept the copies.
                    let spans = reorder::dedup_spans(spans);
                    match filter {
                        Some(filter) => last_parts.separate_split_traces(filter(spans)),
                        None => last_parts.separate_split_traces(spans),
                    }
                };
                let (whole, parts) = takt_kit::blocking(divide).await;
                output.add(whole, arrived).await?;
                for (last, part) in parts {
                    waiting.entry(last).or_default().push(part);
                }
                let buffered: usize = waiting.values().flatten().map(SpanColumns::memory).sum();
                if buffered > self.sizes.max_pending_trace_bytes() {
                    while let Some((_, parts)) = waiting.pop_first() {
                        output.add(join_and_dedup(parts).await, arrived).await?;
                    }
                    output.mark_block_boundary().await?;
                }
            }
            if let Some(parts) = waiting.remove(&at) {
                output.add(join_and_dedup(parts).await, arrived).await?;
            }
        }
        Box::pin(output.finish()).await
    }
}

async fn join_and_dedup(parts: Vec<SpanColumns>) -> SpanColumns {
    takt_kit::blocking(move || reorder::dedup_spans(reorder::join(&parts))).await
}
