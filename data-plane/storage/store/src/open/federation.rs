//! Google's workload identity federation (AIP-4117): exchanges a token of another issuer for a Google access token.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use http::Request;
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use http::request::Builder;
use object_store::client::{HttpClient, HttpRequestBody};
use object_store::gcp::GcpCredential;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::network::check_url;
use super::read_file;
use super::refresh::{
    CredentialSource, RefreshingProvider, SharedCredentialProvider, TimedCredential,
};
use crate::Error;

const SCOPE: &str = "https://www.googleapis.com/auth/cloud-platform";
const DEFAULT_LIFETIME_SECONDS: u32 = 3600;

pub(super) type CloudRequestError = Box<dyn std::error::Error + Send + Sync>;

/// A credentials file of the type `external_account`.
#[derive(Deserialize)]
pub(super) struct ExternalAccount {
    audience: String,
    subject_token_type: String,
    token_url: String,
    credential_source: SubjectTokenSource,
    service_account_impersonation_url: Option<String>,
    #[serde(default)]
    service_account_impersonation: Impersonation,
}

/// Where to get the subject token: the external identity provider's token that is exchanged for a Google access token.
#[derive(Deserialize)]
struct SubjectTokenSource {
    file: Option<PathBuf>,
    url: Option<String>,
    #[serde(default)]
    headers: BTreeMap<String, String>,
    #[serde(default)]
    format: SubjectTokenFormat,
    /// Set only for AWS credential sources, which are not supported because their `url` does not return a token.
    environment_id: Option<String>,
}

#[derive(Default, Deserialize)]
struct SubjectTokenFormat {
    /// The name of the JSON field that contains the token. `None` if the token is plain text.
    subject_token_field_name: Option<String>,
}

#[derive(Default, Deserialize)]
struct Impersonation {
    token_lifetime_seconds: Option<u32>,
}

#[derive(Deserialize)]
struct TokenExchangeResponse {
    access_token: String,
    #[serde(default)]
    expires_in: Value,
}

impl TokenExchangeResponse {
    /// Returns the token's lifetime in seconds. It is optional (RFC 8693), and some servers send it as a string.
    fn lifetime(&self) -> Result<u32, CloudRequestError> {
        let text = match &self.expires_in {
            Value::Null => return Ok(DEFAULT_LIFETIME_SECONDS),
            Value::String(text) => text.clone(),
            other => other.to_string(),
        };
        let invalid = |_| format!("`expires_in` is not a valid number of seconds: {text}").into();
        text.parse().map_err(invalid)
    }
}

/// Fetches access tokens. Each one is due for a refresh after half of its lifetime.
pub(super) struct FederatedTokenSource {
    account: ExternalAccount,
    client: HttpClient,
}

impl FederatedTokenSource {
    pub(super) fn new(account: ExternalAccount, client: HttpClient) -> Result<Self, Error> {
        let (source, origin) = (&account.credential_source, "the Google credentials file");
        match (&source.environment_id, &source.file, &source.url) {
            (None, Some(file), _) => drop(read_file(file, "the workload identity token")?),
            (None, None, Some(url)) => check_url(url, origin)?,
            _ => {
                let reason = "the `credential_source` of the Google credentials must be a file or a URL; AWS, executable and certificate sources are not supported";
                return Err(Error::Setup(reason.to_owned()));
            }
        }
        check_url(&account.token_url, origin)?;
        if let Some(url) = &account.service_account_impersonation_url {
            check_url(url, origin)?;
        }
        Ok(Self { account, client })
    }

    pub(super) fn into_provider(self) -> SharedCredentialProvider<GcpCredential> {
        let token_url = self.account.token_url.clone();
        Arc::new(RefreshingProvider::new(self, &token_url))
    }

    pub(super) fn describe_identity(&self) -> String {
        let url = self.account.service_account_impersonation_url.as_deref();
        let identity = match url.and_then(|url| url.rsplit('/').next()) {
            Some(call) => {
                let email = call.trim_end_matches(":generateAccessToken");
                format!("the service account `{email}`")
            }
            None => format!("a principal of `{}`", self.account.audience),
        };
        format!("{identity}, through workload identity federation")
    }

    /// Reads the external identity provider's token from its file or URL. It is not cached, because it may be rotated.
    async fn subject_token(&self) -> Result<String, CloudRequestError> {
        let source = &self.account.credential_source;
        let bytes = match &source.file {
            Some(file) => {
                let path = file.clone();
                let read = move || read_file(&path, "the workload identity token");
                takt_kit::blocking(read).await?
            }
            None => {
                let mut request = Request::get(source.url.as_deref().unwrap_or_default());
                for (name, value) in &source.headers {
                    request = request.header(name.as_str(), value.as_str());
                }
                send(&self.client, request, String::new()).await?.to_vec()
            }
        };
        match &source.format.subject_token_field_name {
            Some(field) => json_string_field(&bytes, field),
            None => Ok(String::from_utf8_lossy(&bytes).trim().to_owned()),
        }
    }

    /// Returns a new access token and its lifetime in seconds.
    async fn exchange_token(&self) -> Result<(String, u32), CloudRequestError> {
        let account = &self.account;
        let post = |url: &str| Request::post(url).header(CONTENT_TYPE, "application/json");
        let subject_token = self.subject_token().await?;
        let body = json!({
            "grantType": "urn:ietf:params:oauth:grant-type:token-exchange",
            "audience": account.audience,
            "scope": SCOPE,
            "requestedTokenType": "urn:ietf:params:oauth:token-type:access_token",
            "subjectToken": subject_token,
            "subjectTokenType": account.subject_token_type,
        });
        let response = send(&self.client, post(&account.token_url), body.to_string()).await?;
        let exchanged: TokenExchangeResponse = serde_json::from_slice(&response)?;
        let Some(url) = &account.service_account_impersonation_url else {
            let seconds = exchanged.lifetime()?;
            return Ok((exchanged.access_token, seconds));
        };
        let seconds = account.service_account_impersonation.token_lifetime_seconds;
        let seconds = seconds.unwrap_or(DEFAULT_LIFETIME_SECONDS);
        let body = json!({ "scope": [SCOPE], "lifetime": format!("{seconds}s") });
        let request = post(url).header(AUTHORIZATION, format!("Bearer {}", exchanged.access_token));
        let response = send(&self.client, request, body.to_string()).await?;
        Ok((json_string_field(&response, "accessToken")?, seconds))
    }
}

#[async_trait]
impl CredentialSource<GcpCredential> for FederatedTokenSource {
    async fn fetch(&self) -> Result<TimedCredential<GcpCredential>, String> {
        let began = Instant::now();
        let exchanged = self.exchange_token().await;
        let (bearer, seconds) = exchanged.map_err(|error| takt_kit::root_cause(&*error))?;
        let lifetime = Duration::from_secs(u64::from(seconds));
        Ok(TimedCredential {
            credential: Arc::new(GcpCredential { bearer }),
            refresh_at: began + lifetime / 2,
            valid_until: began + lifetime,
        })
    }
}

/// Sends a request once, and returns the body of a successful response.
pub(super) async fn send(
    client: &HttpClient,
    request: Builder,
    body: String,
) -> Result<Bytes, CloudRequestError> {
    let request = request.body(HttpRequestBody::from(body))?;
    // Errors name only the host, because the rest of the URL can contain a secret.
    let host = request.uri().host().unwrap_or_default().to_owned();
    let response = client.execute(request).await;
    let response = response
        .map_err(|error| format!("cannot reach `{host}`: {}", takt_kit::root_cause(&error)))?;
    let status = response.status();
    let body = response.into_body().bytes().await?;
    if !status.is_success() {
        let text = String::from_utf8_lossy(&body);
        return Err(format!("`{host}` responded with {status}: {}", text.trim()).into());
    }
    Ok(body)
}

fn json_string_field(json: &[u8], name: &str) -> Result<String, CloudRequestError> {
    let json: Value = serde_json::from_slice(json)?;
    match json[name].as_str() {
        Some(text) => Ok(text.to_owned()),
        None => Err(format!("the JSON that should contain a token has no field `{name}`").into()),
    }
}
