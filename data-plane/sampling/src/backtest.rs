//! Policies over traces that are stored: gathered from any number of places, then decided as a sampler would have.

use std::collections::BTreeMap;
use std::sync::Arc;

use takt_model::{TraceId, UnixNano};
use takt_policy::sampling::{PolicyId, Threshold, Vote};
use takt_policy::trace_state::Told;
use takt_trace::SpanColumns;

use crate::features::{Features, fingerprint};
use crate::{Policies, Traffic};

/// Begins with nothing learned.
#[derive(Debug)]
pub struct Backtest {
    policies: Arc<Policies>,
    traffic: Traffic,
    /// With the second in which each came.
    traces: BTreeMap<TraceId, (u64, Features)>,
    /// The spans that came after a sampler had decided about their trace.
    late: BTreeMap<TraceId, Features>,
    heap: usize,
}

/// What would have become of a trace. Many have the same.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Outcome {
    pub is_kept: bool,
    /// Whether any policy would keep some of the traces like it.
    pub had_a_chance: bool,
    pub vetoed_by: Option<PolicyId>,
    /// All policies with an effect that would keep it, were it not for vetoes.
    pub kept_by: Vec<PolicyId>,
    /// The shadows that would keep or drop it.
    pub shadows: Vec<PolicyId>,
    /// A hash of who calls whom in it, with [`Policies::for_backtest`].
    pub pattern: u64,
}

impl Outcome {
    /// Bytes that it takes.
    #[must_use]
    pub fn memory(&self) -> usize {
        size_of::<Self>() + size_of_val(&*self.kept_by) + size_of_val(&*self.shadows)
    }
}

impl Backtest {
    #[must_use]
    pub fn new(policies: Arc<Policies>) -> Self {
        Self {
            policies,
            traffic: Traffic::default(),
            traces: BTreeMap::new(),
            late: BTreeMap::new(),
            heap: 0,
        }
    }

    /// Takes in the spans of some traces, by their ordinals in `columns` and with the time at which each came. Once `still` says no, they are not judged.
    /// Spans that say that they came late can only revive their trace, as in a sampler, but are asked together.
    pub fn add(
        &mut self,
        columns: &SpanColumns,
        traces: &[(u32, UnixNano)],
        still: &dyn Fn() -> bool,
    ) {
        let probed = self.policies.probes.over(columns, still);
        let states = &columns.trace_states;
        let says_late = |(code, _)| Told::of(states.text(code)).is_some_and(|told| told.is_late);
        let says_late: Vec<bool> = (0..).zip(states.iter()).map(says_late).collect();
        let is_late = |row| {
            columns
                .trace_state
                .get(row)
                .is_some_and(|code| says_late[code as usize])
        };
        for (ordinal, came) in traces {
            let id = columns.traces.id[*ordinal as usize];
            let begin = || {
                let trace = self.policies.probes.begin(id);
                self.heap += trace.heap();
                (u64::MAX, trace)
            };
            let (second, trace) = self.traces.entry(id).or_insert_with(begin);
            *second = came.as_secs().min(*second);
            let before = trace.heap();
            for row in columns.rows_of(*ordinal) {
                if is_late(row) {
                    let known = self.late.get(&id).map_or(0, Features::heap);
                    let late = self
                        .late
                        .entry(id)
                        .or_insert_with(|| self.policies.probes.begin(id));
                    probed.add(late, row);
                    late.sampled_by = Threshold::ALWAYS;
                    self.heap += late.heap() - known;
                } else {
                    probed.add(trace, row);
                }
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
        self.heap
            + 2 * (self.traces.len() + self.late.len()) * size_of::<(TraceId, u64, Features)>()
    }

    /// Decides about the traces that came before a time, second by second, and forgets them. What policies learn from them stays.
    pub fn decide(&mut self, before: UnixNano) -> impl Iterator<Item = (TraceId, Outcome)> {
        let mut seconds = BTreeMap::<u64, (Vec<Features>, Vec<Option<Features>>)>::new();
        // Nothing comes later than the end of time.
        let before = Some(before.as_secs()).filter(|_| before < UnixNano::MAX);
        let is_due = |_: &TraceId, it: &mut (u64, Features)| before.is_none_or(|end| it.0 < end);
        for (id, (second, trace)) in self.traces.extract_if(.., is_due) {
            let late = self.late.remove(&id);
            self.heap -= trace.heap() + late.as_ref().map_or(0, Features::heap);
            let both = match late {
                // The spans that came in time lie outside of what is looked at.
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
                            if opinion.vote.keeps(traces[at].randomness)
                                || opinion.is_shadow && opinion.vote == Vote::Drop
                            {
                                kept_by[at][usize::from(opinion.is_shadow)].push(opinion.policy);
                            }
                        });
                let policies = Arc::clone(&self.policies);
                let outcomes = traces.into_iter().zip(late).zip(decisions).zip(kept_by);
                outcomes.map(move |(((trace, late), decision), [mut kept_by, shadows])| {
                    let late = late.filter(|_| !decision.is_kept);
                    let revived_by =
                        late.and_then(|it| policies.revives(&it, second, decision.is_vetoed()));
                    kept_by.extend(revived_by.filter(|by| !kept_by.contains(by)));
                    let outcome = Outcome {
                        is_kept: decision.is_kept || revived_by.is_some(),
                        had_a_chance: decision.threshold != Threshold::NEVER
                            || revived_by.is_some(),
                        vetoed_by: decision
                            .by
                            .filter(|_| decision.is_vetoed() && revived_by.is_none()),
                        kept_by,
                        shadows,
                        pattern: fingerprint(&trace.edges(), false),
                    };
                    (trace.id, outcome)
                })
            })
    }
}
