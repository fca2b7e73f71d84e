//! What was read once and may be asked for again, bounded by bytes.

use std::collections::BTreeSet;
use std::future::Future;
use std::sync::Arc;

use moka::future::Cache;
use moka::policy::EvictionPolicy;
use takt_block::{BlockKey, Reader, Rows};
use takt_trace::{Column, SpanColumns};

use crate::Error;

/// Block, row group, rows and columns.
type ColumnsKey = (BlockKey, usize, Rows, BTreeSet<Column>);

/// What an entry takes beside its values, its key included: of a single trace, that is most of it.
const ENTRY_BYTES: usize = size_of::<SpanColumns>() + 1024;

/// Indexes and footers get a quarter of the bytes, columns the rest.
#[derive(Debug, Clone)]
pub(crate) struct Caches {
    opened: Cache<BlockKey, Arc<Reader>>,
    columns: Cache<ColumnsKey, Arc<SpanColumns>>,
}

impl Caches {
    pub(crate) fn new(bytes: u64) -> Self {
        let opened = Cache::builder()
            .max_capacity(bytes / 4)
            .weigher(|_, opened: &Arc<Reader>| weight(opened.memory()))
            .build();
        // What was asked last is asked again soonest: a dashboard, a search made narrower. Counting how
        // often would keep yesterday's columns and turn today's away.
        let columns = Cache::builder()
            .eviction_policy(EvictionPolicy::lru())
            .max_capacity(bytes - bytes / 4)
            .weigher(|(_, _, rows, _): &ColumnsKey, columns: &Arc<SpanColumns>| {
                let rows = match rows {
                    Rows::All => 0,
                    Rows::Of(each) => size_of_val(&each[..]),
                };
                weight(ENTRY_BYTES + rows + columns.memory())
            })
            .build();
        Self { opened, columns }
    }

    /// Those who ask at the same time wait for one read.
    pub(crate) async fn opened(
        &self,
        block: BlockKey,
        read: impl Future<Output = Result<Arc<Reader>, Error>>,
    ) -> Result<Arc<Reader>, Error> {
        self.opened
            .try_get_with(block, read)
            .await
            .map_err(Error::Shared)
    }

    pub(crate) async fn opened_at_hand(&self, block: BlockKey) -> Option<Arc<Reader>> {
        self.opened.get(&block).await
    }

    pub(crate) fn clear(&self) {
        self.opened.invalidate_all();
        self.columns.invalidate_all();
    }

    pub(crate) async fn columns_at_hand(&self, key: &ColumnsKey) -> Option<Arc<SpanColumns>> {
        self.columns.get(key).await
    }

    pub(crate) async fn columns(
        &self,
        key: ColumnsKey,
        read: impl Future<Output = Result<Arc<SpanColumns>, Error>>,
    ) -> Result<Arc<SpanColumns>, Error> {
        self.columns
            .try_get_with(key, read)
            .await
            .map_err(Error::Shared)
    }
}

fn weight(bytes: usize) -> u32 {
    u32::try_from(bytes.max(1)).unwrap_or(u32::MAX)
}
