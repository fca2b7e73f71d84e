//! Changes a tenant's list of blocks. [`takt_store_reader::catalogue`] describes how the list is stored.
//!
//! Start reading at [`Catalogue::commit`].

mod change;
mod cleanup;
mod clock_gaps;
mod expired;
mod missing;

use std::sync::Arc;

use takt_kit::Clock;
use takt_store_reader::CatalogueReader;
pub use takt_store_reader::catalogue::{Settings, block_creation_time};

pub use self::change::{BlockDisposal, CommitError, PartitionChange};
pub use self::cleanup::CleanupReport;
pub use self::clock_gaps::ClockGaps;
use crate::{Metrics, Store};

/// A handle that reads and changes each tenant's list of blocks. Clones share their state.
#[derive(Debug, Clone, derive_more::Deref)]
pub struct Catalogue {
    #[deref]
    reader: CatalogueReader,
    store: Arc<Store>,
    clock: Arc<dyn Clock>,
}

impl Catalogue {
    #[must_use]
    pub fn new(store: Store, settings: Settings, clock: Arc<dyn Clock>, metrics: Metrics) -> Self {
        Self {
            reader: CatalogueReader::new(store.reader.clone(), settings, metrics),
            store: Arc::new(store),
            clock,
        }
    }

    #[must_use]
    pub fn store(&self) -> &Store {
        &self.store
    }

    /// Returns a read-only handle that shares this catalogue's state.
    #[must_use]
    pub fn reader(&self) -> CatalogueReader {
        self.reader.clone()
    }
}
