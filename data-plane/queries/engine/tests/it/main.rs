//! Integration tests for the query engine.

mod answers;
mod common;
mod corpus;
mod differential;
mod error_groups;
mod golden;
mod metrics;
mod metrics_bounds;
mod metrics_golden;
mod metrics_options;
mod metrics_rollups;
mod spansets;

/// The server's allocator, which also makes these tests faster.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
