//! Calls a webhook when a tenant's monthly usage, or its forecast, reaches a threshold of the tenant's budget.
//!
//! The leader checks every 10 seconds, and retries a notification until the webhook accepts it. A new leader sends it
//! again, with the same `id`.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use reqwest::Client;
use serde_json::{Value, json};
use takt_domain::ledger::BillingPeriod;
use takt_domain::ledger::budget::{BudgetKind, MonthlyBudget, RECEIVED_BYTES, monthly_budgets};
use takt_domain::{State, overrides};
use takt_kit::{Clock, Tasks};
use takt_log::{Leader, LogHandle};
use takt_model::{Limits, SecretUrl, TenantId, UnixNano};

const MIN_CHECK_INTERVAL: Duration = Duration::from_secs(1);
const MAX_CHECK_INTERVAL: Duration = Duration::from_secs(10);
const TIMEOUT: Duration = Duration::from_secs(10);

/// Destination and thresholds of budget notifications.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    /// URL that receives each notification as JSON.
    pub webhook: SecretUrl,
    /// Thresholds, in percent of the budget.
    pub thresholds: Vec<u64>,
}

/// Watches the budgets of all tenants.
#[derive(Debug)]
pub struct BudgetNotifier {
    settings: Settings,
    log: LogHandle,
    clock: Arc<dyn Clock>,
    base: Limits,
    client: Client,
    delivered: LastNotifiedThresholds,
}

/// Whether actual usage or the forecast reached a threshold.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum UsageOrForecast {
    Usage,
    Forecast,
}

type NotificationKey = (TenantId, BudgetKind, UsageOrForecast);

/// The month and threshold of the last delivered notification. Each tenant and budget has one entry for actual usage
/// and one for the forecast.
type LastNotifiedThresholds = BTreeMap<NotificationKey, (BillingPeriod, u64)>;

/// A notification that is due.
#[derive(Debug)]
struct BudgetNotification {
    key: NotificationKey,
    period: BillingPeriod,
    threshold: u64,
    budget: MonthlyBudget,
}

impl BudgetNotifier {
    /// Creates the notifier. `base` contains the configured limits, to which overrides are applied.
    ///
    /// # Errors
    /// Fails if the system's TLS certificates cannot be read.
    pub fn new(
        settings: Settings,
        log: LogHandle,
        clock: Arc<dyn Clock>,
        base: Limits,
    ) -> Result<Self, reqwest::Error> {
        Ok(Self {
            settings,
            log,
            clock,
            base,
            client: Client::builder().timeout(TIMEOUT).build()?,
            delivered: LastNotifiedThresholds::new(),
        })
    }

    /// Checks the budgets periodically until `tasks` stops. `report_every` is the interval between
    /// usage reports: frequent reports get frequent checks.
    ///
    /// # Errors
    /// Never fails. A failed notification is retried at the next check.
    pub async fn run(mut self, report_every: Duration, tasks: Tasks) -> Result<(), Infallible> {
        let interval = report_every.clamp(MIN_CHECK_INTERVAL, MAX_CHECK_INTERVAL);
        let mut ticks = tokio::time::interval(interval);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            let check = async {
                ticks.tick().await;
                self.send_due_notifications().await;
            };
            tokio::select! {
                () = tasks.stopped() => return Ok(()),
                () = check => {}
            }
        }
    }

    async fn send_due_notifications(&mut self) {
        if self.log.leader() != Leader::Here {
            return self.delivered.clear();
        }
        let Ok(state) = self.log.read_state().await else {
            return;
        };
        let due = due_notifications(
            &state,
            &self.base,
            &self.settings.thresholds,
            &self.delivered,
            state.trusted_now(self.clock.now()),
        );
        for notification in due {
            let sent = self
                .client
                .post(self.settings.webhook.reveal().clone())
                .json(&notification.to_json());
            let response = sent.send().await;
            if let Err(error) = response.and_then(reqwest::Response::error_for_status) {
                let error = error.without_url();
                tracing::warn!(%error, "failed to deliver budget notifications; retrying");
                return;
            }
            self.delivered.insert(
                notification.key,
                (notification.period, notification.threshold),
            );
        }
    }
}

/// Returns the notifications that are due and not in `delivered`. For each budget, there is at most one for actual
/// usage and one for the forecast, each for the highest threshold reached.
fn due_notifications(
    state: &State,
    base: &Limits,
    thresholds: &[u64],
    delivered: &LastNotifiedThresholds,
    now: UnixNano,
) -> Vec<BudgetNotification> {
    let period = BillingPeriod::containing(now);
    let mut due = Vec::new();
    for tenant in state.ledger.books.keys() {
        let limits = overrides::effective_limits(state, base, tenant);
        for budget in monthly_budgets(&state.ledger, tenant, &limits, now) {
            for (reached, quantity) in [
                (UsageOrForecast::Usage, Some(budget.used)),
                (UsageOrForecast::Forecast, budget.forecast),
            ] {
                let percent = u128::from(quantity.unwrap_or(0)) * 100 / u128::from(budget.budget);
                let passed = thresholds
                    .iter()
                    .filter(|threshold| u128::from(**threshold) <= percent);
                let Some(threshold) = passed.max().copied() else {
                    continue;
                };
                let key = (tenant.clone(), budget.kind, reached);
                if delivered.get(&key) < Some(&(period, threshold)) {
                    due.push(BudgetNotification {
                        key,
                        period,
                        threshold,
                        budget,
                    });
                }
            }
        }
    }
    due
}

impl BudgetNotification {
    fn to_json(&self) -> Value {
        let Self {
            key: (tenant, of, reached),
            period,
            threshold,
            budget,
        } = self;
        let reached = match reached {
            UsageOrForecast::Usage => "usage",
            UsageOrForecast::Forecast => "forecast",
        };
        let (of, currency) = match of {
            BudgetKind::ReceivedBytes => (RECEIVED_BYTES, None),
            BudgetKind::Amount(currency) => ("amount", Some(currency.to_string())),
        };
        json!({
            "id": format!("{tenant}/{period}/{of}/{reached}/{threshold}"),
            "tenant": tenant.as_str(),
            "month": period.to_string(),
            "of": of,
            "currency": currency,
            "reached_by": reached,
            "percent": threshold,
            "budget": budget.budget,
            "used": budget.used,
            "forecast": budget.forecast,
        })
    }
}

#[cfg(test)]
mod tests {
    use takt_domain::ledger::{Dimension, TenantLedger};
    use takt_model::ByteSize;

    use super::*;

    const DAY: u64 = 86_400_000_000_000;

    /// Returns the IDs of the notifications that are due when `used` bytes of a 1000-byte budget are spent `days` days
    /// into `month`, and marks them as delivered.
    fn tell(
        delivered: &mut LastNotifiedThresholds,
        month: &str,
        days: u64,
        used: u64,
    ) -> Vec<String> {
        let period: BillingPeriod = month.parse().unwrap();
        let usage = [(Dimension::new("received_bytes").unwrap(), used)];
        let mut book = TenantLedger::default();
        book.usage
            .insert(period, Arc::new(usage.into_iter().collect()));
        let mut state = State::default();
        let books = &mut state.ledger.books;
        books.insert(TenantId::for_single_tenant_mode(), Arc::new(book));
        let base = Limits {
            budget_bytes: ByteSize(1000),
            ..Limits::default()
        };
        let now = UnixNano(period.start().0 + days * DAY);
        let due = due_notifications(&state, &base, &[80, 100], delivered, now);
        let ids = due.into_iter().map(|notification| {
            let id = notification.to_json()["id"].as_str().unwrap().to_owned();
            delivered.insert(
                notification.key,
                (notification.period, notification.threshold),
            );
            id
        });
        ids.collect()
    }

    #[test]
    fn each_share_is_told_once_a_month() {
        let mut delivered = LastNotifiedThresholds::new();
        let id = |rest: &str| vec![format!("single-tenant/{rest}")];
        assert_eq!(
            tell(&mut delivered, "2026-11", 1, 790),
            Vec::<String>::new()
        );
        let first = id("2026-11/received_bytes/usage/80");
        assert_eq!(tell(&mut delivered, "2026-11", 1, 800), first);
        assert_eq!(
            tell(&mut delivered, "2026-11", 2, 900),
            Vec::<String>::new()
        );
        let forecast = id("2026-11/received_bytes/forecast/100");
        assert_eq!(tell(&mut delivered, "2026-11", 15, 900), forecast);
        let next = id("2026-12/received_bytes/usage/100");
        assert_eq!(tell(&mut delivered, "2026-12", 1, 5000), next);
    }
}
