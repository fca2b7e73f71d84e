//! The span model: decodes OTLP into span columns, and encodes columns as OTLP. It has no I/O and no clock.
//!
//! The live store, the engine, the block writer and the block reader share one in-memory layout, [`SpanColumns`]:
//! - Each span is one row. The rows of a trace are linked, and contiguous if [`SpanColumns::clustered`] is set.
//! - Strings are dictionary codes. An attribute key has one sparse column for each value type.
//! - Resources and scopes are stored once and referenced by row.
//! - Encoding [`SpanColumns`] returns the OTLP fields that were decoded, apart from the decoder's repairs and limits.
//!
//! The write path also inspects and edits encoded requests without decoding them, with `scan`, `split`, `filter`,
//! `stamp` and `retries`.
//!
//! Start reading at [`columns`], then `decode` and `encode`.

pub mod attribution;
pub mod attrs;
pub mod columns;
mod cost;
pub mod decode;
pub mod dict;
pub mod encode;
pub mod filter;
pub mod label;
pub mod lossless;
pub mod projection;
pub mod reorder;
pub mod retries;
pub mod rollup;
pub mod scan;
mod segment;
pub mod services;
pub mod span_groups;
pub mod split;
pub mod stamp;
pub mod truncation;
mod validate;
pub mod walk;
pub mod wire;

#[cfg(test)]
mod arbitrary;

pub use attrs::{AttrTable, KeyColumn, SparseColumn, Value, ValueRef};
pub use columns::{
    EventColumns, LinkColumns, NO_ROW, ResourceTable, ScopeTable, SpanColumns, SpanKind,
    SpanStatusCode, TraceSummary, TraceTable,
};
pub use dict::Dict;
pub use projection::{Column, Projection};
pub use segment::Segment;
