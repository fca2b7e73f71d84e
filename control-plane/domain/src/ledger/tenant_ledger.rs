//! The ledger state of one tenant. It holds totals rather than individual usage reports, so its size is limited.
//!
//! | data | limit |
//! |---|---|
//! | head of the chain | one number and hash |
//! | balances | one per account and currency; each SKU ever sold adds a revenue account to the fixed ones |
//! | usage by period and dimension | 36 open and 24 closed periods, 64 dimensions each |
//! | usage by time | 128 slices per open period and dimension; about one per day once the period is closed |
//! | untimed usage after a mid-month price change | one total per price list and dimension |
//! | usage by labels | 100 label sets per period and dimension; further sets are merged |
//! | watermarks (how far a source has reported) | one per source and dimension, at most 16,384 |
//! | recent bookkeeping entries | 128; older ones are in the control log's history |
//! | credits, commitments, invoices, terms | 256, 64, 36, 64 |

use std::collections::BTreeMap;
use std::sync::Arc;

use takt_model::{Revision, TenantId, UnixNano};
use uuid::Uuid;

use super::chain::{HashChainHead, Posting, PostingContent, UsagePosting};
use super::credit::{Credit, SpendCommitment};
use super::entry::{Account, EntryCause, LedgerEntry};
use super::invoice::Invoice;
use super::names::{Dimension, Labels, Source};
use super::rate_card::BillingTerms;
use super::timeline::{MAX_SLICES, UsageTimeline};
use super::usage::UsageWatermark;
use super::{BillingPeriod, Currency, EffectiveDate, Event, LedgerError};
use crate::{Map, State};

/// Number of recent bookkeeping entries that a tenant's ledger keeps. It must never change: replicas with different
/// values would build different states from the same log.
pub const KEPT_ENTRIES: usize = 128;
/// Number of closed billing months whose usage totals a tenant's ledger keeps.
pub const KEPT_PERIODS: usize = 24;

/// The billing account of one tenant: its usage totals, balances, terms, credits and invoices.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TenantLedger {
    pub head: HashChainHead,
    /// Account balances, in millionths of a currency unit. A debit is positive. Each currency's balances sum to zero.
    pub balances: Map<(Account, Currency), i64>,
    pub usage: Map<BillingPeriod, Arc<BTreeMap<Dimension, u64>>>,
    /// The part of `usage` whose time is known. The rest is *untimed*: it was posted by release 0.3.0, or beside it.
    pub timelines: Map<(BillingPeriod, Dimension), Arc<UsageTimeline>>,
    /// The untimed usage that is charged under a price list that started in the middle of a billing period. The key
    /// is the price list's start day and the dimension.
    pub repriced: Map<(EffectiveDate, Dimension), u64>,
    /// The part of `usage` that has cost attribution labels.
    pub attributed: Map<(BillingPeriod, Dimension, Labels), u64>,
    pub watermarks: Map<(Source, Dimension), UsageWatermark>,
    /// The last closed billing month. Usage reported for that month or an earlier one is billed in the next month.
    pub closed_through: Option<BillingPeriod>,
    /// The last billing month whose usage totals have been removed from `usage` because of their age.
    pub forgotten_through: Option<BillingPeriod>,
    /// Billing terms, by the first period that they apply to.
    pub terms: Map<BillingPeriod, Arc<BillingTerms>>,
    pub credits: Map<Uuid, Arc<Credit>>,
    pub commitments: Map<Uuid, Arc<SpendCommitment>>,
    pub invoices: Map<Uuid, Arc<Invoice>>,
    /// The most recent bookkeeping entries, by their sequence number in the hash chain. Usage records are not included.
    pub entries: Map<u64, Arc<Posting>>,
    /// Maps the number of each reversed entry to the number of the entry that reversed it.
    pub reversed: Map<u64, u64>,
    /// Revision of the last change.
    pub version: Revision,
}

impl TenantLedger {
    /// Returns the terms that apply to `period`, with the period in which they started.
    #[must_use]
    pub fn terms(&self, period: BillingPeriod) -> Option<(BillingPeriod, &BillingTerms)> {
        let (from, terms) = self.terms.range(..=period).next_back()?;
        Some((*from, terms))
    }

    /// Returns the untimed usage of `dimension` from the start of `period` until the day `end`, exclusive. It is
    /// totalled per price list, so `end` must be the first day of a price list or of the next period.
    pub(super) fn untimed_usage_before(
        &self,
        period: BillingPeriod,
        dimension: &Dimension,
        end: EffectiveDate,
    ) -> u64 {
        let used = self.usage.get(&period);
        let used = used.and_then(|used| used.get(dimension).copied());
        let later = self.repriced.range((end, dimension.clone())..);
        let later = later.take_while(|((since, _), _)| since.period() == period);
        let later = later.filter(|((_, of), _)| of == dimension);
        let later = later.fold(0, |sum: u64, (_, quantity)| sum.saturating_add(*quantity));

        let timeline = self.timelines.get(&(period, dimension.clone()));
        let timed = timeline.map_or(0, |timeline| timeline.total());
        let untimed = used.unwrap_or_default().saturating_sub(timed);
        untimed.saturating_sub(later)
    }

    /// Returns a dimension's labelled usage in `period`, by set of labels.
    pub(super) fn labelled_usage<'a>(
        &'a self,
        period: BillingPeriod,
        dimension: &'a Dimension,
    ) -> impl Iterator<Item = (&'a Labels, u64)> {
        let first = (period, dimension.clone(), Labels::new());
        let from = self.attributed.range(first..);
        let of_it = from.take_while(move |((at, of, _), _)| *at == period && of == dimension);
        of_it.map(|((_, _, labels), quantity)| (labels, *quantity))
    }

    /// Splits a dimension's usage in `period` by cost attribution labels. Usage without labels is one of the parts, so
    /// the parts sum to the total. Returns no parts if none of the usage has labels.
    #[must_use]
    pub fn usage_by_labels(
        &self,
        period: BillingPeriod,
        dimension: &Dimension,
    ) -> Vec<(Labels, u64)> {
        let labelled = self.labelled_usage(period, dimension);
        let mut parts: Vec<_> = labelled
            .map(|(labels, quantity)| (labels.clone(), quantity))
            .collect();
        let used = self.usage.get(&period);
        let used = used.and_then(|used| used.get(dimension).copied());
        let labelled_total = parts
            .iter()
            .fold(0, |sum: u64, (_, quantity)| sum.saturating_add(*quantity));
        let rest = used.unwrap_or_default().saturating_sub(labelled_total);
        if rest > 0 && !parts.is_empty() {
            parts.push((Labels::new(), rest));
        }
        parts
    }

    /// Returns whether a billing month is so old that its usage and its invoice may have been removed from this ledger.
    pub(super) fn is_past_retention(&self, period: BillingPeriod) -> bool {
        self.closed_through
            .is_some_and(|closed| closed.months_since(period) >= KEPT_PERIODS)
    }

    /// Returns the open periods that have usage, earliest first.
    pub fn open_periods(&self) -> impl Iterator<Item = BillingPeriod> + '_ {
        let closed = self.closed_through;
        self.usage
            .keys()
            .copied()
            .filter(move |period| Some(*period) > closed)
    }

    #[must_use]
    pub fn balance(&self, account: &Account, currency: Currency) -> i64 {
        let key = (account.clone(), currency);
        self.balances.get(&key).copied().unwrap_or_default()
    }

    /// Returns one event for each of `entries`, which appends that entry to the tenant's hash chain. Fails if a balance
    /// would overflow.
    pub(super) fn post_entries(
        &self,
        tenant: &TenantId,
        at: UnixNano,
        entries: impl IntoIterator<Item = LedgerEntry>,
    ) -> Result<Vec<Event>, LedgerError> {
        let mut head = self.head;
        let mut sums: BTreeMap<(Account, Currency), i128> = BTreeMap::new();
        let mut events = Vec::new();
        for entry in entries {
            for line in &entry.lines {
                let sum = sums
                    .entry((line.account.clone(), line.currency))
                    .or_insert_with(|| self.balance(&line.account, line.currency).into());
                *sum += i128::from(line.amount);
                if i64::try_from(*sum).is_err() {
                    return Err(LedgerError::AmountTooLarge("a balance".into()));
                }
            }
            let posting = head.append(tenant, at, PostingContent::Entry(entry));
            events.push(Event::Posted {
                tenant: tenant.clone(),
                posting,
            });
        }
        Ok(events)
    }

    pub(super) fn apply_posting(&mut self, posting: &Posting) {
        self.head = HashChainHead {
            number: posting.number,
            hash: posting.hash,
        };
        match &posting.content {
            PostingContent::Usage(usage) => {
                self.apply_usage(usage);
                self.add_to_timelines(usage);
            }
            PostingContent::Entry(entry) => {
                self.apply_entry(posting.number, entry);
                self.entries
                    .insert(posting.number, Arc::new(posting.clone()));
                while self.entries.len() > KEPT_ENTRIES {
                    if let Some((oldest, _)) = self.entries.get_min().cloned() {
                        self.entries.remove(&oldest);
                        self.reversed.remove(&oldest);
                    }
                }
            }
        }
    }

    fn apply_usage(&mut self, usage: &UsagePosting) {
        let period = usage.since.period();
        let totals = self.usage.entry(period).or_default();
        let totals = Arc::make_mut(totals);
        for line in &usage.lines {
            let total = totals.entry(line.dimension.clone()).or_default();
            *total = total.saturating_add(line.quantity);
            if !usage.since.is_month_start() {
                let key = (usage.since, line.dimension.clone());
                let part = self.repriced.entry(key).or_default();
                *part = part.saturating_add(line.quantity);
            }
            if !line.labels.is_empty() {
                let key = (period, line.dimension.clone(), line.labels.clone());
                let part = self.attributed.entry(key).or_default();
                *part = part.saturating_add(line.quantity);
            }
            self.watermarks.insert(
                (usage.source.clone(), line.dimension.clone()),
                UsageWatermark {
                    epoch: usage.epoch,
                    from: line.from,
                    to: line.to,
                    quantity: line.quantity,
                },
            );
        }
    }

    fn add_to_timelines(&mut self, usage: &UsagePosting) {
        let Some(time) = usage.time else { return };
        let period = usage.since.period();
        let boundaries = self.service_boundaries();

        for line in &usage.lines {
            let key = (period, line.dimension.clone());
            let timeline = Arc::make_mut(self.timelines.entry(key).or_default());
            timeline.add(time, line.quantity);
            if timeline.slices.len() > MAX_SLICES {
                timeline.merge_oldest(MAX_SLICES, period, &boundaries);
            }
        }
    }

    /// Merges the timelines of the open periods up to `through` as far as possible.
    fn merge_timelines(&mut self, through: BillingPeriod) {
        let boundaries = self.service_boundaries();
        let keys = self.timelines.keys();
        let closing: Vec<_> = keys
            .filter(|(period, _)| Some(*period) > self.closed_through && *period <= through)
            .cloned()
            .collect();

        for key in closing {
            if let Some(timeline) = self.timelines.get_mut(&key) {
                Arc::make_mut(timeline).merge_oldest(0, key.0, &boundaries);
            }
        }
    }

    fn apply_entry(&mut self, number: u64, entry: &LedgerEntry) {
        for line in &entry.lines {
            let key = (line.account.clone(), line.currency);
            let balance = self.balances.get(&key).copied().unwrap_or_default();
            match balance.saturating_add(line.amount) {
                0 => self.balances.remove(&key),
                balance => self.balances.insert(key, balance),
            };
        }
        if let EntryCause::Reversed(taken_back) = entry.cause {
            self.reversed.insert(taken_back, number);
        }
    }

    pub(super) fn close_period(&mut self, period: BillingPeriod) {
        self.merge_timelines(period);
        self.closed_through = self.closed_through.max(Some(period));
        let closed: Vec<BillingPeriod> = self
            .usage
            .range(..=period)
            .map(|(period, _)| *period)
            .collect();
        let surplus = closed.len().saturating_sub(KEPT_PERIODS);
        for period in closed.into_iter().take(surplus) {
            self.usage.remove(&period);
            self.forgotten_through = Some(period);
        }
        let forgotten = self.forgotten_through;
        remove_old_keys(&mut self.attributed, |(of, _, _)| Some(*of) <= forgotten);
        remove_old_keys(&mut self.timelines, |(of, _)| Some(*of) <= forgotten);
        remove_old_keys(&mut self.repriced, |(since, _)| {
            Some(since.period()) <= forgotten
        });
    }
}

/// Removes keys from the start of the map while `is_old` returns true.
fn remove_old_keys<K: Ord + Clone, V: Clone>(kept: &mut Map<K, V>, is_old: impl Fn(&K) -> bool) {
    while let Some((oldest, _)) = kept.get_min().cloned()
        && is_old(&oldest)
    {
        kept.remove(&oldest);
    }
}

/// Checks that the ledger accepts postings for `tenant`. It accepts every tenant that was ever created, so that a
/// deleted tenant gets its last invoice. It also accepts the single tenant of an installation without multi-tenancy.
pub(super) fn check_tenant_known(state: &State, tenant: &TenantId) -> Result<(), LedgerError> {
    if state.tenants.contains_key(tenant) || tenant.as_str() == TenantId::SINGLE {
        Ok(())
    } else {
        Err(LedgerError::TenantUnknown(tenant.clone()))
    }
}
