//! Applies the limits on [harm](crate::harm) to the changes in a timeline, and recognizes the
//! changes that only look harmful.

use std::collections::BTreeSet;
use std::ops::Range;

use takt_query::scan::ServiceMapNodeId;
use takt_trace::rollup::tally;

use super::changes::Change;
use super::rates::{Rates, rates_around};
use super::signals::DetectedSymptom;
use crate::harm::{Baseline, Delay, Harm, HarmLimit, Outcomes, Tolerance};
use crate::health_checks::is_health_check;
use crate::measurements::weighted_quantile;
use crate::timeline::{Series, StepCounts, Steps, Timeline};

/// Traffic is lost if it falls to this fraction, within a few steps.
pub(super) const MAX_REMAINING_TRAFFIC: f64 = 0.2;
/// Successful calls have stayed the same if at least this fraction of them remains.
const MIN_REMAINING_SUCCESSES: f64 = 0.7;
/// They have also stayed the same if they have fallen by at most this many standard deviations.
const MAX_DEVIATIONS: f64 = 2.0;
/// The load is known if this many endpoints have this many requests a minute.
const MIN_LOAD_ENDPOINTS: usize = 3;
const MIN_LOAD_REQUESTS: f64 = 2.0;
/// The number of steps by which the intervals of a periodic change can differ.
const MAX_JITTER_STEPS: usize = 2;

/// Computes the harm of one change.
pub(super) struct HarmAssessor<'s> {
    pub(super) change: &'s Change,
    /// The counts of the changed series, for each step.
    pub(super) counts: &'s [StepCounts],
    pub(super) steps: Steps,
    /// The lowest and the highest number of steps in a baseline.
    pub(super) baseline_steps: (usize, usize),
}

impl HarmAssessor<'_> {
    pub(super) fn harm_of_failures(&self, limit: HarmLimit, count: fn(&StepCounts) -> f64) -> Harm {
        self.harm(limit, count, |fraction| Tolerance::Failures { fraction })
    }

    fn harm(
        &self,
        limit: HarmLimit,
        count_bad: impl Fn(&StepCounts) -> f64,
        to_tolerance: impl FnOnce(f64) -> Tolerance,
    ) -> Harm {
        let outcomes = |step: &StepCounts| Outcomes {
            total: step.total,
            bad: count_bad(step),
            stored: step.stored,
        };
        let baseline = Baseline {
            outcomes: self.baseline().map(outcomes).sum(),
            seconds: self.baseline_length() as f64 * self.step_seconds(),
        };
        let during = Vec::from_iter(self.during().iter().map(outcomes));

        let mut harm = limit.assess(baseline, &during, self.step_seconds());
        harm.is_serious &= self.has_reliable_baseline();
        harm.tolerance = Some(to_tolerance(limit.tolerated_fraction(baseline)));
        harm
    }

    pub(super) fn harm_of_delay(&self, delay: Delay) -> Harm {
        // If many requests are always slow, such as cache misses, those can become much slower too.
        let harms = [0.5, 0.95].map(|fraction| {
            let durations = self.baseline().flat_map(|it| &it.durations).copied();
            let usual = weighted_quantile(durations.collect(), fraction);
            let seconds = delay.threshold(usual.unwrap_or_default());
            let to_tolerance = |fraction| Tolerance::Delays { fraction, seconds };
            self.harm(delay.limit, |step| step.slower_than(seconds), to_tolerance)
        });
        harms[0].max(harms[1])
    }

    pub(super) fn harm_of_lost_traffic(&self) -> Harm {
        let before: f64 = self.baseline().map(|it| it.total).sum();
        let usual = before / self.baseline_length().max(1) as f64;
        let expected = usual * self.during().len() as f64;
        let remaining: f64 = self.during().iter().map(|it| it.total).sum();
        Harm {
            requests: (expected - remaining).max(0.0),
            is_serious: self.has_reliable_baseline(),
            tolerance: Some(Tolerance::Traffic {
                rate: MAX_REMAINING_TRAFFIC * usual / self.step_seconds(),
            }),
        }
    }

    fn baseline(&self) -> impl Iterator<Item = &StepCounts> {
        self.change.baseline.iter().map(|step| &self.counts[*step])
    }

    /// Returns the number of steps that the baseline extends over, including empty ones.
    fn baseline_length(&self) -> usize {
        let steps = &self.change.baseline;
        let ends = steps.first().zip(steps.last());
        ends.map_or(0, |(first, last)| last + 1 - first)
    }

    fn during(&self) -> &[StepCounts] {
        &self.counts[self.change.steps.clone()]
    }

    fn step_seconds(&self) -> f64 {
        self.steps.seconds() as f64
    }

    /// Whether the baseline shows the normal state. A few steps at the start of the timeline may
    /// have been unusually good, and the earlier ones were not read.
    fn has_reliable_baseline(&self) -> bool {
        let (min_steps, max_steps) = self.baseline_steps;
        let baseline = &self.change.baseline;
        let is_truncated = baseline.first() == Some(&0) && baseline.len() < max_steps / 2;
        baseline.len() >= min_steps && !is_truncated
    }
}

/// Makes a change minor if it is the third in a series at equal intervals, as with an hourly batch
/// job, and is not much longer or worse than the previous one. `symptoms` have one subject.
pub(super) fn demote_periodic(symptoms: &mut [DetectedSymptom<'_>]) {
    symptoms.sort_by_key(|it| it.change.steps.start);
    for at in 2..symptoms.len() {
        let [first, second, third] = [at - 2, at - 1, at].map(|it| &symptoms[it].change);
        let interval = second.steps.start - first.steps.start;
        let next_interval = third.steps.start - second.steps.start;
        let is_repetition = interval.abs_diff(next_interval) <= MAX_JITTER_STEPS
            && third.steps.len() <= 2 * second.steps.len()
            && third.during.mean_measure() <= 2.0 * second.during.mean_measure();
        symptoms[at].harm.is_serious &= !is_repetition;
    }
}

/// Whether the rejected calls of `symptom` are additional ones, such as those of a bot, while the
/// usual calls still succeed.
pub(super) fn are_extra_calls<'a>(
    timeline: &Timeline<'a>,
    calls: &Series<'a>,
    callee: ServiceMapNodeId<'a>,
    symptom: &DetectedSymptom<'a>,
) -> bool {
    let period = &symptom.change.steps;
    let load = load_growth(timeline, period);
    let count = |series| rates_around(timeline, series, period, |it| it.total);
    let extra = |rates: Rates| (rates.during - load * rates.before).max(0.0);

    // A bot's calls to one endpoint are easier to see there than among all calls.
    let endpoints = timeline.endpoints_of(callee);
    let in_endpoints: f64 = endpoints.map(|it| extra(count(it.1))).sum();
    let extra_calls = in_endpoints.max(extra(count(calls)));

    let count_rejections = symptom.subject.signal.failure_counter();
    let rejections = rates_around(timeline, calls, period, count_rejections);
    let successes = rates_around(timeline, calls, period, |it| {
        it.total - count_rejections(it)
    });

    // Few successes can fall short by chance.
    let stored = rates_around(timeline, calls, period, |it| it.stored).before;
    let minutes = period.len() as f64 * f64::from(timeline.steps.minutes);
    let by_chance = MAX_DEVIATIONS / (load * stored * minutes).sqrt();
    let min_remaining = MIN_REMAINING_SUCCESSES.min(1.0 - by_chance);

    extra_calls >= rejections.added() / 2.0 && successes.growth() >= min_remaining * load
}

/// Returns the factor by which the users' traffic has changed: the median among the endpoints of
/// the services that have no callers.
fn load_growth(timeline: &Timeline<'_>, period: &Range<usize>) -> f64 {
    let called = BTreeSet::from_iter(timeline.calls.keys().map(|it| it.1));
    let entries = timeline
        .endpoints
        .iter()
        .filter(|((service, name), _)| !called.contains(service) && !is_health_check(name));
    let growth = |(_, series)| {
        let all = rates_around(timeline, series, period, |it| it.total);
        let served = rates_around(timeline, series, period, |it| {
            it.total - it.tallies[tally::REJECTED]
        });
        // Rejected requests can be those of users or of a bot, so assume the smaller change.
        let lowest = all.growth().min(served.growth());
        let highest = all.growth().max(served.growth());
        (all.before >= MIN_LOAD_REQUESTS).then(|| (1_f64.clamp(lowest, highest), 1.0))
    };

    let growths = Vec::from_iter(entries.filter_map(growth));
    if growths.len() < MIN_LOAD_ENDPOINTS {
        return 1.0;
    }
    weighted_quantile(growths, 0.5).unwrap_or(1.0)
}
