//! Usage totals by tenant, day and dimension, and by labels if the tenant uses cost attribution.
//!
//! The label sets of one tenant and day must fit into about 14 kB. Each adds about 60 bytes to the
//! tenant's report in the control log.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use takt_model::{TenantId, UnixNano, named};
use takt_wire::takt::control::v1::UsageRange;

use crate::costs::OVERFLOW;
use crate::slices::MAX_SLICES;

/// Seconds in a day. Days and billing months both use UTC, so no day spans two months.
pub(crate) const DAY: u64 = 86_400;
/// Limit on the number of tenants with recorded usage. At the limit, the meter discards the usage of any further tenant
/// that the control plane does not know, because that tenant's name is probably made up.
const MAX_UNKNOWN_TENANTS: usize = 100_000;
/// Number of [`UsageKey`]s for one tenant and day after which the label values of further keys become [`OVERFLOW`]. The
/// ledger has a similar limit on label sets per month.
const MAX_QUANTITIES: usize = 100;
/// Target size of one tenant's usage in a report, in bytes of the control plane's Raft log. A tenant whose usage needs
/// more is reported less often, so that this size holds on average.
const BYTES_PER_REPORT: usize = 800;
/// A tenant's usage is due at least once in this many reports, however large it is.
const MAX_REPORT_INTERVAL: usize = 24;
/// Maximum number of [`UsageRange`]s that the ledger accepts in one request. To keep requests small, the meter also
/// counts each kilobyte of their estimated size as one more range towards this limit.
const MAX_RANGES: usize = 1000;
/// Days after which usage that the ledger has not accepted is discarded.
const KEPT_DAYS: u64 = 90;

named! {
    /// A kind of metered usage, with the name that rate cards use for it.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
    pub enum Dimension {
        /// Bytes of the spans in the journal, as uncompressed OTLP. Spans that are sent again count once.
        ReceivedBytes => "received_bytes",
        ReceivedSpans => "received_spans",
        /// Bytes of the spans that were kept. Without sampling, these are all spans.
        KeptBytes => "kept_bytes",
        /// Bytes of rejected spans, by reason.
        RefusedBytes => "refused_bytes",
        /// Bytes that queries read.
        QueriedBytes => "queried_bytes",
        /// CPU time that queries used.
        QueriedCpuNanoseconds => "queried_cpu_nanoseconds",
    }
}

/// A map from label names to values.
pub(crate) type Labels = BTreeMap<String, String>;

/// Identifies a usage counter by what it measures (the dimension) and its labels. It is stored as the dimension's name,
/// followed by any labels as JSON.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub(crate) struct UsageKey {
    pub(crate) dimension: Dimension,
    pub(crate) labels: Labels,
}

impl UsageKey {
    /// Estimates the bytes that one [`UsageRange`] with this key uses in the control plane's log.
    fn estimated_raft_log_bytes(&self) -> usize {
        let labels = self.labels.iter();
        let labels: usize = labels
            .map(|(label, value)| label.len() + value.len() + 6)
            .sum();
        self.dimension.name().len() + labels + 27
    }
}

impl From<Dimension> for UsageKey {
    fn from(dimension: Dimension) -> Self {
        Self {
            dimension,
            labels: Labels::new(),
        }
    }
}

impl From<UsageKey> for String {
    fn from(counted: UsageKey) -> Self {
        let mut text = counted.dimension.name().to_owned();
        if !counted.labels.is_empty() {
            text += &serde_json::json!(counted.labels).to_string();
        }
        text
    }
}

impl TryFrom<String> for UsageKey {
    type Error = String;
    fn try_from(text: String) -> Result<Self, String> {
        let (name, labels) = text.split_at(text.find('{').unwrap_or(text.len()));
        let mut dimensions = Dimension::ALL.into_iter();
        let dimension = dimensions.find(|dimension| dimension.name() == name);
        Ok(Self {
            dimension: dimension
                .ok_or_else(|| format!("`{name}` is not a known usage dimension"))?,
            labels: match labels {
                "" => Labels::new(),
                json => serde_json::from_str(json).map_err(|error| error.to_string())?,
            },
        })
    }
}

/// Usage counters by tenant, and then by day since 1970.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Usage(BTreeMap<String, UsageByDay>);

pub(crate) type UsageByDay = BTreeMap<u64, DayUsage>;
type DayUsage = BTreeMap<UsageKey, u64>;

impl Usage {
    /// Adds usage. Returns `false` and discards the usage if the tenant is unknown and the limit on tenants is reached.
    pub(crate) fn add(
        &mut self,
        tenant: &TenantId,
        is_known: bool,
        at: UnixNano,
        used: impl IntoIterator<Item = (UsageKey, u64)>,
    ) -> bool {
        let max = if is_known {
            usize::MAX
        } else {
            MAX_UNKNOWN_TENANTS
        };
        let day = at.as_secs() / DAY;
        let mut used = used.into_iter().filter(|(_, more)| *more > 0).peekable();
        used.peek().is_none() || self.merge(tenant.as_str(), max, day, used)
    }

    fn merge(
        &mut self,
        tenant: &str,
        max: usize,
        day: u64,
        used: impl Iterator<Item = (UsageKey, u64)>,
    ) -> bool {
        if !self.0.contains_key(tenant) {
            if self.0.len() >= max {
                return false;
            }
            self.0.insert(tenant.to_owned(), UsageByDay::new());
        }
        if let Some(days) = self.0.get_mut(tenant) {
            let quantities = days.entry(day).or_default();
            for (counted, more) in used {
                let counted = apply_label_limits(counted, quantities);
                let quantity = quantities.entry(counted).or_default();
                *quantity = quantity.saturating_add(more);
            }
        }
        true
    }

    /// Returns the quantity of a dimension that a tenant has used on a day.
    pub(crate) fn quantity(&self, tenant: &str, day: u64, dimension: &str) -> u64 {
        let counters = self.0.get(tenant).and_then(|days| days.get(&day));
        let counters = counters.into_iter().flatten();
        let counters = counters.filter(|(key, _)| key.dimension.name() == dimension);
        counters.fold(0, |sum, (_, quantity)| sum.saturating_add(*quantity))
    }

    pub(crate) fn contains_day(&self, tenant: &str, day: u64) -> bool {
        self.0
            .get(tenant)
            .is_some_and(|days| days.contains_key(&day))
    }

    pub(crate) fn contains_tenant(&self, tenant: &str) -> bool {
        self.0.contains_key(tenant)
    }

    /// Removes and returns the usage to send in the report with the number `report`. A tenant with many usage counters
    /// is skipped in some reports, to limit their size. Of each other tenant, takes as many of the oldest days as fit
    /// in one request.
    pub(crate) fn take_due_for_report(&mut self, report: usize) -> Self {
        let mut due = Self::default();
        self.0.retain(|tenant, days| {
            let bytes: usize = days.values().map(estimated_raft_log_bytes).sum();
            if report.is_multiple_of(
                bytes
                    .div_ceil(BYTES_PER_REPORT)
                    .clamp(1, MAX_REPORT_INTERVAL),
            ) {
                let mut taken = 0;
                let oldest = days.extract_if(.., |_, day| {
                    taken += request_quota_cost(day);
                    taken <= MAX_RANGES
                });
                due.0.insert(tenant.clone(), oldest.collect());
            }
            !days.is_empty()
        });
        due
    }

    /// Puts back a tenant's usage that the ledger did not accept, for a later report. Discards days that are older than
    /// `KEPT_DAYS`, and discards all days if this tenant would exceed the limit on tenants.
    pub(crate) fn requeue(&mut self, tenant: &str, days: UsageByDay, now: UnixNano) {
        let today = now.as_secs() / DAY;
        for (day, quantities) in days {
            if day + KEPT_DAYS < today
                || !self.merge(tenant, MAX_UNKNOWN_TENANTS, day, quantities.into_iter())
            {
                tracing::warn!(
                    tenant,
                    day,
                    "discarding a tenant's usage data, because the control plane does not accept usage reports for this tenant"
                );
            }
        }
    }

    pub(crate) fn into_tenants(self) -> impl Iterator<Item = (String, UsageByDay)> {
        self.0.into_iter()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn remove(&mut self, tenant: &str) -> Option<UsageByDay> {
        self.0.remove(tenant)
    }

    /// Returns as many tenants as fit in the next request to the ledger, and their usage as [`UsageRange`]s. Each range
    /// states an amount as an interval of a running total, such as bytes 100 to 250, so that the ledger can detect
    /// duplicates. In each report, the total starts at 0 for each tenant and dimension.
    pub(crate) fn next_report_batch(&self) -> (Vec<String>, Vec<UsageRange>) {
        let (mut tenants, mut ranges, mut taken) = (Vec::new(), Vec::new(), 0);
        for (tenant, days) in &self.0 {
            taken += days.values().map(request_quota_cost).sum::<usize>();
            if !ranges.is_empty() && taken > MAX_RANGES {
                break;
            }
            ranges.extend(to_usage_ranges(tenant, days));
            tenants.push(tenant.clone());
        }
        (tenants, ranges)
    }
}

/// Returns the key under which to count usage, so that one day's keys stay within the limits on their number and size.
///
/// Returns `counted` unchanged if it fits. Otherwise replaces its label values with [`OVERFLOW`]. If that key does not
/// fit either, removes the labels.
fn apply_label_limits(mut counted: UsageKey, day: &DayUsage) -> UsageKey {
    let of_a_day = BYTES_PER_REPORT * MAX_REPORT_INTERVAL;
    let fits = |counted: &UsageKey, quantities, bytes| {
        day.contains_key(counted)
            || day.len() < quantities
                && estimated_raft_log_bytes(day) + counted.estimated_raft_log_bytes() <= bytes
    };
    if !fits(&counted, MAX_QUANTITIES, of_a_day * 3 / 4) {
        counted
            .labels
            .values_mut()
            .for_each(|value| OVERFLOW.clone_into(value));
        if !fits(&counted, 2 * MAX_QUANTITIES, of_a_day) {
            counted.labels.clear();
        }
    }
    counted
}

fn estimated_raft_log_bytes(day: &DayUsage) -> usize {
    day.keys().map(UsageKey::estimated_raft_log_bytes).sum()
}

/// Returns how much of a request's limit, [`MAX_RANGES`], a day's usage takes: one per counter, plus one per kilobyte,
/// plus one for each slice at which a dimension's ranges may be divided.
fn request_quota_cost(day: &DayUsage) -> usize {
    let dimensions = day.len().min(Dimension::ALL.len());
    day.len() + dimensions * MAX_SLICES + estimated_raft_log_bytes(day) / 1024
}

fn to_usage_ranges(tenant: &str, days: &UsageByDay) -> Vec<UsageRange> {
    let mut ends = BTreeMap::new();
    let mut ranges = Vec::new();
    for (day, quantities) in days {
        for (counted, quantity) in quantities {
            let end: &mut u64 = ends.entry(counted.dimension).or_default();
            let from = *end;
            *end = end.saturating_add(*quantity);
            ranges.push(UsageRange {
                tenant: tenant.to_owned(),
                dimension: counted.dimension.name().to_owned(),
                from,
                to: *end,
                quantity: *quantity,
                used_at: UnixNano::from_secs(day * DAY).0,
                last_used_at: None,
                labels: counted.labels.clone(),
            });
        }
    }
    ranges
}

#[cfg(test)]
mod tests {
    use prost::Message;
    use takt_domain::ledger::usage::OffsetRangeUsage;
    use takt_domain::{CommandContext, CommandId, EventBatch, State, ledger, tenants};
    use uuid::Uuid;

    use super::*;

    #[test]
    fn ranges_of_a_dimension_join_on_and_do_not_cross_a_day() {
        let tenant = TenantId::new("a").unwrap();
        let mut usage = Usage::default();
        for (day, bytes) in [(1, 5), (1, 2), (2, 3)] {
            let used = [
                (Dimension::ReceivedBytes.into(), bytes),
                (Dimension::ReceivedSpans.into(), 0),
            ];
            assert!(usage.add(&tenant, false, UnixNano::from_secs(day * DAY + 7), used));
        }
        let (tenants, ranges) = usage.next_report_batch();
        assert_eq!(tenants, ["a"]);
        let ranges: Vec<_> = ranges
            .iter()
            .map(|range| (range.from, range.to, range.quantity, range.used_at))
            .collect();
        let day = DAY * 1_000_000_000;
        assert_eq!(ranges, [(0, 7, 7, day), (7, 10, 3, 2 * day)]);
    }

    /// Simulates ten days of a tenant that has as many services as the meter counts separately.
    #[test]
    fn a_tenant_adds_a_kilobyte_an_hour_to_the_control_log() {
        let tenant = TenantId::new("a").unwrap();
        let mut state = State::default();
        let created = tenants::Event::Created {
            tenant: tenant.clone(),
            display_name: String::new(),
        };
        let apply = |state: &mut State, at, events| {
            state.apply(&EventBatch {
                command: CommandId(Uuid::nil()),
                actor: String::new(),
                at,
                decided_at: state.revision,
                after: None,
                fingerprint: None,
                events,
            });
        };
        apply(&mut state, UnixNano(0), vec![created.into()]);
        let mut usage = Usage::default();
        let mut sizes = Vec::new();
        for hour in 0..240 {
            let now = UnixNano::from_secs(365 * DAY + hour * 3600);
            let used = (0..98).map(|service| {
                let counted = UsageKey {
                    dimension: Dimension::ReceivedBytes,
                    labels: [("service".to_owned(), format!("service-{service}"))].into(),
                };
                (counted, 1_000_000_000 + service * 1_234_567)
            });
            assert!(usage.add(&tenant, true, now, used));
            let (_, ranges) = usage
                .take_due_for_report(usize::try_from(hour).unwrap())
                .next_report_batch();
            let ranges = ranges.into_iter().map(|range| OffsetRangeUsage {
                tenant: tenant.clone(),
                dimension: ledger::Dimension::new(&range.dimension).unwrap(),
                from: range.from,
                to: range.to,
                quantity: range.quantity,
                used_at: UnixNano(range.used_at),
                last_used_at: None,
                labels: range.labels,
            });
            let command = ledger::Command::PostUsage {
                source: ledger::Source::new("node").unwrap(),
                epoch: hour + 1,
                ranges: ranges.collect(),
            };
            let facts = CommandContext {
                at: now,
                command: CommandId(Uuid::nil()),
            };
            let events = takt_domain::decide(&state, &command.into(), &facts).unwrap();
            let stored = takt_log::events_to_wire(&events);
            sizes.push(stored.iter().map(Message::encoded_len).sum::<usize>());
            apply(&mut state, now, events);
        }
        let logged = sizes.iter().sum::<usize>();
        assert!((100_000..=240_000).contains(&logged), "{sizes:?}");
    }

    #[test]
    fn every_request_fits_the_ledger_however_many_days_and_labels_there_are() {
        let mut usage = Usage::default();
        for (tenant, length) in [("a", 1), ("b", 3000), ("c", 3000)] {
            for number in 0..9000 {
                let counted = UsageKey {
                    dimension: Dimension::ReceivedBytes,
                    labels: [(format!("{number:length$}"), String::new())].into(),
                };
                let at = UnixNano::from_secs(number / 100 * DAY);
                usage.add(&TenantId::new(tenant).unwrap(), true, at, [(counted, 1)]);
            }
        }
        let mut reported = 0;
        while !usage.is_empty() {
            let mut due = usage.take_due_for_report(0);
            while !due.is_empty() {
                let (tenants, ranges) = due.next_report_batch();
                assert!(ranges.len() <= ledger::usage::MAX_RANGES);
                assert!(ranges.iter().map(Message::encoded_len).sum::<usize>() < 2 << 20);
                reported += ranges.iter().map(|range| range.quantity).sum::<u64>();
                due.0.retain(|tenant, _| !tenants.contains(tenant));
            }
        }
        assert_eq!(reported, 27_000);
    }

    #[test]
    fn what_nobody_takes_is_kept_for_a_season() {
        let mut usage = Usage::default();
        let now = UnixNano::from_secs(100 * DAY);
        let of = |quantity| BTreeMap::from([(Dimension::QueriedBytes.into(), quantity)]);
        usage.requeue("a", UsageByDay::from([(9, of(1)), (10, of(2))]), now);
        usage.requeue("a", UsageByDay::from([(10, of(3))]), now);
        assert_eq!(usage.remove("a"), Some(UsageByDay::from([(10, of(5))])));
    }

    #[test]
    fn of_many_labels_some_count_as_one_and_nothing_is_lost() {
        let tenant = TenantId::new("a").unwrap();
        let mut usage = Usage::default();
        for service in 0..3 * MAX_QUANTITIES {
            let counted = UsageKey {
                dimension: Dimension::ReceivedBytes,
                labels: [("service".to_owned(), format!("s{service}"))].into(),
            };
            assert!(usage.add(&tenant, true, UnixNano(0), [(counted, 2)]));
        }
        let plain = (Dimension::QueriedBytes.into(), 5);
        assert!(usage.add(&tenant, true, UnixNano(0), [plain]));
        let written = serde_json::to_string(&usage).unwrap();
        let read: Usage = serde_json::from_str(&written).unwrap();
        assert_eq!(read, usage);
        let (_, ranges) = read.next_report_batch();
        assert_eq!(ranges.len(), MAX_QUANTITIES + 2);
        let of_others = ranges.iter().find(|range| range.quantity > 5).unwrap();
        assert_eq!(of_others.labels["service"], OVERFLOW);
        let (received, queried): (Vec<_>, Vec<_>) = ranges
            .iter()
            .partition(|range| range.dimension == "received_bytes");
        let ends: Vec<_> = received
            .iter()
            .map(|range| (range.from, range.to))
            .collect();
        assert!(ends.windows(2).all(|two| two[0].1 == two[1].0), "{ends:?}");
        assert_eq!(ends.last().unwrap().1, 6 * MAX_QUANTITIES as u64);
        assert!(queried[0].labels.is_empty());
    }
}
