//! A simple, slow TraceQL evaluator that tests use as a reference for the query engine.
//!
//! It evaluates the parser's syntax tree on decoded OTLP messages, one span at a time. It shares no code with the
//! engine and has no columns, plans or bitmaps. If their results differ, one of them is wrong.
//!
//! - [`Corpus`] groups spans into traces. [`search`](search()) and [`metrics`](metrics()) evaluate queries.
//! - [`random`] generates traces and queries from a seed.

mod aggregate;
mod compare;
mod corpus;
mod expr;
mod metrics;
mod quantile;
pub mod random;
mod search;
mod series;
mod value;

pub use corpus::{Corpus, SpanInContext, Trace};
pub use expr::matches;
pub use metrics::{Interval, metrics, metrics_with_buckets};
pub use quantile::Buckets;
pub use search::{Spanset, TraceMatch, matching_spans, search};
pub use series::{Labels, Series};
pub use value::Value;
