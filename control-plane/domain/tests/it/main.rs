//! Tests of the control plane's commands, and properties of random command histories.
#![expect(clippy::unwrap_used, reason = "test helpers fail by panicking")]

mod fencing;
mod ledger;
mod properties;
mod rules;
