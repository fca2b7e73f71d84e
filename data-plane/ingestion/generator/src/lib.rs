//! The metrics generator. It derives span metrics, service graphs and host info from spans, with Tempo's metric names
//! (ADR 60).
//!
//! ```text
//! arrivals, spans ──read──► Tenant: series ──checkpoint──► series ──then──► samples ──► remote write
//!                                    └──► scrape
//! ```
//! - A [`Generator`] reads the logs of one lane. It counts spans in the log in which they were acknowledged, before
//!   sampling drops any.
//! - A checkpoint stores the series and the log offsets in one record, and samples are queued for remote write only
//!   after it is written. A crash therefore neither counts a span twice nor lowers a counter that was already sent.
//! - [`Generators`] has what the generators of one process share: the memory limit, the remote write queue and scrapes.
//!
//! `takt-lane` and `takt-placement` run the generators, and the binary runs the queue and serves scrapes. `takt-rules`
//! reuses parts of [`remote_write`]. Start reading at `tenant.rs`, then `consumer.rs`.

mod collection;
mod consumer;
mod exposition;
mod guarded_log;
mod histogram;
mod labels;
mod metrics;
pub mod remote_write;
mod removal;
mod scrape;
mod series;
mod state;
mod tenant;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use takt_follower::ViewHandle;
use takt_journal::{Appender, OpenedLog};
use takt_kit::{ApiError, Clock};
use takt_model::TenantId;

pub use consumer::{Generator, GeneratorHandle};
pub use exposition::Format;
pub use labels::is_usable_label_name;
pub use metrics::Metrics;
pub use scrape::Scrape;
pub use state::{GeneratorState, checkpoint_without_series};

/// The label that names the tenant of an alert or a series if multi-tenancy is enabled.
pub const TENANT_LABEL: &str = "takt_tenant";

/// Process-wide settings of the generators. Each tenant's [overrides](takt_model::GeneratorLimits) select its metrics.
#[derive(Debug, Clone)]
pub struct Settings {
    /// Interval between checkpoints, and between the samples of a tenant that sets no interval of its own.
    pub collection_interval: Duration,
    /// Time after which a series without new spans is removed.
    pub stale_duration: Duration,
    /// Labels that are added to every series.
    pub external_labels: BTreeMap<String, String>,
    /// The name of a label for the tenant ID, if series should have one.
    pub tenant_label: Option<String>,
    /// How long the client span or server span of a call waits for its counterpart.
    pub edge_wait: Duration,
    /// Memory limit in bytes for all generators of the process together. A tenant may allocate more memory only while
    /// the tenant's usage is smaller than the unused part of this limit.
    pub max_bytes: usize,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            collection_interval: Duration::from_secs(15),
            stale_duration: Duration::from_mins(15),
            external_labels: BTreeMap::new(),
            tenant_label: None,
            edge_wait: Duration::from_secs(10),
            max_bytes: 256 << 20,
        }
    }
}

/// The dependencies of the generators.
#[derive(Debug)]
pub struct GeneratorDeps {
    pub view: ViewHandle,
    pub clock: Arc<dyn Clock>,
    /// The appender that adds samples to the [`remote_write::Queue`]. `None` if there is no queue.
    pub samples: Option<Arc<dyn Appender>>,
    pub metrics: Metrics,
}

/// The generators of one process. Clones share their state.
#[derive(Debug, Clone)]
pub struct Generators(Arc<GeneratorsInner>);

#[derive(Debug)]
struct GeneratorsInner {
    settings: Settings,
    deps: GeneratorDeps,
    scrapes: scrape::ScrapeRegistry,
    removals: removal::RemovalSenders,
}

impl Generators {
    #[must_use]
    pub fn new(settings: Settings, deps: GeneratorDeps) -> Self {
        Self(Arc::new(GeneratorsInner {
            settings,
            deps,
            scrapes: scrape::ScrapeRegistry::default(),
            removals: removal::RemovalSenders::default(),
        }))
    }

    /// Creates a generator that resumes from the last record in the log `checkpoints`. `instance` becomes the value of
    /// a label on each of the generator's series, and must be unique among running generators.
    #[must_use]
    pub fn create_generator(
        &self,
        instance: &str,
        checkpoints: OpenedLog,
    ) -> (Generator, GeneratorHandle) {
        Generator::new(Arc::clone(&self.0), instance, checkpoints)
    }

    /// Returns how long a series stays after its last span.
    #[must_use]
    pub fn stale_duration(&self) -> Duration {
        self.0.settings.stale_duration
    }

    /// Returns a tenant's current series as chunks of text. Blocks on locks, so call it on a thread that may block.
    ///
    /// # Errors
    /// Fails if all generators are still catching up after a restart, because their counters could be too low.
    pub fn scrape(&self, tenant: &TenantId, format: Format) -> Result<Scrape, ApiError> {
        self.0.scrapes.start_scrape(tenant, format)
    }
}
