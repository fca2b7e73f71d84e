//! Selects the dropped spans to restore, and records the reason in their trace state.
//!
//! Queries apply the same rules to spans that wait to be restored, so a result is the same before and after the restore.

use takt_policy::sampling::{PolicyId, Threshold};
use takt_policy::trace_state::{self, RecordedDecision, RestoreTrigger};
use takt_sampling::SamplingDecision;
use takt_trace::dict::Dict;
use takt_trace::{SpanColumns, reorder};

use super::recorded_sampling_decisions;

/// The reason why dropped spans are restored.
#[derive(Debug)]
pub struct RestoreReason {
    back: RestoreTrigger,
    /// The policy that now keeps the spans, and the version of its policy set.
    by: Option<(Option<PolicyId>, u64)>,
    /// The sampling threshold given to restored spans that count in metrics, unless their own threshold is higher.
    threshold: Threshold,
    /// The randomness with which that threshold kept the other part of the trace.
    randomness: Option<u64>,
}

impl RestoreReason {
    /// A user requested the restore.
    pub const REQUESTED: Self = Self {
        back: RestoreTrigger::Manual,
        by: None,
        threshold: Threshold::ALWAYS,
        randomness: None,
    };

    /// Returns the reason for a trace that a policy keeps because of a late span.
    pub fn for_late_match(decision: &SamplingDecision) -> Self {
        Self {
            back: decision.restore_reason(),
            by: Some((decision.by, decision.version)),
            ..Self::REQUESTED
        }
    }

    /// Returns the reason for a trace of which another part was kept, or `None` if a drop policy matched the dropped part.
    pub fn for_split_trace(kept: &SpanColumns, dropped: &SpanColumns) -> Option<Self> {
        let first = recorded_sampling_decisions(kept, 0).min_by_key(|recorded| recorded.at);
        if first.is_some_and(|recorded| recorded.restored == Some(RestoreTrigger::Manual)) {
            return Some(Self::REQUESTED);
        }
        let is_vetoed = |recorded: RecordedDecision| {
            recorded.policy.is_some() && recorded.threshold == Threshold::NEVER
        };
        let kept_states = || {
            let codes = kept
                .trace_rows(0)
                .filter_map(|row| kept.trace_state.get(row));
            codes.map(|code| kept.trace_states.text(code))
        };
        // If a policy always keeps a late span, the dropped part would have been restored in any case.
        let is_certain = kept_states().any(|state| {
            trace_state::threshold(state) == Some(Threshold::ALWAYS)
                && RecordedDecision::from_trace_state(state).is_some_and(|it| it.is_late)
        });
        let by_chance = first.filter(|recorded| recorded.restored.is_none() && !is_certain);
        (!recorded_sampling_decisions(dropped, 0).any(is_vetoed)).then(|| Self {
            back: RestoreTrigger::LateSpan,
            by: Some(first.map_or((None, 0), |recorded| (recorded.policy, recorded.version))),
            threshold: by_chance.map_or(Threshold::ALWAYS, |recorded| recorded.threshold),
            randomness: kept_states().find_map(trace_state::randomness),
        })
    }

    /// Returns the dropped spans of one trace that are not among the kept ones, marked with this reason.
    pub fn prepare_restored_spans(
        &self,
        kept: Option<SpanColumns>,
        dropped: SpanColumns,
    ) -> Option<SpanColumns> {
        let mut spans = match kept {
            None => dropped,
            Some(kept) => {
                let there = kept.len();
                let both = reorder::dedup_spans(reorder::join(&[kept, dropped]));
                let rows: Vec<u32> = (0..).take(both.len()).skip(there).collect();
                if rows.is_empty() {
                    return None;
                }
                reorder::select_rows(&both, &rows)
            }
        };
        self.mark_spans_restored(&mut spans);
        Some(spans)
    }

    fn mark_spans_restored(&self, spans: &mut SpanColumns) {
        let mut states = Dict::default();
        for code in (0..).take(spans.trace_states.len()) {
            states.push(
                self.mark_trace_state(spans.trace_states.text(code))
                    .as_bytes(),
            );
        }
        spans.trace_states = states;
    }

    fn mark_trace_state(&self, state: &str) -> String {
        let Some(recorded) = RecordedDecision::from_trace_state(state) else {
            return state.to_owned();
        };
        let (policy, version) = self.by.unwrap_or((recorded.policy, recorded.version));
        let recorded = RecordedDecision {
            restored: Some(self.back),
            policy,
            version,
            ..recorded
        };
        if recorded.is_excluded_from_metrics()
            || self.threshold <= trace_state::threshold(state).unwrap_or(Threshold::ALWAYS)
        {
            return recorded.write_to_trace_state(state);
        }

        let state = match (self.randomness, trace_state::randomness(state)) {
            (Some(value), None) => trace_state::with_randomness(state, value),
            _ => state.to_owned(),
        };
        recorded.write_to_trace_state(&trace_state::with_threshold(&state, Some(self.threshold)))
    }
}

#[cfg(test)]
mod tests {
    use takt_test_spans::prelude::*;
    use takt_trace::decode::{DecodeLimits, Decoder};

    use super::*;

    /// Returns a trace that has a span with each of the trace states.
    fn trace_with(states: &[&str]) -> SpanColumns {
        let spans = (1_u64..).zip(states).map(|(id, state)| Span {
            trace_state: (*state).to_owned(),
            ..span(1, id)
        });
        let request = encode([service("shop", spans)]);
        let mut columns = SpanColumns::default();
        Decoder::default()
            .append(&mut columns, &request, &DecodeLimits::UNLIMITED)
            .unwrap();
        columns
    }

    #[test]
    fn a_dropped_part_has_the_weight_one_if_a_late_span_is_always_kept() {
        let by_chance = "takt=at:1;th:c;p:2,ot=th:c;rv:d0000000000000";
        let late_error = "takt=at:2;th:c;p:2;late:1,ot=th:0;rv:d0000000000000";
        let dropped = trace_with(&["takt=at:1"]);
        let restored_state = |kept: &[&str]| {
            let reason = RestoreReason::for_split_trace(&trace_with(kept), &dropped);
            reason.unwrap().mark_trace_state("takt=at:1")
        };

        assert_eq!(
            restored_state(&[by_chance]),
            "takt=at:1;p:2;back:late,ot=th:c;rv:d0000000000000"
        );
        assert_eq!(
            restored_state(&[by_chance, late_error]),
            "takt=at:1;p:2;back:late"
        );
    }

    #[test]
    fn spans_that_had_no_chance_of_their_own_weigh_as_the_part_that_was_kept() {
        let reason = RestoreReason {
            back: RestoreTrigger::LateSpan,
            by: Some((Some(PolicyId(2)), 3)),
            threshold: Threshold::parse("c").unwrap(),
            randomness: None,
        };
        for (dropped, back) in [
            ("takt=at:1", "takt=at:1;p:2;v:3;back:late,ot=th:c"),
            ("takt=at:1,ot=th:e", "takt=at:1;p:2;v:3;back:late,ot=th:e"),
            ("takt=at:1;th:f", "takt=at:1;th:f;p:2;v:3;back:late"),
        ] {
            assert_eq!(reason.mark_trace_state(dropped), back);
        }
    }
}
