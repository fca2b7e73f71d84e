//! The gRPC API of the control plane: the admin API, and the subscription through which nodes follow the settings.
//!
//! Handlers translate a request into a [`takt_domain::Command`], and build the response from the resulting state. Reads
//! use a state that is confirmed to be current. The business rules are in `takt_domain`, not here. [`auth::Guard`]
//! authenticates and authorises requests before they reach a handler. [`Services::v3`] serves some of the methods as
//! HTTP and JSON, in the format of Grafana's enterprise products.
//!
//! The binary builds [`Services`] at startup and mounts its routes. Start reading in `services.rs`, then `call.rs` and
//! a typical set of handlers such as `tenants.rs`.

mod access;
mod aliases;
mod attention;
mod audit;
pub mod auth;
mod behind;
mod billing;
mod call;
mod cluster;
mod costs;
mod decisions;
mod forward;
mod jobs;
mod ledger;
mod left_out;
mod licences;
mod log;
mod nodes;
mod operations;
mod overrides;
mod page;
mod policies;
mod presence;
mod purge;
mod refusal;
mod request;
mod resources;
mod retention;
mod ring;
mod rows;
mod scheduler;
mod services;
mod session;
mod status;
mod subscribe;
mod tenants;
mod v3;
mod voters;

pub use aliases::with_aliases;
pub use call::{CheckPolicy, CheckQuery};
pub use policies::recommendations::Advisor;
pub use retention::{RetentionChange, RetentionPreview};
pub use scheduler::Scheduler;
pub use services::{CLUSTER_NAME, ControlServer, Services};
pub use takt_wire::DESCRIPTORS;
pub use voters::Voters;
