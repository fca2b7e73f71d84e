//! Tempo's query API over HTTP, streaming gRPC and MCP, with the sampling routes and the status pages.
//!
//! The `takt` binary serves its routes. A handler identifies the tenants and the caller, parses the parameters
//! ([`request`]), calls an operation of `takt-query` or `takt-sampling-ops`, and encodes the result. Start reading at
//! [`router`].

mod caller;
mod http;
mod json;
mod logged_request;
mod mcp;
mod metrics;
mod missing_data;
mod openapi;
mod params;
pub mod request;
mod response;
pub mod results;
mod streaming;
mod tenancy;

pub use self::http::{ApiState, StatusPages, router, status_router};
pub use logged_request::log_rejected_read;
pub use metrics::Metrics;
pub use missing_data::FAIL_ON_MISSING_DATA_HEADER;
pub use params::Params;
pub use streaming::StreamingService;
pub use takt_endpoints::responses::BuildInfo;
