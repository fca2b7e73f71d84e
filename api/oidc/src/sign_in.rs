//! Console sign-in with the authorization code flow (RFC 6749 §4.1) and PKCE (RFC 7636). The issuer's endpoints come
//! from OpenID Connect Discovery 1.0.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use moka::future::Cache;
use serde::Deserialize;
use takt_model::{Secret, percent_encode};
use tokio::sync::Semaphore;

use super::{FetchError, IssuerClient};

/// How long the result of a discovery request is cached, including a failure.
const DISCOVERY_TTL: Duration = Duration::from_secs(60);
/// Maximum number of concurrent exchanges of an authorization code for a token. Unauthenticated callers can start an
/// exchange, and each exchange sends a request to the issuer.
const MAX_EXCHANGES: usize = 16;
/// Path of the console's redirect URI.
const REDIRECT_PATH: &str = "/console/signed-in";

/// The console's OAuth client at one issuer.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct OAuthClientConfig {
    pub id: String,
    /// `None` for a public client.
    pub secret: Option<Secret>,
    /// Scopes to request, separated by spaces. `None` selects the console's default.
    pub scope: Option<String>,
}

/// An authorization code, with the PKCE verifier and the redirect URI of the request that it was issued for.
#[derive(Debug, Clone, Copy)]
pub struct AuthorizationCode<'a> {
    pub code: &'a str,
    pub verifier: &'a str,
    pub redirect_uri: &'a str,
}

/// An issuer's sign-in endpoints, from its discovery document.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct ProviderMetadata {
    issuer: String,
    authorization_endpoint: String,
    token_endpoint: String,
    token_endpoint_auth_methods_supported: Option<Vec<String>>,
}

impl ProviderMetadata {
    /// Returns the authorization endpoint, with the client's scopes in its query if any are configured.
    #[must_use]
    pub fn authorization_url(&self, client: &OAuthClientConfig) -> String {
        let endpoint = &self.authorization_endpoint;
        let Some(scope) = &client.scope else {
            return endpoint.clone();
        };
        let separator = if endpoint.contains('?') { '&' } else { '?' };
        format!("{endpoint}{separator}scope={}", percent_encode(scope))
    }

    /// Returns whether the provider accepts the client secret in an HTTP Basic header, which is the default. Otherwise
    /// the secret goes in the form.
    fn supports_basic_auth(&self) -> bool {
        let methods = self.token_endpoint_auth_methods_supported.as_ref();
        methods.is_none_or(|methods| methods.iter().any(|it| it == "client_secret_basic"))
    }

    /// Checks that Takt may use its client secret to redeem `code`. The code must have a PKCE verifier and the
    /// console's redirect path, and an issuer that uses HTTPS must also use it for its token endpoint.
    fn check_exchange_is_safe(&self, code: AuthorizationCode<'_>) -> Result<(), CodeExchangeError> {
        // Anyone can request an exchange, so Takt must not use its secret to redeem a code that was issued to another
        // application with the same OAuth client.
        if code.verifier.is_empty() || !code.redirect_uri.ends_with(REDIRECT_PATH) {
            return Err(CodeExchangeError::NotFromConsole);
        }
        // Only an issuer on localhost can be registered without HTTPS.
        if self.issuer.starts_with("https://") && !self.token_endpoint.starts_with("https://") {
            return Err(CodeExchangeError::Unencrypted);
        }
        Ok(())
    }
}

/// The reason why an authorization code could not be exchanged for an ID token.
#[derive(Debug, thiserror::Error)]
pub enum CodeExchangeError {
    #[error("too many sign-ins are in progress; try again shortly")]
    Busy,
    #[error("the OIDC issuer does not publish its sign-in endpoints")]
    NoEndpoints,
    #[error("cannot exchange the authorization code with the OIDC issuer")]
    Rejected(#[source] FetchError),
    #[error("the OIDC issuer is unavailable")]
    Outage(#[source] FetchError),
    #[error("console sign-in is not configured for this OIDC issuer")]
    NoClient,
    #[error("the authorization code has no PKCE verifier or was not issued to the console")]
    NotFromConsole,
    #[error(
        "cannot send the client secret because the OIDC issuer's token endpoint does not use HTTPS"
    )]
    Unencrypted,
    #[error("the OIDC issuer's response has no ID token")]
    NoIdToken,
}

impl From<FetchError> for CodeExchangeError {
    fn from(error: FetchError) -> Self {
        match error.is_issuer_unavailable() {
            true => Self::Outage(error),
            false => Self::Rejected(error),
        }
    }
}

/// Signs console users in through the configured issuers.
#[derive(Debug)]
pub struct SignInFlow {
    fetch: Arc<dyn IssuerClient>,
    clients: BTreeMap<String, OAuthClientConfig>,
    providers: Cache<String, Option<Arc<ProviderMetadata>>>,
    exchanges: Semaphore,
}

#[derive(Deserialize)]
struct TokenResponse {
    id_token: Option<String>,
}

impl SignInFlow {
    /// Creates a sign-in flow. `clients` maps the name of each issuer to the console's OAuth client at that issuer.
    #[must_use]
    pub fn new(fetch: Arc<dyn IssuerClient>, clients: BTreeMap<String, OAuthClientConfig>) -> Self {
        let providers = Cache::builder()
            .time_to_live(DISCOVERY_TTL)
            .max_capacity(1000);
        Self {
            fetch,
            clients,
            providers: providers.build(),
            exchanges: Semaphore::new(MAX_EXCHANGES),
        }
    }

    #[must_use]
    pub fn clients(&self) -> &BTreeMap<String, OAuthClientConfig> {
        &self.clients
    }

    /// Returns the issuer's cached discovery document, or `None` if it is unavailable or names another issuer.
    pub async fn provider_metadata(&self, issuer: &str) -> Option<Arc<ProviderMetadata>> {
        let discovery = async {
            match self.discover(issuer).await {
                Ok(provider) if provider.issuer == issuer => Some(Arc::new(provider)),
                Ok(provider) => {
                    tracing::warn!(
                        issuer,
                        published = provider.issuer,
                        "sign-in through this OIDC issuer is unavailable because its discovery document names another issuer; register the published URL"
                    );
                    None
                }
                Err(error) => {
                    tracing::warn!(
                        issuer,
                        "sign-in through this OIDC issuer is unavailable: {error}"
                    );
                    None
                }
            }
        };
        self.providers.get_with(issuer.to_owned(), discovery).await
    }

    async fn discover(&self, issuer: &str) -> Result<ProviderMetadata, FetchError> {
        let issuer = issuer.trim_end_matches('/');
        let url = format!("{issuer}/.well-known/openid-configuration");
        let (body, _) = self.fetch.fetch(&url).await?;
        Ok(serde_json::from_slice(&body)?)
    }

    /// Exchanges an authorization code for an ID token. `name` is the issuer's name in Takt, and `issuer` is its URL.
    ///
    /// # Errors
    /// Fails if the issuer has no configured client, too many exchanges are in progress, the code is rejected, or the
    /// issuer is unavailable or returns no ID token.
    pub async fn exchange_code(
        &self,
        name: &str,
        issuer: &str,
        code: AuthorizationCode<'_>,
    ) -> Result<String, CodeExchangeError> {
        let client = self.clients.get(name).ok_or(CodeExchangeError::NoClient)?;
        let _turn = self
            .exchanges
            .try_acquire()
            .map_err(|_| CodeExchangeError::Busy)?;
        let provider = self
            .provider_metadata(issuer)
            .await
            .ok_or(CodeExchangeError::NoEndpoints)?;
        if client.secret.is_some() {
            provider.check_exchange_is_safe(code)?;
        }
        let mut form = vec![
            ("grant_type", "authorization_code"),
            ("code", code.code),
            ("code_verifier", code.verifier),
            ("redirect_uri", code.redirect_uri),
        ];
        let (id, url) = (client.id.as_str(), &provider.token_endpoint);
        let body = match client.secret.as_ref().map(Secret::reveal) {
            // RFC 6749 encodes both parts. Okta rejects a request that has the client ID in the form too.
            Some(secret) if provider.supports_basic_auth() => {
                let (user, password) = (percent_encode(id), percent_encode(secret));
                let basic = (user.as_str(), password.as_str());
                self.fetch.post_form(url, &form, Some(basic)).await?
            }
            secret => {
                form.push(("client_id", id));
                form.extend(secret.map(|secret| ("client_secret", secret)));
                self.fetch.post_form(url, &form, None).await?
            }
        };
        let response: TokenResponse = serde_json::from_slice(&body).map_err(FetchError::from)?;
        response.id_token.ok_or(CodeExchangeError::NoIdToken)
    }
}
