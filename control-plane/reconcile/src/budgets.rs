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
use takt_domain::ledger::Period;
use takt_domain::ledger::budget::{Budget, Of, RECEIVED_BYTES, budgets};
use takt_domain::{State, overrides};
use takt_kit::{Clock, Tasks};
use takt_log::{Handle, Leader};
use takt_model::{Limits, TenantId, UnixNano};

const EVERY: Duration = Duration::from_secs(10);
const TIMEOUT: Duration = Duration::from_secs(10);

/// Destination and thresholds of budget notifications.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    /// URL that receives each notification as JSON.
    pub webhook: String,
    /// Thresholds, in percent of the budget.
    pub shares: Vec<u64>,
}

/// Watches the budgets of all tenants.
#[derive(Debug)]
pub struct Budgets {
    settings: Settings,
    log: Handle,
    clock: Arc<dyn Clock>,
    base: Limits,
    client: Client,
    told: Told,
}

/// Whether actual usage or the forecast reached a threshold.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Reached {
    Usage,
    Forecast,
}

type Place = (TenantId, Of, Reached);

/// The month and threshold of the last delivered notification, for each tenant, budget and trigger.
type Told = BTreeMap<Place, (Period, u64)>;

/// A notification that is due.
#[derive(Debug)]
struct Notice {
    place: Place,
    period: Period,
    share: u64,
    budget: Budget,
}

impl Budgets {
    /// Creates the watcher. `base` contains the configured limits, to which overrides are applied.
    ///
    /// # Errors
    /// Fails if the system's TLS certificates cannot be read.
    pub fn new(
        settings: Settings,
        log: Handle,
        clock: Arc<dyn Clock>,
        base: Limits,
    ) -> Result<Self, reqwest::Error> {
        Ok(Self {
            settings,
            log,
            clock,
            base,
            client: Client::builder().timeout(TIMEOUT).build()?,
            told: Told::new(),
        })
    }

    /// Checks the budgets periodically until `tasks` stops.
    ///
    /// # Errors
    /// Never fails. A failed notification is retried at the next check.
    pub async fn run(mut self, tasks: Tasks) -> Result<(), Infallible> {
        let mut ticks = tokio::time::interval(EVERY);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            let look = async {
                ticks.tick().await;
                self.look().await;
            };
            tokio::select! {
                () = tasks.stopped() => return Ok(()),
                () = look => {}
            }
        }
    }

    async fn look(&mut self) {
        if self.log.leader() != Leader::Here {
            return self.told.clear();
        }
        let Ok(state) = self.log.read().await else {
            return;
        };
        let due = due(
            &state,
            &self.base,
            &self.settings.shares,
            &self.told,
            state.now(self.clock.now()),
        );
        for notice in due {
            let sent = self
                .client
                .post(&self.settings.webhook)
                .json(&notice.json());
            let answer = sent.send().await;
            if let Err(error) = answer.and_then(reqwest::Response::error_for_status) {
                let error = error.without_url();
                tracing::warn!(%error, "failed to deliver budget notifications; retrying");
                return;
            }
            self.told
                .insert(notice.place, (notice.period, notice.share));
        }
    }
}

/// Returns the undelivered notifications. For each budget and trigger, only the highest threshold reached counts.
fn due(state: &State, base: &Limits, shares: &[u64], told: &Told, now: UnixNano) -> Vec<Notice> {
    let period = Period::of(now);
    let mut due = Vec::new();
    for tenant in state.ledger.books.keys() {
        let limits = overrides::limits(state, base, tenant);
        for budget in budgets(&state.ledger, tenant, &limits, now) {
            for (reached, quantity) in [
                (Reached::Usage, Some(budget.used)),
                (Reached::Forecast, budget.forecast),
            ] {
                let percent = u128::from(quantity.unwrap_or(0)) * 100 / u128::from(budget.budget);
                let passed = shares.iter().filter(|share| u128::from(**share) <= percent);
                let Some(share) = passed.max().copied() else {
                    continue;
                };
                let place = (tenant.clone(), budget.of, reached);
                if told.get(&place) < Some(&(period, share)) {
                    due.push(Notice {
                        place,
                        period,
                        share,
                        budget,
                    });
                }
            }
        }
    }
    due
}

impl Notice {
    fn json(&self) -> Value {
        let Self {
            place: (tenant, of, reached),
            period,
            share,
            budget,
        } = self;
        let reached = match reached {
            Reached::Usage => "usage",
            Reached::Forecast => "forecast",
        };
        let (of, currency) = match of {
            Of::ReceivedBytes => (RECEIVED_BYTES, None),
            Of::Amount(currency) => ("amount", Some(currency.to_string())),
        };
        json!({
            "id": format!("{tenant}/{period}/{of}/{reached}/{share}"),
            "tenant": tenant.as_str(),
            "month": period.to_string(),
            "of": of,
            "currency": currency,
            "reached_by": reached,
            "percent": share,
            "budget": budget.budget,
            "used": budget.used,
            "forecast": budget.forecast,
        })
    }
}

#[cfg(test)]
mod tests {
    use takt_domain::ledger::{Book, Dimension};
    use takt_model::ByteSize;

    use super::*;

    const DAY: u64 = 86_400_000_000_000;

    /// What is told of a budget of 1000 bytes, with so many used by a day of a month.
    fn tell(told: &mut Told, month: &str, days: u64, used: u64) -> Vec<String> {
        let period: Period = month.parse().unwrap();
        let usage = [(Dimension::new("received_bytes").unwrap(), used)];
        let mut book = Book::default();
        book.usage
            .insert(period, Arc::new(usage.into_iter().collect()));
        let mut state = State::default();
        let books = &mut state.ledger.books;
        books.insert(TenantId::single(), Arc::new(book));
        let base = Limits {
            budget_bytes: ByteSize(1000),
            ..Limits::default()
        };
        let now = UnixNano(period.start().0 + days * DAY);
        let due = due(&state, &base, &[80, 100], told, now);
        let ids = due.into_iter().map(|notice| {
            let id = notice.json()["id"].as_str().unwrap().to_owned();
            told.insert(notice.place, (notice.period, notice.share));
            id
        });
        ids.collect()
    }

    #[test]
    fn each_share_is_told_once_a_month() {
        let mut told = Told::new();
        let id = |rest: &str| vec![format!("single-tenant/{rest}")];
        assert_eq!(tell(&mut told, "2026-11", 1, 790), Vec::<String>::new());
        let first = id("2026-11/received_bytes/usage/80");
        assert_eq!(tell(&mut told, "2026-11", 1, 800), first);
        assert_eq!(tell(&mut told, "2026-11", 2, 900), Vec::<String>::new());
        let forecast = id("2026-11/received_bytes/forecast/100");
        assert_eq!(tell(&mut told, "2026-11", 15, 900), forecast);
        let next = id("2026-12/received_bytes/usage/100");
        assert_eq!(tell(&mut told, "2026-12", 1, 5000), next);
    }
}
