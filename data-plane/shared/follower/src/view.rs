//! The view: this process's copy of the control plane's settings, in the form that the data plane uses.

use std::sync::Arc;

use arc_swap::ArcSwap;
use takt_kit::rate::RateLimit;
use takt_kit::{ApiError, ErrorCode};
use takt_model::{BlockFormat, Limits, Revision, TenantId, UnixNano};

use crate::{AccessIndex, Member, Partition, ResourceRows, SamplingPolicies};

/// A persistent ordered map. Clones share their structure, so the cost of a new view depends only on what changed.
pub type Map<K, V> = imbl::OrdMap<K, V>;

/// Lifecycle state of a tenant, which determines whether it may read and write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TenantState {
    Active,
    Suspended,
    /// All of the tenant's data is being deleted.
    Deleting,
    Deleted,
    /// A state that this version cannot interpret. The tenant can neither read nor write, and its
    /// data is kept.
    Unsupported,
}

/// One tenant as the data plane sees it.
#[derive(Debug, Clone, PartialEq)]
pub struct Tenant {
    pub state: TenantState,
    /// Effective limits: the defaults with the tenant's overrides applied.
    pub limits: Arc<Limits>,
    /// Name of the cell (another Takt installation) that stores the tenant's spans. Empty if this installation stores
    /// them.
    pub cell: String,
    pub block_format: BlockFormat,
}

/// How to treat a tenant that has not been created in the control plane.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum UnknownTenantPolicy {
    /// Serves the tenant with the default limits, as Tempo does.
    #[default]
    Accept,
    Reject,
}

/// An immutable copy of the control plane's settings at one revision.
#[derive(Debug, Clone, Default)]
pub struct View {
    pub revision: Revision,
    /// When the control plane recorded the newest change that this view includes.
    pub decided_at: UnixNano,
    /// When the latest redaction of any tenant finished. Older lists of blocks can still lead to the redacted traces.
    pub redacted_at: UnixNano,
    /// When each tenant's latest redaction finished, for as long as the control plane lists the job.
    pub redacted_tenants: Map<TenantId, UnixNano>,
    pub defaults: Arc<Limits>,
    pub tenants: Map<TenantId, Tenant>,
    /// The times at which a tenant's billing terms start or end in mid-month, by tenant ID.
    pub service_boundaries: Map<String, Vec<UnixNano>>,
    pub access: AccessIndex,
    pub sampling: SamplingPolicies,
    /// Number of processes in the cluster that run a distributor and are not draining.
    pub distributors: u64,
    /// Joined or draining processes that run a live store, sorted by name. Empty outside a cluster.
    pub members: Arc<[Member]>,
    /// All joined or draining processes, sorted by name.
    pub nodes: Arc<[Member]>,
    /// The partitions of the Kafka topic for spans, sorted by number.
    pub partitions: Arc<[Partition]>,
    /// The control plane's resources in encoded form, including the tenants and limits that other fields have decoded.
    pub rows: ResourceRows,
    pub unknown: UnknownTenantPolicy,
    /// Block format for tenants that have not been created in the control plane.
    pub default_block_format: BlockFormat,
}

impl View {
    /// Returns the effective limits of a tenant, or the defaults if the tenant is unknown.
    #[must_use]
    pub fn limits(&self, tenant: &TenantId) -> &Arc<Limits> {
        self.tenants
            .get(tenant)
            .map_or(&self.defaults, |known| &known.limits)
    }

    /// Returns whether the metrics generator is enabled by default or for any tenant.
    #[must_use]
    pub fn has_metrics_generator(&self) -> bool {
        let mut tenants = self.tenants.values();
        self.defaults.generator.is_enabled() || tenants.any(|it| it.limits.generator.is_enabled())
    }

    /// Returns the name of the cell (another Takt installation) that stores a tenant's spans. The name is empty if this
    /// installation stores them.
    #[must_use]
    pub fn cell(&self, tenant: &TenantId) -> &str {
        let known = self.tenants.get(tenant);
        known.map_or("", |known| &known.cell)
    }

    /// Returns the format in which a tenant's blocks are written.
    #[must_use]
    pub fn block_format(&self, tenant: &TenantId) -> BlockFormat {
        let known = self.tenants.get(tenant);
        known.map_or(self.default_block_format, |known| known.block_format)
    }

    /// Returns the rate limit that this process enforces for a tenant. If `limits` makes the rate apply to the whole
    /// cluster, `rate` is divided by the number of distributors. Otherwise `rate` is returned unchanged.
    #[must_use]
    pub fn per_process_rate_limit(&self, limits: &Limits, rate: RateLimit) -> RateLimit {
        match limits.ingestion_rate_is_shared {
            true => rate.divide_among(self.distributors),
            false => rate,
        }
    }

    /// Checks that the tenant may write.
    ///
    /// # Errors
    /// Fails if the tenant is suspended, deleted or being deleted, or is unknown while unknown tenants are rejected.
    /// An unknown tenant `*` is always rejected, because it could never be created, and so never be deleted.
    pub fn ensure_tenant_may_write(&self, tenant: &TenantId) -> Result<(), ApiError> {
        if tenant.is_wildcard() && !self.tenants.contains_key(tenant) {
            let message = "`*` means all tenants; send spans to one tenant";
            return Err(ApiError::new(ErrorCode::Denied, "TENANT_UNKNOWN", message));
        }
        self.ensure_tenant_may_read(tenant)?;
        match self.tenants.get(tenant).map(|known| known.state) {
            Some(TenantState::Suspended) => Err(ApiError::new(
                ErrorCode::Denied,
                "TENANT_SUSPENDED",
                format!(
                    "tenant `{tenant}` is suspended; resume it with `takt ctl tenant resume {tenant}`"
                ),
            )),
            _ => Ok(()),
        }
    }

    /// Checks that the tenant may read. A suspended tenant may still read.
    ///
    /// # Errors
    /// Fails if the tenant is deleted, being deleted or in an unsupported state, or is unknown
    /// while unknown tenants are rejected.
    pub fn ensure_tenant_may_read(&self, tenant: &TenantId) -> Result<(), ApiError> {
        if self.unknown == UnknownTenantPolicy::Reject && !self.tenants.contains_key(tenant) {
            return Err(ApiError::new(
                ErrorCode::Denied,
                "TENANT_UNKNOWN",
                format!(
                    "tenant `{tenant}` is unknown; create it with `takt ctl tenant create {tenant}`"
                ),
            ));
        }
        match self.tenants.get(tenant).map(|known| known.state) {
            Some(TenantState::Deleting | TenantState::Deleted) => Err(ApiError::new(
                ErrorCode::Denied,
                "TENANT_DELETED",
                format!("tenant `{tenant}` is deleted"),
            )),
            // Clients should retry, because an upgraded process may accept the request.
            Some(TenantState::Unsupported) => Err(ApiError::new(
                ErrorCode::Unavailable,
                "TENANT_STATE_UNSUPPORTED",
                format!(
                    "tenant `{tenant}` has a state that this version of Takt does not support; upgrade this process"
                ),
            )),
            Some(TenantState::Active | TenantState::Suspended) | None => Ok(()),
        }
    }
}

/// Shared handle to the current view. Loading the view takes no lock.
#[derive(Debug, Clone, Default)]
pub struct ViewHandle(Arc<ArcSwap<View>>);

impl ViewHandle {
    #[must_use]
    pub fn new(view: View) -> Self {
        Self(Arc::new(ArcSwap::from_pointee(view)))
    }

    #[must_use]
    pub fn load(&self) -> Arc<View> {
        self.0.load_full()
    }

    /// Replaces the view; readers see the old or the new one, never a mixture.
    pub fn publish(&self, view: View) {
        self.0.store(Arc::new(view));
    }
}
