//! Compares each measurement during an incident with those of the same work before it, and counts the unusual ones.

use std::collections::{BTreeMap, BTreeSet};

use takt_model::TraceId;
use takt_trace::services::NodeKind;
use takt_trace_view::impact::{FAILURE_SEVERITY, delay_severity};

use super::suspects::score;
use crate::harm::SEVERE_DELAY;
use crate::measurements::{
    Instance, Measurement, MeasurementGroup, Work, WorkKind, weighted_quantile,
};

/// A time is unusual if it exceeds this quantile of the baseline, and the baseline's median by a factor and some seconds.
const USUAL_QUANTILE: f64 = 0.95;
const MIN_FACTOR: f64 = 1.25;
const MIN_ADDED_SECONDS: f64 = 0.0005;
/// Minimum number of baseline measurements from which to tell what is usual.
const MIN_BASELINE: usize = 5;
/// The factor by which the calls per request to an operation must grow for their number to be examined.
const MIN_CALL_GROWTH: f64 = 1.5;
/// Maximum number of such operations for one endpoint.
const MAX_ADDED_OPERATIONS: usize = 5;
/// An error is *chronic*, and is ignored, if the baseline has it this often and it has grown by less than this factor.
const MIN_CHRONIC_FAILURES: f64 = 3.0;
const MAX_CHRONIC_GROWTH: f64 = 2.0;
/// How many of an instance's own baseline measurements count as much as the rate of all instances.
const PRIOR_MEASUREMENTS: f64 = 20.0;

/// One value for the baseline, and one for the incident.
pub(super) type Sides<T> = [T; 2];

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum AnomalyKind {
    Failure,
    Slow,
    /// A request made more calls to one operation.
    MoreCalls,
}

/// The unusual measurements of one kind, for one work on the same instances.
#[derive(Debug)]
pub(super) struct Cell<'a> {
    pub(super) kind: AnomalyKind,
    pub(super) work: &'a Work,
    pub(super) instance: &'a Instance,
    pub(super) peer: &'a Instance,
    /// The operation of the work, or for [`AnomalyKind::MoreCalls`] the one that is called more often.
    pub(super) operation: &'a str,
    pub(super) is_statement: bool,
    /// The baseline's median, in the unit of [`Anomaly::value`].
    pub(super) usual: f64,
    /// The probability that a measurement is unusual while the system is healthy.
    pub(super) usual_rate: f64,
    pub(super) measured: Sides<Tally>,
    pub(super) anomalies: Sides<Vec<Anomaly<'a>>>,
    /// The trace of each measurement during the incident.
    pub(super) traces: Vec<TraceId>,
}

/// A number of measurements, and the sum of their weights.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Tally {
    pub(super) count: f64,
    pub(super) weight: f64,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Anomaly<'a> {
    pub(super) trace: TraceId,
    pub(super) weight: f64,
    /// Seconds, or a number of calls.
    pub(super) value: f64,
    /// The fraction of its trace's duration that the anomaly adds, or 1 for a failure.
    pub(super) severity: f64,
    pub(super) failure: Option<&'a str>,
}

/// The measurements of one work, by the instances that did it.
type ByInstance<'a> = BTreeMap<(&'a Instance, &'a Instance), Sides<Vec<&'a Measurement>>>;

pub(super) fn find_anomalies(samples: &Sides<Vec<MeasurementGroup>>) -> Vec<Cell<'_>> {
    let mut works = BTreeMap::<&Work, ByInstance<'_>>::new();
    for (side, groups) in samples.iter().enumerate() {
        for group in groups {
            let instances = works.entry(&group.work).or_default();
            instances.entry((&group.instance, &group.peer)).or_default()[side]
                .extend(&group.measurements);
        }
    }
    // A service's rate stays the same if an endpoint is renamed, and an endpoint's rate if the mix of requests changes.
    let of_service = chronic_failures(samples, |work| &work.service);
    let (of_work, mut cells) = (chronic_failures(samples, |work| work), Vec::new());
    for (work, instances) in &works {
        let comparison = WorkComparison { work, instances };
        let is_chronic = |description: &str| {
            of_service.contains(&(&work.service, description))
                || of_work.contains(&(*work, description))
        };
        cells.extend(comparison.failures(&is_chronic));
        cells.extend(comparison.slow_times());
        cells.extend(comparison.added_calls());
    }
    cells
}

/// Returns the errors that were about as frequent before the incident, among the measurements with the same `key`.
fn chronic_failures<'a, K: Ord + Copy>(
    samples: &'a Sides<Vec<MeasurementGroup>>,
    key: impl Fn(&'a Work) -> K,
) -> BTreeSet<(K, &'a str)> {
    let (mut totals, mut failures) = (
        BTreeMap::<_, Sides<f64>>::new(),
        BTreeMap::<_, Sides<f64>>::new(),
    );
    for (side, groups) in samples.iter().enumerate() {
        for group in groups {
            let key = key(&group.work);
            totals.entry(key).or_default()[side] += group.measurements.len() as f64;
            for description in group
                .measurements
                .iter()
                .filter_map(|it| it.failure.as_deref())
            {
                failures.entry((key, description)).or_default()[side] += 1.0;
            }
        }
    }
    failures.retain(|(key, _), [before, during]| {
        let [all_before, all_during] = totals[key];
        *before >= MIN_CHRONIC_FAILURES
            && *during * all_before < MAX_CHRONIC_GROWTH * *before * all_during
    });
    failures.into_keys().collect()
}

struct WorkComparison<'c, 'a> {
    work: &'a Work,
    instances: &'c ByInstance<'a>,
}

/// The value of one measurement. `severity` is `None` unless the value is unusual.
struct Judgement {
    value: f64,
    severity: Option<f64>,
}

impl<'a> WorkComparison<'_, 'a> {
    fn side(&self, side: usize) -> impl Iterator<Item = &'a Measurement> {
        self.instances
            .values()
            .flat_map(move |it| &it[side])
            .copied()
    }

    /// Returns a quantile of `value` in the baseline, unless it has too few values.
    fn baseline_quantile(
        &self,
        fraction: f64,
        value: impl Fn(&Measurement) -> Option<f64>,
    ) -> Option<f64> {
        let values = Vec::from_iter(self.side(0).filter_map(|it| Some((value(it)?, it.weight))));
        (values.len() >= MIN_BASELINE).then(|| weighted_quantile(values, fraction))?
    }

    fn failures(&self, is_chronic: &dyn Fn(&str) -> bool) -> Vec<Cell<'a>> {
        self.count(AnomalyKind::Failure, 0.0, |it| {
            let failure = it.failure.as_deref().filter(|it| !is_chronic(it));
            let (value, severity) = (1.0, failure.map(|_| FAILURE_SEVERITY));
            Some(Judgement { value, severity })
        })
    }

    fn slow_times(&self) -> Vec<Cell<'a>> {
        let [Some(median), Some(high)] =
            [0.5, USUAL_QUANTILE].map(|it| self.baseline_quantile(it, |it| it.seconds))
        else {
            return Vec::new();
        };
        let count_above = |threshold: f64| {
            self.count(AnomalyKind::Slow, median, |it| {
                let value = it.seconds?;
                let severity = (value > threshold).then(|| severity(value - median, it));
                Some(Judgement { value, severity })
            })
        };

        let threshold = high
            .max(MIN_FACTOR * median)
            .max(median + MIN_ADDED_SECONDS);
        let unusual = count_above(threshold);
        // A few severe delays would disappear among the times that are unusual by chance.
        let severe = count_above(threshold.max(SEVERE_DELAY.threshold(median)));
        if score(&severe) > score(&unusual) {
            severe
        } else {
            unusual
        }
    }

    fn added_calls(&self) -> Vec<Cell<'a>> {
        let mut per_request = BTreeMap::<(&str, bool), Sides<f64>>::new();
        for side in [0, 1] {
            let weight: f64 = self.side(side).map(|it| it.weight).sum();
            for request in self.side(side) {
                for call in &request.calls {
                    per_request
                        .entry((&*call.operation, call.is_statement))
                        .or_default()[side] += request.weight / weight;
                }
            }
        }
        per_request.retain(|_, [before, during]| *during >= MIN_CALL_GROWTH * *before);
        let mut grown = Vec::from_iter(per_request);
        grown.sort_by(|(_, a), (_, b)| (b[1] - b[0]).total_cmp(&(a[1] - a[0])));
        let mut cells = Vec::new();
        for ((operation, is_statement), _) in grown.into_iter().take(MAX_ADDED_OPERATIONS) {
            // The number of a request's calls, and their total time. Retries of failed calls are an effect, not a cause.
            let totals = |request: &Measurement| {
                let calls = request
                    .calls
                    .iter()
                    .filter(|it| *it.operation == *operation);
                let totals = calls.fold((0.0, 0.0), |(count, seconds), it| {
                    (count + 1.0, seconds + it.seconds)
                });
                request.seconds.map(|_| totals)
            };
            let Some(median) = self.baseline_quantile(0.5, |it| Some(totals(it)?.0)) else {
                break;
            };
            let counted = self.count(AnomalyKind::MoreCalls, median, |it| {
                let (value, seconds) = totals(it)?;
                let severity =
                    (value > median).then(|| severity(seconds * (1.0 - median / value), it));
                Some(Judgement { value, severity })
            });
            cells.extend(counted.into_iter().map(|it| Cell {
                operation,
                is_statement,
                ..it
            }));
        }
        cells
    }

    /// Builds one cell for each combination of instances. `judge` returns `None` for a measurement that does not count.
    fn count(
        &self,
        kind: AnomalyKind,
        usual: f64,
        judge: impl Fn(&Measurement) -> Option<Judgement>,
    ) -> Vec<Cell<'a>> {
        let mut cells = Vec::new();
        for (&(instance, peer), sides) in self.instances {
            let mut cell = Cell {
                kind,
                work: self.work,
                instance,
                peer,
                operation: &self.work.operation,
                is_statement: matches!(&self.work.kind, WorkKind::Call(it) if it.kind == NodeKind::Database),
                usual,
                usual_rate: 0.0,
                measured: Sides::default(),
                anomalies: Sides::default(),
                traces: Vec::new(),
            };
            for (side, measurements) in sides.iter().enumerate() {
                for (it, Judgement { value, severity }) in
                    measurements.iter().filter_map(|it| Some((*it, judge(it)?)))
                {
                    cell.measured[side].count += 1.0;
                    cell.measured[side].weight += it.weight;
                    cell.traces.extend((side == 1).then_some(it.trace));
                    cell.anomalies[side].extend(severity.map(|severity| {
                        Anomaly {
                            trace: it.trace,
                            weight: it.weight,
                            value,
                            severity,
                            failure: it
                                .failure
                                .as_deref()
                                .filter(|_| kind == AnomalyKind::Failure),
                        }
                    }));
                }
            }
            cells.push(cell);
        }
        set_usual_rates(&mut cells);
        cells
    }
}

/// Estimates the usual rates in the cells of one work. An instance that was always slower keeps a higher rate.
fn set_usual_rates(cells: &mut [Cell<'_>]) {
    let unusual = |cell: &Cell<'_>| cell.anomalies[0].len() as f64;
    let mut measured: f64 = cells.iter().map(|it| it.measured[0].count).sum();
    // Failures are rare, also in an operation that has no baseline because it is new.
    if cells.iter().all(|it| it.kind == AnomalyKind::Failure) {
        measured = measured.max(PRIOR_MEASUREMENTS);
    }
    let overall = (cells.iter().map(unusual).sum::<f64>() + 0.5) / (measured + 1.0);
    for cell in cells {
        let own = (unusual(cell) + PRIOR_MEASUREMENTS * overall)
            / (cell.measured[0].count + PRIOR_MEASUREMENTS);
        cell.usual_rate = own.max(overall);
    }
}

fn severity(added_seconds: f64, measurement: &Measurement) -> f64 {
    delay_severity(
        added_seconds,
        measurement.trace_seconds.max(MIN_ADDED_SECONDS),
    )
}
