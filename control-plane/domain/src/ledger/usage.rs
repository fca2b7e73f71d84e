//! Posts usage exactly once. Each source numbers its usage with offsets, and a range of offsets counts once.
//!
//! A book has a watermark ([`Mark`]) for each source and dimension, which records the offset reached in the source's
//! epoch. A new range must start at the watermark, and a range below it is a duplicate. A source that restarts first
//! posts the rest of its old epoch, and then begins a new epoch at offset 0.

use std::collections::{BTreeMap, BTreeSet};

use takt_model::{TenantId, UnixNano};

use super::book::known;
use super::chain::{Head, Usage, UsageLine, What};
use super::names::{Dimension, Labels, Source};
use super::{Book, Event, Ledger, Period, Rejection, Start};
use crate::State;

/// Maximum number of ranges in a report.
pub const MAX_RANGES: usize = 1000;
/// Maximum number of dimensions per tenant and period.
pub const MAX_DIMENSIONS: usize = 64;
/// Maximum number of label sets per tenant, period and dimension.
pub const MAX_LABEL_SETS: usize = 100;
/// Maximum total size of the label names and values of a range.
const MAX_LABELS_BYTES: usize = 4096;
/// Replaces every label value of a new label set once [`MAX_LABEL_SETS`] is reached.
const OVERFLOW: &str = "__overflow__";
/// Maximum number of watermarks in a book.
pub const MAX_MARKS: usize = 16_384;
/// Maximum number of open periods in a book.
pub const MAX_OPEN_PERIODS: usize = 36;
/// Maximum time by which a source's clock may be ahead of the control plane's: one day.
const AHEAD_NANOS: u64 = 86_400_000_000_000;

/// The usage of one tenant and dimension over a range of a source's offsets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Range {
    pub tenant: TenantId,
    pub dimension: Dimension,
    /// The first offset of the range.
    pub from: u64,
    /// The first offset after it.
    pub to: u64,
    /// Quantity of the dimension used in the range.
    pub quantity: u64,
    /// Time of the usage, which determines its billing period.
    pub used_at: UnixNano,
    /// Cost attribution labels. Label sets beyond the limit are merged, and labels that are too long are dropped.
    pub labels: Labels,
}

/// The watermark of one source and dimension: the last range that was posted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Mark {
    pub epoch: u64,
    /// Start of the last range. It is kept to detect a repeated range with a different quantity.
    pub from: u64,
    /// The offset at which the next range must start.
    pub to: u64,
    pub quantity: u64,
}

/// Where usage is billed: the start day of its prices within the billing period, and the closed period it is late for.
type Counted = (Start, Option<Period>);

/// Whether a range is the next one or a duplicate.
enum Verdict {
    Next,
    Seen,
}

/// The pending changes to one book while a report is processed.
struct Draft<'a> {
    ledger: &'a Ledger,
    book: &'a Book,
    marks: BTreeMap<Dimension, Mark>,
    totals: BTreeMap<(Period, Dimension), u64>,
    /// Label sets that are new to the book.
    fresh: BTreeSet<(Period, Dimension, Labels)>,
    /// Lines for the postings, in the order of their ranges, because the last posting sets the watermark.
    lines: Vec<(Counted, Vec<UsageLine>)>,
}

/// A tenant's part of a report that was not posted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unposted {
    pub tenant: TenantId,
    pub ranges: usize,
    /// The reason, or `None` if the ranges would be accepted now.
    pub why: Option<Rejection>,
}

/// Posts a usage report, atomically for each tenant. A tenant that is unknown or exceeds a limit is skipped, so that it
/// does not block the others. [`unposted`] reports skipped tenants to the source.
pub(super) fn post(
    state: &State,
    source: &Source,
    epoch: u64,
    ranges: &[Range],
    now: UnixNano,
) -> Result<Vec<Event>, Rejection> {
    if ranges.len() > MAX_RANGES {
        return Err(Rejection::ReportTooLong(ranges.len()));
    }
    let mut events = Vec::new();
    for (tenant, ranges) in by_tenant(ranges) {
        match part(state, source, epoch, tenant, &ranges, now) {
            Ok(more) => events.extend(more),
            Err(why) if is_of_tenant(&why) => {}
            Err(Rejection::EpochClosed { by, asked, current }) => {
                let current = current.max(newest_epoch(&state.ledger, source));
                return Err(Rejection::EpochClosed { by, asked, current });
            }
            Err(why) => return Err(why),
        }
    }
    Ok(events)
}

/// Returns the highest epoch that a source has used for any tenant. Every later one is safe to begin.
fn newest_epoch(ledger: &Ledger, source: &Source) -> u64 {
    let marks = ledger.books.values().flat_map(|book| &book.marks);
    let own = marks.filter(|((by, _), _)| by == source);
    own.map(|(_, mark)| mark.epoch).max().unwrap_or(0)
}

/// Returns whether a report has usage in a month that has begun only according to a [doubted](State::doubts) clock. A
/// posting cannot be moved, so the source must keep such usage until the clock is confirmed or corrected.
#[must_use]
pub fn is_premature(state: &State, ranges: &[Range], clock: UnixNano) -> bool {
    let latest = Period::of(state.at.plus(crate::time::DAY));
    state.doubts(clock)
        && ranges
            .iter()
            .any(|range| Period::of(range.used_at) > latest)
}

/// Returns the parts of a completed report that are not in the books.
///
/// The result comes from the books and not from the command's events. A report that is retried with the same ID gets
/// the events of its first attempt, so the parts that were skipped then are still missing.
#[must_use]
pub fn unposted(
    state: &State,
    source: &Source,
    epoch: u64,
    ranges: &[Range],
    now: UnixNano,
) -> Vec<Unposted> {
    let parts = by_tenant(ranges).into_iter();
    let unposted = parts.filter_map(|(tenant, ranges)| {
        let why = match part(state, source, epoch, tenant, &ranges, now) {
            Ok(events) if events.is_empty() => return None,
            Ok(_) => None,
            Err(why) => Some(why),
        };
        Some(Unposted {
            tenant: tenant.clone(),
            ranges: ranges.len(),
            why,
        })
    });
    unposted.collect()
}

fn by_tenant(ranges: &[Range]) -> BTreeMap<&TenantId, Vec<&Range>> {
    let mut parts: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for range in ranges {
        parts.entry(&range.tenant).or_default().push(range);
    }
    parts
}

/// Returns whether a rejection is caused by the tenant's state rather than by the reporting source.
fn is_of_tenant(why: &Rejection) -> bool {
    matches!(
        why,
        Rejection::TenantUnknown(_)
            | Rejection::TooManyDimensions(_)
            | Rejection::TooManyOpenPeriods(_)
            | Rejection::TooManySources(_)
            | Rejection::QuantityTooLarge(_)
    )
}

fn part(
    state: &State,
    source: &Source,
    epoch: u64,
    tenant: &TenantId,
    ranges: &[&Range],
    now: UnixNano,
) -> Result<Vec<Event>, Rejection> {
    if let Some(retired) = state.ledger.retired.get(source)
        && epoch <= *retired
    {
        return Err(Rejection::EpochClosed {
            by: source.clone(),
            asked: epoch,
            current: retired.saturating_add(1),
        });
    }
    known(state, tenant)?;
    let mut draft = Draft::new(&state.ledger, tenant);
    for range in ranges {
        draft.take(source, epoch, range, now)?;
    }
    draft.finish(tenant, source, epoch, now)
}

impl<'a> Draft<'a> {
    fn new(ledger: &'a Ledger, tenant: &TenantId) -> Self {
        Self {
            ledger,
            book: ledger.book(tenant),
            marks: BTreeMap::new(),
            totals: BTreeMap::new(),
            fresh: BTreeSet::new(),
            lines: Vec::new(),
        }
    }

    fn take(
        &mut self,
        source: &Source,
        epoch: u64,
        range: &Range,
        now: UnixNano,
    ) -> Result<(), Rejection> {
        let mark = self.marks.get(&range.dimension).or_else(|| {
            let key = (source.clone(), range.dimension.clone());
            self.book.marks.get(&key)
        });
        match place(source, epoch, range, mark)? {
            Verdict::Seen => return Ok(()),
            Verdict::Next => {}
        }
        let counted = self.counted(range.used_at, now)?;
        let period = counted.0.period();
        let key = (period, range.dimension.clone());
        let before = self.totals.get(&key).copied().unwrap_or_else(|| {
            let usage = self.book.usage.get(&period);
            usage
                .and_then(|usage| usage.get(&key.1).copied())
                .unwrap_or_default()
        });
        let total = before
            .checked_add(range.quantity)
            .ok_or_else(|| Rejection::QuantityTooLarge(range.dimension.clone()))?;
        self.totals.insert(key, total);
        self.marks.insert(
            range.dimension.clone(),
            Mark {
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
            labels: self.labels(period, range),
        };
        match self.lines.last_mut() {
            Some((last, lines)) if *last == counted => lines.push(line),
            _ => self.lines.push((counted, vec![line])),
        }
        Ok(())
    }

    /// Returns the labels to record for a range, after applying the limits on their size and number.
    fn labels(&mut self, period: Period, range: &Range) -> Labels {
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
        let known = self.book.labelled(period, &range.dimension);
        if known.count() + fresh.count() >= MAX_LABEL_SETS {
            let names = key.2.into_keys();
            return names.map(|name| (name, OVERFLOW.to_owned())).collect();
        }
        self.fresh.insert(key.clone());
        key.2
    }

    /// Returns where usage at `used_at` is billed. Usage for a closed period is late, and goes to the first open one.
    fn counted(&self, used_at: UnixNano, now: UnixNano) -> Result<Counted, Rejection> {
        if used_at.0 > now.0.saturating_add(AHEAD_NANOS) {
            return Err(Rejection::UsageFromTheFuture);
        }
        let period = Period::of(used_at);
        Ok(match self.book.closed_through {
            Some(closed) if period <= closed => (closed.next().into(), Some(period)),
            Some(_) | None => (self.priced(Start::of(used_at)), None),
        })
    }

    /// Returns the start of the prices that apply on `day`: the first of its month, or a later start of a price list.
    fn priced(&self, day: Start) -> Start {
        let terms = self.book.terms(day.period());
        let card = terms.and_then(|(_, terms)| self.ledger.cards.get(&terms.card));
        let list = card.and_then(|card| card.lists.range(..=day).next_back());
        let first = Start::from(day.period());
        list.map_or(first, |(from, _)| first.max(*from))
    }

    fn finish(
        self,
        tenant: &TenantId,
        source: &Source,
        epoch: u64,
        now: UnixNano,
    ) -> Result<Vec<Event>, Rejection> {
        self.bounded(tenant, source)?;
        let mut head: Head = self.book.head;
        Ok(self
            .lines
            .into_iter()
            .map(|((since, late_for), lines)| {
                let usage = Usage {
                    source: source.clone(),
                    epoch,
                    since,
                    late_for,
                    lines,
                };
                let posting = head.link(tenant, now, What::Usage(usage));
                Event::Posted {
                    tenant: tenant.clone(),
                    posting,
                }
            })
            .collect())
    }

    fn bounded(&self, tenant: &TenantId, source: &Source) -> Result<(), Rejection> {
        let fresh = |dimension: &&Dimension| {
            let key = (source.clone(), (*dimension).clone());
            !self.book.marks.contains_key(&key)
        };
        if self.book.marks.len() + self.marks.keys().filter(fresh).count() > MAX_MARKS {
            return Err(Rejection::TooManySources(tenant.clone()));
        }
        let open = self.book.open_periods().count();
        let mut fresh: BTreeMap<Period, usize> = BTreeMap::new();
        for (period, dimension) in self.totals.keys() {
            let usage = self.book.usage.get(period);
            let count = fresh
                .entry(*period)
                .or_insert_with(|| usage.map_or(0, |usage| usage.len()));
            if usage.is_none_or(|usage| !usage.contains_key(dimension)) {
                *count += 1;
            }
            if *count > MAX_DIMENSIONS {
                return Err(Rejection::TooManyDimensions(tenant.clone()));
            }
        }
        let opened = fresh
            .keys()
            .filter(|period| !self.book.usage.contains_key(*period));
        if open + opened.count() > MAX_OPEN_PERIODS {
            return Err(Rejection::TooManyOpenPeriods(tenant.clone()));
        }
        Ok(())
    }
}

/// Returns whether a range continues from the watermark or is a duplicate. Fails on a gap, an overlap or an old epoch.
fn place(
    source: &Source,
    epoch: u64,
    range: &Range,
    mark: Option<&Mark>,
) -> Result<Verdict, Rejection> {
    if range.from >= range.to {
        return Err(Rejection::RangeEmpty {
            from: range.from,
            to: range.to,
        });
    }
    let expected = match mark {
        Some(mark) if epoch < mark.epoch => {
            return Err(Rejection::EpochClosed {
                by: source.clone(),
                asked: epoch,
                current: mark.epoch,
            });
        }
        Some(mark) if epoch == mark.epoch => {
            if range.to <= mark.to {
                return seen(range, mark);
            }
            mark.to
        }
        Some(_) | None => 0,
    };
    if range.from == expected {
        return Ok(Verdict::Next);
    }
    Err(Rejection::RangeMisplaced {
        by: source.clone(),
        epoch,
        tenant: range.tenant.clone(),
        dimension: range.dimension.clone(),
        from: range.from,
        to: range.to,
        expected,
    })
}

fn seen(range: &Range, mark: &Mark) -> Result<Verdict, Rejection> {
    if (range.from, range.to) == (mark.from, mark.to) && range.quantity != mark.quantity {
        return Err(Rejection::RangeDiffers {
            from: range.from,
            to: range.to,
            posted: mark.quantity,
            asked: range.quantity,
        });
    }
    Ok(Verdict::Seen)
}
