//! People who sign in at an issuer: where they are sent, and what the code they come back with is traded for (RFC 6749 §4.1 with
//! the proof of RFC 7636; where to ask stands in OpenID Connect Discovery 1.0).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use moka::future::Cache;
use serde::Deserialize;
use tokio::sync::Semaphore;

use super::{Fetch, FetchError};

/// How long an issuer is taken at its word, or for one that does not answer.
const KEPT: Duration = Duration::from_secs(60);
/// Anybody may ask for a trade, and each is a request to the issuer.
const TRADES_MAX: usize = 16;

/// Where an issuer takes people and codes.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
pub struct Provider {
    issuer: String,
    pub authorization_endpoint: String,
    token_endpoint: String,
}

/// No token came of a code.
#[derive(Debug, thiserror::Error)]
pub enum NotTraded {
    #[error("too many sign-ins are in progress; try again shortly")]
    Busy,
    #[error("the OIDC issuer does not publish its sign-in endpoints")]
    Silent,
    #[error("cannot exchange the authorization code with the OIDC issuer")]
    Refused(#[from] FetchError),
    #[error("the OIDC issuer's response has no ID token")]
    Tokenless,
}

/// The issuers with whom people can sign in.
#[derive(Debug)]
pub struct SignIns {
    fetch: Arc<dyn Fetch>,
    clients: BTreeMap<String, String>,
    providers: Cache<String, Option<Arc<Provider>>>,
    trades: Semaphore,
}

#[derive(Deserialize)]
struct Traded {
    id_token: Option<String>,
}

impl SignIns {
    /// `clients` has what issuers call this installation, by their names here.
    #[must_use]
    pub fn new(fetch: Arc<dyn Fetch>, clients: BTreeMap<String, String>) -> Self {
        let providers = Cache::builder().time_to_live(KEPT).max_capacity(1000);
        Self {
            fetch,
            clients,
            providers: providers.build(),
            trades: Semaphore::new(TRADES_MAX),
        }
    }

    #[must_use]
    pub fn clients(&self) -> &BTreeMap<String, String> {
        &self.clients
    }

    /// What an issuer says of itself; `None` if it does not answer, or speaks of another one.
    pub async fn provider(&self, issuer: &str) -> Option<Arc<Provider>> {
        let asking = async {
            match self.discover(issuer).await {
                Ok(provider) => Some(Arc::new(provider)).filter(|it| it.issuer == issuer),
                Err(error) => {
                    tracing::warn!(
                        issuer,
                        "sign-in through this OIDC issuer is unavailable: {error}"
                    );
                    None
                }
            }
        };
        self.providers.get_with(issuer.to_owned(), asking).await
    }

    async fn discover(&self, issuer: &str) -> Result<Provider, FetchError> {
        let issuer = issuer.trim_end_matches('/');
        let url = format!("{issuer}/.well-known/openid-configuration");
        let (body, _) = self.fetch.fetch(&url).await?;
        Ok(serde_json::from_slice(&body)?)
    }

    /// The ID token that an issuer gives for a code. `name` is what it is called here, `form` has the code, its verifier and where
    /// the person was sent back to.
    ///
    /// # Errors
    /// When there is none.
    pub async fn trade(
        &self,
        name: &str,
        issuer: &str,
        form: [(&str, &str); 3],
    ) -> Result<String, NotTraded> {
        let _turn = self.trades.try_acquire().map_err(|_| NotTraded::Busy)?;
        let provider = self.provider(issuer).await.ok_or(NotTraded::Silent)?;
        let client = self.clients.get(name).map_or("", String::as_str);
        let [code, verifier, back] = form;
        let form = [
            ("grant_type", "authorization_code"),
            ("client_id", client),
            code,
            verifier,
            back,
        ];
        let body = self.fetch.submit(&provider.token_endpoint, &form).await?;
        let traded: Traded = serde_json::from_slice(&body).map_err(FetchError::from)?;
        traded.id_token.ok_or(NotTraded::Tokenless)
    }
}
