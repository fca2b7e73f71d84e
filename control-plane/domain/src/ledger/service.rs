//! Decides which terms apply at which time, and thus which usage is billed.
//!
//! Terms apply from their `since`, or else from the start of their first month. They end at their `until`, or when the
//! next terms begin. Usage at other times is recorded, but not billed.

use std::ops::Range;

use takt_model::UnixNano;

use super::{BillingPeriod, BillingTerms, Dimension, EffectiveDate, Ratio, TenantLedger};

/// The part of a billing month in which one set of terms applies.
#[derive(Debug, Clone)]
pub(super) struct ServicePeriod<'a> {
    pub(super) terms: &'a BillingTerms,
    pub(super) month: BillingPeriod,
    /// The time of service in the month. It is empty if the service has ended before.
    pub(super) time: Range<UnixNano>,
    /// Whether these are the month's last terms. They also bill late usage, and usage whose time is unknown.
    pub(super) is_last: bool,
}

impl ServicePeriod<'_> {
    /// Returns the fraction of the month by which the minimum charge and the free quantities are prorated.
    pub(super) fn fraction_of_month(&self) -> Ratio {
        let whole = self.month.end().0 - self.month.start().0;
        Ratio::new(self.time.end.0 - self.time.start.0, whole)
    }
}

impl TenantLedger {
    /// Returns the service periods of `month` in order: none without terms, and two if the terms change in mid-month.
    pub(super) fn service_periods(&self, month: BillingPeriod) -> Vec<ServicePeriod<'_>> {
        let Some((current, _)) = self.terms(month) else {
            return Vec::new();
        };

        let periods = self.service_times().filter_map(|(from, terms, time)| {
            let start = time.start.clamp(month.start(), month.end());
            let end = time.end.clamp(start, month.end());
            let is_last = from == current;
            (is_last || start < end).then_some(ServicePeriod {
                terms,
                month,
                time: start..end,
                is_last,
            })
        });
        periods.collect()
    }

    /// Returns all times at which terms begin or end, sorted.
    pub(super) fn service_boundaries(&self) -> Vec<UnixNano> {
        let times = self.service_times();
        let mut boundaries: Vec<_> = times
            .flat_map(|(_, _, time)| [time.start, time.end])
            .collect();
        boundaries.sort_unstable();
        boundaries
    }

    /// Returns each set of terms, with its first month and the time in which it applies.
    fn service_times(
        &self,
    ) -> impl Iterator<Item = (BillingPeriod, &BillingTerms, Range<UnixNano>)> {
        let start_of = |from: BillingPeriod, terms: &BillingTerms| {
            let since = terms.since.unwrap_or_else(|| from.start());
            // A tenant that is deleted before its next terms begin has them end earlier than they start.
            let start = since.min(terms.until.unwrap_or(UnixNano::MAX));
            start.max(from.start())
        };

        self.terms.iter().map(move |(from, terms)| {
            let next = self.terms.range(from.next()..).next();
            let replaced = next.map_or(UnixNano::MAX, |(from, terms)| start_of(*from, terms));
            let end = replaced.min(terms.until.unwrap_or(UnixNano::MAX));
            (*from, &**terms, start_of(*from, terms)..end)
        })
    }

    /// Returns the usage of `dimension` that `service` bills before the day `end`, on which a price list or the next
    /// month must start.
    pub(super) fn billable_usage_before(
        &self,
        service: &ServicePeriod<'_>,
        dimension: &Dimension,
        end: EffectiveDate,
    ) -> u64 {
        let month = service.month;
        let timeline = self.timelines.get(&(month, dimension.clone()));
        let during = |time: Range<UnixNano>| timeline.map_or(0, |it| it.quantity_during(time));

        let in_service = during(service.time.start..service.time.end.min(end.start()));
        if !service.is_last {
            return in_service;
        }

        let late = if self.terms(month).is_some() {
            let times = self.service_times();
            let quantities =
                times.map(|(_, _, time)| during(time.start..time.end.min(month.start())));
            quantities.fold(0, u64::saturating_add)
        } else {
            // This is a preview for a tenant without terms.
            during(UnixNano::MIN..month.start())
        };
        let untimed = self.untimed_usage_before(month, dimension, end);
        in_service.saturating_add(late).saturating_add(untimed)
    }

    /// Returns whether the tenant's terms bill any of the usage of `month`.
    pub(super) fn has_billable_usage(&self, month: BillingPeriod) -> bool {
        let Some(usage) = self.usage.get(&month) else {
            return false;
        };
        let end = EffectiveDate::from(month.next());
        self.service_periods(month).iter().any(|service| {
            let mut dimensions = usage.keys();
            dimensions.any(|dimension| self.billable_usage_before(service, dimension, end) > 0)
        })
    }
}
