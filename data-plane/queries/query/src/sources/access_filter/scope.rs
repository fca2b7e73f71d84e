//! Chooses the stored spans that a query under a label policy needs.

use std::collections::BTreeMap;
use std::sync::Arc;

use takt_block::{BlockMeta, StripeKey};
use takt_model::{TimeRange, TraceId};
use takt_store_reader::splits::SplitScope;

use crate::base::TraceFingerprint;
use crate::base::error::QueryError;
use crate::base::work::QueryHandle;
use crate::executor::context::RequestContext;
use crate::sources::QuerySources;
use crate::sources::locate::SplitTraceLocator;

/// The spans to which a label policy is applied.
#[derive(Debug)]
pub(crate) enum VisibleScope {
    Trace(TraceId),
    /// The traces that may overlap a time range, with all their parts.
    Window {
        window: TimeRange,
        /// The stripes outside `window` that hold parts of overlapping traces, with the sorted fingerprints of those traces.
        outside: BTreeMap<StripeKey, (Arc<BlockMeta>, Vec<TraceFingerprint>)>,
    },
}

impl VisibleScope {
    /// Returns the scope for a time range, including the parts of split traces that lie outside it.
    ///
    /// # Errors
    /// When the query is cancelled or runs out of memory.
    pub(crate) async fn for_window(
        context: &RequestContext,
        sources: &QuerySources,
        window: TimeRange,
        handle: &QueryHandle,
    ) -> Result<Self, QueryError> {
        let mut outside = BTreeMap::<_, (_, Vec<_>)>::new();
        if sources.blocks.iter().all(|meta| meta.is_within(window)) {
            return Ok(Self::Window { window, outside });
        }
        let mut locator = SplitTraceLocator::new(
            context,
            handle,
            sources,
            &sources.partitions,
            SplitScope::All,
            window,
        );
        let mut splits = locator.find_unlisted().await?;
        // Read a block's split-trace lists only if the block or a list overlaps the window, and a list extends beyond it.
        let mut blocks = sources.blocks.clone();
        blocks.retain(|meta| {
            let is_near = meta.may_have_spans_in(window)
                || locator
                    .listed_times(meta)
                    .any(|it| window.overlaps(it.start, it.end));
            is_near
                && locator
                    .listed_times(meta)
                    .any(|it| !(window.contains(it.start) && window.contains(it.end)))
        });
        splits.extend(locator.read_lists(&blocks).await);
        locator.report_unreadable_partitions();
        for (trace, parts) in splits.iter().filter(|it| locator.may_overlap_window(&it.1)) {
            let stripes = parts.iter().filter_map(|it| locator.sources.stripe(*it));
            for stripe in stripes.filter(|meta| !meta.may_have_spans_in(window)) {
                let entry = outside.entry(stripe.stripe_key());
                entry
                    .or_insert_with(|| (Arc::clone(stripe), Vec::new()))
                    .1
                    .push(*trace);
            }
        }
        outside
            .values_mut()
            .for_each(|(_, traces)| traces.sort_unstable());
        Ok(Self::Window { window, outside })
    }
}
