//! Tests of the reference evaluator and its random generators.

mod generators;
mod golden;
mod optimised;
