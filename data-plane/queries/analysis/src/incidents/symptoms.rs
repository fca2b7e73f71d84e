//! Decides which series of a timeline to test, and how large a change must be to count as a symptom.

use std::collections::BTreeMap;

use takt_query::scan::ServiceMapNodeId;
use takt_trace::services::NodeKind;

use super::changes::{ChangeTest, Distribution, Sums, sum};
use super::series::{duration_sums, failure_rates, median_seconds, rates, request_rates};
use super::seriousness::{self, HarmAssessor, MAX_REMAINING_TRAFFIC};
use super::signals::{DetectedSymptom, Signal, Subject};
use super::silence::{self, TenantTraffic};
use crate::harm::{Delay, FAILURES, Harm, HarmLimit, grown_fraction};
use crate::harm::{NOTICEABLE_DELAY, QUEUE_DELAY, REJECTIONS, SEVERE_DELAY};
use crate::health_checks::is_health_check;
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
/// Before a loss of traffic, the service must have been busy in this fraction of the steps, unlike
/// a batch job or a load test.
const MIN_BUSY_FRACTION: f64 = 0.8;
/// The shortest time to which that fraction refers, for a tenant that has only just begun to send spans.
const MIN_BUSY_MINUTES: u32 = 20;
/// A step of a baseline is taken for an earlier fault if it is worse than the change by this factor.
const MAX_BASELINE_FACTOR: f64 = 4.0;
/// A series of fewer events cannot show a change, and does not count as a test.
const MIN_EVENTS: f64 = 4.0;

type Symptoms<'a> = Vec<DetectedSymptom<'a>>;

struct Detector<'t, 'a> {
    timeline: &'t Timeline<'a>,
    steps: Steps,
    /// The first step in which any service has a request.
    first_step: usize,
    /// The lowest and the highest number of steps in a baseline.
    baseline_steps: (usize, usize),
    /// The number of series of each signal that were tested.
    tests: BTreeMap<Signal, f64>,
    /// Computed when the first loss of traffic is found.
    tenant: Option<TenantTraffic>,
}

/// Returns all changes for the worse in a timeline, with their harm.
pub(super) fn find_symptoms<'a>(timeline: &Timeline<'a>) -> Symptoms<'a> {
    test_timeline(timeline, baseline_steps(timeline.steps))
}

/// Returns the changes from the level that a series has had since `step`. That level is the result
/// of a known change, so it is a baseline as soon as it has lasted as long as a change must.
pub(super) fn find_symptoms_since<'a>(timeline: &Timeline<'a>, step: usize) -> Symptoms<'a> {
    let (_, max_baseline) = baseline_steps(timeline.steps);
    let min_baseline = min_change_steps(timeline.steps);
    test_timeline(&timeline.since(step), (min_baseline, max_baseline))
}

fn baseline_steps(steps: Steps) -> (usize, usize) {
    if steps.minutes == 1 { (5, 60) } else { (3, 12) }
}

fn min_change_steps(steps: Steps) -> usize {
    if steps.minutes == 1 { 2 } else { 1 }
}

fn test_timeline<'a>(timeline: &Timeline<'a>, baseline_steps: (usize, usize)) -> Symptoms<'a> {
    let mut detector = Detector {
        timeline,
        steps: timeline.steps,
        first_step: timeline.first_step(),
        baseline_steps,
        tests: BTreeMap::new(),
        tenant: None,
    };
    let mut found = detector.test_endpoints();
    found.extend(detector.test_services());
    found.extend(detector.test_queues());
    let in_calls = detector.test_calls(&found);
    found.extend(in_calls);

    found.retain(|it| it.change.evidence >= detector.min_evidence(it.subject.signal));
    found
}

impl<'a> Detector<'_, 'a> {
    fn test_endpoints(&mut self) -> Symptoms<'a> {
        let mut found = Vec::new();
        let endpoints = self.timeline.endpoints.iter();
        for (&(service, part), series) in endpoints.filter(|it| !is_health_check(it.0.1)) {
            let subject = |signal| Subject {
                signal,
                service,
                part,
                dependency_kind: None,
            };
            let requests = series.by_step(self.steps);
            let errors = subject(Signal::EndpointErrors);
            found.extend(self.test_failures(errors, &requests, FAILURES));
            let rejections = subject(Signal::RejectedRequests);
            found.extend(self.test_rejections(rejections, series, &requests, service));
            found.extend(self.test_durations(subject(Signal::EndpointLatency), &requests, 0.0));

            if let Some(own) = self.timeline.own_times.get(&(service, part)) {
                let min_added = MIN_ADDED_FRACTION * median_seconds(&requests);
                let own = own.by_step(self.steps);
                let mut slower = self.test_durations(subject(Signal::OwnTime), &own, min_added);
                // If the spans of calls are lost, their time counts as own time, but requests take no longer.
                let total = duration_sums(&requests, |seconds| seconds);
                slower.retain(|it| self.shows_in_total(it, &total));
                found.extend(slower);
            }
        }
        found
    }

    fn test_services(&mut self) -> Symptoms<'a> {
        let mut found = Vec::new();
        for &service in self.timeline.requests.keys() {
            let subject = |signal| Subject {
                signal,
                service,
                part: "",
                dependency_kind: None,
            };
            let requests = self.timeline.work_of(service);
            let errors = subject(Signal::ServiceErrors);
            found.extend(self.test_traffic(subject(Signal::Traffic), &requests));
            found.extend(self.test_failures(errors, &requests, FAILURES));
            found.extend(self.test_error_groups(service, &requests));
        }
        found
    }

    fn test_queues(&mut self) -> Symptoms<'a> {
        let mut found = Vec::new();
        for (&(queue, service), series) in &self.timeline.queue_delays {
            let subject = Subject {
                signal: Signal::QueueDelay,
                service,
                part: queue.name,
                dependency_kind: Some(NodeKind::Queue),
            };
            let min_wait = MIN_QUEUE_LENGTH * median_seconds(&self.timeline.work_of(service));
            let delays = series.by_step(self.steps);
            found.extend(self.test_durations(subject, &delays, min_wait.max(MIN_QUEUE_SECONDS)));
        }
        found
    }

    /// Tests the failures that begin in a service. They do no harm unless requests or calls fail.
    fn test_error_groups(
        &mut self,
        service: ServiceMapNodeId<'a>,
        requests: &[StepCounts],
    ) -> Symptoms<'a> {
        let mut found = Vec::new();
        let mut all = Series::default();
        let groups = self.timeline.failures.range((service, "")..);
        for (&(_, part), group) in groups.take_while(|it| it.0.0 == service) {
            let subject = Subject {
                signal: Signal::ErrorGroup,
                service,
                part,
                dependency_kind: None,
            };
            let errors = failure_rates(requests, &group.all.by_step(self.steps));
            found.extend(self.test_rate(subject, &errors, MIN_ADDED_RATE));
            all.add(&group.all);
        }

        // An error that only got another message takes the place of the old one.
        let total = failure_rates(requests, &all.by_step(self.steps));
        found.retain(|it| self.shows_in_total(it, &total));
        found
    }

    /// Whether the gain of a symptom can show in `total`, of which the symptom measures a part.
    fn shows_in_total(&self, symptom: &DetectedSymptom<'a>, total: &[Sums]) -> bool {
        let (_, max_baseline) = self.baseline_steps;
        let change = &symptom.change;
        let start = change.steps.start;
        let during = sum(&total[change.steps.clone()]);

        // An earlier fault raises the mean of the baseline, so leave out the steps in which the
        // total was much higher.
        let baseline = total[start.saturating_sub(max_baseline)..start].iter();
        let usual = baseline
            .copied()
            .filter(|it| it.values <= MAX_BASELINE_FACTOR * during.mean() * it.count);
        let before = sum(&Vec::from_iter(usual));

        let margin = 2.0 * (before.variance_of_mean() + during.variance_of_mean()).sqrt();
        let gain = change.during.mean_measure() - change.before.mean_measure();
        before.count == 0.0 || during.mean() - before.mean() + margin >= gain / 2.0
    }

    /// Tests the calls of all services. `known` has the symptoms of their requests.
    fn test_calls(&mut self, known: &[DetectedSymptom<'a>]) -> Symptoms<'a> {
        let mut found = Vec::new();
        let edges = self.timeline.calls.iter();
        let from_services = Vec::from_iter(edges.filter(|it| it.0.0.kind == NodeKind::Service));
        for edges in from_services.chunk_by(|a, b| a.0.0 == b.0.0) {
            let requests = self.timeline.work_of(edges[0].0.0);
            let request_seconds = median_seconds(&requests);
            for &(&(service, callee), series) in edges {
                let subject = |signal| Subject {
                    signal,
                    service,
                    part: callee.name,
                    dependency_kind: Some(callee.kind),
                };
                let calls = series.by_step(self.steps);
                let errors = subject(Signal::UnansweredCalls);
                found.extend(self.test_failures(errors, &calls, FAILURES));
                found.extend(self.test_durations(subject(Signal::CallLatency), &calls, 0.0));

                let errors = subject(Signal::RejectedCalls);
                let mut rejections = self.test_rejections(errors, series, &calls, callee);
                rejections.retain(|it| !has_failed_meanwhile(callee, it, known));
                found.extend(rejections);

                // In the latest steps, calls have arrived whose requests are still running.
                let per_request = rates(&requests[..self.steps.settled], |step| calls[step].total);
                let min_added = MIN_ADDED_FRACTION * request_seconds.max(MIN_ADDED_SECONDS)
                    / median_seconds(&calls);
                let more = subject(Signal::CallsPerRequest);
                found.extend(self.test_rate(more, &per_request, min_added));
            }
        }
        found
    }

    /// Tests whether `server` rejects calls or requests that used to succeed. `steps` are the
    /// counts of `series`.
    fn test_rejections(
        &mut self,
        subject: Subject<'a>,
        series: &Series<'a>,
        steps: &[StepCounts],
        server: ServiceMapNodeId<'a>,
    ) -> Symptoms<'a> {
        let mut found = self.test_failures(subject, steps, REJECTIONS);
        found.retain(|it| {
            it.harm.is_serious && !seriousness::are_extra_calls(self.timeline, series, server, it)
        });
        found
    }

    fn test_failures(
        &mut self,
        subject: Subject<'a>,
        steps: &[StepCounts],
        limit: HarmLimit,
    ) -> Symptoms<'a> {
        let count_failures = subject.signal.failure_counter();
        let series = rates(steps, |at| count_failures(&steps[at]).min(steps[at].total));
        let is_worse = |before: Sums, during: Sums| {
            let usual = before.mean();
            during.mean() >= grown_fraction(usual, MIN_GROWTH).max(usual + MIN_ADDED_RATE)
        };
        let mut found = self.test(subject, Distribution::Binomial, &series, is_worse);
        for symptom in &mut found {
            let assessor = self.assessor(symptom, steps);
            symptom.harm = assessor.harm_of_failures(limit, count_failures);
        }
        found
    }

    fn test_rate(&mut self, subject: Subject<'a>, series: &[Sums], min_added: f64) -> Symptoms<'a> {
        let is_worse = |before, during| has_grown(before, during, min_added);
        self.test(subject, Distribution::Poisson, series, is_worse)
    }

    /// Tests whether typical durations grew, and whether very long ones became more frequent.
    fn test_durations(
        &mut self,
        subject: Subject<'a>,
        steps: &[StepCounts],
        min_added: f64,
    ) -> Symptoms<'a> {
        let adds_time = |before: Sums, during: Sums| {
            during.mean_measure() - before.mean_measure() >= min_added.max(MIN_ADDED_SECONDS)
        };
        let is_slower = |before: Sums, during: Sums| {
            during.mean() - before.mean() >= MIN_SLOWDOWN.ln() && adds_time(before, during)
        };
        let has_longer_tail = |before: Sums, during: Sums| {
            has_grown(before, during, MIN_ADDED_RATE)
                && during.mean_measure() >= MIN_SLOWDOWN * before.mean_measure()
                && adds_time(before, during)
        };

        // The offset keeps changes of a few microseconds, and durations of zero, from dominating.
        let logarithms = duration_sums(steps, |seconds| (seconds + MIN_ADDED_SECONDS / 10.0).ln());
        let mut all = self.test(subject, Distribution::Normal, &logarithms, is_slower);
        let median = median_seconds(steps);
        let mut thresholds = vec![TAIL_FACTOR * median, SEVERE_DELAY.threshold(median)];
        thresholds.dedup();
        for threshold in thresholds {
            let tail = duration_sums(steps, |seconds| f64::from(seconds > threshold));
            all.extend(self.test(subject, Distribution::Poisson, &tail, has_longer_tail));
        }

        let delays: &[Delay] = match subject.signal {
            Signal::QueueDelay => &[QUEUE_DELAY],
            _ => &[NOTICEABLE_DELAY, SEVERE_DELAY],
        };
        for symptom in &mut all {
            let assessor = self.assessor(symptom, steps);
            let harms = delays.iter().map(|it| assessor.harm_of_delay(*it));
            symptom.harm = harms.fold(Harm::default(), Harm::max);
        }

        // Of several findings about the same period, keep the one that matters most.
        all.sort_by(DetectedSymptom::cmp_by_priority);
        let mut found = Symptoms::new();
        for symptom in all {
            if !found.iter().any(|it| it.overlaps(&symptom)) {
                found.push(symptom);
            }
        }
        seriousness::demote_periodic(&mut found);
        found
    }

    fn test_traffic(&mut self, subject: Subject<'a>, requests: &[StepCounts]) -> Symptoms<'a> {
        let series = request_rates(&requests[..self.steps.settled], self.steps);
        let mut found = self.test(subject, Distribution::Poisson, &series, has_fallen);
        found.retain(|it| self.is_abrupt_loss(it, &series) && self.was_busy(it, &series));

        for symptom in &mut found {
            symptom.harm = self.assessor(symptom, requests).harm_of_lost_traffic();
            let tenant = self
                .tenant
                .get_or_insert_with(|| TenantTraffic::new(self.timeline));
            silence::explain(self.timeline, tenant, symptom);
        }
        seriousness::demote_periodic(&mut found);
        found
    }

    /// Whether traffic fell at once. It also falls every night, but slowly.
    fn is_abrupt_loss(&self, symptom: &DetectedSymptom<'a>, series: &[Sums]) -> bool {
        let around = if self.steps.minutes == 1 { 3 } else { 1 };
        let start = symptom.change.steps.start;
        let earlier = sum(&series[start.saturating_sub(around)..start]);
        let later = sum(&series[start + 1..series.len().min(start + 1 + around)]);
        let has_later = later.count > 0.0;
        has_fallen(earlier, if has_later { later } else { series[start] })
    }

    fn was_busy(&self, symptom: &DetectedSymptom<'a>, series: &[Sums]) -> bool {
        let (_, max_baseline) = self.baseline_steps;
        let start = symptom.change.steps.start;
        let earlier = &series[start.saturating_sub(max_baseline).max(self.first_step)..start];
        let busy = earlier
            .iter()
            .filter(|step| step.count > 0.0 && !has_fallen(symptom.change.before, **step));

        let min_steps = (MIN_BUSY_MINUTES / self.steps.minutes) as usize;
        busy.count() as f64 >= MIN_BUSY_FRACTION * earlier.len().max(min_steps) as f64
    }

    /// Returns the changes in one series, without their harm.
    fn test(
        &mut self,
        subject: Subject<'a>,
        distribution: Distribution,
        series: &[Sums],
        is_worse: impl Fn(Sums, Sums) -> bool,
    ) -> Symptoms<'a> {
        let events = match distribution {
            Distribution::Normal => sum(series).count,
            Distribution::Poisson | Distribution::Binomial => sum(series).values,
        };
        if events < MIN_EVENTS {
            return Vec::new();
        }

        *self.tests.entry(subject.signal).or_default() += 1.0;
        let test = ChangeTest {
            distribution,
            // The number of tests is known only at the end.
            min_evidence: self.min_evidence(subject.signal),
            min_steps: min_change_steps(self.steps),
            baseline_steps: self.baseline_steps,
            is_worse,
        };
        let changes = test.find_changes(series, self.steps.count());

        let to_symptom = |change| {
            let measure = |it: &Sums| (it.count > 0.0).then(|| it.mean_measure());
            let mut values = Vec::from_iter(series.iter().map(measure));
            values.resize(self.steps.count(), None);
            DetectedSymptom {
                subject,
                change,
                harm: Harm::default(),
                cause: None,
                values,
            }
        };
        changes.into_iter().map(to_symptom).collect()
    }

    fn assessor<'s>(
        &self,
        symptom: &'s DetectedSymptom<'a>,
        counts: &'s [StepCounts],
    ) -> HarmAssessor<'s> {
        HarmAssessor {
            change: &symptom.change,
            counts,
            steps: self.steps,
            baseline_steps: self.baseline_steps,
        }
    }

    /// Applies Bonferroni's correction. Periods that overlap are not independent, so every fourth step counts as a test.
    fn min_evidence(&self, signal: Signal) -> f64 {
        let steps = self.steps.count() - self.first_step;
        (self.tests[&signal] * steps as f64 / 4.0 / FALSE_ALARM_RATE).ln()
    }
}

/// Whether the requests of `service` have a symptom that already covers `rejection`.
fn has_failed_meanwhile<'a>(
    service: ServiceMapNodeId<'a>,
    rejection: &DetectedSymptom<'a>,
    known: &[DetectedSymptom<'a>],
) -> bool {
    known.iter().any(|it| {
        matches!(
            it.subject.signal,
            Signal::EndpointErrors | Signal::ServiceErrors
        ) && it.subject.service == service
            && it.harm.is_serious
            && it.overlaps(rejection)
    })
}

fn has_grown(before: Sums, during: Sums, min_added: f64) -> bool {
    during.mean() >= (MIN_GROWTH * before.mean()).max(before.mean() + min_added)
}

fn has_fallen(before: Sums, during: Sums) -> bool {
    during.mean() <= MAX_REMAINING_TRAFFIC * before.mean()
}
