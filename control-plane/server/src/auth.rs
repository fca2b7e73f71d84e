//! Authentication and authorisation of the control plane's API.
//!
//! [`Guard`] is one middleware around all services. It identifies the [`Caller`], looks up the permission that the
//! method needs (in `rules.rs`; a method without a rule does not compile), finds the tenant that the request concerns,
//! and consults the [`authoriser`]. Handlers do not repeat this check, so they cannot forget it. The guard rejects
//! paths that have no rule.
//!
//! Rejected requests are counted, logged and kept in memory ([`refusals`]). Successful changes are recorded in the
//! control log under the caller's name.

mod authoriser;
mod bootstrap;
mod caller;
mod fresh;
mod guard;
mod identify;
mod refusals;
mod rules;
mod settings;
mod uses;
mod whose;

pub use authoriser::Unanswered;
pub use bootstrap::{AdminToken, BootstrapError};
pub use caller::{Caller, Domain, Grant, Principal, Role};
pub use fresh::{NoRandomness, fresh_secret};
pub use guard::{Guard, GuardError, MAX_REQUEST_BYTES};
pub use rules::{Kind, Verb};
pub use settings::Settings;
pub use takt_oidc::{Fetch, FetchError, HttpKeys, SignInClient};
pub use takt_policy::secret::Secret;

pub(crate) use refusals::{Refusal, Refusals};
pub(crate) use rules::is_report;
