//! Authentication and authorisation of the control plane's API.
//!
//! [`AuthGuard`] is the middleware around the public API. It identifies the [`Caller`], looks up the permission that
//! the method's proto states, finds the tenant that the request concerns, and consults the [`authoriser`]. Handlers
//! need not repeat this check, so they cannot forget it. The guard rejects paths that have no rule.
//!
//! Rejected requests are counted, logged and kept in memory ([`rejected_requests`]). Successful changes are recorded in
//! the control log under the caller's name.

mod authenticator;
mod authoriser;
mod bootstrap;
mod caller;
mod guard;
mod rejected_requests;
mod request_tenant;
mod rules;
mod secret;
mod settings;
mod team_lead;
pub(crate) mod token_usage;

pub use authoriser::RuleEvaluationError;
pub use bootstrap::{AdminToken, AdminTokenError};
pub use caller::{Caller, GrantExtent, Principal, Role, RoleGrant};
pub use guard::{AuthGuard, MAX_REQUEST_BYTES};
pub use rules::{PermissionResource, PermissionVerb};
pub use secret::{RandomnessError, generate_secret};
pub use settings::Settings;
pub use takt_oidc::{FetchError, HttpIssuerClient, IssuerClient, OAuthClientConfig};
pub use takt_policy::secret::TokenSecret;

pub(crate) use rejected_requests::{RejectedRequest, RejectedRequestLog};
pub(crate) use rules::is_node_report_method;
