//! The view: what the control plane has decided, as the data plane needs it.

use std::sync::Arc;

use arc_swap::ArcSwap;
use takt_kit::rate::Rate;
use takt_kit::{Code, Reject};
use takt_model::{BlockFormat, Limits, Revision, TenantId, UnixNano};

use crate::{Access, Member, Partition, Rows, Sampling};

/// An ordered map whose clones share what they have in common, so that a new view costs what changed.
pub type Map<K, V> = imbl::OrdMap<K, V>;

/// May a tenant take part.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TenantState {
    Active,
    Suspended,
    /// Everything of it is being deleted.
    Deleting,
    Deleted,
}

/// One tenant as the data plane sees it.
#[derive(Debug, Clone, PartialEq)]
pub struct Tenant {
    pub state: TenantState,
    /// Effective: the tenant's overrides laid over the defaults.
    pub limits: Arc<Limits>,
    /// Which cell has its spans; empty is this one.
    pub cell: String,
    pub block_format: BlockFormat,
}

/// What happens to a tenant the control plane has never heard of.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum UnknownTenants {
    /// It is served with the default limits, as Tempo does.
    #[default]
    Accept,
    Refuse,
}

/// Everything the data plane knows of the control plane's decisions at one revision.
#[derive(Debug, Clone, Default)]
pub struct View {
    pub revision: Revision,
    /// When the newest event in this view was decided.
    pub decided_at: UnixNano,
    pub defaults: Arc<Limits>,
    pub tenants: Map<TenantId, Tenant>,
    pub access: Access,
    pub sampling: Sampling,
    /// Processes that take spans in and are alive, as far as the control plane knows.
    pub distributors: u64,
    /// The processes that share their recent spans, by name; none outside a cluster.
    pub members: Arc<[Member]>,
    /// Those and all others that are there, by name.
    pub nodes: Arc<[Member]>,
    /// Of the ring `ingest`, by number.
    pub partitions: Arc<[Partition]>,
    /// Everything as it was told, tenants and limits too.
    pub rows: Rows,
    pub unknown: UnknownTenants,
    /// Block format of the tenants that have not been created.
    pub default_block_format: BlockFormat,
}

impl View {
    /// The effective limits of a tenant.
    #[must_use]
    pub fn limits(&self, tenant: &TenantId) -> &Arc<Limits> {
        self.tenants
            .get(tenant)
            .map_or(&self.defaults, |known| &known.limits)
    }

    /// Whether metrics are made from the spans of any tenant.
    #[must_use]
    pub fn generates(&self) -> bool {
        let mut tenants = self.tenants.values();
        self.defaults.generator.is_on() || tenants.any(|it| it.limits.generator.is_on())
    }

    /// The name of the cell that has a tenant's spans; empty for this one.
    #[must_use]
    pub fn cell(&self, tenant: &TenantId) -> &str {
        let known = self.tenants.get(tenant);
        known.map_or("", |known| &known.cell)
    }

    /// In which format a tenant's blocks are written.
    #[must_use]
    pub fn block_format(&self, tenant: &TenantId) -> BlockFormat {
        let known = self.tenants.get(tenant);
        known.map_or(self.default_block_format, |known| known.block_format)
    }

    /// What of a tenant's rate is for this process, where all that take spans in share it.
    #[must_use]
    pub fn part(&self, limits: &Limits, rate: Rate) -> Rate {
        match limits.ingestion_rate_is_shared {
            true => rate.shared_by(self.distributors),
            false => rate,
        }
    }

    /// Whether the tenant may write now.
    ///
    /// # Errors
    /// When it is suspended, being deleted, or unknown where unknown tenants are refused.
    pub fn admit_write(&self, tenant: &TenantId) -> Result<(), Reject> {
        self.admit(tenant)?;
        match self.tenants.get(tenant).map(|known| known.state) {
            Some(TenantState::Suspended) => Err(Reject::new(
                Code::Denied,
                "TENANT_SUSPENDED",
                format!(
                    "tenant `{tenant}` is suspended; resume it with `takt ctl tenant resume {tenant}`"
                ),
            )),
            _ => Ok(()),
        }
    }

    /// Whether the tenant may read now; a suspended tenant may.
    ///
    /// # Errors
    /// When it is being deleted, or unknown where unknown tenants are refused.
    pub fn admit(&self, tenant: &TenantId) -> Result<(), Reject> {
        if self.unknown == UnknownTenants::Refuse && !self.tenants.contains_key(tenant) {
            return Err(Reject::new(
                Code::Denied,
                "TENANT_UNKNOWN",
                format!(
                    "tenant `{tenant}` is unknown; create it with `takt ctl tenant create {tenant}`"
                ),
            ));
        }
        match self.tenants.get(tenant).map(|known| known.state) {
            Some(TenantState::Deleting | TenantState::Deleted) => Err(Reject::new(
                Code::Denied,
                "TENANT_DELETED",
                format!("tenant `{tenant}` is deleted"),
            )),
            _ => Ok(()),
        }
    }
}

/// The one place where the current view is found. Clones share it; loading takes no lock.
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
