//! Checks that the simulation is deterministic and catches planted flaws.
#![cfg(tokio_unstable)]
#![expect(clippy::unwrap_used, reason = "test helpers fail by panicking")]

mod flaws;
mod same_seed;
