//! Decides which series of a timeline to test, and how large a change must be to count as a symptom.

use std::collections::BTreeMap;

use takt_query::scan::ServiceMapNodeId;
use takt_trace::rollup::tally;
use takt_trace::services::NodeKind;

use super::changes::{Change, ChangeTest, Distribution, Sums, sum};
use super::report::{Symptom, SymptomKind};
use super::text::{duration, error_name, number, percent};
use crate::measurements::weighted_quantile;
use crate::timeline::{Series, StepCounts, Steps, Timeline};

/// The accepted probability that chance alone produces a symptom, for each [`Signal`] in one request.
const FALSE_ALARM_RATE: f64 = 0.01;
/// The factor by which durations must grow, and the seconds that they must gain.
const MIN_SLOWDOWN: f64 = 1.5;
const MIN_ADDED_SECONDS: f64 = 0.001;
/// A duration is in the *tail* if it exceeds the median by this factor.
const TAIL_FACTOR: f64 = 4.0;
/// The factor by which a rate of errors, slow requests or calls must grow, and the amount that it must gain.
const MIN_GROWTH: f64 = 2.0;
const MIN_ADDED_RATE: f64 = 0.01;
/// The fraction of a request's duration that slower own work or more calls must add.
const MIN_ADDED_FRACTION: f64 = 0.05;
/// Messages must wait this many times as long as it takes to process one, and this many seconds. Shorter waits are
/// normal for a busy consumer.
const MIN_QUEUE_LENGTH: f64 = 8.0;
const MIN_QUEUE_SECONDS: f64 = 1.0;
/// Traffic must fall to this fraction, within a few steps.
const MAX_REMAINING_TRAFFIC: f64 = 0.2;
/// Before that, the service must have been busy in this fraction of the steps, unlike a batch job or a load test.
const MIN_BUSY_FRACTION: f64 = 0.8;
/// The shortest time to which that fraction refers, for a tenant that has only just begun to send spans.
const MIN_BUSY_MINUTES: u32 = 20;
/// A step of a baseline is taken for an earlier fault if it is worse than the change by this factor.
const MAX_BASELINE_FACTOR: f64 = 4.0;
/// A series of fewer events cannot show a change, and does not count as a test.
const MIN_EVENTS: f64 = 4.0;

/// A quantity that is tested for changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Signal {
    EndpointErrors,
    ServiceErrors,
    UnansweredCalls,
    ErrorGroup,
    QueueDelay,
    EndpointLatency,
    CallLatency,
    OwnTime,
    Traffic,
    CallsPerRequest,
}

impl Signal {
    pub(super) fn kind(self) -> SymptomKind {
        match self {
            Self::EndpointErrors
            | Self::ServiceErrors
            | Self::UnansweredCalls
            | Self::ErrorGroup => SymptomKind::Errors,
            Self::QueueDelay => SymptomKind::QueueDelay,
            Self::EndpointLatency | Self::CallLatency | Self::OwnTime => SymptomKind::Latency,
            Self::Traffic => SymptomKind::Traffic,
            Self::CallsPerRequest => SymptomKind::Calls,
        }
    }

    pub(super) fn has_endpoint(self) -> bool {
        matches!(
            self,
            Self::EndpointErrors | Self::EndpointLatency | Self::OwnTime
        )
    }

    /// Whether the signal adds up several operations, so that another mix of requests can change it.
    pub(super) fn depends_on_mix(self) -> bool {
        matches!(
            self,
            Self::ServiceErrors | Self::ErrorGroup | Self::CallLatency | Self::CallsPerRequest
        )
    }
}

/// A signal of one service.
#[derive(Debug, Clone, Copy)]
pub(super) struct Subject<'a> {
    pub(super) signal: Signal,
    pub(super) service: ServiceMapNodeId<'a>,
    /// The endpoint, the description of the error, or the name of the callee or queue.
    pub(super) part: &'a str,
}

#[derive(Debug)]
pub(super) struct DetectedSymptom<'a> {
    pub(super) subject: Subject<'a>,
    pub(super) change: Change,
    /// The measure in each step.
    pub(super) values: Vec<Option<f64>>,
}

impl DetectedSymptom<'_> {
    pub(super) fn describe(&self) -> Symptom {
        let Subject {
            signal,
            service,
            part,
        } = self.subject;
        let (name, change) = (service.name, &self.change);
        let (baseline, current) = (change.before.mean_measure(), change.during.mean_measure());
        let times = || format!("{} instead of {}", duration(current), duration(baseline));
        let summary = match signal {
            Signal::EndpointErrors => {
                format!("{name} fails {} of requests to {part}", percent(current))
            }
            Signal::ServiceErrors => format!("{name} fails {} of its requests", percent(current)),
            Signal::UnansweredCalls => format!(
                "{name} sees {} of its calls to {part} fail",
                percent(current)
            ),
            Signal::ErrorGroup => format!(
                "{name} has {} {} errors per 100 requests",
                number(100.0 * current),
                error_name(part)
            ),
            Signal::QueueDelay => format!("{name} gets messages from {part} after {}", times()),
            Signal::EndpointLatency => format!("{name} takes {} to handle {part}", times()),
            Signal::CallLatency => format!("{name} waits {} for {part}", times()),
            Signal::OwnTime => format!("{name} spends {} outside its calls in {part}", times()),
            Signal::Traffic => format!(
                "{name} handles {} requests a minute instead of {}",
                number(60.0 * current),
                number(60.0 * baseline)
            ),
            Signal::CallsPerRequest => format!(
                "{name} calls {part} {} times per request instead of {}",
                number(current),
                number(baseline)
            ),
        };
        Symptom {
            kind: signal.kind(),
            service: name.to_owned(),
            namespace: service.namespace.to_owned(),
            endpoint: signal.has_endpoint().then(|| part.to_owned()),
            summary,
            baseline,
            current,
        }
    }
}

struct Detector<'a> {
    steps: Steps,
    /// The first step in which any service has a request.
    first_step: usize,
    /// The number of series of each signal that were tested.
    tests: BTreeMap<Signal, f64>,
    found: Vec<DetectedSymptom<'a>>,
}

/// Returns all changes for the worse in a timeline.
pub(super) fn find_symptoms<'a>(timeline: &Timeline<'a>) -> Vec<DetectedSymptom<'a>> {
    let mut detector = Detector {
        steps: timeline.steps,
        first_step: timeline
            .requests
            .values()
            .filter_map(Series::first_step)
            .min()
            .unwrap_or(0),
        tests: BTreeMap::new(),
        found: Vec::new(),
    };
    detector.test_endpoints(timeline);
    detector.test_services(timeline);
    detector.test_calls(timeline);
    let mut found = std::mem::take(&mut detector.found);
    found.retain(|it| {
        it.change.evidence >= detector.min_evidence(detector.tests[&it.subject.signal])
    });
    found
}

impl<'a> Detector<'a> {
    fn test_endpoints(&mut self, timeline: &Timeline<'a>) {
        for (&(service, part), series) in &timeline.endpoints {
            let subject = |signal| Subject {
                signal,
                service,
                part,
            };
            let requests = series.by_step(self.steps);
            let errors = rates(&requests, |step| requests[step].tallies[tally::ERRORS]);
            self.test_rate(subject(Signal::EndpointErrors), &errors, MIN_ADDED_RATE);
            self.test_durations(subject(Signal::EndpointLatency), &requests, 0.0);
            if let Some(own) = timeline.own_times.get(&(service, part)) {
                let min_added = MIN_ADDED_FRACTION * median_seconds(&requests);
                let found = self.found.len();
                self.test_durations(
                    subject(Signal::OwnTime),
                    &own.by_step(self.steps),
                    min_added,
                );
                // If the spans of calls are lost, their time counts as own time, but requests take no longer.
                self.retain_if_total_grew(found, &duration_sums(&requests, &|seconds| seconds));
            }
        }
    }

    fn test_services(&mut self, timeline: &Timeline<'a>) {
        for (&service, series) in &timeline.requests {
            let subject = |signal, part| Subject {
                signal,
                service,
                part,
            };
            let requests = series.by_step(self.steps);
            self.test_traffic(subject(Signal::Traffic, ""), &requests);
            let errors = rates(&requests, |step| requests[step].tallies[tally::ERRORS]);
            self.test_rate(subject(Signal::ServiceErrors, ""), &errors, MIN_ADDED_RATE);
            self.test_error_groups(timeline, service, &requests);
        }
        for (&(queue, service), series) in &timeline.queue_delays {
            let (signal, part) = (Signal::QueueDelay, queue.name);
            let min_wait = MIN_QUEUE_LENGTH * median_seconds(&timeline.requests_of(service));
            let delays = series.by_step(self.steps);
            self.test_durations(
                Subject {
                    signal,
                    service,
                    part,
                },
                &delays,
                min_wait.max(MIN_QUEUE_SECONDS),
            );
        }
    }

    fn test_error_groups(
        &mut self,
        timeline: &Timeline<'a>,
        service: ServiceMapNodeId<'a>,
        requests: &[StepCounts],
    ) {
        let (found, mut all) = (self.found.len(), Series::default());
        let groups = timeline.failures.range((service, "")..);
        for (&(_, part), group) in groups.take_while(|it| it.0.0 == service) {
            let subject = Subject {
                signal: Signal::ErrorGroup,
                service,
                part,
            };
            let errors = failure_rates(requests, &group.all.by_step(self.steps));
            self.test_rate(subject, &errors, MIN_ADDED_RATE);
            all.add(&group.all);
        }
        // An error that only got another message takes the place of the old one.
        self.retain_if_total_grew(found, &failure_rates(requests, &all.by_step(self.steps)));
    }

    /// Removes the symptoms from position `first` on whose gain clearly does not show in `total`, of which they measure a part.
    fn retain_if_total_grew(&mut self, first: usize, total: &[Sums]) {
        let (_, max_baseline) = self.baseline_steps();
        let shows_in_total = |symptom: &DetectedSymptom<'a>| {
            let (change, start) = (&symptom.change, symptom.change.steps.start);
            // An earlier fault raises the mean of the baseline, so leave out the steps in which the total was much higher.
            let during = sum(&total[change.steps.clone()]);
            let baseline = total[start.saturating_sub(max_baseline)..start]
                .iter()
                .copied();
            let usual =
                baseline.filter(|it| it.values <= MAX_BASELINE_FACTOR * during.mean() * it.count);
            let before = sum(&Vec::from_iter(usual));
            let margin = 2.0 * (before.variance_of_mean() + during.variance_of_mean()).sqrt();
            let gain = change.during.mean_measure() - change.before.mean_measure();
            before.count == 0.0 || during.mean() - before.mean() + margin >= gain / 2.0
        };
        let kept = Vec::from_iter(self.found.drain(first..).filter(shows_in_total));
        self.found.extend(kept);
    }

    fn test_calls(&mut self, timeline: &Timeline<'a>) {
        let from_services = timeline
            .calls
            .iter()
            .filter(|it| it.0.0.kind == NodeKind::Service);
        for edges in Vec::from_iter(from_services).chunk_by(|a, b| a.0.0 == b.0.0) {
            let requests = timeline.requests_of(edges[0].0.0);
            let request_seconds = median_seconds(&requests);
            for &(&(service, callee), series) in edges {
                let subject = |signal| Subject {
                    signal,
                    service,
                    part: callee.name,
                };
                let calls = series.by_step(self.steps);
                let unanswered = rates(&calls, |step| calls[step].tallies[tally::UNANSWERED]);
                self.test_rate(
                    subject(Signal::UnansweredCalls),
                    &unanswered,
                    MIN_ADDED_RATE,
                );
                self.test_durations(subject(Signal::CallLatency), &calls, 0.0);
                // In the latest steps, calls have arrived whose requests are still running.
                let per_request = rates(&requests[..self.steps.settled], |step| calls[step].total);
                let min_added = MIN_ADDED_FRACTION * request_seconds.max(MIN_ADDED_SECONDS)
                    / median_seconds(&calls);
                self.test_rate(subject(Signal::CallsPerRequest), &per_request, min_added);
            }
        }
    }

    fn test_rate(&mut self, subject: Subject<'a>, series: &[Sums], min_added: f64) {
        let is_worse = |before, during| has_grown(before, during, min_added);
        self.test(subject, Distribution::Poisson, series, &is_worse);
    }

    /// Tests whether typical durations grew. If they did not, tests whether very long ones became more frequent.
    fn test_durations(&mut self, subject: Subject<'a>, steps: &[StepCounts], min_added: f64) {
        let adds_time = |before: Sums, during: Sums| {
            during.mean_measure() - before.mean_measure() >= min_added.max(MIN_ADDED_SECONDS)
        };
        // The offset keeps changes of a few microseconds, and durations of zero, from dominating.
        let logarithms = duration_sums(steps, &|seconds| (seconds + MIN_ADDED_SECONDS / 10.0).ln());
        let found = self.found.len();
        self.test(
            subject,
            Distribution::Normal,
            &logarithms,
            &|before, during| {
                during.mean() - before.mean() >= MIN_SLOWDOWN.ln() && adds_time(before, during)
            },
        );
        let typical = found..self.found.len();

        let threshold = TAIL_FACTOR * median_seconds(steps);
        let tail = duration_sums(steps, &|seconds| f64::from(seconds > threshold));
        self.test(subject, Distribution::Poisson, &tail, &|before, during| {
            has_grown(before, during, MIN_ADDED_RATE)
                && during.mean_measure() >= MIN_SLOWDOWN * before.mean_measure()
                && adds_time(before, during)
        });
        // Of two findings about the same period, keep the one with more evidence.
        for in_tail in self.found.split_off(typical.end) {
            let (start, end) = (in_tail.change.steps.start, in_tail.change.steps.end);
            let overlaps = |it: &&mut DetectedSymptom<'a>| {
                it.change.steps.start < end && start < it.change.steps.end
            };
            match self.found[typical.clone()].iter_mut().find(overlaps) {
                Some(same) if same.change.evidence < in_tail.change.evidence => *same = in_tail,
                Some(_) => {}
                None => self.found.push(in_tail),
            }
        }
    }

    fn test_traffic(&mut self, subject: Subject<'a>, requests: &[StepCounts]) {
        let (mut scale, seconds) = (0.0, self.steps.seconds() as f64);
        // Steps before the first request have no observations. Later steps without requests keep the last sample rate.
        let series = Vec::from_iter(requests[..self.steps.settled].iter().map(|step| {
            if step.total > 0.0 {
                scale = stored_fraction(step);
            }
            let values = scale * step.total;
            Sums {
                count: scale * seconds,
                values,
                squares: 0.0,
                measure: values,
            }
        }));
        let has_fallen =
            |before: Sums, during: Sums| during.mean() <= MAX_REMAINING_TRAFFIC * before.mean();
        let found = self.found.len();
        self.test(subject, Distribution::Poisson, &series, &has_fallen);
        // Traffic also falls every night, but not at once.
        let around = if self.steps.minutes == 1 { 3 } else { 1 };
        let is_abrupt = |it: &DetectedSymptom<'a>| {
            let start = it.change.steps.start;
            let earlier = sum(&series[start.saturating_sub(around)..start]);
            let later = sum(&series[start + 1..series.len().min(start + 1 + around)]);
            has_fallen(
                earlier,
                if later.count > 0.0 {
                    later
                } else {
                    series[start]
                },
            )
        };
        let (first_step, (_, max_baseline)) = (self.first_step, self.baseline_steps());
        let min_steps = (MIN_BUSY_MINUTES / self.steps.minutes) as usize;
        let was_busy = |it: &DetectedSymptom<'a>| {
            let start = it.change.steps.start;
            let earlier = &series[start.saturating_sub(max_baseline).max(first_step)..start];
            let busy = earlier
                .iter()
                .filter(|step| step.count > 0.0 && !has_fallen(it.change.before, **step));
            busy.count() as f64 >= MIN_BUSY_FRACTION * earlier.len().max(min_steps) as f64
        };
        let losses = Vec::from_iter(self.found.drain(found..).filter(is_abrupt).filter(was_busy));
        self.found.extend(losses);
    }

    fn test(
        &mut self,
        subject: Subject<'a>,
        distribution: Distribution,
        series: &[Sums],
        is_worse: &dyn Fn(Sums, Sums) -> bool,
    ) {
        let events = match distribution {
            Distribution::Normal => sum(series).count,
            Distribution::Poisson => sum(series).values,
        };
        if events < MIN_EVENTS {
            return;
        }
        *self.tests.entry(subject.signal).or_default() += 1.0;
        let test = ChangeTest {
            distribution,
            // The number of tests is known only at the end.
            min_evidence: self.min_evidence(self.tests[&subject.signal]),
            min_steps: if self.steps.minutes == 1 { 2 } else { 1 },
            baseline_steps: self.baseline_steps(),
            is_worse,
        };
        for change in test.find_changes(series, self.steps.count()) {
            let measure = |it: &Sums| (it.count > 0.0).then(|| it.mean_measure());
            let mut values = Vec::from_iter(series.iter().map(measure));
            values.resize(self.steps.count(), None);
            self.found.push(DetectedSymptom {
                subject,
                change,
                values,
            });
        }
    }

    fn baseline_steps(&self) -> (usize, usize) {
        if self.steps.minutes == 1 {
            (5, 60)
        } else {
            (3, 12)
        }
    }

    /// Applies Bonferroni's correction. Periods that overlap are not independent, so every fourth step counts as a test.
    fn min_evidence(&self, series: f64) -> f64 {
        (series * self.steps.count() as f64 / 4.0 / FALSE_ALARM_RATE).ln()
    }
}

fn has_grown(before: Sums, during: Sums, min_added: f64) -> bool {
    during.mean() >= (MIN_GROWTH * before.mean()).max(before.mean() + min_added)
}

/// Returns the series of a function of the durations in seconds.
fn duration_sums(steps: &[StepCounts], value: &dyn Fn(f64) -> f64) -> Vec<Sums> {
    Vec::from_iter(steps.iter().map(|step| {
        let scale = stored_fraction(step);
        Sums {
            count: scale * step.total,
            values: scale * step.sum(value),
            squares: scale * step.sum(|it| value(it).powi(2)),
            measure: scale * step.sum(|it| it),
        }
    }))
}

/// Returns the series of `events` per request. Counts are scaled to the stored requests, which decide how certain a rate is.
fn rates(requests: &[StepCounts], events: impl Fn(usize) -> f64) -> Vec<Sums> {
    let rate = |(at, step): (usize, &StepCounts)| {
        let values = stored_fraction(step) * events(at);
        Sums {
            count: stored_fraction(step) * step.total,
            values,
            squares: 0.0,
            measure: values,
        }
    };
    requests.iter().enumerate().map(rate).collect()
}

/// Like [`rates`], but scales the counts to the stored failures. Sampling often keeps all of those, and few other requests.
fn failure_rates(requests: &[StepCounts], failures: &[StepCounts]) -> Vec<Sums> {
    let total = |value: fn(&StepCounts) -> f64| failures.iter().map(value).sum::<f64>();
    let scale = (total(|it| it.stored) / total(|it| it.total)).min(1.0);
    let rate = |(requests, failures): (&StepCounts, &StepCounts)| Sums {
        count: scale * requests.total,
        values: scale * failures.total,
        squares: 0.0,
        measure: scale * failures.total,
    };
    requests.iter().zip(failures).map(rate).collect()
}

fn stored_fraction(step: &StepCounts) -> f64 {
    if step.total > 0.0 {
        (step.stored / step.total).min(1.0)
    } else {
        0.0
    }
}

fn median_seconds(steps: &[StepCounts]) -> f64 {
    let durations = steps.iter().flat_map(|it| &it.durations).copied();
    weighted_quantile(durations.collect(), 0.5).unwrap_or_default()
}
