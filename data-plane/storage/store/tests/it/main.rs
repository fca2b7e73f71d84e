//! Tests of the block store, its catalogue and its caches.
#![expect(clippy::unwrap_used, reason = "test helpers fail by panicking")]

mod columns;
mod conformance;
mod damage;
mod expired;
mod fixture;
mod missing;
mod poll;
mod redactions;
mod removals;
mod shared;
mod tempo;
