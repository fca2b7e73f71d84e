//! Checks that the simulation is deterministic and catches planted flaws.
#![cfg(tokio_unstable)]

mod flaws;
mod same_seed;
