//! Numbers the live segments and stripes that a query reads. Stripes are added as the query reaches their blocks.

use std::collections::HashMap;
use std::sync::Arc;

use takt_block::{BlockKey, BlockMeta, StripeKey};

use super::recent::RecentSegment;

/// The index of a [`SpanSource`] in a query's [`SpanSourceTable`].
pub(crate) type SpanSourceId = u32;

/// A source of spans: a live segment, or stored data.
#[derive(Debug, Clone)]
pub(crate) enum SpanSource {
    Live(RecentSegment),
    /// A block without stripes, or one stripe.
    Block(Arc<BlockMeta>),
}

/// The numbered sources of a query.
#[derive(Debug)]
pub(crate) struct SpanSourceTable {
    /// The sources, by ID. A job that keeps a clone does not see the sources that are added later.
    pub(crate) all: Arc<Vec<SpanSource>>,
    stripes: HashMap<StripeKey, SpanSourceId>,
    by_block: HashMap<BlockKey, Vec<SpanSourceId>>,
}

impl SpanSourceTable {
    /// Creates a table in which the live segments have the first IDs.
    pub(crate) fn new(live: &[RecentSegment]) -> Self {
        Self {
            all: Arc::new(live.iter().cloned().map(SpanSource::Live).collect()),
            stripes: HashMap::new(),
            by_block: HashMap::new(),
        }
    }

    /// Returns the ID of a stripe, and adds the stripe if it is new.
    pub(crate) fn add(&mut self, stripe: &Arc<BlockMeta>) -> SpanSourceId {
        *self.stripes.entry(stripe.stripe_key()).or_insert_with(|| {
            let id = SpanSourceId::try_from(self.all.len()).expect("a query has few sources");
            Arc::make_mut(&mut self.all).push(SpanSource::Block(Arc::clone(stripe)));
            self.by_block.entry(stripe.key()).or_default().push(id);
            id
        })
    }

    /// Returns the ID of a stripe that was added.
    pub(crate) fn find(&self, stripe: &BlockMeta) -> Option<SpanSourceId> {
        self.stripes.get(&stripe.stripe_key()).copied()
    }

    /// Returns the IDs of the added stripes within `meta`, which is a block or one stripe.
    pub(crate) fn find_within(&self, meta: &BlockMeta) -> Vec<SpanSourceId> {
        if meta.takt.stripe.is_some() {
            return self.find(meta).into_iter().collect();
        }
        self.by_block.get(&meta.key()).cloned().unwrap_or_default()
    }

    /// Returns the metadata of a source's stripe, or `None` for a live segment.
    pub(crate) fn stripe(&self, source_id: SpanSourceId) -> Option<&Arc<BlockMeta>> {
        match &self.all[source_id as usize] {
            SpanSource::Live(_) => None,
            SpanSource::Block(meta) => Some(meta),
        }
    }
}
