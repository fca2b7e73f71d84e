//! Selects traces with a TraceQL query, for retention and redaction.

use std::collections::BTreeSet;

use takt_engine::{EvalContext, NEWEST_FIRST, SearchOptions, SearchPlan, search};
use takt_model::{TimeRange, TraceId};
use takt_trace::SpanColumns;

/// Compiled TraceQL searches with a time window, which can be evaluated on spans in memory.
#[derive(Debug)]
pub(crate) struct TraceSelector {
    plans: Vec<SearchPlan>,
    window: TimeRange,
}

impl TraceSelector {
    /// Calls [`new`](Self::new) outside the async threads, because compiling a regular expression can take long.
    pub(crate) async fn compile(queries: Vec<String>, window: TimeRange) -> Result<Self, String> {
        let compile = move || {
            let queries = Vec::from_iter(queries.iter().map(String::as_str));
            Self::new(&queries, window)
        };
        takt_kit::blocking(compile).await
    }

    /// # Errors
    /// When one of `queries` is not a valid TraceQL search.
    pub(crate) fn new(queries: &[&str], window: TimeRange) -> Result<Self, String> {
        let mut plans = Vec::new();
        for query in queries {
            let pipeline = takt_traceql::parse_search(query);
            let pipeline = pipeline.map_err(|error| format!("`{query}`: {error}"))?;
            plans.push(SearchPlan::new(&pipeline));
        }
        Ok(Self { plans, window })
    }

    /// Returns the IDs of the traces in `columns` that match any of the queries. CPU-bound.
    pub(crate) fn matching_traces(&self, columns: &SpanColumns) -> BTreeSet<TraceId> {
        let options = SearchOptions {
            limit: usize::MAX,
            spans_per_set: 1,
            order: NEWEST_FIRST,
            after: None,
        };
        let scope = EvalContext::new(self.window, &|| true);
        // The search cannot be cancelled, because the callback above always returns true.
        let run = |plan: &SearchPlan| search(columns, plan, &scope, &options).unwrap_or_default();
        let hits = self.plans.iter().flat_map(run);
        hits.map(|hit| hit.trace).collect()
    }
}
