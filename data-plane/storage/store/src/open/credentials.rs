//! Checks the credentials that token endpoints issue, and names the endpoint in their errors.

use std::fmt::Debug;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use async_trait::async_trait;
use futures::FutureExt as _;
use http::Uri;
use object_store::CredentialProvider;
use object_store::aws::AwsCredential;
use object_store::azure::AzureCredential;
use object_store::gcp::GcpCredential;

use super::network::is_header_value;

type SharedCredentialProvider<T> = Arc<dyn CredentialProvider<Credential = T>>;

/// The error for a token endpoint that did not issue usable credentials. No request was sent to the bucket.
#[derive(Debug, thiserror::Error)]
#[error("cannot get credentials from `{host}`: {cause}")]
pub struct CredentialsError {
    host: String,
    cause: String,
}

/// The identity with which a client accesses its bucket.
pub(super) struct CloudIdentity {
    /// A phrase such as "the ECS task role".
    pub(super) description: String,
    /// The URL of the endpoint that issues the credentials, or `None` for a static key.
    pub(super) token_url: Option<String>,
}

impl CloudIdentity {
    pub(super) fn from_static_key(description: impl Into<String>) -> Self {
        Self {
            description: description.into(),
            token_url: None,
        }
    }

    pub(super) fn from_token_endpoint(token_url: &str, description: impl Into<String>) -> Self {
        Self {
            description: description.into(),
            token_url: Some(token_url.to_owned()),
        }
    }
}

/// Credentials of which some parts are sent in HTTP headers. The client panics if such a part contains a line break.
pub(super) trait HeaderCredential: Debug + Send + Sync + 'static {
    fn is_valid_in_headers(&self) -> bool;
}

impl HeaderCredential for AwsCredential {
    fn is_valid_in_headers(&self) -> bool {
        is_header_value(&self.key_id) && self.token.as_deref().is_none_or(is_header_value)
    }
}

impl HeaderCredential for AzureCredential {
    fn is_valid_in_headers(&self) -> bool {
        match self {
            Self::BearerToken(token) => is_header_value(token),
            Self::AccessKey(_) | Self::SASToken(_) => true,
        }
    }
}

impl HeaderCredential for GcpCredential {
    fn is_valid_in_headers(&self) -> bool {
        is_header_value(&self.bearer)
    }
}

/// Wraps `provider`, which fetches from `token_url`, so that each of its failures is a [`CredentialsError`].
pub(super) fn with_validation<T: HeaderCredential>(
    provider: &SharedCredentialProvider<T>,
    token_url: &str,
) -> SharedCredentialProvider<T> {
    // Errors name only the host and port, because the rest of the URL can contain a secret.
    let uri = token_url.parse::<Uri>().unwrap_or_default();
    let host = uri.host().unwrap_or_default();
    Arc::new(ValidatingProvider {
        provider: Arc::clone(provider),
        host: match uri.port() {
            Some(port) => format!("{host}:{port}"),
            None => host.to_owned(),
        },
    })
}

#[derive(Debug)]
struct ValidatingProvider<T> {
    provider: SharedCredentialProvider<T>,
    host: String,
}

#[async_trait]
impl<T: HeaderCredential> CredentialProvider for ValidatingProvider<T> {
    type Credential = T;

    async fn get_credential(&self) -> object_store::Result<Arc<T>> {
        // The providers of `object_store` panic on some responses, such as a lifetime that overflows the clock.
        let fetched = AssertUnwindSafe(self.provider.get_credential()).catch_unwind();
        let cause = match fetched.await {
            Ok(Ok(credential)) if credential.is_valid_in_headers() => return Ok(credential),
            Ok(Ok(_)) => "the token contains a line break or another control character".to_owned(),
            Ok(Err(error)) => takt_kit::root_cause(&error),
            Err(_panic) => "the response is invalid".to_owned(),
        };
        let host = self.host.clone();
        Err(object_store::Error::Generic {
            store: "authentication",
            source: Box::new(CredentialsError { host, cause }),
        })
    }
}
