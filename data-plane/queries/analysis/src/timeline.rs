//! The *timeline*: a time series for each service, endpoint, call, queue and error group (ADR 115).

mod counts;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use takt_model::{TimeRange, UnixNano};
use takt_query::InvalidRequest;
use takt_query::scan::{
    CELLS_PER_SLOT, FIRST_TALLY, STORED_COUNT, ServiceMapNodeId, ServiceSelection,
};
use takt_trace::rollup::{FINE_PER_COARSE, TALLIES, fine_bucket_duration};
use takt_trace::span_groups::MINUTE;

pub(crate) use self::counts::{TimelineCounts, analyze_environments, analyze_timeline};
use crate::health_checks::is_health_check;
use crate::services::edges::EdgeKey;
use crate::services::stats::SparseCounts;

/// Minimum number of steps that a timeline covers before the requested range.
const HISTORY_STEPS: u32 = 12;
/// Number of steps beyond which a range gets steps of several hours.
const MAX_STEPS: u32 = 360;
/// Time after which most spans of a step are assumed to have arrived.
const ARRIVAL_NANOS: u64 = 90_000_000_000;

/// A request for an analysis of a time range.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TimelineRequest {
    pub window: TimeRange,
    pub selection: ServiceSelection,
    /// A TraceQL spanset filter that selects the spans to count.
    pub filter: Option<String>,
}

/// The steps of a timeline.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Steps {
    /// The start of the first step, in minutes since the Unix epoch.
    first_minute: u32,
    /// The end of the last step, which can be shorter than the others.
    end_minute: u32,
    pub(crate) minutes: u32,
    /// The number of steps before the requested range.
    pub(crate) history: usize,
    /// The number of whole steps that ended so long ago that their spans have arrived.
    pub(crate) settled: usize,
}

impl Steps {
    /// Chooses steps that are whole cells of a rollup, and begin `history_minutes` before `window`.
    /// Returns `None` if their end overflows a timestamp.
    pub(crate) fn new(window: TimeRange, history_minutes: u32, now: UnixNano) -> Option<Self> {
        let start = u32::try_from(window.start.0 / MINUTE).ok()?;
        // The steps after `now` would be empty, and would make an ongoing incident look long past.
        let end = if window.start < now {
            window.end.min(now)
        } else {
            window.end
        };
        let end = u32::try_from(end.0.div_ceil(MINUTE)).ok()?;
        let minutes = match end.checked_sub(start)? {
            ..=181 => 1,
            182..=2881 => 10,
            length => length.div_ceil(MAX_STEPS).next_multiple_of(60),
        };
        let start = start / minutes * minutes;
        let history_steps = history_minutes.div_ceil(minutes).max(HISTORY_STEPS);
        let first_minute = start.saturating_sub(history_steps * minutes);
        let arrived = u32::try_from(now.0.saturating_sub(ARRIVAL_NANOS) / MINUTE).ok()?;
        let end_minute = end.next_multiple_of(minutes).max(start + minutes);
        u64::from(end_minute).checked_mul(MINUTE)?;
        Some(Self {
            first_minute,
            end_minute,
            minutes,
            history: ((start - first_minute) / minutes) as usize,
            settled: (arrived.min(end_minute).saturating_sub(first_minute) / minutes) as usize,
        })
    }

    pub(crate) fn count(self) -> usize {
        ((self.end_minute - self.first_minute) / self.minutes) as usize
    }

    pub(crate) fn seconds(self) -> u64 {
        u64::from(self.minutes) * 60
    }

    pub(crate) fn time_range(self, steps: Range<usize>) -> TimeRange {
        let [start, end] =
            [steps.start, steps.end].map(|it| UnixNano::from_secs(self.start_of(it)));
        TimeRange { start, end }
    }

    /// Returns the Unix time in seconds at which a step starts.
    pub(crate) fn start_of(self, step: usize) -> u64 {
        u64::from(self.first_minute) * 60 + step as u64 * self.seconds()
    }

    /// Returns the step that contains a Unix time in seconds, or the nearest one.
    pub(crate) fn step_at(self, seconds: u64) -> usize {
        let step = seconds.saturating_sub(self.start_of(0)) / self.seconds();
        usize::try_from(step)
            .unwrap_or(usize::MAX)
            .min(self.count())
    }

    /// Returns the steps of a request at the time `now`.
    pub(crate) fn of_request(
        request: &TimelineRequest,
        history_minutes: u32,
        now: UnixNano,
    ) -> Result<Self, InvalidRequest> {
        Self::new(request.window, history_minutes, now)
            .ok_or_else(|| InvalidRequest::message("the time range is too far in the future"))
    }
}

/// The requests, calls or messages of one step. All counts but `stored` include sample weights.
#[derive(Debug, Clone, Default)]
pub(crate) struct StepCounts {
    /// Pairs of a duration in seconds and a count.
    pub(crate) durations: Vec<(f64, f64)>,
    pub(crate) total: f64,
    pub(crate) stored: f64,
    pub(crate) tallies: [f64; TALLIES],
}

impl StepCounts {
    /// Returns the sum of `value` over the durations.
    pub(crate) fn sum(&self, value: impl Fn(f64) -> f64) -> f64 {
        let amounts = self.durations.iter();
        amounts
            .map(|(seconds, count)| value(*seconds) * count)
            .sum()
    }

    pub(crate) fn slower_than(&self, seconds: f64) -> f64 {
        self.sum(|it| f64::from(it > seconds))
    }
}

/// A time series, as the groups of counts that add up to it.
#[derive(Debug, Clone, Default)]
pub(crate) struct Series<'a>(Vec<&'a SparseCounts>);

impl<'a> Series<'a> {
    pub(crate) fn new(counts: &'a SparseCounts) -> Self {
        Self(vec![counts])
    }

    pub(crate) fn sum<'s>(parts: impl IntoIterator<Item = &'s Self>) -> Self
    where
        'a: 's,
    {
        Self(parts.into_iter().flat_map(|it| &it.0).copied().collect())
    }

    pub(crate) fn add(&mut self, other: &Self) {
        self.0.extend(&other.0);
    }

    /// Returns the series without the steps before `step`.
    fn since(&self, step: usize) -> Self {
        let cut = |cells: &&'a SparseCounts| {
            let first = cells.partition_point(|it| (it.0 / CELLS_PER_SLOT) as usize <= step);
            &cells[first..]
        };
        Self(self.0.iter().map(cut).collect())
    }

    pub(crate) fn first_step(&self) -> Option<usize> {
        let first = self
            .0
            .iter()
            .filter_map(|it| it.first())
            .map(|it| it.0)
            .min()?;
        (first / CELLS_PER_SLOT)
            .checked_sub(1)
            .map(|it| it as usize)
    }

    /// Returns the total of the steps in the requested range.
    pub(crate) fn total_in_range(&self, steps: Steps) -> f64 {
        self.total_in(&(steps.history..steps.count()))
    }

    pub(crate) fn total_in(&self, steps: &Range<usize>) -> f64 {
        let slots = steps.start + 1..=steps.end;
        let mut total = 0.0;
        for &(index, amount) in self.0.iter().copied().flatten() {
            let slot = (index / CELLS_PER_SLOT) as usize;
            if index % CELLS_PER_SLOT < FIRST_TALLY && slots.contains(&slot) {
                total += amount;
            }
        }
        total
    }

    pub(crate) fn by_step(&self, steps: Steps) -> Vec<StepCounts> {
        let mut counts = vec![StepCounts::default(); steps.count()];
        for &(index, amount) in self.0.iter().copied().flatten() {
            let step = (index / CELLS_PER_SLOT).checked_sub(1);
            let Some(step) = step.and_then(|it| counts.get_mut(it as usize)) else {
                continue;
            };
            match index % CELLS_PER_SLOT {
                STORED_COUNT => step.stored += amount,
                offset @ FIRST_TALLY.. => {
                    if let Some(tally) = step.tallies.get_mut((offset - FIRST_TALLY) as usize) {
                        *tally += amount;
                    }
                }
                last => {
                    let last = u16::try_from(last).unwrap_or(u16::MAX);
                    let middle = last.saturating_sub(FINE_PER_COARSE / 2);
                    let seconds = fine_bucket_duration(middle) / 1e9;
                    step.durations.push((seconds, amount));
                    step.total += amount;
                }
            }
        }
        counts
    }
}

/// The failures that began in one service, and have the same cause, message pattern and frames.
#[derive(Debug, Default)]
pub(crate) struct FailureSeries<'a> {
    pub(crate) all: Series<'a>,
    pub(crate) by_version: BTreeMap<&'a str, Series<'a>>,
    pub(crate) by_operation: BTreeMap<&'a str, Series<'a>>,
    /// The types of the exceptions that wrapped the cause. The empty string stands for none.
    pub(crate) wrappers: BTreeSet<&'a str>,
}

impl FailureSeries<'_> {
    fn since(&self, step: usize) -> Self {
        Self {
            all: self.all.since(step),
            by_version: all_since(&self.by_version, step),
            by_operation: all_since(&self.by_operation, step),
            wrappers: self.wrappers.clone(),
        }
    }
}

fn all_since<'a, K: Ord + Copy>(
    series: &BTreeMap<K, Series<'a>>,
    step: usize,
) -> BTreeMap<K, Series<'a>> {
    let shortened = series.iter().map(|(key, it)| (*key, it.since(step)));
    shortened.collect()
}

/// A service, and the name of one of its endpoints or the description of one of its errors.
pub(crate) type ServicePart<'a> = (ServiceMapNodeId<'a>, &'a str);

#[derive(Debug)]
pub(crate) struct Timeline<'a> {
    pub(crate) steps: Steps,
    /// Empty if the timeline has all counted spans.
    pub(crate) environment: String,
    /// The names of the services whose spans name that environment. The others name none.
    pub(crate) members: BTreeSet<&'a str>,
    pub(crate) requests: BTreeMap<ServiceMapNodeId<'a>, Series<'a>>,
    pub(crate) endpoints: BTreeMap<ServicePart<'a>, Series<'a>>,
    pub(crate) own_times: BTreeMap<ServicePart<'a>, Series<'a>>,
    pub(crate) failures: BTreeMap<ServicePart<'a>, FailureSeries<'a>>,
    pub(crate) calls: BTreeMap<EdgeKey<'a>, Series<'a>>,
    pub(crate) queue_delays: BTreeMap<EdgeKey<'a>, Series<'a>>,
}

impl<'a> Timeline<'a> {
    pub(crate) fn empty(steps: Steps) -> Self {
        Self {
            steps,
            environment: String::new(),
            members: BTreeSet::new(),
            requests: BTreeMap::new(),
            endpoints: BTreeMap::new(),
            own_times: BTreeMap::new(),
            failures: BTreeMap::new(),
            calls: BTreeMap::new(),
            queue_delays: BTreeMap::new(),
        }
    }

    /// Returns the timeline as if no spans had been sent before `step`.
    pub(crate) fn since(&self, step: usize) -> Self {
        let failures = self.failures.iter();
        Self {
            steps: self.steps,
            environment: self.environment.clone(),
            members: self.members.clone(),
            requests: all_since(&self.requests, step),
            endpoints: all_since(&self.endpoints, step),
            own_times: all_since(&self.own_times, step),
            failures: failures.map(|(key, it)| (*key, it.since(step))).collect(),
            calls: all_since(&self.calls, step),
            queue_delays: all_since(&self.queue_delays, step),
        }
    }

    /// Returns the first step in which any service has a request.
    pub(crate) fn first_step(&self) -> usize {
        let first_steps = self.requests.values().filter_map(Series::first_step);
        first_steps.min().unwrap_or(0)
    }

    pub(crate) fn endpoints_of(
        &self,
        service: ServiceMapNodeId<'a>,
    ) -> impl Iterator<Item = (&'a str, &Series<'a>)> {
        self.endpoints
            .range((service, "")..)
            .take_while(move |((own, _), _)| *own == service)
            .map(|((_, name), series)| (*name, series))
    }

    pub(crate) fn health_checks_of(&self, service: ServiceMapNodeId<'a>) -> Series<'a> {
        let checks = self
            .endpoints_of(service)
            .filter(|it| is_health_check(it.0));
        Series::sum(checks.map(|it| it.1))
    }

    /// Returns the requests of a service in each step, without its health checks.
    pub(crate) fn work_of(&self, service: ServiceMapNodeId<'a>) -> Vec<StepCounts> {
        let work = self
            .endpoints_of(service)
            .filter(|it| !is_health_check(it.0));
        Series::sum(work.map(|it| it.1)).by_step(self.steps)
    }

    /// Returns the requests of a service in each step.
    pub(crate) fn requests_of(&self, service: ServiceMapNodeId<'a>) -> Vec<StepCounts> {
        let series = self.requests.get(&service).cloned();
        series.unwrap_or_default().by_step(self.steps)
    }
}
