//! Records reported usage exactly once, even if a report is repeated.
//!
//! A source, such as a node, numbers its usage with offsets, and reports ranges of them. Offsets start at 0 in each
//! epoch, a numbered series of reports. For each source and dimension, the tenant's ledger stores the offset reached
//! ([`UsageWatermark`]). A new range must start there, and an earlier range is a duplicate. A source that restarts
//! first reports the rest of its old epoch, and then begins a new one.

use std::collections::{BTreeMap, BTreeSet};

use takt_model::{TenantId, TimeRange, UnixNano};

use super::chain::{HashChainHead, PostingContent, UsageLine, UsagePosting};
use super::names::{Dimension, Labels, Source};
use super::tenant_ledger::check_tenant_known;
use super::{BillingPeriod, EffectiveDate, Event, Ledger, LedgerError, TenantLedger};
use crate::State;
use crate::cluster::outdated_nodes;

/// Maximum number of items ([`OffsetRangeUsage`]) in one usage report.
pub const MAX_RANGES: usize = 1000;
/// Maximum number of usage dimensions, such as `received_bytes`, per tenant and billing month.
pub const MAX_DIMENSIONS: usize = 64;
/// Maximum number of label sets per tenant, period and dimension.
pub const MAX_LABEL_SETS: usize = 100;
/// Maximum total size of the label names and values on one item of a usage report. Larger labels are dropped.
const MAX_LABELS_BYTES: usize = 4096;
/// The label value that is recorded instead of the real values once there are [`MAX_LABEL_SETS`] label sets.
const OVERFLOW: &str = "__overflow__";
/// Maximum number of pairs of usage source and dimension whose reporting progress a tenant's ledger tracks.
pub const MAX_WATERMARKS: usize = 16_384;
/// Maximum number of billing periods per tenant that have usage and are not closed yet.
pub const MAX_OPEN_PERIODS: usize = 36;
/// Maximum time by which a source's clock may be ahead of the control plane's: one day.
const AHEAD_NANOS: u64 = 86_400_000_000_000;
/// The feature level from which postings record the time of their usage.
pub const TIMED_USAGE_LEVEL: u32 = 9;

/// The usage of one tenant in one dimension, such as received bytes. The reporting source numbers its usage with
/// offsets, and this usage covers the offsets `from..to`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OffsetRangeUsage {
    pub tenant: TenantId,
    pub dimension: Dimension,
    /// The first offset of the range.
    pub from: u64,
    /// The end of the range (exclusive).
    pub to: u64,
    /// Quantity of the dimension used in the range.
    pub quantity: u64,
    /// Time of the first use, which determines the billing period.
    pub used_at: UnixNano,
    /// Time of the last use, if that was later. A time on another day counts as the end of the first day.
    pub last_used_at: Option<UnixNano>,
    /// Cost attribution labels. Label sets beyond the limit are merged, and labels that are too long are dropped.
    pub labels: Labels,
}

impl OffsetRangeUsage {
    fn time(&self) -> TimeRange {
        let midnight = EffectiveDate::containing(self.used_at).start();
        let end_of_day = UnixNano(midnight.plus(crate::time::DAY).0 - 1);
        let last = self.last_used_at.unwrap_or(self.used_at);
        TimeRange {
            start: self.used_at,
            end: last.min(end_of_day).max(self.used_at),
        }
    }
}

/// How far one source has reported one dimension of a tenant's usage: the last range of offsets that was recorded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct UsageWatermark {
    pub epoch: u64,
    /// First offset of the last recorded range. It lets the ledger notice if that range is sent with another quantity.
    pub from: u64,
    /// The offset at which the next range must start.
    pub to: u64,
    pub quantity: u64,
}

/// The fields of a [`UsagePosting`] that say when its usage occurred and in which month it is billed.
#[derive(Clone, Copy, PartialEq, Eq)]
struct UsageBillingDates {
    since: EffectiveDate,
    late_for: Option<BillingPeriod>,
    time: Option<TimeRange>,
}

/// Whether a reported range of usage offsets continues from the last posted range, or was already posted.
enum NextOrDuplicate {
    Next,
    Duplicate,
}

/// The changes to one tenant's ledger that are collected while a usage report is validated.
struct PendingUsage<'a> {
    ledger: &'a Ledger,
    book: &'a TenantLedger,
    /// Whether postings may have a time. Release 0.3.0 cannot read it.
    is_timed: bool,
    marks: BTreeMap<Dimension, UsageWatermark>,
    totals: BTreeMap<(BillingPeriod, Dimension), u64>,
    /// Label sets in the report that the tenant's ledger does not have yet.
    fresh: BTreeSet<(BillingPeriod, Dimension, Labels)>,
    /// The accepted usage, grouped by billing date. It must stay in the order of its offsets, because the last line
    /// applied determines the offset at which the source's next report must start.
    lines: Vec<(UsageBillingDates, Vec<UsageLine>)>,
}

/// The part of a usage report for one tenant that the ledger did not record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnpostedUsage {
    pub tenant: TenantId,
    pub ranges: usize,
    /// Why the usage is rejected, or `None` if it would be accepted now.
    pub reason: Option<LedgerError>,
}

/// Returns the events that record a usage report. Each tenant's part is recorded completely or not at all. A tenant
/// that is unknown or exceeds a limit is skipped, so that it does not block the others. [`unposted_usage`] lists the
/// skipped tenants.
pub(super) fn post_usage(
    state: &State,
    source: &Source,
    epoch: u64,
    ranges: &[OffsetRangeUsage],
    now: UnixNano,
) -> Result<Vec<Event>, LedgerError> {
    if ranges.len() > MAX_RANGES {
        return Err(LedgerError::ReportTooLong(ranges.len()));
    }
    let mut events = Vec::new();
    for (tenant, ranges) in group_by_tenant(ranges) {
        match post_tenant_usage(state, source, epoch, tenant, &ranges, now) {
            Ok(more) => events.extend(more),
            Err(reason) if should_skip_tenant(&reason) => {}
            Err(LedgerError::EpochClosed { by, asked, current }) => {
                let current = current.max(newest_source_epoch(&state.ledger, source));
                return Err(LedgerError::EpochClosed { by, asked, current });
            }
            Err(reason) => return Err(reason),
        }
    }
    Ok(events)
}

/// Returns the highest epoch (number of a series of reports) that the ledger has from `source` for any tenant, or 0.
fn newest_source_epoch(ledger: &Ledger, source: &Source) -> u64 {
    let marks = ledger.books.values().flat_map(|book| &book.watermarks);
    let own = marks.filter(|((by, _), _)| by == source);
    own.map(|(_, mark)| mark.epoch).max().unwrap_or(0)
}

/// Returns whether a usage report is dated in a month that may not have begun, because the leader's `clock` has
/// jumped [too far ahead](State::has_clock_jumped_ahead) to be trusted.
///
/// Recorded usage cannot be moved to another month. So the source must keep such usage until the clock is confirmed
/// or corrected.
#[must_use]
pub fn has_future_month_usage(state: &State, ranges: &[OffsetRangeUsage], clock: UnixNano) -> bool {
    let latest = BillingPeriod::containing(state.at.plus(crate::time::DAY));
    state.has_clock_jumped_ahead(clock)
        && ranges
            .iter()
            .any(|range| BillingPeriod::containing(range.used_at) > latest)
}

/// Returns, for each tenant, the part of an already processed usage report that the ledger has not recorded.
///
/// The result comes from the ledger instead of the command's events. So it is also correct for a retry with the same
/// command ID, which produces no events.
#[must_use]
pub fn unposted_usage(
    state: &State,
    source: &Source,
    epoch: u64,
    ranges: &[OffsetRangeUsage],
    now: UnixNano,
) -> Vec<UnpostedUsage> {
    let parts = group_by_tenant(ranges).into_iter();
    let unposted = parts.filter_map(|(tenant, ranges)| {
        let reason = match post_tenant_usage(state, source, epoch, tenant, &ranges, now) {
            Ok(events) if events.is_empty() => return None,
            Ok(_) => None,
            Err(reason) => Some(reason),
        };
        Some(UnpostedUsage {
            tenant: tenant.clone(),
            ranges: ranges.len(),
            reason,
        })
    });
    unposted.collect()
}

fn group_by_tenant(ranges: &[OffsetRangeUsage]) -> BTreeMap<&TenantId, Vec<&OffsetRangeUsage>> {
    let mut parts: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for range in ranges {
        parts.entry(&range.tenant).or_default().push(range);
    }
    parts
}

/// Returns whether a rejection is caused by the tenant's state rather than by the reporting source.
fn should_skip_tenant(reason: &LedgerError) -> bool {
    matches!(
        reason,
        LedgerError::TenantUnknown(_)
            | LedgerError::TooManyDimensions(_)
            | LedgerError::TooManyOpenPeriods(_)
            | LedgerError::TooManySources(_)
            | LedgerError::QuantityTooLarge(_)
    )
}

fn post_tenant_usage(
    state: &State,
    source: &Source,
    epoch: u64,
    tenant: &TenantId,
    ranges: &[&OffsetRangeUsage],
    now: UnixNano,
) -> Result<Vec<Event>, LedgerError> {
    if let Some(retired) = state.ledger.retired.get(source)
        && epoch <= *retired
    {
        return Err(LedgerError::EpochClosed {
            by: source.clone(),
            asked: epoch,
            current: retired.saturating_add(1),
        });
    }
    check_tenant_known(state, tenant)?;
    let mut draft = PendingUsage::new(state, tenant);
    for range in ranges {
        draft.add_range(source, epoch, range, now)?;
    }
    draft.into_events(tenant, source, epoch, now)
}

impl<'a> PendingUsage<'a> {
    fn new(state: &'a State, tenant: &TenantId) -> Self {
        Self {
            ledger: &state.ledger,
            book: state.ledger.tenant_ledger(tenant),
            is_timed: state.cluster.level >= TIMED_USAGE_LEVEL
                && outdated_nodes(state, TIMED_USAGE_LEVEL).next().is_none(),
            marks: BTreeMap::new(),
            totals: BTreeMap::new(),
            fresh: BTreeSet::new(),
            lines: Vec::new(),
        }
    }

    fn add_range(
        &mut self,
        source: &Source,
        epoch: u64,
        range: &OffsetRangeUsage,
        now: UnixNano,
    ) -> Result<(), LedgerError> {
        let mark = self.marks.get(&range.dimension).or_else(|| {
            let key = (source.clone(), range.dimension.clone());
            self.book.watermarks.get(&key)
        });
        match classify_range(source, epoch, range, mark)? {
            NextOrDuplicate::Duplicate => return Ok(()),
            NextOrDuplicate::Next => {}
        }
        let counted = self.billing_dates_for(range, now)?;
        let period = counted.since.period();
        let key = (period, range.dimension.clone());
        let before = self.totals.get(&key).copied().unwrap_or_else(|| {
            let usage = self.book.usage.get(&period);
            usage
                .and_then(|usage| usage.get(&key.1).copied())
                .unwrap_or_default()
        });
        let total = before
            .checked_add(range.quantity)
            .ok_or_else(|| LedgerError::QuantityTooLarge(range.dimension.clone()))?;
        self.totals.insert(key, total);
        self.marks.insert(
            range.dimension.clone(),
            UsageWatermark {
                epoch,
                from: range.from,
                to: range.to,
                quantity: range.quantity,
            },
        );
        let line = UsageLine {
            dimension: range.dimension.clone(),
            from: range.from,
            to: range.to,
            quantity: range.quantity,
            labels: self.apply_label_limits(period, range),
        };
        match self.lines.last_mut() {
            Some((last, lines)) if *last == counted => lines.push(line),
            _ => self.lines.push((counted, vec![line])),
        }
        Ok(())
    }

    /// Returns the labels to record for a range, after applying the limits on their size and number.
    fn apply_label_limits(&mut self, period: BillingPeriod, range: &OffsetRangeUsage) -> Labels {
        let labels = range.labels.iter();
        let bytes: usize = labels.map(|(name, value)| name.len() + value.len()).sum();
        if !(1..=MAX_LABELS_BYTES).contains(&bytes) {
            return Labels::new();
        }
        let key = (period, range.dimension.clone(), range.labels.clone());
        if self.book.attributed.contains_key(&key) || self.fresh.contains(&key) {
            return key.2;
        }
        let fresh = self.fresh.iter();
        let fresh = fresh.filter(|(of, dimension, _)| (of, dimension) == (&period, &key.1));
        let known = self.book.labelled_usage(period, &range.dimension);
        if known.count() + fresh.count() >= MAX_LABEL_SETS {
            let names = key.2.into_keys();
            return names.map(|name| (name, OVERFLOW.to_owned())).collect();
        }
        self.fresh.insert(key.clone());
        key.2
    }

    /// Returns the dates with which a range is posted. If its month is already closed, it is billed in the first open
    /// month. Fails if its time is over a day ahead.
    fn billing_dates_for(
        &self,
        range: &OffsetRangeUsage,
        now: UnixNano,
    ) -> Result<UsageBillingDates, LedgerError> {
        if range.used_at.0 > now.0.saturating_add(AHEAD_NANOS) {
            return Err(LedgerError::UsageFromTheFuture);
        }

        let day = EffectiveDate::containing(range.used_at);
        let period = day.period();
        let (since, late_for) = match self.book.closed_through {
            Some(closed) if period <= closed => (closed.next().into(), Some(period)),
            Some(_) | None if self.is_timed => (period.into(), None),
            Some(_) | None => (self.price_list_start_date(day), None),
        };
        Ok(UsageBillingDates {
            since,
            late_for,
            time: self.is_timed.then(|| range.time()),
        })
    }

    /// Returns the start day of the tenant's price list that is in effect on `day`, or the first day of the month of
    /// `day` if that is later. Only the untimed postings for release 0.3.0 need it.
    fn price_list_start_date(&self, day: EffectiveDate) -> EffectiveDate {
        let terms = self.book.terms(day.period());
        let card = terms.and_then(|(_, terms)| self.ledger.cards.get(&terms.card));
        let list = card.and_then(|card| card.lists.range(..=day).next_back());
        let first = EffectiveDate::from(day.period());
        list.map_or(first, |(from, _)| first.max(*from))
    }

    fn into_events(
        self,
        tenant: &TenantId,
        source: &Source,
        epoch: u64,
        now: UnixNano,
    ) -> Result<Vec<Event>, LedgerError> {
        self.check_limits(tenant, source)?;
        let mut head: HashChainHead = self.book.head;
        Ok(self
            .lines
            .into_iter()
            .map(|(dates, lines)| {
                let usage = UsagePosting {
                    source: source.clone(),
                    epoch,
                    since: dates.since,
                    late_for: dates.late_for,
                    time: dates.time,
                    lines,
                };
                let posting = head.append(tenant, now, PostingContent::Usage(usage));
                Event::Posted {
                    tenant: tenant.clone(),
                    posting,
                }
            })
            .collect())
    }

    fn check_limits(&self, tenant: &TenantId, source: &Source) -> Result<(), LedgerError> {
        let fresh = |dimension: &&Dimension| {
            let key = (source.clone(), (*dimension).clone());
            !self.book.watermarks.contains_key(&key)
        };
        if self.book.watermarks.len() + self.marks.keys().filter(fresh).count() > MAX_WATERMARKS {
            return Err(LedgerError::TooManySources(tenant.clone()));
        }
        let open = self.book.open_periods().count();
        let mut fresh: BTreeMap<BillingPeriod, usize> = BTreeMap::new();
        for (period, dimension) in self.totals.keys() {
            let usage = self.book.usage.get(period);
            let count = fresh
                .entry(*period)
                .or_insert_with(|| usage.map_or(0, |usage| usage.len()));
            if usage.is_none_or(|usage| !usage.contains_key(dimension)) {
                *count += 1;
            }
            if *count > MAX_DIMENSIONS {
                return Err(LedgerError::TooManyDimensions(tenant.clone()));
            }
        }
        let opened = fresh
            .keys()
            .filter(|period| !self.book.usage.contains_key(*period));
        if open + opened.count() > MAX_OPEN_PERIODS {
            return Err(LedgerError::TooManyOpenPeriods(tenant.clone()));
        }
        Ok(())
    }
}

/// Returns whether `range` is the next range of offsets after the last recorded one (`usage_watermark`), or repeats
/// recorded offsets. Fails if it leaves a gap, overlaps only partly, or belongs to an older epoch.
fn classify_range(
    source: &Source,
    epoch: u64,
    range: &OffsetRangeUsage,
    usage_watermark: Option<&UsageWatermark>,
) -> Result<NextOrDuplicate, LedgerError> {
    if range.from >= range.to {
        return Err(LedgerError::RangeEmpty {
            from: range.from,
            to: range.to,
        });
    }
    let expected = match usage_watermark {
        Some(usage_watermark) if epoch < usage_watermark.epoch => {
            return Err(LedgerError::EpochClosed {
                by: source.clone(),
                asked: epoch,
                current: usage_watermark.epoch,
            });
        }
        Some(usage_watermark) if epoch == usage_watermark.epoch => {
            if range.to <= usage_watermark.to {
                return check_repeated_quantity(range, usage_watermark);
            }
            usage_watermark.to
        }
        Some(_) | None => 0,
    };
    if range.from == expected {
        return Ok(NextOrDuplicate::Next);
    }
    Err(LedgerError::RangeMisplaced {
        by: source.clone(),
        epoch,
        tenant: range.tenant.clone(),
        dimension: range.dimension.clone(),
        from: range.from,
        to: range.to,
        expected,
    })
}

fn check_repeated_quantity(
    range: &OffsetRangeUsage,
    usage_watermark: &UsageWatermark,
) -> Result<NextOrDuplicate, LedgerError> {
    if (range.from, range.to) == (usage_watermark.from, usage_watermark.to)
        && range.quantity != usage_watermark.quantity
    {
        return Err(LedgerError::RangeDiffers {
            from: range.from,
            to: range.to,
            posted: usage_watermark.quantity,
            asked: range.quantity,
        });
    }
    Ok(NextOrDuplicate::Duplicate)
}
