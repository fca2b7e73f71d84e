//! Hides sampling decisions from a caller with a label policy.
//!
//! A sampler decides on the whole trace and writes the decision into the trace state of every span (`takt=at:…;p:…`). The sampling
//! policy's ID reveals what a hidden span matched, and the other fields reveal when hidden spans arrived. The sample rate
//! (`ot=th:…`) stays, because counts are wrong without it (ADR 45).
//!
//! A caller can still observe whether a trace was kept, its sample rate, and when it appeared. Each
//! can reveal what a hidden span matched. A probabilistic policy alone reveals nothing.

use takt_policy::trace_state::RecordedDecision;
use takt_trace::{Dict, SpanColumns, SparseColumn};

/// The neutral trace state for a span whose sampling decision excludes it from metrics. It keeps the span's weight at 0.
const WEIGHTLESS: &str = "takt=at:0;back:1";

/// The purpose for which spans are read. It determines how much of a sampling decision is removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ReadPurpose {
    /// The spans are returned to the caller, including their trace state.
    Response,
    /// The spans are the input of a query. Their trace state keeps the sample weight, which metrics need and no response shows.
    Evaluation,
}

/// Removes the sampling decision from the trace state of each span.
pub(super) fn strip_sampling_decisions(columns: &mut SpanColumns, purpose: ReadPurpose) {
    let (before, mut states) = (&columns.trace_states, Dict::default());
    let codes = (0..).take(before.len()).map(|code| {
        let state = without_sampling_decision(before.text(code), purpose);
        (!state.is_empty()).then(|| states.intern(state.as_bytes()))
    });
    let codes: Vec<Option<u32>> = codes.collect();
    let (of_rows, mut kept) = (&columns.trace_state, SparseColumn::default());
    for (row, code) in of_rows.rows.iter().zip(&of_rows.values) {
        if let Some(code) = codes[*code as usize] {
            kept.push(*row, code);
        }
    }
    (columns.trace_state, columns.trace_states) = (kept, states);
}

fn without_sampling_decision(state: &str, purpose: ReadPurpose) -> String {
    if purpose == ReadPurpose::Evaluation
        && RecordedDecision::from_trace_state(state)
            .is_some_and(|decision| decision.is_excluded_from_metrics())
    {
        return WEIGHTLESS.to_owned();
    }
    let is_other = |member: &&str| !member.trim_start().starts_with("takt=");
    state
        .split(',')
        .filter(is_other)
        .collect::<Vec<_>>()
        .join(",")
}
