//! Computes the admin API's report from a tenant's profiles.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use chrono::FixedOffset;
use takt_model::{TimeRange, UnixNano};
use takt_wire::takt::admin::v1 as wire;
use takt_wire::takt::admin::v1::VolumeCauseKind;

use crate::cause::Cause;
use crate::change::Direction;
use crate::current::{CurrentPeriod, History, Transition};
use crate::profile::{
    NO_NAME, NameCode, Profile, Row, TICKS_PER_DAY, TICKS_PER_HOUR, TICKS_PER_MINUTE, seconds_of,
    tick_of,
};
use crate::summary::{ReaderClock, describe_change, describe_silence};
use crate::timeline::{ExplainedChange, Timeline};

/// Number of rows in each table of a report.
const MAX_TABLE_ROWS: usize = 50;
/// The fraction of the bytes at each end of the time range that does not count as traffic. A few
/// spans with wrong clocks would otherwise extend it by days.
const STRAY_FRACTION: f64 = 0.0002;
/// Number of ticks that are left out at each end of the traffic, because senders batch their spans.
const INCOMPLETE_TICKS: u32 = 2;

/// The history before a time range with which its first days are compared.
const BASELINE_PERIOD: Duration = Duration::from_hours(8 * 24);

/// Traffic must last this long to be called steady.
const MIN_STEADY_TICKS: u32 = 2 * TICKS_PER_MINUTE;

/// A tenant's volume in a time range, with its largest change.
#[derive(Debug)]
pub struct VolumeAnalysis {
    profile: Profile,
    /// The start of the time range. Earlier rows are only a baseline.
    first_tick: u32,
    change: Option<ExplainedChange>,
    current: CurrentPeriod,
    /// Whether the last spans are more than a day before the end of the time range.
    has_stopped: bool,
}

/// The current volume of a tenant, as an average over its daily and weekly cycle.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct RecentVolume {
    /// The time in which the volume was measured.
    pub range: TimeRange,
    /// The time in which the tenant sends, on average, as much as was measured.
    pub equivalent_duration: Duration,
    pub bytes_per_second: f64,
    pub spans_per_second: f64,
}

/// The current volume of one attribute key.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct AttributeVolume {
    pub bytes_per_second: f64,
    /// The part of the volume that truncating to [`TRUNCATED_BYTES`](crate::TRUNCATED_BYTES) removes.
    pub tail_bytes_per_second: f64,
}

impl VolumeAnalysis {
    /// Returns the time whose profiles an analysis of `range` needs.
    #[must_use]
    pub fn input_range(range: TimeRange) -> TimeRange {
        TimeRange {
            start: range.start.minus(BASELINE_PERIOD),
            end: range.end,
        }
    }

    /// Analyzes the part of `profile` that is in `range`.
    #[must_use]
    pub fn new(mut profile: Profile, range: TimeRange) -> Self {
        let first_tick = tick_of(range.start.as_secs());
        let last_tick = tick_of(range.end.as_secs());
        let input = tick_of(Self::input_range(range).start.as_secs())..=last_tick;
        profile.rows.retain(|row| input.contains(&row.origin.tick));

        let mut traffic = ticks_with_traffic(&profile);
        if traffic.end <= first_tick {
            traffic = first_tick..first_tick;
        }
        let timeline = Timeline::new(&profile, traffic.clone());
        let change = timeline.largest_change(&profile, first_tick);

        let transition = change.as_ref().map(|change| Transition {
            start: change.since,
            end: change.until.unwrap_or(change.since),
        });
        let history = History {
            traffic,
            transition,
            dips: timeline.dips(),
        };
        Self {
            has_stopped: history.traffic.end + TICKS_PER_DAY < last_tick,
            current: CurrentPeriod::new(&profile, history, first_tick),
            profile,
            first_tick,
            change,
        }
    }

    /// Returns the report, with times in the zone that is `utc_offset_minutes` ahead of UTC. Without
    /// `with_names`, it contains nothing that comes from the content of spans.
    #[must_use]
    pub fn report(
        &self,
        now: UnixNano,
        utc_offset_minutes: Option<i32>,
        with_names: bool,
    ) -> wire::GetVolumeResponse {
        let zone = utc_offset_minutes.and_then(|it| FixedOffset::east_opt(it.checked_mul(60)?));
        let change = self.change.as_ref();
        let change = change.map(|change| self.change_to_wire(change, with_names));
        let clock = ReaderClock { now, zone };
        let recent = &self.current.ticks;
        let summary = match &change {
            _ if recent.is_empty() => "No spans arrived in this period.".to_owned(),
            _ if self.has_stopped => describe_silence(time_of(recent.end), clock),
            Some(change) => describe_change(change, clock, with_names),
            None if recent.end - recent.start < MIN_STEADY_TICKS => {
                "There is too little traffic to find a change.".to_owned()
            }
            None => "Volume is steady.".to_owned(),
        };

        wire::GetVolumeResponse {
            summary,
            change,
            hours: self.hours(),
            breakdown: self.breakdown().filter(|_| with_names),
            names_hidden: !with_names,
            missing: Vec::new(),
        }
    }

    /// Returns the current volume, or `None` if no spans have arrived for a day.
    #[must_use]
    pub fn recent_volume(&self) -> Option<RecentVolume> {
        let ticks = &self.current.ticks;
        (!ticks.is_empty() && !self.has_stopped).then(|| RecentVolume {
            range: TimeRange {
                start: time_of(ticks.start),
                end: time_of(ticks.end),
            },
            equivalent_duration: Duration::from_secs_f64(self.current.equivalent_seconds()),
            bytes_per_second: self.current.rate(&self.profile, |row| row.bytes),
            spans_per_second: self.current.rate(&self.profile, |row| row.spans),
        })
    }

    #[must_use]
    pub fn attribute_volume(&self, key: &str) -> AttributeVolume {
        let code = self.profile.names.find(key.as_bytes());
        let has_key = |row: &Row| Some(row.origin.key) == code;
        let correction = self.current.cycle_correction(&self.profile, has_key);

        AttributeVolume {
            bytes_per_second: correction * self.byte_rate(has_key),
            tail_bytes_per_second: correction
                * self.byte_rate(|row| has_key(row) && row.origin.is_tail),
        }
    }

    /// Returns the part of [`RecentVolume::bytes_per_second`] that has one of the attribute `keys`.
    #[must_use]
    pub fn bytes_per_second_of(&self, keys: &[String]) -> f64 {
        let codes = keys
            .iter()
            .filter_map(|key| self.profile.names.find(key.as_bytes()));
        let codes = BTreeSet::from_iter(codes);
        self.byte_rate(|row| codes.contains(&row.origin.key))
    }

    /// Returns the average share of some spans in the volume, divided by their share in
    /// [`RecentVolume::range`]. An empty name selects all services or spans.
    #[must_use]
    pub fn cycle_correction(&self, service: &str, span_name: &str) -> f64 {
        let matcher = |name: &str| {
            let code = self.profile.names.find(name.as_bytes());
            move |other: NameCode| code.is_some_and(|code| code == NO_NAME || code == other)
        };
        let is_service = matcher(service);
        let is_span = matcher(span_name);

        let is_selected = |row: &Row| is_service(row.origin.service) && is_span(row.origin.span);
        self.current.cycle_correction(&self.profile, is_selected)
    }

    fn byte_rate(&self, is_counted: impl Fn(&Row) -> bool) -> f64 {
        let bytes = |row: &Row| if is_counted(row) { row.bytes } else { 0.0 };
        self.current.rate(&self.profile, bytes)
    }

    fn hours(&self) -> Vec<wire::HourlyVolume> {
        let hours = sum_rows(self.profile.rows_in(self.first_tick..u32::MAX), |row| {
            Some(row.origin.tick / TICKS_PER_HOUR)
        });
        let to_wire = |(hour, totals): (u32, Totals)| wire::HourlyVolume {
            start: time_of(hour * TICKS_PER_HOUR).0,
            bytes: round(totals.bytes),
            spans: round(totals.spans),
        };
        hours.into_iter().map(to_wire).collect()
    }

    fn breakdown(&self) -> Option<wire::VolumeBreakdown> {
        let recent = &self.current.ticks;
        if recent.is_empty() {
            return None;
        }
        let rows = || self.profile.rows_in(recent.clone());
        let total: f64 = rows().map(|row| f64::from(row.bytes)).sum();
        let named = |code: NameCode| (code != NO_NAME).then_some(code);

        // The key of a table's row is its service, span name and attribute key.
        let table = |key: &dyn Fn(&Row) -> Option<[NameCode; 3]>| {
            let mut sums = Vec::from_iter(sum_rows(rows(), key));
            sums.sort_by(|a, b| b.1.bytes.total_cmp(&a.1.bytes));
            sums.truncate(MAX_TABLE_ROWS);

            let name = |code| self.profile.name(code).to_owned();
            let to_wire =
                |([service, span, key], totals): ([NameCode; 3], Totals)| wire::VolumeRow {
                    service: name(service),
                    span_name: name(span),
                    attribute: name(key),
                    bytes: round(totals.bytes),
                    share: totals.bytes / total,
                };
            sums.into_iter().map(to_wire).collect()
        };
        Some(wire::VolumeBreakdown {
            start: time_of(recent.start).0,
            end: time_of(recent.end).0,
            bytes: round(total),
            services: table(&|row| Some([row.origin.service, NO_NAME, NO_NAME])),
            spans: table(&|row| Some([row.origin.service, named(row.origin.span)?, NO_NAME])),
            attributes: table(&|row| Some([NO_NAME, NO_NAME, named(row.origin.key)?])),
        })
    }

    fn change_to_wire(&self, change: &ExplainedChange, with_names: bool) -> wire::VolumeChange {
        let name = |code: NameCode, is_shown: bool| match with_names && is_shown {
            true => self.profile.name(code).to_owned(),
            false => String::new(),
        };
        let to_wire = |cause: &Cause| wire::VolumeCause {
            kind: cause.kind.into(),
            is_new: cause.is_new,
            service: name(cause.service, true),
            // After a decrease, this would be the old version.
            version: name(cause.version, change.direction == Direction::Up),
            span_name: name(cause.name, cause.kind == VolumeCauseKind::Span),
            attribute: name(cause.name, cause.kind == VolumeCauseKind::Attribute),
            share_of_change: cause.share_of_change,
            share_of_bytes: cause.share_of_bytes,
        };
        wire::VolumeChange {
            since: time_of(change.since).0,
            until: change.until.map(|tick| time_of(tick).0),
            ratio: change.ratio,
            causes: change.causes.iter().map(to_wire).collect(),
        }
    }
}

#[derive(Debug, Clone, Copy, Default)]
struct Totals {
    bytes: f64,
    spans: f64,
}

fn sum_rows<'a, K: Ord>(
    rows: impl Iterator<Item = &'a Row>,
    key: impl Fn(&Row) -> Option<K>,
) -> BTreeMap<K, Totals> {
    let mut sums = BTreeMap::<K, Totals>::new();
    for row in rows {
        if let Some(key) = key(row) {
            let totals = sums.entry(key).or_default();
            totals.bytes += f64::from(row.bytes);
            totals.spans += f64::from(row.spans);
        }
    }
    sums
}

/// Returns the ticks from the start of the tenant's traffic to its end.
fn ticks_with_traffic(profile: &Profile) -> Range<u32> {
    let ticks = sum_rows(profile.rows.iter(), |row| Some(row.origin.tick));
    let stray_bytes = STRAY_FRACTION * ticks.values().map(|it| it.bytes).sum::<f64>();
    let edge = |ticks: &mut dyn Iterator<Item = (&u32, &Totals)>| {
        let mut bytes = 0.0;
        for (tick, totals) in ticks {
            bytes += totals.bytes;
            if bytes > stray_bytes {
                return Some(*tick);
            }
        }
        None
    };
    let Some((first, last)) = edge(&mut ticks.iter()).zip(edge(&mut ticks.iter().rev())) else {
        return 0..0;
    };

    match last - first >= 2 * TICKS_PER_MINUTE {
        true => first + INCOMPLETE_TICKS..last + 1 - INCOMPLETE_TICKS,
        false => first..last + 1,
    }
}

fn time_of(tick: u32) -> UnixNano {
    UnixNano::from_secs(seconds_of(tick))
}

#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "estimates of sizes are not negative"
)]
fn round(estimate: f64) -> u64 {
    estimate.round() as u64
}
