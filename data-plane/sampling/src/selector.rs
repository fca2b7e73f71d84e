//! Conditions on single spans, for who is no sampler.

use takt_trace::SpanColumns;

use crate::ottl::{self, Context};
use crate::rule::of_one_span;
use crate::span::SpanTest;

/// Says of each span whether it is meant.
#[derive(Debug)]
pub struct Selector(SpanTest);

impl Selector {
    /// By one filter of TraceQL.
    ///
    /// # Errors
    /// Why it is none, or needs more than one span.
    pub fn traceql(filter: &str) -> Result<Self, String> {
        of_one_span(filter).map(Self)
    }

    /// By a condition of OTTL in the context `span`.
    ///
    /// # Errors
    /// What of it is not understood.
    pub fn ottl(condition: &str) -> Result<Self, String> {
        ottl::parse(condition, Context::Span)
            .map(SpanTest::Ottl)
            .map(Self)
    }

    /// One for each row.
    #[must_use]
    pub fn rows(&self, columns: &SpanColumns) -> Vec<bool> {
        let (holds, rows) = (self.0.over(columns, &|| true), (0..).take(columns.len()));
        rows.map(|row| holds.as_ref().is_some_and(|holds| holds(row)))
            .collect()
    }
}
