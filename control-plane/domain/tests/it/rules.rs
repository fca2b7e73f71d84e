//! Tests of each command of the control plane: the events that it produces, and the cases in which it is rejected.

mod access;
mod cluster;
mod decisions;
mod given;
mod jobs;
mod ledger;
mod licences;
mod nodes;
mod policies;
mod ring;
mod routine;
mod rule_sets;
mod tenants;
mod time;
