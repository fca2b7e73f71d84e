//! Fetches tokens from an OpenID provider with the `client_credentials` grant (RFC 6749, 4.4).

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use reqwest::{RequestBuilder, StatusCode, redirect};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tonic::Code;

use crate::{Credential, Error, Token};

const ANSWER_WITHIN: Duration = Duration::from_secs(10);

/// Client credentials for an OpenID provider, for [`Credential::oidc`].
#[derive(Clone, Default)]
pub struct Oidc {
    /// The provider's URL, as in the `iss` claim of its tokens.
    pub issuer: String,
    /// The OAuth client ID.
    pub client_id: String,
    /// The OAuth client secret.
    pub client_secret: String,
    /// Extra parameters for the token request, such as `scope`, `audience` or `resource`.
    pub parameters: Vec<(String, String)>,
}

#[derive(Deserialize)]
struct Discovery {
    issuer: String,
    token_endpoint: String,
    token_endpoint_auth_methods_supported: Option<Vec<String>>,
}

#[derive(Deserialize)]
struct Grant {
    access_token: String,
    expires_in: Option<u64>,
}

#[derive(Deserialize)]
struct Denial {
    error: String,
}

impl Credential {
    /// Gets tokens from an OpenID provider: on the first call, and again shortly before each token expires.
    #[must_use]
    pub fn oidc(oidc: Oidc) -> Self {
        let oidc = Arc::new(oidc);
        Self::fetched(move || {
            let oidc = Arc::clone(&oidc);
            async move { oidc.fetch().await }.boxed()
        })
    }
}

impl Oidc {
    async fn fetch(&self) -> Result<Token, Error> {
        // Protect the client secret: follow no redirects, and never downgrade from HTTPS.
        let http = reqwest::Client::builder()
            .redirect(redirect::Policy::none())
            .https_only(self.issuer.starts_with("https:"))
            .timeout(ANSWER_WITHIN)
            .build()
            .map_err(|cause| self.failed(&cause))?;
        let issuer = self.issuer.trim_end_matches('/');
        let url = format!("{issuer}/.well-known/openid-configuration");
        let discovery: Discovery = self.ask(http.get(url)).await?;
        if discovery.issuer.trim_end_matches('/') != issuer {
            let message = format!(
                "the issuer `{issuer}` reports itself as `{}`",
                discovery.issuer
            );
            return Err(Error::new(Code::Unauthenticated, message));
        }
        let grant: Grant = self.ask(self.token_request(&http, discovery)).await?;
        Ok(Token {
            secret: grant.access_token,
            expires_in: grant.expires_in.map(Duration::from_secs),
        })
    }

    fn token_request(&self, http: &reqwest::Client, discovery: Discovery) -> RequestBuilder {
        let mut form = vec![("grant_type", "client_credentials")];
        form.extend(
            self.parameters
                .iter()
                .map(|(name, value)| (&**name, &**value)),
        );
        let request = http.post(discovery.token_endpoint);
        let methods = discovery.token_endpoint_auth_methods_supported;
        if methods.is_none_or(|all| all.iter().any(|it| it == "client_secret_basic")) {
            let (id, secret) = (escape(&self.client_id), escape(&self.client_secret));
            return request.basic_auth(id, Some(secret)).form(&form);
        }
        form.push(("client_id", &self.client_id));
        form.push(("client_secret", &self.client_secret));
        request.form(&form)
    }

    async fn ask<T: DeserializeOwned>(&self, request: RequestBuilder) -> Result<T, Error> {
        let answer = request.send().await.map_err(|cause| self.failed(&cause))?;
        let status = answer.status();
        if status.is_success() {
            return answer.json().await.map_err(|cause| self.failed(&cause));
        }
        let code = if status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS {
            Code::Unavailable
        } else {
            Code::Unauthenticated
        };
        let mut message = format!("`{}` returned HTTP {status}", answer.url());
        if let Ok(Denial { error }) = answer.json().await {
            message = format!("{message}: {error}");
        }
        Err(Error::new(code, message))
    }

    fn failed(&self, cause: &reqwest::Error) -> Error {
        let code = if cause.is_request() || cause.is_timeout() {
            Code::Unavailable
        } else {
            Code::Unauthenticated
        };
        let message = format!("cannot get a token from `{}`", self.issuer);
        Error::caused(code, &message, cause)
    }
}

/// Percent-encodes a client ID or secret for HTTP Basic authentication (RFC 6749, 2.3.1).
fn escape(text: &str) -> String {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC
        .remove(b'-')
        .remove(b'.')
        .remove(b'_')
        .remove(b'~');
    utf8_percent_encode(text, RESERVED).to_string()
}

impl fmt::Debug for Oidc {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Oidc")
            .field("issuer", &self.issuer)
            .field("client_id", &self.client_id)
            .finish_non_exhaustive()
    }
}
