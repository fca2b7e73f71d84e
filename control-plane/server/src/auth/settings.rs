//! Authentication settings from the configuration file.

use std::collections::BTreeMap;

use takt_http::CertificateNameRule;
use takt_kit::SettingsFreshness;
use takt_oidc::OAuthClientConfig;

use super::{AdminToken, Role};

/// Configured ways to authenticate, in addition to the tokens and issuers that are stored in the control log.
#[derive(Debug, Clone, Default)]
pub struct Settings {
    /// The token from the admin token file. `None` disables that token.
    pub admin: Option<AdminToken>,
    /// The role of callers without credentials. `None` rejects them.
    pub anonymous: Option<Role>,
    /// Whether callers without credentials may read all traces. An anonymous admin may then also
    /// audit queries.
    pub are_traces_public: bool,
    /// Rules that map client certificates to roles. The first matching rule applies.
    pub certificates: Vec<CertificateNameRule<Role>>,
    /// The console's OAuth clients, by the name of their issuer.
    pub sign_in: BTreeMap<String, OAuthClientConfig>,
    /// Whether the store has newer tokens and issuers than the control log. Only the ways in these
    /// settings then work.
    pub freshness: SettingsFreshness,
}
