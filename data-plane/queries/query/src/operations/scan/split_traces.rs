//! Reads the split traces of some stripes and of the live segments, for a caller that scans those sources itself.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;

use futures::FutureExt as _;
use takt_block::{BlockKey, ScanRequest, StripeKey, TraceFilter};
use takt_model::{TimeRange, TraceId};
use takt_store_reader::splits::SplitScope;
use takt_trace::{Column, Projection, Segment, reorder};

use crate::base::error::QueryError;
use crate::base::work::QueryHandle;
use crate::executor::context::RequestContext;
use crate::sources::QuerySources;
use crate::sources::gather::{self, read_fragments};
use crate::sources::locate::SplitTraceLocator;
use crate::sources::source_table::SpanSource;
use crate::sources::split_traces::SplitTraceSources;

/// The split traces that the caller must leave out of its scans, and read as a whole from here.
#[derive(Debug)]
pub struct SplitTraceReader {
    sources: Arc<Vec<SpanSource>>,
    /// Sorted by fingerprint.
    traces: Vec<SplitTraceSources>,
}

impl SplitTraceReader {
    /// Finds the split traces that have a part in a live segment or in one of `stripes`.
    ///
    /// # Errors
    /// When the query is cancelled or runs out of memory.
    pub async fn find(
        context: &RequestContext,
        sources: &QuerySources,
        stripes: &HashSet<StripeKey>,
        handle: &QueryHandle,
    ) -> Result<Self, QueryError> {
        let (scope, window) = (SplitScope::All, TimeRange::ALL);
        let mut locator =
            SplitTraceLocator::new(context, handle, sources, &sources.partitions, scope, window);
        let mut found = Box::pin(locator.find_unlisted()).await?;
        let keys: HashSet<BlockKey> = stripes
            .iter()
            .map(|(tenant, it)| (tenant.clone(), it.block))
            .collect();
        let mut blocks = sources.blocks.clone();
        blocks.retain(|meta| keys.contains(&meta.key()));
        found.extend(Box::pin(locator.read_lists(&blocks)).await);
        locator.report_unreadable_partitions();
        let mut parts = BTreeMap::<_, BTreeSet<_>>::new();
        for (trace, sources) in found {
            parts.entry(trace).or_default().extend(sources);
        }
        let is_scanned = |source: &u32| {
            locator
                .sources
                .stripe(*source)
                .is_none_or(|it| stripes.contains(&it.stripe_key()))
        };
        parts.retain(|_, sources| sources.len() > 1 && sources.iter().any(is_scanned));
        Ok(Self {
            traces: parts
                .into_iter()
                .map(|(trace, it)| (trace, Vec::from_iter(it)))
                .collect(),
            sources: Arc::clone(&locator.sources.all),
        })
    }

    #[must_use]
    pub fn contains(&self, trace: TraceId) -> bool {
        let fingerprint = TraceFilter::fingerprint(trace);
        self.traces
            .binary_search_by_key(&fingerprint, |it| it.0)
            .is_ok()
    }

    #[must_use]
    pub fn batch_count(&self) -> usize {
        self.traces.len().div_ceil(gather::BATCH)
    }

    /// Reads one batch of whole traces, without duplicate spans.
    ///
    /// # Errors
    /// When the query is cancelled or runs out of memory.
    pub async fn read_batch(
        &self,
        context: &RequestContext,
        batch: usize,
        projection: &Projection,
        handle: &QueryHandle,
    ) -> Result<Segment, QueryError> {
        let traces = self
            .traces
            .chunks(gather::BATCH)
            .nth(batch)
            .unwrap_or_default();
        let needed = reorder::IDENTITY_COLUMNS
            .into_iter()
            .chain([Column::ParentId]);
        let request = ScanRequest::new(projection.clone().union(Projection::only(needed)));
        let read = || read_fragments(context, &self.sources, traces, &request, handle).boxed();
        let parts = handle.retry_for_memory(read).await?;
        let merge = move |_: &QueryHandle| Ok(Segment::new(parts.merge_deduplicated()));
        context.workers().run(handle, merge).await
    }
}
