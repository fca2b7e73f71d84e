//! Every command of every aggregate, yes and no.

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
mod tenants;
mod time;
