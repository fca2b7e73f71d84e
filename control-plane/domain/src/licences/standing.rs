//! Computes the status of licences at a given time. Setting the clock back does not make an expired licence valid.

use std::collections::{BTreeMap, BTreeSet};

use takt_model::UnixNano;

use super::{Licence, Licences, excesses};
use crate::State;
use crate::time::DAY;

/// Numbers of days before expiry at which to warn, in ascending order.
pub const WARNINGS: [u32; 4] = [1, 7, 14, 30];

/// The status of one licence.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Standing {
    /// Not valid yet.
    Pending,
    Valid,
    /// Expires within this number of days, which is one of [`WARNINGS`].
    Expiring(u32),
    /// Expired but within the grace period, so everything still works.
    Grace,
    /// Expired, and the grace period has ended.
    Degraded,
    /// Revoked by its issuer.
    Revoked,
}

impl Standing {
    /// Returns whether the licence's features and limits apply.
    #[must_use]
    pub fn counts(self) -> bool {
        match self {
            Self::Valid | Self::Expiring(_) | Self::Grace => true,
            Self::Pending | Self::Degraded | Self::Revoked => false,
        }
    }
}

/// The licence status of an installation, which is that of its best licence.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Overall {
    /// Without a licence this is the open edition, and nothing is restricted.
    Unlicensed,
    Valid,
    Expiring,
    Grace,
    /// The licences are all expired or revoked. Adding licensed resources fails, but ingestion and queries continue.
    Degraded,
}

/// The combined status, features and limits of all licences.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Merged {
    pub standing: Overall,
    pub editions: BTreeSet<String>,
    /// Union of the features of the licences in effect.
    pub features: BTreeSet<String>,
    /// Sum of each limit over the licences in effect. A quantity that none of them limits is unlimited.
    pub limits: BTreeMap<String, u64>,
    /// Latest end of support among the licences in effect.
    pub support_until: Option<UnixNano>,
    /// Licences whose status is not `Valid`, by ID.
    pub warnings: BTreeMap<String, Standing>,
}

/// Returns the current time for licence checks, guarding against a wrong clock.
///
/// A clock that jumped ahead expires nothing until it is confirmed (see [`time`](crate::time)). If the clock is more
/// than a day behind the latest event or issue time, this returns that later time instead.
#[must_use]
pub fn now(state: &State, clock: UnixNano) -> UnixNano {
    now_after(state, state.licences.latest_issue, clock)
}

/// Returns the current time for licence checks, given that something was issued at `issued`.
pub(super) fn now_after(state: &State, issued: UnixNano, clock: UnixNano) -> UnixNano {
    let (mark, clock) = (state.at.max(issued), state.now(clock));
    if clock.plus(DAY) < mark { mark } else { clock }
}

/// Returns the status of a licence at a time obtained from [`now`].
#[must_use]
pub fn standing(licences: &Licences, licence: &Licence, now: UnixNano) -> Standing {
    let claims = &licence.claims;
    if licences.revokes(&claims.id, claims.revocation_epoch, &licence.signers) {
        return Standing::Revoked;
    }
    if now < claims.not_before {
        return Standing::Pending;
    }
    if now >= claims.expires {
        let grace = DAY * claims.grace_days;
        return if now < claims.expires.plus(grace) {
            Standing::Grace
        } else {
            Standing::Degraded
        };
    }
    let left = claims.expires.since(now);
    let warning = WARNINGS.iter().find(|days| left <= DAY * **days);
    warning.map_or(Standing::Valid, |days| Standing::Expiring(*days))
}

/// Combines all licences as of the clock reading `clock`.
#[must_use]
pub fn merged(state: &State, clock: UnixNano) -> Merged {
    let now = now(state, clock);
    let mut merged = Merged {
        standing: Overall::Unlicensed,
        editions: BTreeSet::new(),
        features: BTreeSet::new(),
        limits: BTreeMap::new(),
        support_until: None,
        warnings: BTreeMap::new(),
    };
    let mut best: Option<Overall> = None;
    for (id, licence) in &state.licences.rows {
        let standing = standing(&state.licences, licence, now);
        let overall = match standing {
            Standing::Pending => None,
            Standing::Valid => Some(Overall::Valid),
            Standing::Expiring(_) => Some(Overall::Expiring),
            Standing::Grace => Some(Overall::Grace),
            Standing::Degraded | Standing::Revoked => Some(Overall::Degraded),
        };
        best = match (best, overall) {
            (Some(best), Some(overall)) => Some(best.min(overall)),
            (best, overall) => best.or(overall),
        };
        if standing.counts() {
            merged.add(licence);
        }
        if standing != Standing::Valid {
            merged.warnings.insert(id.clone(), standing);
        }
    }
    merged.standing = best.unwrap_or(Overall::Unlicensed);
    merged
}

impl Merged {
    fn add(&mut self, licence: &Licence) {
        let claims = &licence.claims;
        self.editions.insert(claims.edition.clone());
        self.features.extend(claims.features.iter().cloned());
        for (name, limit) in &claims.limits {
            let sum = self.limits.entry(name.clone()).or_default();
            *sum = sum.saturating_add(*limit);
        }
        self.support_until = self.support_until.max(claims.support_until);
    }
}

/// Returns warning messages about licences that need an operator's attention.
#[must_use]
pub fn troubles(state: &State, clock: UnixNano) -> Vec<String> {
    if state.licences.rows.is_empty() {
        return Vec::new();
    }
    let merged = merged(state, clock);
    let mut troubles = Vec::new();
    if merged.standing == Overall::Degraded {
        troubles.push("without a valid licence, tenants, sampling policies, rules, OIDC issuers and access policies with selectors cannot be added; existing ones keep working".to_owned());
    }
    for (id, standing) in &merged.warnings {
        troubles.push(match standing {
            // A pending licence is usually the successor of another one, so it needs no warning.
            Standing::Pending | Standing::Valid => continue,
            Standing::Expiring(1) => format!("licence {id} expires within a day"),
            Standing::Expiring(days) => format!("licence {id} expires within {days} days"),
            Standing::Grace | Standing::Degraded => format!("licence {id} has expired"),
            Standing::Revoked => format!("licence {id} was revoked by its issuer"),
        });
    }
    troubles.extend(excesses(state, clock));
    troubles
}
