//! From an accepted request to a block.
//!
//! [`Distributor`] decides which spans come in and makes them durable; that is the client's
//! acknowledgement. What is refused is refused with a reason and counted. [`Lane`] is a log with the live store
//! that follows it and the [`BlockBuilder`] behind that, which lets the log forget what is stored. Spans of tenants with sampling
//! policies come to a [`Sampler`] first, which copies those that are kept into the lane's log; [`pipeline`] puts all that together.
//!
//! In a cluster the distributor hands each trace to the process where it lives, and the [`keeper`] sees to it that this process has
//! a log in the bucket, and that those of processes which are gone come into blocks. Over Kafka it writes to [`partitions`], and
//! each of those has a lane in the processes that read it.

pub mod builder;
mod distributor;
mod first_view;
pub mod keeper;
pub mod lane;
mod lanes;
mod metrics;
pub mod partitions;
pub mod pipeline;
mod refusals;
pub mod sampler;
mod service;
pub mod set_aside;
mod spool;
mod uncopied;

pub use builder::BlockBuilder;
pub use distributor::{Accepted, Distributor, RETRY_AFTER, Refused};
pub use first_view::FirstView;
pub use lane::Lane;
pub use lanes::{Lanes, OverKafka};
pub use refusals::Refusals;
pub use sampler::Sampler;
pub use service::IngestService;
pub use spool::Spool;
