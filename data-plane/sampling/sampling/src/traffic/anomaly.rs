//! Detects anomalies of operations, explains them, and keeps the traces that show them for a limited time.
//!
//! Each operation in a trace is checked for three *symptoms*: being slow, failing, and omitting a usual call. A
//! [`SymptomRateTest`] tests whether a symptom occurs more often than usual. The Benjamini-Hochberg procedure (1995)
//! selects the significant results among all tests of a second. If more traces qualify than the rule's `max_share`
//! allows, an [`AnomalyQuota`] chooses the most unusual ones (ADR 52).

mod baseline;
mod histogram;
mod names;
mod quota;

use std::collections::{BTreeMap, VecDeque};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use takt_stored::{AnomalyDetector, AnomalyRule};

use super::CandidateTrace;
use crate::features::{OperationHash, TraceFeatures, call_pattern_fingerprint};
use baseline::{OperationBaseline, SymptomRateTest};
pub(crate) use names::OperationNames;
use names::{RecordedAnomaly, UNNAMED_CALLEE};
use quota::AnomalyQuota;

pub(super) const HOUR: u64 = 3600;
const WEEK: u64 = 7 * 24 * HOUR;
const BILLION: u64 = 1_000_000_000;
/// Maximum number of operations that are tracked per tenant. The tenant's anomaly rules share this limit evenly, as
/// they do `MAX_PATTERNS`.
const MAX_OPERATIONS: usize = 2000;
const MAX_PATTERNS: usize = 20_000;
/// Maximum number of anomalies that are remembered per rule.
const MAX_ANOMALIES: usize = 100;
/// Seconds after an anomaly rule starts learning during which it reports no new call patterns (which operations call
/// which). At first, all patterns are new.
const WARM_UP_SECONDS: u64 = 15 * 60;
/// The anomaly score of the first traces that show a new call pattern, error or missing call. The score is high so that
/// the traces of an ongoing incident cannot use up the quota before them.
const FIRST_EXAMPLE_SCORE: f64 = 1e6;

#[derive(Debug)]
pub(crate) struct AnomalySampler(pub(crate) AnomalyRule);

/// An unusual behaviour of an operation, for which more traces are kept.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Anomaly {
    pub symptom: Symptom,
    pub service: String,
    pub operation: String,
    /// A sentence that describes the evidence.
    pub why: String,
    /// Time at which the anomaly was detected, in seconds since the Unix epoch.
    pub since: u64,
    pub until: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "AnomalySymptom")]
pub enum Symptom {
    Latency,
    Errors,
    MissingCall,
    NewPattern,
}

/// The usual behaviour of operations and the known call patterns, as learned by one anomaly rule.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct AnomalyBaselines {
    series: BTreeMap<OperationHash, OperationBaseline>,
    patterns: BTreeMap<u64, KnownCallPattern>,
    /// The Unix second in which the first call pattern was recorded.
    began: Option<u64>,
    found: VecDeque<RecordedAnomaly>,
    #[serde(default)]
    quota: AnomalyQuota,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct KnownCallPattern {
    seen: u64,
    new_until: u64,
}

/// The behaviour of one operation in one trace.
#[derive(Debug)]
struct OperationSample {
    operation: OperationHash,
    /// Duration of the operation's longest span.
    micros: u32,
    has_failed: bool,
    is_root: bool,
}

/// What anomaly detection needs from one trace: how each operation behaved, and the distinct (caller, callee) pairs.
struct TraceObservation {
    trials: Vec<OperationSample>,
    edges: Vec<(OperationHash, OperationHash)>,
}

impl AnomalySampler {
    pub(super) fn retain_anomalous_traces(
        &self,
        baselines: &mut AnomalyBaselines,
        now: u64,
        (names, sharing): (&OperationNames, usize),
        samplers: u32,
        candidates: &mut Vec<CandidateTrace<'_>>,
    ) {
        let trace_observation: Vec<TraceObservation> = candidates
            .iter()
            .map(|one| TraceObservation::from_trace(one.trace))
            .collect();
        for trace_observation in &trace_observation {
            for trial in &trace_observation.trials {
                let all = &mut baselines.series;
                let is_watched = all.contains_key(&trial.operation)
                    || all.len() < MAX_OPERATIONS / sharing && names.contains(trial.operation);
                if is_watched {
                    let series = all.entry(trial.operation).or_default();
                    series.add_to_recent_counts(self, now, trial, &trace_observation.edges);
                }
            }
        }
        self.detect_operation_anomalies(baselines, now);
        let scores =
            candidates
                .iter()
                .zip(&trace_observation)
                .map(|(candidate, trace_observation)| {
                    let root = candidate.trace.root_operation().unwrap_or_default();
                    let mut score = self.anomaly_score(baselines, now, root, trace_observation);
                    if self.detects(Symptom::NewPattern) {
                        score = score.max(self.score_new_call_pattern(
                            baselines,
                            now,
                            sharing,
                            root,
                            trace_observation,
                        ));
                    }
                    baselines.update_from_trace(now, trace_observation);
                    score
                });
        let mut scores: Vec<f64> = scores.collect();
        if self.0.max_share > 0 {
            let share = f64::from(self.0.max_share) / BILLION as f64;
            baselines
                .quota
                .clear_excess_scores(share, samplers, &mut scores);
        }
        let mut scores = scores.into_iter();
        candidates.retain(|_| scores.next().is_some_and(|score| score > 0.0));
    }

    /// Returns the anomaly score of the trace's most unusual operation, or 0 if no operation is unusual.
    ///
    /// A slow operation scores its excess time divided by the root operation's threshold for slowness. A delay
    /// therefore scores higher in a trace that is usually short.
    fn anomaly_score(
        &self,
        baselines: &mut AnomalyBaselines,
        now: u64,
        root: OperationHash,
        trace_observation: &TraceObservation,
    ) -> f64 {
        let whole = baselines
            .series
            .get(&root)
            .and_then(OperationBaseline::slow_threshold);
        let scores = trace_observation.trials.iter().filter_map(|trial| {
            let series = baselines.series.get_mut(&trial.operation)?;
            let lost = series.excess_latency_micros(self, now, trial) as f64;
            let slow = whole
                .or_else(|| series.slow_threshold())
                .unwrap_or_default()
                .max(1);
            Some((lost / slow as f64).max(series.score_faulty_trace(
                now,
                trial,
                &trace_observation.edges,
            )))
        });
        scores.fold(0.0, f64::max)
    }

    /// Tests the operations that occurred in this second, and raises alarms.
    fn detect_operation_anomalies(&self, baselines: &mut AnomalyBaselines, now: u64) {
        let mut hypotheses = 0;
        let mut tests = Vec::new();
        for (operation, series) in &mut baselines.series {
            let is_heard = series.second == now;
            for (symptom, about, watch) in series
                .symptom_tests()
                .filter(|(symptom, ..)| self.detects(*symptom))
            {
                hypotheses += 1;
                if is_heard {
                    tests.push((
                        watch.p_value(self.min_change_factor()),
                        *operation,
                        symptom,
                        about,
                        watch,
                    ));
                }
            }
        }
        tests.sort_by(|one, other| one.0.total_cmp(&other.0));
        let step = f64::from(self.0.false_discovery) / BILLION as f64 / f64::from(hypotheses);
        let passes = |rank: &usize| tests[rank - 1].0 <= *rank as f64 * step;
        let discoveries = (1..=tests.len()).rfind(passes).unwrap_or(0);
        for (rank, (p_value, operation, symptom, about, watch)) in tests.into_iter().enumerate() {
            let is_significant = rank < discoveries && p_value < 1.0;
            // Suspend learning on weak evidence only for latency, because only there would learning raise the limit.
            let is_suspect = symptom == Symptom::Latency && watch.is_anomaly_suspected(p_value);
            watch.set_baseline_frozen(now, is_significant || is_suspect);
            if watch.update_alarm(self, now, is_significant) {
                let why = describe_evidence(symptom, about, watch);
                let mut anomaly = self.new_anomaly(now, symptom, operation, why);
                anomaly.callee = (symptom == Symptom::MissingCall).then_some(about);
                record_anomaly(&mut baselines.found, anomaly);
            }
        }
    }

    /// Records the trace's call pattern (which operations call which). Returns a positive anomaly score while that
    /// pattern counts as new, or else 0.
    ///
    /// A pattern is new if it was never seen, or not for a week. It stays new for the duration of an alarm. No pattern
    /// becomes new during the warm-up, or while the table of patterns is full.
    fn score_new_call_pattern(
        &self,
        baselines: &mut AnomalyBaselines,
        now: u64,
        sharing: usize,
        root: OperationHash,
        trace_observation: &TraceObservation,
    ) -> f64 {
        let kind = call_pattern_fingerprint(&trace_observation.edges, false);
        if let Some(known) = baselines.patterns.get_mut(&kind) {
            known.seen = now;
            return f64::from(now < known.new_until);
        }
        if baselines.patterns.len() >= MAX_PATTERNS / sharing {
            return 0.0;
        }
        let is_new = now.abs_diff(*baselines.began.get_or_insert(now)) >= WARM_UP_SECONDS;
        let new_until = if is_new {
            now + self.alarm_duration_seconds()
        } else {
            0
        };
        baselines.patterns.insert(
            kind,
            KnownCallPattern {
                seen: now,
                new_until,
            },
        );
        if is_new {
            let operations = trace_observation.trials.len();
            let why = format!("a new call pattern of {operations} operations was seen");
            let anomaly = self.new_anomaly(now, Symptom::NewPattern, root, why);
            record_anomaly(&mut baselines.found, anomaly);
        }
        if is_new { FIRST_EXAMPLE_SCORE } else { 0.0 }
    }

    fn new_anomaly(
        &self,
        now: u64,
        symptom: Symptom,
        operation: OperationHash,
        why: String,
    ) -> RecordedAnomaly {
        RecordedAnomaly {
            symptom,
            operation,
            callee: None,
            why,
            since: now,
            until: now + self.alarm_duration_seconds(),
        }
    }

    fn detects(&self, symptom: Symptom) -> bool {
        let detector = match symptom {
            Symptom::Latency => AnomalyDetector::LatencyOutlier,
            Symptom::Errors => AnomalyDetector::ErrorRate,
            Symptom::MissingCall => AnomalyDetector::MissingPattern,
            Symptom::NewPattern => AnomalyDetector::NewPattern,
        };
        self.0.detectors.contains(&detector.into())
    }

    /// Returns the factor by which a value must exceed its baseline to count as unusual.
    fn min_change_factor(&self) -> f64 {
        1.0 + f64::from(self.0.min_change) / BILLION as f64
    }

    fn alarm_duration_seconds(&self) -> u64 {
        self.0.hold_ns / BILLION
    }
}

fn record_anomaly(found: &mut VecDeque<RecordedAnomaly>, anomaly: RecordedAnomaly) {
    found.truncate(MAX_ANOMALIES - 1);
    found.push_front(anomaly);
}

/// Describes the evidence for an anomaly. `about` is the latency limit in microseconds for a latency anomaly.
fn describe_evidence(symptom: Symptom, about: u64, watch: &SymptomRateTest) -> String {
    let does = match symptom {
        Symptom::Latency => format!("takes longer than {:.1} ms", about as f64 / 1000.0),
        Symptom::Errors => "fails".to_owned(),
        Symptom::MissingCall | Symptom::NewPattern => format!("does not call {UNNAMED_CALLEE}"),
    };
    format!("the operation {does} {watch}")
}

impl TraceObservation {
    fn from_trace(trace: &TraceFeatures) -> Self {
        let mut rows = trace.rows.clone();
        rows.sort_unstable_by_key(|row| row.operation);
        let operations = rows.chunk_by(|one, next| one.operation == next.operation);
        let trials = operations.map(|rows| OperationSample {
            operation: rows[0].operation,
            micros: rows.iter().map(|row| row.micros).fold(0, u32::max),
            has_failed: rows.iter().any(|row| row.has_failed),
            is_root: trace.root_operation() == Some(rows[0].operation),
        });
        let mut edges = trace.call_edges();
        edges.dedup();
        Self {
            trials: trials.collect(),
            edges,
        }
    }
}

impl AnomalyBaselines {
    /// Returns the detected anomalies, with the `names` of their operations.
    pub(super) fn anomalies(&self, names: &OperationNames) -> impl Iterator<Item = Anomaly> {
        self.found.iter().map(move |it| it.with_names(names))
    }

    /// Returns whether the rule ignores new operations or call patterns. `sharing` rules share the limits.
    pub(super) fn is_full(&self, names: &OperationNames, sharing: usize) -> bool {
        names.is_full()
            || self.series.len() >= MAX_OPERATIONS / sharing
            || self.patterns.len() >= MAX_PATTERNS / sharing
    }

    fn update_from_trace(&mut self, now: u64, trace_observation: &TraceObservation) {
        // Do not learn from a trace with a slowed operation. It slows its callers too, before their own tests detect
        // that.
        let is_slowed = |operation_sample: &OperationSample| {
            let series = self.series.get(&operation_sample.operation);
            series.is_some_and(|series| series.is_significantly_slower(now))
        };
        if trace_observation.trials.iter().any(is_slowed) {
            return;
        }
        for operation_sample in &trace_observation.trials {
            if let Some(series) = self.series.get_mut(&operation_sample.operation) {
                series.add_to_baseline(now, operation_sample, &trace_observation.edges);
            }
        }
    }

    /// Ends the hour that contains `then`, and removes operations and call patterns that have not occurred for long. If
    /// many operations are tracked, also removes the operations that are too rare to have a baseline.
    pub(super) fn roll_over_hour(&mut self, then: u64, now: u64) {
        self.quota.apply_hourly_decay();
        let is_full = self.series.len() >= MAX_OPERATIONS / 2;
        self.series.retain(|_, series| {
            series.roll_over_hour(then);
            now.abs_diff(series.second) < 2 * WEEK && (series.has_enough_samples() || !is_full)
        });
        self.patterns
            .retain(|_, pattern| now.abs_diff(pattern.seen) < WEEK);
    }
}
