//! Computes the admin API's report from a tenant's profiles.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use chrono::FixedOffset;
use takt_model::{TimeRange, UnixNano};
use takt_wire::takt::admin::v1 as wire;
use takt_wire::takt::admin::v1::VolumeCauseKind;

use crate::cause::{Cause, find_causes};
use crate::change::{Change, Dip, Direction, Series};
use crate::current::{CurrentPeriod, Transition};
use crate::profile::{
    NO_NAME, NameCode, Profile, Row, TICKS_PER_DAY, TICKS_PER_HOUR, TICKS_PER_MINUTE, seconds_of,
    tick_of,
};
use crate::summary::{ReaderClock, describe_change, describe_silence};

/// Number of rows in each table of a report.
const MAX_TABLE_ROWS: usize = 50;
/// The fraction of the bytes at each end of the time range that does not count as traffic. A few
/// spans with wrong clocks would otherwise extend it by days.
const STRAY_FRACTION: f64 = 0.0002;
/// Number of ticks that are left out at each end of the traffic, because senders batch their spans.
const INCOMPLETE_TICKS: u32 = 2;

/// Traffic must last this long to be called steady.
const MIN_STEADY_TICKS: u32 = 2 * TICKS_PER_MINUTE;

/// A tenant's volume in a time range, with its largest change.
#[derive(Debug)]
pub struct VolumeAnalysis {
    profile: Profile,
    change: Option<ExplainedChange>,
    current: CurrentPeriod,
    /// Whether the last spans are more than a day before the end of the time range.
    has_stopped: bool,
}

#[derive(Debug)]
struct ExplainedChange {
    direction: Direction,
    since: u32,
    until: Option<u32>,
    ratio: f64,
    causes: Vec<Cause>,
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
    /// Analyzes the part of `profile` that is in `range`.
    #[must_use]
    pub fn new(mut profile: Profile, range: TimeRange) -> Self {
        let ticks = tick_of(range.start.as_secs())..=tick_of(range.end.as_secs());
        profile.rows.retain(|row| ticks.contains(&row.origin.tick));

        let traffic = ticks_with_traffic(&profile);
        let timeline = Timeline::new(&profile, traffic.clone());
        let change = timeline.series.largest_change();
        let change = change.map(|change| timeline.explain(&profile, &change));

        let transition = change.as_ref().map(|change| Transition {
            start: change.since,
            end: change.until.unwrap_or(change.since),
        });
        Self {
            has_stopped: traffic.end + TICKS_PER_DAY < *ticks.end(),
            current: CurrentPeriod::new(&profile, traffic, transition, timeline.dips()),
            profile,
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
        let rate = |is_counted: fn(&Row) -> bool| {
            let bytes = |row: &Row| match Some(row.origin.key) == code && is_counted(row) {
                true => row.bytes,
                false => 0.0,
            };
            self.current.rate(&self.profile, bytes)
        };
        AttributeVolume {
            bytes_per_second: rate(|_| true),
            tail_bytes_per_second: rate(|row| row.origin.is_tail),
        }
    }

    fn hours(&self) -> Vec<wire::HourlyVolume> {
        let hours = sum_rows(self.profile.rows.iter(), |row| {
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

/// A profile's bytes in equal steps, and the ticks of those steps.
struct Timeline {
    series: Series,
    ticks: Range<u32>,
    step: u32,
}

impl Timeline {
    fn new(profile: &Profile, traffic: Range<u32>) -> Self {
        let step = match traffic.end - traffic.start > TICKS_PER_HOUR {
            true => TICKS_PER_MINUTE,
            false => 1,
        };
        let first = traffic.start.next_multiple_of(step);
        let count = traffic.end.saturating_sub(first) / step;
        let ticks = first..first + count * step;

        let mut values = vec![0.0; count as usize];
        for row in profile.rows_in(ticks.clone()) {
            values[((row.origin.tick - first) / step) as usize] += f64::from(row.bytes);
        }
        Self {
            series: Series::new(&values, (TICKS_PER_DAY / step) as usize),
            ticks,
            step,
        }
    }

    #[expect(
        clippy::cast_possible_truncation,
        reason = "a series has no more steps than ticks"
    )]
    fn to_ticks(&self, steps: usize) -> u32 {
        steps as u32 * self.step
    }

    fn ticks_of(&self, window: &Range<usize>) -> Range<u32> {
        let first = self.ticks.start;
        first + self.to_ticks(window.start)..first + self.to_ticks(window.end)
    }

    fn dips(&self) -> Vec<Dip<u32>> {
        let convert = |dip: &Dip<usize>| Dip {
            period: self.ticks_of(&dip.period),
            baseline_age: self.to_ticks(dip.baseline_age),
        };
        self.series.dips().iter().map(convert).collect()
    }

    fn explain(&self, profile: &Profile, change: &Change) -> ExplainedChange {
        let period = self.ticks_of(&change.period);
        let before = self.ticks_of(&change.comparison.before);
        let after = self.ticks_of(&change.comparison.after);
        let rate = |window: &Range<u32>| {
            let rows = profile.rows_in(window.clone());
            rows.map(|row| f64::from(row.bytes)).sum::<f64>() / window.len() as f64
        };

        ExplainedChange {
            direction: change.direction,
            since: period.start,
            until: (period.end < self.ticks.end).then_some(period.end),
            ratio: rate(&after) / rate(&before),
            causes: match change.direction {
                Direction::Up => find_causes(profile, before, after),
                Direction::Down => find_causes(profile, after, before),
            },
        }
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
