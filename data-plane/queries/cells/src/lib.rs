//! Routes tenants to cells. A cell is a separate Takt or Tempo deployment that stores the spans of some tenants.
//!
//! This process's copy of the settings says which cell serves a tenant, so routing needs no network request (see
//! `docs/adr/0047-cells.md`). A request from another cell ([`FROM_CELL`]) is never forwarded, so requests cannot loop.
//!
//! `receive` uses this crate to send spans to cells, and `query` uses it to query them. Start at [`CellRouter`].

mod cell;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use prometheus_client::registry::Registry;
use takt_follower::ViewHandle;
use takt_kit::{ApiError, ErrorCode};
use takt_model::{RequestCategory, SecretUrl, TenantId};

pub use cell::{CellClient, PerCellCounter};
pub use takt_policy::credentials::FROM_CELL;

/// Request extension that marks a request as sent by another cell. Such a request has the [`FROM_CELL`] header.
#[derive(Debug, Clone, Copy)]
pub struct ForwardedByCell;

/// Reason code for a request that another cell has rejected. That cell has already counted the rejection.
pub const CELL_REFUSED: &str = "CELL_REFUSED";

/// An alias for the local cell. A tenant's overrides can use this alias instead of the cell's configured name.
const HERE: &str = "here";

/// Time that a client is told to wait before it retries, if the tenant's cell is unknown or unavailable.
const RETRY_AFTER: Duration = Duration::from_secs(5);

/// The configured cells.
#[derive(Debug, Clone, Default)]
pub struct Settings {
    /// The name of the local cell, for when several cells share one control plane.
    pub name: Option<String>,
    pub others: BTreeMap<String, CellConfig>,
}

impl Settings {
    /// Returns the names of all cells, or nothing if there are no other cells.
    pub fn names(&self) -> impl Iterator<Item = String> {
        let own = self.name.iter().filter(|_| !self.others.is_empty());
        self.others.keys().chain(own).cloned()
    }
}

/// Connection settings for another cell.
#[derive(Debug, Clone)]
pub struct CellConfig {
    /// Base URL for OTLP over HTTP, without a path.
    pub otlp: SecretUrl,
    /// Base URL of Tempo's query API, without `/api`.
    pub query: SecretUrl,
    /// The `Authorization` header to send to the cell.
    pub authorization: Option<http::HeaderValue>,
    pub timeout: Duration,
}

/// Finds the cells that store a tenant's spans. Clones share their state.
#[derive(Debug, Clone)]
pub struct CellRouter(Arc<CellRouterState>);

#[derive(Debug)]
struct CellRouterState {
    name: Option<String>,
    others: BTreeMap<String, Arc<CellClient>>,
    view: ViewHandle,
}

/// The tenants of a query, grouped by the cells that store their spans.
#[derive(Debug, Clone, Default)]
pub struct TenantsByCell {
    pub local: Vec<TenantId>,
    pub remote: Vec<(Arc<CellClient>, Vec<TenantId>)>,
    /// Whether two of the cells may return the same spans, because a tenant's spans are copied from one to the other.
    pub has_mirror: bool,
    /// Whether a tenant is read from two cells. They may have copies from a mirror that is no longer configured.
    pub has_tenant_in_two_cells: bool,
}

impl CellRouter {
    /// Creates a client for each other cell.
    ///
    /// # Errors
    /// Fails if the system's TLS certificates cannot be read.
    pub fn new(
        settings: Settings,
        view: ViewHandle,
        registry: &mut Registry,
    ) -> Result<Self, reqwest::Error> {
        let failures = PerCellCounter::default();
        let help = "Requests that failed because another cell was unavailable";
        registry.register("takt_cells_unanswered", help, failures.clone());
        let connect = |(name, address)| {
            let cell = CellClient::new(String::clone(&name), address, failures.clone())?;
            Ok((name, Arc::new(cell)))
        };
        let others = settings.others.into_iter().map(connect);
        Ok(Self(Arc::new(CellRouterState {
            name: settings.name,
            others: others.collect::<Result<_, reqwest::Error>>()?,
            view,
        })))
    }

    /// Creates the routing for an installation that has no other cells.
    #[must_use]
    pub fn local_only(view: ViewHandle) -> Self {
        Self(Arc::new(CellRouterState {
            name: None,
            others: BTreeMap::new(),
            view,
        }))
    }

    /// Returns the cell that receives a tenant's spans, or `None` for the local cell. `from_cell` says that another
    /// cell forwarded the spans, in which case they stay local.
    ///
    /// # Errors
    /// Fails if the tenant may not write, or its cell is unknown.
    pub fn write_target(
        &self,
        tenant: &TenantId,
        from_cell: bool,
    ) -> Result<Option<Arc<CellClient>>, ApiError> {
        self.check_category_enabled(tenant, RequestCategory::Writes)?;
        if from_cell || self.0.others.is_empty() {
            return Ok(None);
        }
        let view = self.0.view.load();
        let cell = self.client_for_cell(tenant, view.cell(tenant))?;
        if cell.is_some() {
            view.ensure_tenant_may_write(tenant)?;
        }
        Ok(cell)
    }

    pub fn remote_cells(&self) -> impl Iterator<Item = &Arc<CellClient>> {
        self.0.others.values()
    }

    /// Returns the cell that gets copies of a tenant's spans, and the fraction of the traces to copy.
    #[must_use]
    pub fn mirror_target(&self, tenant: &TenantId) -> Option<(&CellClient, f64)> {
        if self.0.others.is_empty() {
            return None;
        }
        let view = self.0.view.load();
        let limits = view.limits(tenant);
        // Do not mirror to the tenant's own cell, which would store the spans twice.
        let is_home = self.is_same_cell(&limits.mirror_cell, view.cell(tenant));
        if limits.mirror_cell.is_empty() || limits.mirror_share == 0.0 || is_home {
            return None;
        }
        Some((self.0.others.get(&limits.mirror_cell)?, limits.mirror_share))
    }

    /// Checks that a category of requests, such as writes or searches, is enabled for a tenant.
    ///
    /// # Errors
    /// Fails if the tenant's override `routing.off` lists the category.
    pub fn check_category_enabled(
        &self,
        tenant: &TenantId,
        route: RequestCategory,
    ) -> Result<(), ApiError> {
        let view = self.0.view.load();
        if !view.limits(tenant).routes_off.contains(route) {
            return Ok(());
        }
        let route = route.name();
        let text =
            format!("`{route}` is disabled for tenant `{tenant}` by the override `routing.off`");
        Err(ApiError::new(ErrorCode::Denied, "ROUTE_OFF", text))
    }

    /// Groups `tenants` by the cells that a query must read: the cell to which each tenant is assigned, and the second
    /// cell that its override `routing.read_also` may name.
    ///
    /// # Errors
    /// Fails if one of these cells is unknown.
    pub fn query_targets(&self, tenants: &[TenantId]) -> Result<TenantsByCell, ApiError> {
        self.group_tenants_by_cell(tenants, true)
    }

    /// Groups `tenants` by the cell to which each is assigned, ignoring the second cell in `routing.read_also`.
    ///
    /// # Errors
    /// Fails if a tenant's cell is unknown.
    pub fn primary_cells(&self, tenants: &[TenantId]) -> Result<TenantsByCell, ApiError> {
        self.group_tenants_by_cell(tenants, false)
    }

    fn group_tenants_by_cell(
        &self,
        tenants: &[TenantId],
        with_others: bool,
    ) -> Result<TenantsByCell, ApiError> {
        if self.0.others.is_empty() {
            return Ok(TenantsByCell::local_only(tenants));
        }
        let view = self.0.view.load();
        let mut routes = TenantsByCell::default();
        for tenant in tenants {
            let (home, limits) = (view.cell(tenant), view.limits(tenant));
            routes.add(self.client_for_cell(tenant, home)?, tenant);
            let also = limits.read_also.as_str();
            if !with_others || also.is_empty() || self.is_same_cell(also, home) {
                continue;
            }
            routes.add(self.client_for_cell(tenant, also)?, tenant);
            let mirror = limits.mirror_cell.as_str();
            // A tenant that has moved to its mirror has copies there of the spans in its old cell.
            let is_queried = self.is_same_cell(mirror, also) || self.is_same_cell(mirror, home);
            routes.has_mirror |= !mirror.is_empty() && is_queried;
            routes.has_tenant_in_two_cells = true;
        }
        Ok(routes)
    }

    fn is_local(&self, name: &str) -> bool {
        name.is_empty() || name == HERE || self.0.name.as_deref() == Some(name)
    }

    fn is_same_cell(&self, one: &str, other: &str) -> bool {
        one == other || self.is_local(one) && self.is_local(other)
    }

    /// Returns the client for the cell `name`, or `None` if that is the local cell or no other cells are configured.
    /// Fails if the name is unknown. `tenant` is used only in the error message.
    fn client_for_cell(
        &self,
        tenant: &TenantId,
        name: &str,
    ) -> Result<Option<Arc<CellClient>>, ApiError> {
        if self.is_local(name) || self.0.others.is_empty() {
            return Ok(None);
        }
        let found = self.0.others.get(name).cloned().map(Some);
        found.ok_or_else(|| {
            let text = format!(
                "tenant `{tenant}` is assigned to cell `{name}`, which this server does not know; add the cell to `routing.cells`"
            );
            ApiError::new(ErrorCode::Unavailable, "CELL_UNKNOWN", text).with_retry_after(RETRY_AFTER)
        })
    }
}

impl TenantsByCell {
    /// Assigns all of the tenants to the local cell.
    #[must_use]
    pub fn local_only(tenants: &[TenantId]) -> Self {
        Self {
            local: tenants.to_vec(),
            ..Self::default()
        }
    }

    /// Returns the number of cells to query, including the local one if it is needed.
    #[must_use]
    pub fn cell_count(&self) -> usize {
        usize::from(!self.local.is_empty()) + self.remote.len()
    }

    fn add(&mut self, cell: Option<Arc<CellClient>>, tenant: &TenantId) {
        let Some(cell) = cell else {
            return self.local.push(tenant.clone());
        };
        let mut known = self.remote.iter_mut();
        match known.find(|(known, _)| known.name() == cell.name()) {
            Some((_, tenants)) => tenants.push(tenant.clone()),
            None => self.remote.push((cell, vec![tenant.clone()])),
        }
    }
}

#[cfg(test)]
mod tests;
