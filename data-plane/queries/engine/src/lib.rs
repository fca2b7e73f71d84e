//! Evaluates TraceQL on span columns. It is deterministic, and has no clock and no I/O.
//!
//! `takt-query` calls it for segments and blocks. Sampling, compaction and `takt-trace-view` also use it.
//!
//! A search runs in these steps:
//! - [`SearchPlan`] compiles a pipeline into steps, and each filter into a tree of `&&`, `||` and `!`. The *leaves* of
//!   that tree compare one field with one literal.
//! - A leaf is evaluated on dictionaries and tables first, then on the rows' codes. It yields a [`Bitmap`] of rows.
//! - Other conditions, such as arithmetic or a comparison of two fields, are evaluated on each remaining row.
//! - One bitmap represents the spansets of all traces, so operators, aggregates and groups process all traces at once.
//! - Only the traces in the result are read again, to return the fields that the query refers to.
//!
//! Start reading at [`search`](search()).

mod aggregate;
mod array;
mod bitmap;
mod bounded_set;
mod conditions;
mod evaluator;
mod group;
mod guard;
mod hit;
mod int_predicate;
mod leaf;
pub mod metrics;
mod parent_lookup;
mod pipeline;
mod plan;
mod projection;
mod result_fields;
mod row;
mod search;
mod spansets;
mod structure;
mod tag_search;
mod tags;
pub mod terms;
mod top_traces;
mod value;

pub use bitmap::Bitmap;
pub use bounded_set::BoundedSet;
pub use conditions::{reads_only_own_span, required_spans, span_conditions};
pub use guard::{EvalAborted, EvalContext};
pub use hit::{NEWEST_FIRST, SearchOptions, SpanHit, SpansetHit, TraceHit};
pub use metrics::referenced_fields::for_each_field;
pub use metrics::{
    CompensatedSum, ConfidenceBound, Exemplar, ExemplarCandidate, GroupStepValues, MetricsGroup,
    MetricsOptions, MetricsPlan, PartialMetrics, SamplingStats, Series, SteppedTimeRange,
    WeightedSum, cmp_texts, compute_partial_metrics, evaluate,
};
pub use projection::{predicate_columns, tag_columns};
pub use search::{
    SearchPlan, SearchPlanError, filter_spans, has_match, hits_without_spans, search, top_traces,
};
pub use tag_search::tag_search_query;
pub use tags::{
    TagLimits, TagNames, TagScope, TagValue, TagValueType, TagValues, tag_names, tag_values,
};
/// A value in a query result. Arrays are encoded OTLP `AnyValue` messages.
pub use takt_trace::Value;
pub use top_traces::TopTraces;
