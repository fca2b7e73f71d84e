//! Cloud identities, the check of the credentials that token endpoints issue, and their errors.

use std::fmt::Debug;

use http::Uri;
use object_store::aws::AwsCredential;
use object_store::azure::AzureCredential;
use object_store::gcp::GcpCredential;

use super::network::is_header_value;

/// The error for a token endpoint that did not issue usable credentials. No request was sent to the bucket.
#[derive(Debug, Clone, thiserror::Error)]
#[error("cannot get credentials from `{host}`: {cause}")]
pub struct CredentialsError {
    host: String,
    cause: String,
}

impl CredentialsError {
    pub(super) fn new(token_url: &str, cause: String) -> Self {
        // The error names only the host and port, because the rest of the URL can contain a secret.
        let uri = token_url.parse::<Uri>().unwrap_or_default();
        let host = uri.host().unwrap_or_default();
        let host = match uri.port() {
            Some(port) => format!("{host}:{port}"),
            None => host.to_owned(),
        };
        Self { host, cause }
    }
}

/// The identity with which a client accesses its bucket.
pub(super) struct CloudIdentity {
    /// A phrase such as "the ECS task role".
    pub(super) description: String,
    /// The URL of the endpoint from which `object_store` fetches the credentials, or `None` if it fetches none.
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
