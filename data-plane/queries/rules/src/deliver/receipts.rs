//! The notifications that a webhook has accepted recently, and must not get again.
//!
//! The receipts are part of the ruler's state, so that a failover does not repeat every alert.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use takt_model::{TenantId, UnixNano};
use tokio::time::Instant;

use super::webhook::fingerprint;
use crate::alert::AlertNotification;

/// Time until a webhook gets an unchanged alert again. It equals the default `repeat_interval` of
/// Alertmanager.
pub(super) const REPEAT_INTERVAL: Duration = Duration::from_secs(4 * 3600);
/// Minimum time between two scans for expired receipts.
const SWEEP_INTERVAL: Duration = Duration::from_secs(60);

/// One period in which an alert fires: its tenant, the fingerprint of its labels, and its start.
type AlertPeriod = (TenantId, String, UnixNano);

#[derive(Debug, Default)]
pub(super) struct Receipts {
    /// Includes the receipts that have expired since the last sweep.
    by_period: BTreeMap<AlertPeriod, Receipt>,
    swept_at: Option<Instant>,
}

#[derive(Debug)]
struct Receipt {
    is_resolved: bool,
    expires: Instant,
}

/// A receipt in a snapshot of the ruler's state. Times are Unix nanoseconds.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct StoredReceipt {
    tenant: TenantId,
    fingerprint: String,
    starts_at: u64,
    is_resolved: bool,
    expires_at: u64,
}

impl Receipts {
    pub(super) fn insert(&mut self, tenant: &TenantId, accepted: &AlertNotification) {
        let now = Instant::now();
        if self.swept_at.is_none_or(|at| now >= at + SWEEP_INTERVAL) {
            self.by_period.retain(|_, receipt| now < receipt.expires);
            self.swept_at = Some(now);
        }

        let receipt = Receipt {
            is_resolved: accepted.is_resolved,
            expires: now + REPEAT_INTERVAL,
        };
        self.by_period.insert(period(tenant, accepted), receipt);
    }

    /// Returns whether `new` repeats an accepted notification. If it contradicts one instead, that
    /// receipt is removed.
    pub(super) fn check_repeat(&mut self, tenant: &TenantId, new: &AlertNotification) -> bool {
        if self.by_period.is_empty() {
            return false;
        }
        let period = period(tenant, new);
        let receipt = self.by_period.get(&period);
        let receipt = receipt.filter(|it| Instant::now() < it.expires);
        let is_repeat = receipt.is_some_and(|it| it.is_resolved == new.is_resolved);
        if !is_repeat {
            self.by_period.remove(&period);
        }
        is_repeat
    }

    pub(super) fn to_stored(&self, now: UnixNano) -> Vec<StoredReceipt> {
        let instant = Instant::now();
        let mut stored = Vec::new();
        for ((tenant, fingerprint, starts_at), receipt) in &self.by_period {
            if let Some(remaining) = receipt.expires.checked_duration_since(instant) {
                stored.push(StoredReceipt {
                    tenant: tenant.clone(),
                    fingerprint: fingerprint.clone(),
                    starts_at: starts_at.0,
                    is_resolved: receipt.is_resolved,
                    expires_at: now.plus(remaining).0,
                });
            }
        }
        stored
    }

    pub(super) fn from_stored(stored: &[StoredReceipt], now: UnixNano) -> Self {
        let restore = |stored: &StoredReceipt| {
            let starts_at = UnixNano(stored.starts_at);
            // The previous ruler's clock may have been ahead.
            let remaining = UnixNano(stored.expires_at).since(now).min(REPEAT_INTERVAL);
            let receipt = Receipt {
                is_resolved: stored.is_resolved,
                expires: Instant::now() + remaining,
            };
            (
                (stored.tenant.clone(), stored.fingerprint.clone(), starts_at),
                receipt,
            )
        };
        Self {
            by_period: stored.iter().map(restore).collect(),
            swept_at: None,
        }
    }
}

fn period(tenant: &TenantId, notification: &AlertNotification) -> AlertPeriod {
    let fingerprint = fingerprint(tenant, &notification.labels);
    (tenant.clone(), fingerprint, notification.starts_at)
}
