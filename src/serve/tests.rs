//! Tests the guarantees and deadlines that depend on several components and on their defaults.
//!
//! Each test builds the components as `takt serve` does, but on a paused clock. Simulated time
//! passes only while every task waits for a timer, so the machine's speed does not matter.

mod bucket;
mod control_plane;
mod freshness;
mod handler_pools;
mod hidden_traces;
mod model;
mod partial_results;
mod queues;
mod sampler;
mod server;
