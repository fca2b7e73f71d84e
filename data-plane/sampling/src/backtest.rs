//! Policies over traces that are stored: gathered in any order and from any number of places, then decided as a sampler would have.

use std::collections::BTreeMap;
use std::sync::Arc;

use takt_model::{TraceId, UnixNano};
use takt_policy::sampling::{PolicyId, Threshold, Vote};
use takt_trace::SpanColumns;

use crate::features::{Features, fingerprint};
use crate::{Decision, Policies, Traffic};

/// Begins with nothing learned.
#[derive(Debug)]
pub struct Backtest {
    policies: Arc<Policies>,
    traffic: Traffic,
    /// With the second in which each came.
    traces: BTreeMap<TraceId, (u64, Features)>,
    heap: usize,
}

/// What would have become of a trace.
#[derive(Debug, Clone)]
pub struct Outcome {
    pub trace: TraceId,
    pub decision: Decision,
    /// All policies with an effect that would keep it, were it not for vetoes.
    pub kept_by: Vec<PolicyId>,
    /// The shadows that would keep or drop it.
    pub shadows: Vec<PolicyId>,
    /// A hash of who calls whom in it, with [`Policies::for_backtest`].
    pub pattern: u64,
}

impl Backtest {
    #[must_use]
    pub fn new(policies: Arc<Policies>) -> Self {
        Self {
            policies,
            traffic: Traffic::default(),
            traces: BTreeMap::new(),
            heap: 0,
        }
    }

    /// Takes in the spans of some traces, by their ordinals in `columns` and with the time at which each came. Once `still` says no, they are not judged.
    pub fn add(
        &mut self,
        columns: &SpanColumns,
        traces: &[(u32, UnixNano)],
        still: &dyn Fn() -> bool,
    ) {
        let probed = self.policies.probes.over(columns, still);
        for (ordinal, came) in traces {
            let id = columns.traces.id[*ordinal as usize];
            let begin = || (u64::MAX, self.policies.probes.begin(id));
            let (second, trace) = self.traces.entry(id).or_insert_with(begin);
            *second = came.as_secs().min(*second);
            let before = trace.heap();
            for row in columns.rows_of(*ordinal) {
                probed.add(trace, row);
                if self.policies.watches_operations {
                    self.traffic.operations.note(&probed, row);
                }
            }
            // The thresholds of stored spans are Takt's own, and what they dropped is here as well.
            trace.sampled_by = Threshold::ALWAYS;
            self.heap += trace.heap() - before;
        }
    }

    /// Bytes that it holds.
    #[must_use]
    pub fn memory(&self) -> usize {
        self.heap + 2 * self.traces.len() * size_of::<(TraceId, u64, Features)>()
    }

    /// Decides second by second.
    pub fn run(mut self) -> impl Iterator<Item = Outcome> {
        let mut seconds: BTreeMap<u64, Vec<Features>> = BTreeMap::new();
        for (second, trace) in self.traces.into_values() {
            seconds.entry(second).or_default().push(trace);
        }
        seconds.into_iter().flat_map(move |(second, traces)| {
            let mut kept_by = vec![[Vec::new(), Vec::new()]; traces.len()];
            let decisions =
                self.policies
                    .decide(&traces, second, &mut self.traffic, |at, opinion| {
                        if opinion.vote.keeps(traces[at].randomness)
                            || opinion.is_shadow && opinion.vote == Vote::Drop
                        {
                            kept_by[at][usize::from(opinion.is_shadow)].push(opinion.policy);
                        }
                    });
            let outcomes = traces.into_iter().zip(decisions).zip(kept_by);
            outcomes.map(|((trace, decision), [kept_by, shadows])| Outcome {
                trace: trace.id,
                decision,
                kept_by,
                shadows,
                pattern: fingerprint(&trace.edges(), false),
            })
        })
    }
}
