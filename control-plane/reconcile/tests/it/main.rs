//! Tests of the commands that the reconciler plans.
#![expect(clippy::unwrap_used, reason = "test helpers fail by panicking")]

mod plan;
mod sampling;
mod time;
