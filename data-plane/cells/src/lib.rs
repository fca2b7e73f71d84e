//! The other cells of an installation, and which of them has a tenant's spans.
//!
//! A cell is another Takt, or a Tempo. Which one serves a tenant is read off the view, without a call; `docs/adr/0047-cells.md`
//! tells why it works as it does.
//!
//! A request from another cell ([`FROM_CELL`]) is never forwarded, so requests cannot loop. The `receive` crate sends spans to cells.

mod cell;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use prometheus_client::registry::Registry;
use takt_follower::ViewHandle;
use takt_kit::{Code, Reject};
use takt_model::{Route, TenantId};

pub use cell::{Cell, CellCounter};
pub use takt_policy::credentials::FROM_CELL;

/// Beside a request that has [`FROM_CELL`].
#[derive(Debug, Clone, Copy)]
pub struct FromCell;

/// The reason of a refusal that is another cell's, and counted there.
pub const CELL_REFUSED: &str = "CELL_REFUSED";

/// What this cell is called in overrides, whatever its name is.
const HERE: &str = "here";

/// When to ask again for a tenant whose cell is not known or does not answer.
const RETRY_AFTER: Duration = Duration::from_secs(5);

/// The cells that there are.
#[derive(Debug, Clone, Default)]
pub struct Settings {
    /// What this one is called where several follow one control plane.
    pub name: Option<String>,
    pub others: BTreeMap<String, Address>,
}

impl Settings {
    /// What tenants' cells can be, where there are others than this one.
    pub fn names(&self) -> impl Iterator<Item = String> {
        let own = self.name.iter().filter(|_| !self.others.is_empty());
        self.others.keys().chain(own).cloned()
    }
}

/// Where a cell is.
#[derive(Debug, Clone)]
pub struct Address {
    /// OTLP over HTTP, without a path.
    pub otlp: String,
    /// Tempo's API, without `/api`.
    pub query: String,
    /// What it is shown as `Authorization`.
    pub authorization: Option<http::HeaderValue>,
    pub timeout: Duration,
}

/// All of them. Clones are the same ones.
#[derive(Debug, Clone)]
pub struct Cells(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    name: Option<String>,
    others: BTreeMap<String, Arc<Cell>>,
    view: ViewHandle,
}

/// Who has the spans of some tenants.
#[derive(Debug, Clone, Default)]
pub struct Places {
    pub here: Vec<TenantId>,
    pub elsewhere: Vec<(Arc<Cell>, Vec<TenantId>)>,
    /// Whether spans may be in two of them, because one gets copies of what the other does.
    pub copies: bool,
}

impl Cells {
    /// Creates a client for each other cell.
    ///
    /// # Errors
    /// When the machine's certificates cannot be read.
    pub fn new(
        settings: Settings,
        view: ViewHandle,
        registry: &mut Registry,
    ) -> Result<Self, reqwest::Error> {
        let failures = CellCounter::default();
        let help = "Requests that failed because another cell was unavailable";
        registry.register("takt_cells_unanswered", help, failures.clone());
        let connect = |(name, address)| {
            let cell = Cell::new(String::clone(&name), address, failures.clone())?;
            Ok((name, Arc::new(cell)))
        };
        let others = settings.others.into_iter().map(connect);
        Ok(Self(Arc::new(Inner {
            name: settings.name,
            others: others.collect::<Result<_, reqwest::Error>>()?,
            view,
        })))
    }

    /// For an installation of this cell alone.
    #[must_use]
    pub fn alone(view: ViewHandle) -> Self {
        Self(Arc::new(Inner {
            name: None,
            others: BTreeMap::new(),
            view,
        }))
    }

    /// The cell that gets a tenant's spans; none if it is this one, as for all that another cell sends.
    ///
    /// # Errors
    /// When the tenant may not write, or its cell is not known.
    pub fn writes(&self, tenant: &TenantId, from_cell: bool) -> Result<Option<Arc<Cell>>, Reject> {
        self.admit(tenant, Route::Writes)?;
        if from_cell || self.0.others.is_empty() {
            return Ok(None);
        }
        let view = self.0.view.load();
        let cell = self.find(tenant, view.cell(tenant))?;
        if cell.is_some() {
            view.admit_write(tenant)?;
        }
        Ok(cell)
    }

    pub fn others(&self) -> impl Iterator<Item = &Arc<Cell>> {
        self.0.others.values()
    }

    /// Returns the cell that gets copies of a tenant's spans, and the fraction of the traces to copy.
    #[must_use]
    pub fn mirror_of(&self, tenant: &TenantId) -> Option<(&Cell, f64)> {
        if self.0.others.is_empty() {
            return None;
        }
        let view = self.0.view.load();
        let limits = view.limits(tenant);
        // The tenant's own cell would store the spans twice.
        let is_home = self.is_same(&limits.mirror_cell, view.cell(tenant));
        if limits.mirror_cell.is_empty() || limits.mirror_share == 0.0 || is_home {
            return None;
        }
        Some((self.0.others.get(&limits.mirror_cell)?, limits.mirror_share))
    }

    /// Whether a tenant is served on a route.
    ///
    /// # Errors
    /// When it was switched off.
    pub fn admit(&self, tenant: &TenantId, route: Route) -> Result<(), Reject> {
        let view = self.0.view.load();
        if !view.limits(tenant).routes_off.contains(route) {
            return Ok(());
        }
        let route = route.name();
        let text =
            format!("`{route}` is disabled for tenant `{tenant}` by the override `routing.off`");
        Err(Reject::new(Code::Denied, "ROUTE_OFF", text))
    }

    /// Who is to be asked about some tenants.
    ///
    /// # Errors
    /// When the cell of one is not known.
    pub fn reads(&self, tenants: &[TenantId]) -> Result<Places, Reject> {
        self.places(tenants, true)
    }

    /// The same without the cells that are asked as well.
    ///
    /// # Errors
    /// As [`reads`](Self::reads).
    pub fn homes(&self, tenants: &[TenantId]) -> Result<Places, Reject> {
        self.places(tenants, false)
    }

    fn places(&self, tenants: &[TenantId], with_others: bool) -> Result<Places, Reject> {
        if self.0.others.is_empty() {
            return Ok(Places::only(tenants));
        }
        let view = self.0.view.load();
        let mut places = Places::default();
        for tenant in tenants {
            let (home, limits) = (view.cell(tenant), view.limits(tenant));
            places.add(self.find(tenant, home)?, tenant);
            let also = limits.read_also.as_str();
            if !with_others || also.is_empty() || self.is_same(also, home) {
                continue;
            }
            places.add(self.find(tenant, also)?, tenant);
            let mirror = limits.mirror_cell.as_str();
            places.copies |= !mirror.is_empty() && self.is_same(mirror, also);
        }
        Ok(places)
    }

    fn is_here(&self, name: &str) -> bool {
        name.is_empty() || name == HERE || self.0.name.as_deref() == Some(name)
    }

    fn is_same(&self, one: &str, other: &str) -> bool {
        one == other || self.is_here(one) && self.is_here(other)
    }

    /// Who knows no other cells has everybody's spans.
    fn find(&self, tenant: &TenantId, name: &str) -> Result<Option<Arc<Cell>>, Reject> {
        if self.is_here(name) || self.0.others.is_empty() {
            return Ok(None);
        }
        let found = self.0.others.get(name).cloned().map(Some);
        found.ok_or_else(|| {
            let text = format!(
                "tenant `{tenant}` is assigned to cell `{name}`, which this server does not know; add the cell to `routing.cells`"
            );
            Reject::new(Code::Unavailable, "CELL_UNKNOWN", text).retry_after(RETRY_AFTER)
        })
    }
}

impl Places {
    /// Everybody is here.
    #[must_use]
    pub fn only(tenants: &[TenantId]) -> Self {
        Self {
            here: tenants.to_vec(),
            ..Self::default()
        }
    }

    /// How many cells there are to ask.
    #[must_use]
    pub fn cells(&self) -> usize {
        usize::from(!self.here.is_empty()) + self.elsewhere.len()
    }

    fn add(&mut self, cell: Option<Arc<Cell>>, tenant: &TenantId) {
        let Some(cell) = cell else {
            return self.here.push(tenant.clone());
        };
        let mut known = self.elsewhere.iter_mut();
        match known.find(|(known, _)| known.name() == cell.name()) {
            Some((_, tenants)) => tenants.push(tenant.clone()),
            None => self.elsewhere.push((cell, vec![tenant.clone()])),
        }
    }
}

#[cfg(test)]
mod tests;
