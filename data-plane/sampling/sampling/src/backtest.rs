//! Runs policies on stored traces. Collects the spans from any number of batches, then decides as a sampler would have.
//!
//! A trace that arrived while the tenant had no policies has no spans that are marked as late, so
//! it cannot show whether `ingest.decision_wait` is long enough.

use std::collections::BTreeMap;
use std::sync::Arc;

use takt_model::{TraceId, UnixNano};
use takt_policy::sampling::{PolicyId, SamplingVote, Threshold};
use takt_policy::trace_state::RecordedDecision;
use takt_trace::SpanColumns;

use crate::features::{TraceFeatures, call_pattern_fingerprint};
use crate::{TailPolicySet, TrafficStats};

/// A simulated sampler for stored traces. Its adaptive rules start without any traffic statistics.
#[derive(Debug)]
pub struct Backtest {
    policies: Arc<TailPolicySet>,
    traffic: TrafficStats,
    /// Undecided traces, each with the Unix second in which it arrived.
    traces: BTreeMap<TraceId, (u64, TraceFeatures)>,
    /// The features of the spans that arrived after a sampler had decided on their trace.
    late: BTreeMap<TraceId, TraceFeatures>,
    heap: usize,
}

/// The simulated sampling decision for a trace. It has no trace ID, so that traces can be counted by outcome.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct BacktestOutcome {
    pub is_kept: bool,
    /// Whether the trace had a nonzero probability of being kept.
    pub had_a_chance: bool,
    pub vetoed_by: Option<PolicyId>,
    /// All non-shadow policies that would keep the trace if no policy dropped it.
    pub kept_by: Vec<PolicyId>,
    /// The shadow policies that would keep or drop the trace.
    pub shadows: Vec<PolicyId>,
    /// A hash of which operations call which in the trace. Reliable only if the policies come from
    /// [`TailPolicySet::for_backtest`].
    pub pattern: u64,
}

impl BacktestOutcome {
    /// Returns the memory that the outcome uses, in bytes.
    #[must_use]
    pub fn memory_bytes(&self) -> usize {
        size_of::<Self>() + size_of_val(&*self.kept_by) + size_of_val(&*self.shadows)
    }
}

impl Backtest {
    #[must_use]
    pub fn new(policies: Arc<TailPolicySet>) -> Self {
        Self {
            policies,
            traffic: TrafficStats::default(),
            traces: BTreeMap::new(),
            late: BTreeMap::new(),
            heap: 0,
        }
    }

    /// Adds the spans of `traces`, each given by its ordinal in `columns` and its arrival time. If `keep_going` returns
    /// false, evaluation stops and these traces are kept without applying the policies.
    ///
    /// As in a sampler, spans that are marked as late can only restore a dropped trace. Unlike a sampler, the backtest
    /// evaluates all late spans of a trace together.
    pub fn add(
        &mut self,
        columns: &SpanColumns,
        traces: &[(u32, UnixNano)],
        keep_going: &dyn Fn() -> bool,
    ) {
        let probed = self.policies.probes.for_batch(columns, keep_going);
        let states = &columns.trace_states;
        let says_late = |(code, _)| {
            RecordedDecision::from_trace_state(states.text(code))
                .is_some_and(|recorded| recorded.is_late)
        };
        let says_late: Vec<bool> = (0..).zip(states.iter()).map(says_late).collect();
        let is_late = |row| {
            columns
                .trace_state
                .get(row)
                .is_some_and(|code| says_late[code as usize])
        };
        for (ordinal, arrived_at) in traces {
            let id = columns.traces.id[*ordinal as usize];
            let begin = || {
                let trace = self.policies.probes.empty_trace_features(id);
                self.heap += trace.heap_bytes();
                (u64::MAX, trace)
            };
            let (second, trace) = self.traces.entry(id).or_insert_with(begin);
            *second = arrived_at.as_secs().min(*second);
            let before = trace.heap_bytes();
            for row in columns.trace_rows(*ordinal) {
                if is_late(row) {
                    let known = self.late.get(&id).map_or(0, TraceFeatures::heap_bytes);
                    let late = self
                        .late
                        .entry(id)
                        .or_insert_with(|| self.policies.probes.empty_trace_features(id));
                    probed.add_span_to_trace(late, row);
                    late.randomness.sampled_by = Threshold::ALWAYS;
                    self.heap += late.heap_bytes() - known;
                } else {
                    probed.add_span_to_trace(trace, row);
                }
                if self.policies.watches_operations {
                    self.traffic.operations.record(&probed, row);
                }
            }
            // Ignore the thresholds of stored spans: Takt wrote them, and the backtest also reads the dropped traces.
            trace.randomness.sampled_by = Threshold::ALWAYS;
            self.heap += trace.heap_bytes() - before;
        }
    }

    /// Returns the estimated memory of the undecided traces, in bytes.
    #[must_use]
    pub fn memory_bytes(&self) -> usize {
        self.heap
            + 2 * (self.traces.len() + self.late.len()) * size_of::<(TraceId, u64, TraceFeatures)>()
    }

    /// Decides on the traces that arrived before `before`, second by second, and removes them. The traffic statistics
    /// of adaptive rules carry over to the next call.
    pub fn decide(&mut self, before: UnixNano) -> impl Iterator<Item = (TraceId, BacktestOutcome)> {
        let mut seconds = BTreeMap::<u64, (Vec<TraceFeatures>, Vec<Option<TraceFeatures>>)>::new();
        // `UnixNano::MAX` selects all traces.
        let before = (before < UnixNano::MAX).then(|| before.as_secs());
        let is_due =
            |_: &TraceId, it: &mut (u64, TraceFeatures)| before.is_none_or(|end| it.0 < end);
        for (id, (second, trace)) in self.traces.extract_if(.., is_due) {
            let late = self.late.remove(&id);
            self.heap -= trace.heap_bytes() + late.as_ref().map_or(0, TraceFeatures::heap_bytes);
            let both = match late {
                // The backtest has read only late spans of this trace, so decide on those.
                Some(late) if trace.spans == 0 => (late, None),
                late => (trace, late),
            };
            seconds.entry(second).or_default().extend([both]);
        }
        seconds
            .into_iter()
            .flat_map(move |(second, (traces, late))| {
                let mut kept_by = vec![[Vec::new(), Vec::new()]; traces.len()];
                let decisions =
                    self.policies
                        .decide(&traces, second, &mut self.traffic, |at, opinion| {
                            if opinion.vote.keeps_trace(traces[at].randomness.value)
                                || opinion.is_shadow && opinion.vote == SamplingVote::Drop
                            {
                                kept_by[at][usize::from(opinion.is_shadow)].push(opinion.policy);
                            }
                        });
                let policies = Arc::clone(&self.policies);
                let outcomes = traces.into_iter().zip(late).zip(decisions).zip(kept_by);
                outcomes.map(move |(((trace, late), decision), [mut kept_by, shadows])| {
                    let late = late.filter(|_| !decision.is_kept);
                    let revived_by = late.and_then(|it| {
                        policies.policy_keeping_late_spans(&it, second, decision.vetoed_by())
                    });
                    kept_by.extend(revived_by.filter(|by| !kept_by.contains(by)));
                    let outcome = BacktestOutcome {
                        is_kept: decision.is_kept || revived_by.is_some(),
                        had_a_chance: decision.threshold != Threshold::NEVER
                            || revived_by.is_some(),
                        vetoed_by: decision.vetoed_by().filter(|_| revived_by.is_none()),
                        kept_by,
                        shadows,
                        pattern: call_pattern_fingerprint(&trace.call_edges(), false),
                    };
                    (trace.id, outcome)
                })
            })
    }
}
