//! Runs the jobs of a query. A job evaluates the plan on a part of one block, on a live segment, or
//! on a batch of split traces.
//!
//! [`schedule`] chooses the stripes and rollups to read. [`run_jobs`] runs one job, in this process
//! or in another.

pub(crate) mod candidates;
mod corrections;
mod dispatch;
mod divided_cells;
pub(crate) mod job;
pub(crate) mod job_cache;
pub(crate) mod rollups;
pub(crate) mod run_jobs;
mod scan;
pub(crate) mod schedule;
mod skipped_traces;
mod tempo;
pub(crate) mod wire;
