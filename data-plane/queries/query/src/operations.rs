//! The entry points of the crate: one module for each kind of request, and the services that other
//! processes call.
//!
//! An operation plans its query, drives the earlier stages, adds the results of other [`cells`],
//! and builds the response.

mod cells;
pub(crate) mod dropped;
pub(crate) mod find;
pub(crate) mod querier_service;
pub(crate) mod recent_service;
pub(crate) mod sampling_delay;
pub mod scan;
pub(crate) mod search;
pub(crate) mod series;
mod services;
pub(crate) mod tags;
pub(crate) mod trace_by_id;
