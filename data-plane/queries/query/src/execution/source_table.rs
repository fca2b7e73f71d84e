//! Numbers the live segments and stripes that a query reads. Stripes are added as the query reaches their blocks.

use std::collections::HashMap;
use std::sync::Arc;

use takt_block::{BlockMeta, StripeKey};

use crate::recent::RecentSegment;

/// The index of a [`SpanSource`] in a query's [`SpanSourceTable`].
pub(crate) type SpanSourceId = u32;

/// A source of spans: a live segment, or stored data.
#[derive(Debug, Clone)]
pub(crate) enum SpanSource {
    Live(RecentSegment),
    /// A block without stripes, or one stripe.
    Block(Arc<BlockMeta>),
}

/// The numbered sources of a query. Cheap to clone; a clone does not see sources that are added later.
#[derive(Debug, Clone, Default)]
pub(crate) struct SpanSourceTable(Arc<SpanSourceTableInner>);

#[derive(Debug, Clone, Default)]
struct SpanSourceTableInner {
    sources: Vec<SpanSource>,
    stripes: HashMap<StripeKey, SpanSourceId>,
}

impl SpanSourceTable {
    /// Creates a table in which the live segments have the first IDs.
    pub(crate) fn new(live: &[RecentSegment]) -> Self {
        Self(Arc::new(SpanSourceTableInner {
            sources: live.iter().cloned().map(SpanSource::Live).collect(),
            stripes: HashMap::new(),
        }))
    }

    /// Returns the ID of a stripe, and adds the stripe if it is new.
    pub(crate) fn add(&mut self, stripe: &Arc<BlockMeta>) -> SpanSourceId {
        let key = stripe.stripe_key();
        if let Some(source_id) = self.find(&key) {
            return source_id;
        }
        let numbered = Arc::make_mut(&mut self.0);
        let source_id =
            SpanSourceId::try_from(numbered.sources.len()).expect("a query has few places");
        numbered.sources.push(SpanSource::Block(Arc::clone(stripe)));
        numbered.stripes.insert(key, source_id);
        source_id
    }

    fn find(&self, stripe: &StripeKey) -> Option<SpanSourceId> {
        self.0.stripes.get(stripe).copied()
    }

    pub(crate) fn sources(&self) -> &[SpanSource] {
        &self.0.sources
    }

    /// Returns the metadata of a source's stripe, or `None` for a live segment.
    pub(crate) fn stripe(&self, source_id: SpanSourceId) -> Option<&Arc<BlockMeta>> {
        match &self.0.sources[source_id as usize] {
            SpanSource::Live(_) => None,
            SpanSource::Block(meta) => Some(meta),
        }
    }
}
