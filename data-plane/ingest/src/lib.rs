//! From an accepted request to a block.
//!
//! [`Distributor`] decides which spans come in and makes them durable; that is the client's
//! acknowledgement. What is refused is refused with a reason and counted. [`Lane`] is a log with the live store
//! that follows it and the [`BlockBuilder`] behind that, which lets the log forget what is stored. Spans of tenants with sampling
//! policies come to a [`Sampler`] first, which copies those that are kept into the lane's log.

pub mod builder;
mod distributor;
pub mod lane;
mod metrics;
mod refusals;
pub mod sampler;
pub mod set_aside;

pub use builder::BlockBuilder;
pub use distributor::{Accepted, Distributor, RETRY_AFTER, Refused};
pub use lane::Lane;
pub use refusals::Refusals;
pub use sampler::Sampler;
