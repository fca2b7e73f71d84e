//! What the engine answers.

mod answers;
mod common;
mod corpus;
mod golden;
mod metrics;
mod metrics_aggregates;
mod metrics_bounds;
mod metrics_golden;
mod metrics_options;
mod spansets;
