//! Maintains stored blocks: merges small ones, deletes expired ones, and redacts traces and attributes.
//!
//! The `takt` binary starts the two background tasks with [`spawn_planner`] and [`spawn_worker`].
//!
//! - The planner visits each tenant in turn, submits the work that is due as jobs to the control plane, and keeps the
//!   tenant's index current.
//! - A worker leases jobs and runs them. If it crashes, only its lease is lost. Two workers cannot both replace the
//!   same blocks, because the commit happens in the object store ([`takt_store::Catalogue::commit`]).
//! - [Partitions](index) index a tenant's blocks, both of traces that sampling kept and of traces that it dropped. The
//!   planner registers the partitions of sampled traces with the control plane, which calls them decision segments.
//! - Retention, redactions and tenant deletions reach all other data through the [`Holders`].
//! - Replaced blocks stay readable until all readers have switched to the new ones.
//!
//! Start reading at [`plan`], then `worker`.

mod clock;
mod control;
mod damage;
mod decision_segments;
mod dropped;
#[cfg(test)]
mod fixture;
mod grace_period;
mod holders;
pub mod index;
mod job_memory;
mod metrics;
pub mod plan;
mod planner;
mod quarantine;
mod redaction_criteria;
pub mod retention;
mod rewrite;
mod select;
mod sizes;
mod split_traces;
mod striped;
mod sweep;
#[cfg(test)]
mod tests;
mod worker;

use std::sync::Arc;
use std::time::Duration;

use takt_follower::{ControlChannel, Role, ViewHandle};
use takt_kit::{Clock, Problems, Tasks};
use takt_model::{BlockFormat, RollupAttributes, TenantId};
use takt_peers::{JournalTracker, LocalOrPeer, Peers};
use takt_placement::{Leftovers, Placement};
use takt_recent::RecentSpanLocator as _;
use takt_store::{Catalogue, Store};

use planner::CompactionPlanner;
use worker::CompactionWorker;

pub use control::JobClient;
pub use dropped::DroppedTraceStore;
pub use holders::{DecisionCounts, RedactionCriteria};
pub use metrics::Metrics;
pub use planner::progress::PlannerProgress;
pub use quarantine::QuarantinedSpans;
pub use rewrite::{RewriteError, RewriteOptions, RewriteStats};
pub use sizes::SizeLimits;
pub use striped::SpanFilterFn;
pub use takt_lifecycle::Holders;

/// Settings for compaction, retention and block verification.
#[derive(Debug, Clone, Copy)]
pub struct Settings {
    /// Memory limit for the spans of all running jobs, including all intermediate copies.
    pub memory_bytes: usize,
    /// Native blocks are merged until they have at least this many spans.
    pub block_spans: u64,
    /// Planning interval for a tenant whose blocks have changed, or that has pending work.
    pub busy_interval: Duration,
    /// Planning interval for a tenant whose blocks have not changed.
    pub idle_interval: Duration,
    /// How long blocks that were replaced or deleted stay readable.
    pub grace: Duration,
    /// How long blocks that retention has removed can be restored.
    pub retention_grace: Duration,
    /// How long a worker waits before it requests a job again, when none was available.
    pub poll_interval: Duration,
    /// Period in which every block is read once to check for damage. Zero disables the verification.
    pub verify_within: Duration,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            memory_bytes: 512 << 20,
            block_spans: 8_000_000,
            busy_interval: Duration::from_secs(300),
            idle_interval: Duration::from_secs(3600),
            grace: Duration::from_secs(3600),
            retention_grace: Duration::from_hours(24),
            poll_interval: Duration::from_secs(5),
            verify_within: Duration::from_secs(14 * 24 * 3600),
        }
    }
}

impl Settings {
    #[must_use]
    pub fn size_limits(&self) -> SizeLimits {
        SizeLimits {
            block_spans: self.block_spans,
            memory_bytes: self.memory_bytes,
        }
    }
}

/// Rewrites or indexes blocks of one tenant.
#[derive(Debug, Clone, Copy)]
pub struct TenantCompactor<'a> {
    pub catalogue: &'a Catalogue,
    pub clock: &'a dyn Clock,
    pub tenant: &'a TenantId,
    pub sizes: SizeLimits,
    /// The source of the tenant's overrides. Without it, the defaults apply.
    pub view: Option<&'a ViewHandle>,
}

impl TenantCompactor<'_> {
    /// Returns the attributes that the tenant has added to its rollups.
    fn rollup_attributes(&self) -> RollupAttributes {
        let of_view = |view: &ViewHandle| view.load().limits(self.tenant).rollup_attributes.clone();
        self.view.map(of_view).unwrap_or_default()
    }
}

/// The dependencies that the compaction planner and the workers share.
#[derive(Debug, Clone)]
pub struct CompactorContext {
    pub settings: Settings,
    pub catalogue: Catalogue,
    pub view: ViewHandle,
    /// Flushes recent spans to blocks before a job needs them, and gives access to the cluster's other processes.
    pub placement: Placement,
    /// Finds the copies of spans that a job cannot remove.
    pub leftovers: Leftovers,
    /// The store of the traces that sampling dropped, if such traces are retained.
    pub dropped: Option<DroppedTraceStore>,
    /// The data that is derived from spans, which retention, redactions and tenant deletions cover too.
    pub holders: Holders,
    pub clock: Arc<dyn Clock>,
    pub metrics: Metrics,
    pub problems: Problems,
}

impl CompactorContext {
    fn tenant_compactor<'a>(&'a self, tenant: &'a TenantId) -> TenantCompactor<'a> {
        TenantCompactor {
            catalogue: &self.catalogue,
            clock: &*self.clock,
            tenant,
            sizes: self.settings.size_limits(),
            view: Some(&self.view),
        }
    }

    fn merge_policy(&self, tenant: &TenantId) -> plan::MergePolicy {
        let view = self.view.load();
        let limits = view.limits(tenant);
        plan::MergePolicy {
            now: self.clock.now(),
            window: (!limits.compaction_disabled).then_some(limits.compaction_window),
            quiet_period: self.settings.busy_interval,
            sizes: self.settings.size_limits(),
            is_native: view.block_format(tenant) == BlockFormat::Native,
            merges_only_full_blocks: false,
        }
    }

    /// Whether this process plans the tenant's jobs and deletes its expired data. While processes
    /// join or leave, a tenant may have two planners, which is harmless, or none for one cycle.
    ///
    /// With Kafka, every planner handles all tenants, because a worker need not run a planner.
    fn is_planner_of(&self, tenant: &TenantId) -> bool {
        let peers = self.placement.peers();
        let sharing = peers.filter(|peers| matches!(peers.journals(), JournalTracker::Bucket(_)));
        let owner = |peers: &Peers| peers.owner_of(Role::Worker, tenant.as_str().as_bytes());
        matches!(sharing.map(owner), None | Some(LocalOrPeer::Local))
    }

    /// Returns the tenants that have objects in `store`, and whose planner is this process.
    async fn list_own_tenants(&self, store: &Store) -> Result<Vec<TenantId>, takt_store::Error> {
        let mut tenants = store.list_tenants().await?;
        tenants.retain(|tenant| self.is_planner_of(tenant));
        Ok(tenants)
    }
}

/// Spawns the compaction planner, and the tasks that expire dropped traces and derived data.
#[must_use]
pub fn spawn_planner<S: ControlChannel>(
    parts: CompactorContext,
    control: JobClient<S>,
    tasks: &Tasks,
) -> PlannerProgress {
    if let Some(dropped) = parts.dropped.clone() {
        tasks.spawn_until_stopped("dropped_traces", dropped.run_retention(parts.clone()));
    }
    tasks.spawn_until_stopped("derived_data", sweep::run_sweeps(parts.clone()));
    let planner = CompactionPlanner::new(parts, control);
    let progress = planner.progress.clone();
    tasks.spawn_until_stopped("maintenance_planner", planner.run());
    progress
}

/// Spawns a worker that leases and runs maintenance jobs.
pub fn spawn_worker<S: ControlChannel>(
    parts: CompactorContext,
    control: JobClient<S>,
    tasks: &Tasks,
) {
    let worker = CompactionWorker::new(parts, control);
    tasks.spawn("maintenance_worker", worker.run(tasks.clone()));
}
