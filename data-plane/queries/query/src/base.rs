//! Types that every stage uses: requests, responses, errors, settings, metrics, and the resources
//! of a running query ([`work`]).

pub(crate) mod bill;
pub(crate) mod error;
pub(crate) mod limits;
pub(crate) mod metrics;
pub(crate) mod read_limit;
pub mod request;
pub(crate) mod response;
pub(crate) mod settings;
pub mod work;

/// The [fingerprint](takt_block::TraceFilter::fingerprint) of a trace ID.
pub(crate) type TraceFingerprint = u64;
