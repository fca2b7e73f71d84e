//! The gRPC API of the control plane: the admin API, and the subscription through which nodes follow the settings.
//!
//! Handlers translate a request into a [`takt_domain::Command`], and build the response from the resulting state. Most
//! reads first confirm that the state is current. The business rules are in `takt_domain`. [`auth::AuthGuard`]
//! authenticates and authorises requests before they reach a handler. [`ControlServices::grafana_api_router`] serves some of the
//! methods as HTTP and JSON, in the format of Grafana's enterprise products.
//!
//! The binary builds [`ControlServices`] at startup and mounts its routes. Start reading in `services.rs`, then
//! `call.rs` and a typical set of handlers such as `tenants.rs`.

mod access;
mod attention;
mod audit;
pub mod auth;
mod billing;
mod call;
mod catch_up;
mod cluster;
mod cost_budget;
mod costs;
mod decisions;
mod effects;
mod errors;
mod forward;
mod history;
mod jobs;
mod ledger;
mod licences;
mod log;
mod method_options;
mod nodes;
mod operations;
mod overrides;
mod page;
mod policies;
mod presence;
mod purge;
mod queries;
mod request;
mod resources;
mod retention;
mod ring;
mod rows;
mod rule_preview;
mod rules;
mod scheduler;
mod services;
mod session;
mod skipped_items;
mod status;
mod subscribe;
mod tenants;
mod traffic;
mod undo;
mod v3;
mod volume;
mod voters;

pub use call::{PolicyValidator, QueryValidator};
pub use decisions::lookups::DecisionReader;
pub use jobs::criteria::RedactionCriteriaStore;
pub use policies::recommendations::PolicyRecommender;
pub use queries::{QueryLogError, QueryLogReader};
pub use retention::{RetentionChange, RetentionPreviewer};
pub use rule_preview::RulePreviewer;
pub use scheduler::TempoRedactionService;
pub use services::{CLUSTER_NAME, ControlServices, SubscriptionServer};
pub use takt_control_wire::DESCRIPTORS;
pub use traffic::{RecentTraffic, TrafficReader};
pub use volume::{AttributeRates, CurrentVolume, MeasuredNames, VolumeQuery, VolumeReader};
pub use voters::{VoterAllowlist, client_certificate};
