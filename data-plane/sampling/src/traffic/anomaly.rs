//! Keeps the traces that show what is unusual about an operation, for a while, and says why.
//!
//! Each trace is one trial for each operation in it: was it slow, did it fail, did it leave out a call? A [`Watch`] tests whether that happens more
//! often now than it usually does. Of all tests of a second, those count that pass the procedure of Benjamini and Hochberg (1995).
//! Where that would keep more than the rule's share, a [`Quota`] chooses the most unusual (ADR 67).

mod baseline;
mod histogram;
mod quota;

use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};
use takt_stored::{AnomalyDetector, AnomalyRule};

use super::Candidate;
use crate::features::{Features, Operation, Probed, fingerprint};
use baseline::{Series, Watch};
use quota::Quota;

pub(super) const HOUR: u64 = 3600;
const WEEK: u64 = 7 * 24 * HOUR;
const BILLION: u64 = 1_000_000_000;
/// So many operations of a tenant are watched, and so many patterns known; its rules share them evenly.
const MOST_OPERATIONS: usize = 2000;
const MOST_PATTERNS: usize = 20_000;
/// Bytes of a service's or span's name that are told.
const NAME_BYTES: usize = 200;
/// So many findings of a rule can be asked for.
const MOST_FOUND: usize = 100;
/// In so many first seconds every pattern is new, and none is told of.
const FIRST_LOOK: u64 = 15 * 60;
/// The score of the first traces that show something new: no incident that is under way must crowd them out.
const FIRST: f64 = 1e6;

#[derive(Debug)]
pub(crate) struct Detector(pub(crate) AnomalyRule);

/// Something unusual, for which more traces are kept.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Anomaly {
    pub symptom: Symptom,
    pub service: String,
    pub operation: String,
    /// The evidence, as a sentence.
    pub why: String,
    /// Seconds since the Unix epoch.
    pub since: u64,
    pub until: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Symptom {
    Latency,
    Errors,
    MissingCall,
    NewPattern,
}

/// Service and span name of the operations that are watched.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Operations(BTreeMap<Operation, (String, String)>);

/// What is usual, by one rule.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Baselines {
    series: BTreeMap<Operation, Series>,
    patterns: BTreeMap<u64, Pattern>,
    /// The second of the first trace.
    began: Option<u64>,
    pub(super) found: VecDeque<Anomaly>,
    #[serde(default)]
    quota: Quota,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Pattern {
    seen: u64,
    new_until: u64,
}

/// What one trace shows of one operation.
#[derive(Debug)]
struct Trial {
    operation: Operation,
    /// Of its longest span.
    micros: u32,
    has_failed: bool,
    is_root: bool,
}

/// What one trace shows.
struct Shown {
    trials: Vec<Trial>,
    edges: Vec<(Operation, Operation)>,
}

impl Detector {
    pub(super) fn narrow(
        &self,
        baselines: &mut Baselines,
        now: u64,
        (names, sharing): (&Operations, usize),
        samplers: u32,
        candidates: &mut Vec<Candidate<'_>>,
    ) {
        let shown: Vec<Shown> = candidates.iter().map(|one| Shown::by(one.trace)).collect();
        for shown in &shown {
            for trial in &shown.trials {
                let all = &mut baselines.series;
                let is_watched = all.contains_key(&trial.operation)
                    || all.len() < MOST_OPERATIONS / sharing
                        && names.0.contains_key(&trial.operation);
                if is_watched {
                    let series = all.entry(trial.operation).or_default();
                    series.observe(self, now, trial, &shown.edges);
                }
            }
        }
        self.test(baselines, now, names);
        let scores = candidates.iter().zip(&shown).map(|(candidate, shown)| {
            let root = candidate.trace.root().unwrap_or_default();
            let mut score = self.score(baselines, now, root, shown);
            if self.looks_for(Symptom::NewPattern) {
                score = score.max(self.novelty(baselines, now, (names, sharing), root, shown));
            }
            baselines.learn(now, shown);
            score
        });
        let mut scores: Vec<f64> = scores.collect();
        if self.0.max_share > 0 {
            let share = f64::from(self.0.max_share) / BILLION as f64;
            baselines.quota.admit(share, samplers, &mut scores);
        }
        let mut scores = scores.into_iter();
        candidates.retain(|_| scores.next().is_some_and(|score| score > 0.0));
    }

    /// How unusual a trace is, by its most unusual operation; 0 if it is not. At 1 it has lost as much time as makes a whole trace slow.
    fn score(&self, baselines: &mut Baselines, now: u64, root: Operation, shown: &Shown) -> f64 {
        let whole = baselines.series.get(&root).and_then(Series::slow_from);
        let scores = shown.trials.iter().filter_map(|trial| {
            let series = baselines.series.get_mut(&trial.operation)?;
            let lost = series.lost(self, now, trial) as f64;
            let slow = whole
                .or_else(|| series.slow_from())
                .unwrap_or_default()
                .max(1);
            Some((lost / slow as f64).max(series.example(now, trial, &shown.edges)))
        });
        scores.fold(0.0, f64::max)
    }

    /// Raises alarms about the operations that were heard of in this second.
    fn test(&self, baselines: &mut Baselines, now: u64, names: &Operations) {
        let mut hypotheses = 0;
        let mut tests = Vec::new();
        for (operation, series) in &mut baselines.series {
            let is_heard = series.second == now;
            for (symptom, about, watch) in series
                .watches()
                .filter(|(symptom, ..)| self.looks_for(*symptom))
            {
                hypotheses += 1;
                if is_heard {
                    tests.push((
                        watch.p_value(self.factor()),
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
            // Only a latency moves its own limit when it is learned.
            let is_suspect = symptom == Symptom::Latency && watch.is_suspect(p_value);
            watch.suspect(now, is_significant || is_suspect);
            if watch.judge(self, now, is_significant) {
                let why = why(symptom, about, watch, names);
                self.tell(&mut baselines.found, now, symptom, names.of(operation), why);
            }
        }
    }

    /// The score of a trace such as nobody had seen for a week, until a short while ago; 0 of any other.
    fn novelty(
        &self,
        baselines: &mut Baselines,
        now: u64,
        (names, sharing): (&Operations, usize),
        root: Operation,
        shown: &Shown,
    ) -> f64 {
        let kind = fingerprint(&shown.edges, false);
        if let Some(known) = baselines.patterns.get_mut(&kind) {
            known.seen = now;
            return f64::from(now < known.new_until);
        }
        if baselines.patterns.len() >= MOST_PATTERNS / sharing {
            return 0.0;
        }
        let is_new = now.abs_diff(*baselines.began.get_or_insert(now)) >= FIRST_LOOK;
        let new_until = if is_new { now + self.hold() } else { 0 };
        baselines.patterns.insert(
            kind,
            Pattern {
                seen: now,
                new_until,
            },
        );
        if is_new {
            let operations = shown.trials.len();
            let why = format!("a new call pattern of {operations} operations was seen");
            self.tell(
                &mut baselines.found,
                now,
                Symptom::NewPattern,
                names.of(root),
                why,
            );
        }
        if is_new { FIRST } else { 0.0 }
    }

    fn tell(
        &self,
        found: &mut VecDeque<Anomaly>,
        now: u64,
        symptom: Symptom,
        (service, operation): (String, String),
        why: String,
    ) {
        found.truncate(MOST_FOUND - 1);
        found.push_front(Anomaly {
            symptom,
            service,
            operation,
            why,
            since: now,
            until: now + self.hold(),
        });
    }

    fn looks_for(&self, symptom: Symptom) -> bool {
        let detector = match symptom {
            Symptom::Latency => AnomalyDetector::LatencyOutlier,
            Symptom::Errors => AnomalyDetector::ErrorRate,
            Symptom::MissingCall => AnomalyDetector::MissingPattern,
            Symptom::NewPattern => AnomalyDetector::NewPattern,
        };
        self.0.detectors.contains(&detector.into())
    }

    /// By how much something must exceed what is usual.
    fn factor(&self) -> f64 {
        1.0 + f64::from(self.0.min_change) / BILLION as f64
    }

    fn hold(&self) -> u64 {
        self.0.hold_ns / BILLION
    }
}

/// `about` is as in [`Series::watches`].
fn why(symptom: Symptom, about: u64, watch: &Watch, names: &Operations) -> String {
    let does = match symptom {
        Symptom::Latency => format!("takes longer than {:.1} ms", about as f64 / 1000.0),
        Symptom::Errors => "fails".to_owned(),
        Symptom::MissingCall | Symptom::NewPattern => {
            let (service, name) = names.of(about);
            format!("does not call {service}: {name}")
        }
    };
    format!("the operation {does} {watch}")
}

impl Shown {
    fn by(trace: &Features) -> Self {
        let mut rows = trace.rows.clone();
        rows.sort_unstable_by_key(|row| row.operation);
        let operations = rows.chunk_by(|one, next| one.operation == next.operation);
        let trials = operations.map(|rows| Trial {
            operation: rows[0].operation,
            micros: rows.iter().map(|row| row.micros).fold(0, u32::max),
            has_failed: rows.iter().any(|row| row.has_failed),
            is_root: trace.root() == Some(rows[0].operation),
        });
        let mut edges = trace.edges();
        edges.dedup();
        Self {
            trials: trials.collect(),
            edges,
        }
    }
}

impl Baselines {
    fn learn(&mut self, now: u64, shown: &Shown) {
        // One operation that is slowed makes its callers slow, before that shows of them.
        let is_slowed = |trial: &Trial| {
            let series = self.series.get(&trial.operation);
            series.is_some_and(|series| series.is_slowed(now))
        };
        if shown.trials.iter().any(is_slowed) {
            return;
        }
        for trial in &shown.trials {
            if let Some(series) = self.series.get_mut(&trial.operation) {
                series.learn(now, trial, &shown.edges);
            }
        }
    }

    /// The hour of `then` is over. What was too rare to learn from makes room.
    pub(super) fn close_hour(&mut self, then: u64, now: u64) {
        self.quota.close_hour();
        let is_full = self.series.len() >= MOST_OPERATIONS / 2;
        self.series.retain(|_, series| {
            series.close_hour(then);
            now.abs_diff(series.second) < 2 * WEEK && (series.has_learned() || !is_full)
        });
        self.patterns
            .retain(|_, pattern| now.abs_diff(pattern.seen) < WEEK);
    }
}

impl Operations {
    /// Learns what the operation of a span is called, while there is room.
    pub(crate) fn note(&mut self, probed: &Probed<'_>, row: u32) {
        if self.0.len() < MOST_OPERATIONS {
            let columns = probed.columns;
            let short = |text: &str| text[..text.floor_char_boundary(NAME_BYTES)].to_owned();
            self.0.entry(probed.operation(row)).or_insert_with(|| {
                let name = columns.names.text(columns.name[row as usize]);
                (short(columns.service(row)), short(name))
            });
        }
    }

    pub(super) fn retain_known_to<'a>(&mut self, all: impl Iterator<Item = &'a Baselines> + Clone) {
        if self.0.len() >= MOST_OPERATIONS {
            self.0
                .retain(|operation, _| all.clone().any(|one| one.series.contains_key(operation)));
        }
    }

    fn of(&self, operation: Operation) -> (String, String) {
        self.0.get(&operation).cloned().unwrap_or_default()
    }
}
