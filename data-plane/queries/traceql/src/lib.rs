//! Parses, validates, optimises and prints TraceQL queries. It does no I/O.
//!
//! The query crates, the sampler and the compactor call it, and `takt-engine` evaluates the resulting tree. Start at
//! [`parse()`] and [`Query`].
//!
//! - [`parse()`] checks syntax, types and regular expressions, so the query that it returns can be executed.
//! - [`parse_filter`] parses a single span filter, `{ … }`.
//! - [`optimise`](optimise()) makes a query cheaper without changing its result.
//! - A [`ParseError`] uses Tempo's wording, and [`ParseError::explain`] adds a caret and a suggestion.
//! - [`warnings`](warnings()) reports constructs that are valid but probably unintended.
//! - [`parse_lenient`] is for autocomplete: it keeps the complete conditions of an unfinished query.
//! - A tree's `Display` is canonical: it parses back to the same tree.

mod attribute;
mod display;
mod duration;
mod error;
mod expression;
mod lenient;
mod literal;
mod metrics;
mod names;
mod optimise;
mod parse;
mod parser;
mod pattern;
mod pipeline;
mod query;
mod scalar;
mod static_math;
mod token;
mod tree;
mod validate;
mod values;
mod warning;

pub use attribute::parse_tag;
pub use duration::{format_duration, parse_duration};
pub use error::{ExpectedInput, ParseError, SyntaxErrorKind};
pub use lenient::{LenientFilter, parse_lenient};
pub use names::HintName;
pub use optimise::{fold_filter, optimise, references_events_or_links};
pub use parse::{check_filter, parse, parse_filter, parse_search, parse_with_warnings, warnings};
pub use pattern::Pattern;
pub use query::{
    Aggregate, CompareArgs, Hint, MetricsExpr, MetricsFunction, MetricsQuery, MetricsSecondStage,
    Order, OrderKey, Pipeline, Query, QueryBody, SPAN_TIME_HINT, ScalarExpr, ScalarFilter,
    SpanRelation, SpansetExpr, SpansetOp, Stage, StructuralOpMode,
};
pub use tree::{
    BinaryOp, Expr, Field, FieldKind, Filter, INTRINSIC_TAGS, Intrinsic, Kind, Scope, Static,
    Status, UnaryOp,
};
pub use values::{LiteralComparison, QueryLiteral, QueryLiterals, find_literals};

#[cfg(test)]
mod tests;
