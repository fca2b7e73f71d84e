//! Records who read what, and tracks the running queries of a process (ADR 141).
//!
//! Every read passes [`QueryRecorder::begin`], which masks its request. When the read ends, its
//! [`QueryLogEntry`] waits in memory until `takt-query-log-store` writes it to the object store.
//!
//! This crate sends no requests, so the query executor may link it. Start reading at
//! [`QueryRecorder`].

mod entry;
mod filter;
pub mod format;
mod mask;
mod recorder;

pub use entry::{EntryKey, QueryLogEntry, RULER, ReadApi, ReadOutcome, ReadRequest};
pub use filter::EntryFilter;
pub use mask::{Erasure, apply_attribute_rules, mask_expired_values};
pub use recorder::{ByteCounter, PendingBatch, QueryRecorder, RunningRead, SlowQuery};
