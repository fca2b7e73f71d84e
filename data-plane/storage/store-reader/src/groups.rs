//! Reads all spans of a block, one row group at a time and without the caches.

use std::collections::VecDeque;
use std::sync::Arc;

use takt_block::{BlockMeta, BlockReader};
use takt_trace::SpanColumns;

use crate::{Error, StoreReader};

/// The spans of one row group.
#[derive(Debug)]
pub struct RowGroupSpans {
    /// The number of the stripe that contains the row group.
    pub stripe: u32,
    pub spans: SpanColumns,
    /// Estimated stored size of the row group: the stripe's size divided by its number of row groups.
    pub bytes: u64,
}

/// Reads the row groups of a block one at a time, in order.
#[derive(Debug)]
pub struct RowGroupStream<'a> {
    store: &'a StoreReader,
    /// The stripes that are not opened yet.
    stripes: VecDeque<Arc<BlockMeta>>,
    /// The stripe that is being read, and the index of its next row group.
    open: Option<(Arc<BlockReader>, usize)>,
}

impl StoreReader {
    /// Returns a stream over the row groups of a block, or of one stripe of a block.
    ///
    /// # Errors
    /// When the block's list of stripes is unreadable or damaged.
    pub async fn stream_row_groups(
        &self,
        meta: &Arc<BlockMeta>,
    ) -> Result<RowGroupStream<'_>, Error> {
        Ok(RowGroupStream {
            store: self,
            stripes: self.read_stripes(meta).await?.iter().cloned().collect(),
            open: None,
        })
    }
}

impl RowGroupStream<'_> {
    /// # Errors
    /// When the next group is unreadable or damaged.
    pub async fn next(&mut self) -> Result<Option<RowGroupSpans>, Error> {
        let (opened, group) = loop {
            if let Some((opened, group)) = self.open.take()
                && group < opened.group_count()
            {
                break (opened, group);
            }
            let Some(stripe) = self.stripes.pop_front() else {
                return Ok(None);
            };
            let opened = Box::pin(self.store.open_verified_uncached(&stripe)).await?;
            self.open = Some((opened, 0));
        };
        let read = RowGroupSpans {
            stripe: opened.meta().stripe_id().number,
            spans: Arc::unwrap_or_clone(self.store.read_row_group(&opened, group).await?),
            bytes: opened.meta().size / opened.group_count() as u64,
        };
        self.open = (group + 1 < opened.group_count()).then_some((opened, group + 1));
        Ok(Some(read))
    }
}
