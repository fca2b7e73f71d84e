//! Finds the dropped spans that belong to kept traces.

pub(crate) mod overlap;
pub(crate) mod pending_restore;
pub(crate) mod restore_reason;

use takt_policy::trace_state::RecordedDecision;
use takt_trace::SpanColumns;

/// Returns the decision that the sampler recorded in each span of a trace.
pub fn recorded_sampling_decisions(
    columns: &SpanColumns,
    trace: u32,
) -> impl Iterator<Item = RecordedDecision> {
    let codes = columns
        .trace_rows(trace)
        .filter_map(|row| columns.trace_state.get(row));
    codes.filter_map(|code| RecordedDecision::from_trace_state(columns.trace_states.text(code)))
}
