//! Reads the columns of a row group through the column cache.

use std::sync::Arc;

use takt_block::{Fetched, Reader, Rows};
use takt_trace::{Projection, SpanColumns};
use tokio::task::JoinError;

use crate::{Decode, Decoded, Error, Store};

impl Store {
    /// Spans of a row group, or of some of its `rows`. Columns that were named are kept in memory for the
    /// next query; all columns are read again. `worker` runs the decoding on a thread that may block.
    ///
    /// # Errors
    /// When they cannot be read or are damaged.
    pub async fn columns<F>(
        &self,
        opened: &Arc<Reader>,
        group: usize,
        projection: &Projection,
        rows: Rows,
        worker: impl FnOnce(Decode) -> F,
    ) -> Result<Arc<SpanColumns>, Error>
    where
        F: Future<Output = Result<Decoded, JoinError>>,
    {
        let read = self.read_columns(opened, group, projection, rows.clone(), worker);
        match projection {
            Projection::Only(columns) => {
                let key = (opened.meta().stripe_key(), group, rows, columns.clone());
                self.caches.columns(key, read).await
            }
            Projection::All => read.await,
        }
    }

    /// A whole row group, if it is in memory with just these columns.
    pub async fn at_hand(
        &self,
        opened: &Reader,
        group: usize,
        projection: &Projection,
    ) -> Option<Arc<SpanColumns>> {
        match projection {
            Projection::All => None,
            Projection::Only(columns) => {
                let key = (
                    opened.meta().stripe_key(),
                    group,
                    Rows::All,
                    columns.clone(),
                );
                self.caches.columns_at_hand(&key).await
            }
        }
    }

    pub(crate) async fn read_columns<F>(
        &self,
        opened: &Arc<Reader>,
        group: usize,
        projection: &Projection,
        rows: Rows,
        worker: impl FnOnce(Decode) -> F,
    ) -> Result<Arc<SpanColumns>, Error>
    where
        F: Future<Output = Result<Decoded, JoinError>>,
    {
        let meta = opened.meta();
        let block = meta.block;
        let broken = |source| Error::Block { block, source };
        let ranges = opened.ranges(group, projection, &rows).map_err(broken)?;
        let bytes = self.data(meta, ranges.clone()).await?;
        let fetched = Fetched::new(&ranges, bytes);
        let (opened, projection) = (Arc::clone(opened), projection.clone());
        let decoded = worker(Box::new(move || {
            opened.decode(group, &projection, &rows, &fetched)
        }));
        decoded.await?.map(Arc::new).map_err(broken)
    }
}
