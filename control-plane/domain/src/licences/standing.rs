//! What licences come to at a moment. Pure; a clock that was set back does not bring a licence back.

use std::collections::{BTreeMap, BTreeSet};

use takt_model::UnixNano;

use super::{Licence, Licences, excesses};
use crate::State;
use crate::time::DAY;

/// Days before the end at which to warn, latest first.
pub const WARNINGS: [u32; 4] = [1, 7, 14, 30];

/// How one licence stands.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Standing {
    /// Its time has not come.
    Pending,
    Valid,
    /// It ends within so many days: one of [`WARNINGS`].
    Expiring(u32),
    /// It is over, and everything still works.
    Grace,
    /// It is over.
    Degraded,
    /// Whoever issued it took it back.
    Revoked,
}

impl Standing {
    /// Whether its features and limits count.
    #[must_use]
    pub fn counts(self) -> bool {
        match self {
            Self::Valid | Self::Expiring(_) | Self::Grace => true,
            Self::Pending | Self::Degraded | Self::Revoked => false,
        }
    }
}

/// How an installation stands: as its best licence does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Overall {
    /// Without a licence this is the open edition, and nothing is restricted.
    Unlicensed,
    Valid,
    Expiring,
    Grace,
    /// There were licences and none counts any more: nothing new is made. Ingest and reads go on.
    Degraded,
}

/// What all licences together come to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Merged {
    pub standing: Overall,
    pub editions: BTreeSet<String>,
    /// Of any that counts.
    pub features: BTreeSet<String>,
    /// Summed; a limit that none names is none.
    pub limits: BTreeMap<String, u64>,
    /// The latest of any that counts.
    pub support_until: Option<UnixNano>,
    /// Licences that somebody should look after.
    pub warnings: BTreeMap<String, Standing>,
}

/// What time it is for licences. A clock that jumped ahead ends nothing until it is believed, see [`time`](crate::time);
/// one that is more than a day behind what is known to have happened, which is anything decided and any licence issued, brings
/// nothing back: then it is as late as that.
#[must_use]
pub fn now(state: &State, clock: UnixNano) -> UnixNano {
    now_after(state, state.licences.latest_issue, clock)
}

/// The same, if something was issued then.
pub(super) fn now_after(state: &State, issued: UnixNano, clock: UnixNano) -> UnixNano {
    let (mark, clock) = (state.at.max(issued), state.now(clock));
    if clock.plus(DAY) < mark { mark } else { clock }
}

/// How a licence stands at a moment, see [`now`].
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

/// What all licences together come to at a moment of the clock.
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

/// What somebody should look after, in words.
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
            // One that follows on another.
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
