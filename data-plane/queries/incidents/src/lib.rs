//! Incident records: background detection, storage, and the reports that read them (ADR 115).
//!
//! Each tenant has one *owner* among the query frontends. The owner examines the tenant's last hour
//! in rounds (`detection`), keeps the results in memory, and saves the records when they change
//! (`store`). Every frontend can serve a report (`reports`): it gets a snapshot from the owner, and
//! computes the report itself only if that snapshot does not cover the request.
//!
//! `takt-analysis` has the detection itself, and the rules by which records open and end.

mod coverage;
mod detection;
mod holders;
mod owner;
mod redaction;
mod reports;
mod store;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::registry::Registry;
use takt_model::TenantId;
use takt_query::Executor;
use takt_store::Store;

pub use self::detection::DetectionError;
use self::detection::TenantDetection;
pub use self::holders::IncidentMemory;
pub use self::owner::{Frontends, OwnerRequest, OwnerResponse};
pub use self::redaction::Removal;
use self::store::RecordStore;

#[derive(Debug, Clone, Copy)]
pub struct Settings {
    /// Without detection, every report is computed on request.
    pub is_enabled: bool,
    /// The time between two rounds of a tenant that receives spans.
    pub interval: Duration,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            is_enabled: true,
            interval: Duration::from_secs(90),
        }
    }
}

takt_kit::metrics! {
    #[derive(Debug, Default)]
    struct Metrics {
        #[metric("takt_incident_rounds", "Rounds of incident detection, each for one tenant")]
        rounds: Counter,
        #[metric("takt_incident_round_failures", "Rounds of incident detection that could not read the spans or save the records")]
        failures: Counter,
        #[metric("takt_incident_reports_computed", "Incident reports that were computed on request, because no records covered them")]
        computed: Counter,
    }
}

/// The incidents of all tenants, as one process sees them. Clones share their state.
#[derive(Debug, Clone)]
pub struct Incidents(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    settings: Settings,
    executor: Executor,
    store: RecordStore,
    /// `None` for a single process.
    frontends: Option<Box<dyn Frontends>>,
    /// The tenants that this process owns, and has examined recently.
    tenants: Mutex<BTreeMap<TenantId, Arc<TenantDetection>>>,
    metrics: Metrics,
}

impl Incidents {
    #[must_use]
    pub fn new(
        settings: Settings,
        executor: &Executor,
        store: &Store,
        frontends: Option<Box<dyn Frontends>>,
        registry: &mut Registry,
    ) -> Self {
        let metrics = Metrics::default();
        metrics.register_fields(registry);
        Self(Arc::new(Shared {
            settings,
            executor: executor.clone(),
            store: RecordStore::new(store),
            frontends,
            tenants: Mutex::default(),
            metrics,
        }))
    }
}
