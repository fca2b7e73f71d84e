//! What licences limit, and what is no longer made when there is more.
//!
//! A tenth above a limit, and at least one, is let pass with a warning. Beyond that no tenants and no sampling policies are
//! added. Nodes come and spans are taken in whatever licences say.

use takt_model::{UnixNano, named};

use super::{Merged, Overall, Rejection, merged, now};
use crate::ledger::Period;
use crate::ledger::budget::{FORECAST_AFTER, RECEIVED_BYTES};
use crate::time::DAY;
use crate::{Standing as TenantStanding, State};

/// How far above a limit is still let pass, in percent.
pub const SOFT_PERCENT: u64 = 10;
const GB: u64 = 1_000_000_000;

named! {
    /// What a licence may limit, by its name there.
    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    pub enum Limit {
        /// Those that are not deleted.
        Tenants => "tenants",
        /// Processes that take part now.
        Nodes => "nodes",
        /// Received bytes of all tenants: the mean a day of this month, or, in its first three days, of the last.
        IngestGbPerDay => "ingest_gb_per_day",
    }
}

/// Something that a licence might be asked about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    CreateTenant,
    CreatePolicy,
}

impl Limit {
    /// How much there is, rounded up.
    #[must_use]
    pub fn used(self, state: &State, now: UnixNano) -> u64 {
        match self {
            Self::Tenants => count(state.tenants.values(), |tenant| match tenant.standing {
                TenantStanding::Active | TenantStanding::Suspended { .. } => true,
                TenantStanding::Deleting(_) | TenantStanding::Deleted => false,
            }),
            Self::Nodes => count(state.nodes.by_name.values(), |node| node.standing.present()),
            Self::IngestGbPerDay => received_a_day(state, now).div_ceil(GB),
        }
    }

    /// What is counted.
    fn unit(self) -> &'static str {
        match self {
            Self::Tenants => "tenants",
            Self::Nodes => "nodes",
            Self::IngestGbPerDay => "GB of ingest per day",
        }
    }
}

fn count<T>(all: impl Iterator<Item = T>, counts: impl Fn(&T) -> bool) -> u64 {
    u64::try_from(all.filter(counts).count()).unwrap_or(u64::MAX)
}

/// The ledger keeps months and no days.
fn received_a_day(state: &State, now: UnixNano) -> u64 {
    let this = Period::of(now);
    let passed = now.since(this.start());
    let (period, time) = if passed < FORECAST_AFTER {
        let last = Period::of(this.start().minus(DAY));
        (last, last.end().since(last.start()))
    } else {
        (this, passed)
    };
    let books = state.ledger.books.values();
    let received = books.filter_map(|book| {
        let mut usage = book.usage.get(&period)?.iter();
        let found = usage.find(|(dimension, _)| dimension.as_str() == RECEIVED_BYTES);
        found.map(|(_, bytes)| u128::from(*bytes))
    });
    let a_day = received.sum::<u128>() * DAY.as_nanos() / time.as_nanos().max(1);
    u64::try_from(a_day).unwrap_or(u64::MAX)
}

/// The most that is let pass.
fn tolerated(limit: u64) -> u64 {
    limit.saturating_add((limit / 100 * SOFT_PERCENT + limit % 100 * SOFT_PERCENT / 100).max(1))
}

/// Whether licences let something happen. What brings data in or shows it asks nobody.
///
/// # Errors
/// When there were licences and none counts any more, or there would be more than a limit tolerates.
pub fn permits(state: &State, clock: UnixNano, action: Action) -> Result<(), Rejection> {
    let adds_tenant = action == Action::CreateTenant;
    let merged = merged(state, clock);
    if merged.standing == Overall::Degraded {
        return Err(Rejection::Degraded);
    }
    let now = now(state, clock);
    for (kind, limit) in limits(&merged) {
        let more = u64::from(adds_tenant && kind == Limit::Tenants);
        // Deleted tenants leave a row, so there are no more than that.
        let rows = u64::try_from(state.tenants.len()).unwrap_or(u64::MAX);
        if kind == Limit::Tenants && rows + more <= tolerated(limit) {
            continue;
        }
        let used = kind.used(state, now);
        if used + more > tolerated(limit) {
            return Err(Rejection::LimitPassed {
                what: kind.unit(),
                limit,
                used,
            });
        }
    }
    Ok(())
}

/// Those that are known here. A newer version may know more.
fn limits(merged: &Merged) -> impl Iterator<Item = (Limit, u64)> {
    let known = Limit::ALL.into_iter();
    known.filter_map(|kind| Some((kind, *merged.limits.get(kind.name())?)))
}

/// What there is more of than licences allow, in words, and what they limit that is not known here.
#[must_use]
pub fn excesses(state: &State, clock: UnixNano) -> Vec<String> {
    if state.licences.rows.is_empty() {
        return Vec::new();
    }
    let now = now(state, clock);
    let merged = merged(state, clock);
    let used = limits(&merged).map(|(kind, limit)| (kind, limit, kind.used(state, now)));
    let over = used.filter(|(_, limit, used)| used > limit);
    let over = over.map(|(kind, limit, used)| {
        let unit = kind.unit();
        format!("you have {used} {unit}, but your licences allow {limit}")
    });
    let known = Limit::ALL.map(Limit::name);
    let names = merged.limits.keys().map(String::as_str);
    let unknown = names.filter(|name| !known.contains(name));
    let unknown = unknown.map(|name| {
        format!("a licence sets the limit `{name}`, which this version does not recognise")
    });
    over.chain(unknown).collect()
}
