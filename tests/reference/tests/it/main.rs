//! Tests of the reference evaluator and its random generators.
#![expect(clippy::unwrap_used, reason = "test helpers fail by panicking")]

mod generators;
mod golden;
mod optimised;
