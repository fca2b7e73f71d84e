//! What is usual for one operation: over its last hours, and at this hour of the two weeks before.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::histogram::Histogram;
use super::{BILLION, Detector, FIRST, HOUR, Symptom, Trial, WEEK};
use crate::features::Operation;
use crate::traffic::faded;

/// Nothing is usual before so many traces.
const LEAST_TRIALS: f64 = 50.0;
/// Seconds that make the present.
const PRESENT: f64 = 30.0;
/// What an hour leaves of the counts before it, if they are more than [`PLENTY`].
pub(super) const HOURLY: f64 = 0.8;
const PLENTY: f64 = 2000.0;
/// Durations beyond these quantiles are kept during an alarm, are evidence for one, and are kept without one. A trace has many
/// operations and one root, so a root is kept when it is slow.
const SLOWISH: f64 = 0.9;
const SLOW: f64 = 0.99;
const OUTLIER: f64 = 0.999;
/// So many calls of an operation are watched, and one is expected if it lacks in at most this share of traces.
const MOST_CALLS: usize = 16;
const SELDOM: f64 = 0.05;
/// Evidence that is far too weak for an alarm, and enough not to learn: more than one hit, and a bound on its chance below this. A rare
/// operation needs minutes for an alarm, and would have learned its fault by then.
const SUSPECT: f64 = 0.5;
const LEAST_HITS: f64 = 1.5;
/// So many examples an hour of an error or a missing call come before all else.
const FEW: u32 = 5;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Series {
    /// When it was heard of last.
    pub(super) second: u64,
    durations: Histogram,
    /// Microseconds, with the least effect that the rule asks for; none before it has learned.
    limits: Option<Limits>,
    slow: Watch,
    failed: Watch,
    calls: BTreeMap<Operation, Watch>,
    this_hour: (Histogram, Count),
    /// By hour of the week, the last two times.
    weekly: BTreeMap<u64, [Hour; 2]>,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Limits {
    slowish: u64,
    slow: u64,
    outlier: u64,
}

/// Microseconds at [`SLOW`], and the share that failed.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
struct Hour(u64, f64);

/// How often something happens, usually and at present.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Watch {
    usual: Count,
    /// The share that is expected now; none if nothing is.
    expected: Option<f64>,
    present: Count,
    /// In this second.
    #[serde(default)]
    is_hit: bool,
    #[serde(default)]
    suspect_since: Option<u64>,
    significant_since: Option<u64>,
    alarm_until: u64,
    /// Traces that showed it during alarms, in this hour.
    #[serde(default)]
    examples: u32,
}

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
struct Count {
    trials: f64,
    hits: f64,
}

type Edges = [(Operation, Operation)];

impl Series {
    /// Counts a trace as evidence.
    pub(super) fn observe(&mut self, rule: &Detector, now: u64, trial: &Trial, edges: &Edges) {
        if self.second != now {
            self.turn_to(rule, now);
        }
        self.this_hour.0.add(trial.micros);
        self.this_hour.1.add(trial.has_failed);
        self.each_outcome(trial, edges, |watch, is_hit| {
            watch.present.add(is_hit);
            watch.is_hit |= is_hit;
        });
    }

    /// Whether it is slower than usual at present.
    pub(super) fn is_slowed(&self, now: u64) -> bool {
        self.slow.significant_since.is_some() && !self.slow.is_learning(now)
    }

    /// Microseconds.
    pub(super) fn slow_from(&self) -> Option<u64> {
        self.limits.map(|limits| limits.slow)
    }

    /// Counts it as what is usual, but for what stands out at present: a fault must not become its own baseline.
    pub(super) fn learn(&mut self, now: u64, trial: &Trial, edges: &Edges) {
        if self.slow.is_learning(now) {
            self.durations.add(trial.micros);
        }
        let from = edges.partition_point(|(caller, _)| *caller < trial.operation);
        for (_, callee) in edges[from..]
            .iter()
            .take_while(|(caller, _)| *caller == trial.operation)
        {
            if self.calls.len() < MOST_CALLS {
                self.calls.entry(*callee).or_default();
            }
        }
        self.each_outcome(trial, edges, |watch, is_hit| {
            if watch.is_learning(now) {
                watch.usual.add(is_hit);
            }
        });
    }

    fn each_outcome(
        &mut self,
        trial: &Trial,
        edges: &Edges,
        mut count: impl FnMut(&mut Watch, bool),
    ) {
        let is_slow = self
            .limits
            .is_some_and(|limits| u64::from(trial.micros) > limits.slow);
        count(&mut self.slow, is_slow);
        count(&mut self.failed, trial.has_failed);
        for (callee, watch) in &mut self.calls {
            count(
                watch,
                edges.binary_search(&(trial.operation, *callee)).is_err(),
            );
        }
    }

    /// Microseconds beyond [`SLOWISH`], if it shows what an alarm is about, or is an outlier by itself where nothing has to last; else 0.
    pub(super) fn lost(&self, rule: &Detector, now: u64, trial: &Trial) -> u64 {
        let Some(limits) = self.limits else {
            return 0;
        };
        let limit = if now < self.slow.alarm_until {
            limits.slowish
        } else if rule.0.confirm_ns > 0 || !rule.looks_for(Symptom::Latency) {
            u64::MAX
        } else if !trial.is_root {
            limits.outlier
        } else if self.slow.is_learning(now) {
            limits.slow
        } else {
            limits.slowish
        };
        let micros = u64::from(trial.micros);
        if micros > limit {
            micros.saturating_sub(limits.slowish)
        } else {
            0
        }
    }

    /// Counts it as an example for the alarms about errors and calls that it shows, and returns its score as such; 0 if it is none.
    /// Such traces are all alike, so after the first few the n-th scores 1/n.
    pub(super) fn example(&mut self, now: u64, trial: &Trial, edges: &Edges) -> f64 {
        let lacks = |callee: Operation| edges.binary_search(&(trial.operation, callee)).is_err();
        let shown = self.watches().filter(|(symptom, about, watch)| {
            now < watch.alarm_until
                && match symptom {
                    Symptom::Errors => trial.has_failed,
                    Symptom::MissingCall => lacks(*about),
                    Symptom::Latency | Symptom::NewPattern => false,
                }
        });
        let scores = shown.map(|(.., watch)| {
            watch.examples = watch.examples.saturating_add(1);
            match watch.examples {
                ..=FEW => FIRST,
                many => 1.0 / f64::from(many),
            }
        });
        scores.fold(0.0, f64::max)
    }

    /// Each with what it is about: the microseconds beyond which a span is slow, nothing, the operation that is to be called.
    pub(super) fn watches(&mut self) -> impl Iterator<Item = (Symptom, u64, &mut Watch)> {
        let limit = self.limits.map_or(0, |limits| limits.slow);
        let calls = self.calls.iter_mut();
        [
            (Symptom::Latency, limit, &mut self.slow),
            (Symptom::Errors, 0, &mut self.failed),
        ]
        .into_iter()
        .chain(calls.map(|(callee, watch)| (Symptom::MissingCall, *callee, watch)))
    }

    /// Lets evidence fade, and says what is expected in this second.
    fn turn_to(&mut self, rule: &Detector, now: u64) {
        let left = faded(std::mem::replace(&mut self.second, now), now, PRESENT);
        // What happened at this hour twice is usual; once is an incident.
        let [last, before] = self
            .weekly
            .get(&hour_of_week(now))
            .copied()
            .unwrap_or_default();
        let Hour(weekly_micros, weekly_failed) = Hour(last.0.min(before.0), last.1.min(before.1));
        #[expect(
            clippy::cast_possible_truncation,
            clippy::cast_sign_loss,
            reason = "microseconds of 33 bits"
        )]
        let beyond = |quantile| {
            let usual = self.durations.quantile(quantile).max(weekly_micros);
            ((usual as f64 * rule.factor()) as u64).max(usual + rule.0.min_latency_ns / 1000)
        };
        self.limits = self.has_learned().then(|| Limits {
            slowish: beyond(SLOWISH),
            slow: beyond(SLOW),
            outlier: beyond(OUTLIER),
        });
        for (symptom, _, watch) in self.watches() {
            watch.present.scale(left);
            watch.is_hit = false;
            watch.expected = watch.usual.share().and_then(|share| match symptom {
                Symptom::Latency => Some(share.max(1.0 - SLOW)),
                Symptom::Errors => Some(share.max(weekly_failed)),
                Symptom::MissingCall | Symptom::NewPattern => (share <= SELDOM).then_some(share),
            });
        }
    }

    pub(super) fn has_learned(&self) -> bool {
        self.slow.usual.trials >= LEAST_TRIALS
    }

    /// The hour that this second is in is over.
    pub(super) fn close_hour(&mut self, second: u64) {
        let (durations, failed) = std::mem::take(&mut self.this_hour);
        if let Some(failed) = failed.share() {
            let weeks = self.weekly.entry(hour_of_week(second)).or_default();
            *weeks = [Hour(durations.quantile(SLOW), failed), weeks[0]];
        }
        if self.slow.usual.trials > PLENTY {
            self.durations.scale(HOURLY);
            self.watches()
                .for_each(|(.., watch)| watch.usual.scale(HOURLY));
        }
        self.watches().for_each(|(.., watch)| watch.examples = 0);
        self.calls
            .retain(|_, watch| watch.usual.share().is_none_or(|share| share <= SELDOM));
    }
}

fn hour_of_week(second: u64) -> u64 {
    second % WEEK / HOUR
}

impl Watch {
    /// How likely so many hits are at most, if their share is `factor` times what is expected: Chernoff's bound, exp(-n KL(present, expected)).
    pub(super) fn p_value(&self, factor: f64) -> f64 {
        let Count { trials, hits } = self.present;
        let Some(expected) = self.expected.map(|share| share * factor) else {
            return 1.0;
        };
        if hits <= expected * trials {
            return 1.0;
        }
        let term = |count: f64, share: f64| {
            if count > 0.0 {
                count * (count / trials / share).ln()
            } else {
                0.0
            }
        };
        (-term(hits, expected) - term(trials - hits, 1.0 - expected)).exp()
    }

    pub(super) fn is_suspect(&self, p_value: f64) -> bool {
        p_value < SUSPECT && self.present.hits > LEAST_HITS
    }

    /// Stops learning, or goes on with it.
    pub(super) fn suspect(&mut self, now: u64, is_suspect: bool) {
        self.suspect_since = is_suspect.then(|| self.suspect_since.unwrap_or(now));
    }

    /// Takes in the result of its test; true if an alarm begins.
    pub(super) fn judge(&mut self, rule: &Detector, now: u64, is_significant: bool) -> bool {
        // A clock that was ahead leaves no alarm behind that lasts until then.
        self.alarm_until = self.alarm_until.min(now + rule.hold());
        self.significant_since = is_significant.then(|| self.significant_since.unwrap_or(now));
        let is_confirmed = |since| now.abs_diff(since) >= rule.0.confirm_ns / BILLION;
        // Evidence outlasts what it is of by minutes.
        let begins = self.is_hit
            && self.significant_since.is_some_and(is_confirmed)
            && now >= self.alarm_until + rule.0.cooldown_ns / BILLION;
        if begins {
            self.alarm_until = now + rule.hold();
        }
        begins
    }

    /// What has stood out for an hour is how things are now.
    fn is_learning(&self, now: u64) -> bool {
        self.suspect_since
            .is_none_or(|since| now.abs_diff(since) >= HOUR)
    }
}

impl fmt::Display for Watch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Count { trials, hits } = self.present;
        let usual = 100.0 * self.expected.unwrap_or_default();
        write!(
            f,
            "in {hits:.0} of the last {trials:.0} traces; normally at most {usual:.1} %"
        )
    }
}

impl Count {
    fn add(&mut self, is_hit: bool) {
        self.trials += 1.0;
        self.hits += f64::from(is_hit);
    }

    fn scale(&mut self, by: f64) {
        self.trials *= by;
        self.hits *= by;
    }

    /// A standard deviation above Laplace's estimate: what few trials did not show is not thereby rare.
    fn share(self) -> Option<f64> {
        let hits = self.hits + 1.0;
        (self.trials >= LEAST_TRIALS).then(|| (hits + hits.sqrt()) / (self.trials + 2.0))
    }
}
