//! Metrics from spans, with Tempo's names: calls, latency and size of operations, the graph of services, and hosts (ADR 60).
//!
//! ```text
//! arrivals, spans ──read──► Tenant: series ──checkpoint──► series ──then──► samples ──► remote write
//!                                    └──► scrape
//! ```
//! - A [`Generator`] follows the logs of one lane. Spans count where they were acknowledged, so before a sampler drops any.
//! - Its series and its offsets are written down as one record, and samples leave only after that: whenever a process dies, no span
//!   counts twice and no counter goes back.
//! - [`Generators`] is what those of one process share: memory, the queue for remote write, and who scrapes them.
//!
//! Start reading at `tenant`, then `consumer`.

mod collection;
mod consumer;
mod exposition;
mod histogram;
mod hold;
mod labels;
mod metrics;
pub mod remote_write;
mod scrape;
mod series;
mod state;
mod tenant;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use takt_follower::ViewHandle;
use takt_journal::{Intake, Taken};
use takt_kit::{Clock, Reject};
use takt_model::TenantId;

pub use consumer::{Generator, Handle};
pub use exposition::Format;
pub use labels::is_free_label;
pub use metrics::Metrics;
pub use scrape::Scrape;
pub use state::State;

/// What generators are told at start. What is made of whose spans is a [limit](takt_model::GeneratorLimits).
#[derive(Debug, Clone)]
pub struct Settings {
    /// Between two checkpoints, and between two samples of a tenant who has no interval of their own.
    pub collection_interval: Duration,
    /// A series that no span has counted in for so long ends.
    pub stale_duration: Duration,
    /// On every series.
    pub external_labels: BTreeMap<String, String>,
    /// The label that names the tenant, if one does.
    pub tenant_label: Option<String>,
    /// So long one half of a call waits for the other.
    pub edge_wait: Duration,
    /// For all generators of the process. A tenant's share grows only while it is smaller than what is left.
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

/// What they work with.
#[derive(Debug)]
pub struct Parts {
    pub view: ViewHandle,
    pub clock: Arc<dyn Clock>,
    /// The way into a [`remote_write::Queue`], if there is one.
    pub samples: Option<Arc<dyn Intake>>,
    pub metrics: Metrics,
}

/// The generators of one process. Clones are the same.
#[derive(Debug, Clone)]
pub struct Generators(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    settings: Settings,
    parts: Parts,
    scraped: scrape::Scraped,
}

impl Generators {
    #[must_use]
    pub fn new(settings: Settings, parts: Parts) -> Self {
        Self(Arc::new(Shared {
            settings,
            parts,
            scraped: scrape::Scraped::default(),
        }))
    }

    /// One more, which goes on from the last of its `checkpoints`. No two may be the same `instance` at once: it is a label of its series.
    #[must_use]
    pub fn add(&self, instance: &str, checkpoints: Taken) -> (Generator, Handle) {
        Generator::new(Arc::clone(&self.0), instance, checkpoints)
    }

    /// A tenant's series as they are now, in pieces of text. Waits for locks: call it where a thread may wait.
    ///
    /// # Errors
    /// While all generators count again what an earlier run has shown.
    pub fn scrape(&self, tenant: &TenantId, format: Format) -> Result<Scrape, Reject> {
        self.0.scraped.begin(tenant, format)
    }
}
