//! Selects traces with a TraceQL query, for retention and redaction.

use std::collections::BTreeSet;

use takt_engine::{EvalContext, NEWEST_FIRST, SearchOptions, SearchPlan, search};
use takt_model::{TimeRange, TraceId};
use takt_trace::SpanColumns;

/// A compiled TraceQL search with a time window, which can be evaluated on spans in memory.
#[derive(Debug)]
pub(crate) struct TraceSelector {
    plan: SearchPlan,
    window: TimeRange,
}

impl TraceSelector {
    /// # Errors
    /// When `query` is not a valid TraceQL search.
    pub(crate) fn new(query: &str, window: TimeRange) -> Result<Self, String> {
        let pipeline = takt_traceql::parse_search(query);
        let pipeline = pipeline.map_err(|error| format!("`{query}`: {error}"))?;
        Ok(Self {
            plan: SearchPlan::new(&pipeline),
            window,
        })
    }

    /// Returns the IDs of the traces in `columns` that match the query. CPU-bound.
    pub(crate) fn matching_traces(&self, columns: &SpanColumns) -> BTreeSet<TraceId> {
        let options = SearchOptions {
            limit: usize::MAX,
            spans_per_set: 1,
            order: NEWEST_FIRST,
            after: None,
        };
        let scope = EvalContext::new(self.window, &|| true);
        // The search cannot be cancelled, because the callback above always returns true.
        let found = search(columns, &self.plan, &scope, &options).unwrap_or_default();
        found.into_iter().map(|hit| hit.trace).collect()
    }
}
