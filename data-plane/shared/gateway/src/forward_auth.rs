//! Forward authentication: asks an external service to identify a caller, like nginx's `auth_request` or Traefik's
//! `ForwardAuth`.
//!
//! The service only authenticates. The gateway authorises the request as it does any other. The service does not
//! receive the request's path, so its responses can be cached.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use http::header::{AUTHORIZATION, COOKIE, HOST};
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode};
use moka::future::Cache;
use reqwest::Client;
use reqwest::redirect::Policy;
use sha2::{Digest as _, Sha256};
use takt_http::Peer;
use takt_kit::{ApiError, ErrorCode};
use takt_model::SecretUrl;
use takt_policy::secret::SECRET_PREFIX;
use takt_policy::token_search::contains_token;
use tokio::sync::Semaphore;

/// Maximum number of entries in the response cache, and in the cache of request limits by client address.
const CACHE_ENTRIES: u64 = 10_000;
/// Maximum number of concurrent requests to the authentication service. This limit, and the one for each client
/// address, slow down attempts to guess credentials.
const MAX_CONCURRENT: usize = 256;
const MAX_CONCURRENT_PER_ADDRESS: usize = 16;
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// Settings of the forward authentication service.
#[derive(Debug, Clone)]
pub struct Settings {
    pub url: SecretUrl,
    /// The response header that lists the caller's access policies, separated by commas.
    pub policies: HeaderName,
    /// The response header that names the caller. If there is no such header, Takt tells callers apart by their access
    /// policies and client address.
    pub name: Option<HeaderName>,
    /// How long a response is cached, including a rejection.
    pub cache_ttl: Duration,
    pub timeout: Duration,
}

/// A caller that the service has authenticated.
#[derive(Debug, PartialEq, Eq, Hash)]
pub(crate) struct ForwardAuthIdentity {
    pub(crate) name: Option<String>,
    pub(crate) policies: Vec<String>,
}

#[derive(Debug)]
pub(crate) struct ForwardAuthClient {
    settings: Settings,
    client: Client,
    permits: Semaphore,
    /// Limits the concurrent requests for each recently seen client address.
    address_permits: Cache<Option<IpAddr>, Arc<Semaphore>>,
    /// Cached responses, by a hash of the credentials, host and client address. `None` is a rejection.
    cache: Cache<CacheKey, Option<Arc<ForwardAuthIdentity>>>,
}

type CacheKey = [u8; 32];

impl ForwardAuthClient {
    /// Creates a client for the authentication service. The client does not follow redirects.
    ///
    /// # Errors
    /// Fails if the system's TLS certificates cannot be read.
    pub(crate) fn new(settings: Settings) -> Result<Self, reqwest::Error> {
        let client = Client::builder().redirect(Policy::none());
        let client = client.timeout(settings.timeout).build()?;
        let known = Cache::builder().max_capacity(CACHE_ENTRIES);
        Ok(Self {
            client,
            cache: known.time_to_live(settings.cache_ttl).build(),
            permits: Semaphore::new(MAX_CONCURRENT),
            address_permits: Cache::new(CACHE_ENTRIES),
            settings,
        })
    }

    /// Identifies a caller. Returns `None` if the request has no credentials, or the service
    /// rejects them. A request with a Takt token is rejected without asking the service, which
    /// could otherwise use or log the token.
    pub(crate) async fn identify(
        &self,
        headers: &HeaderMap,
        peer: Option<&Peer>,
    ) -> Result<Option<Arc<ForwardAuthIdentity>>, ApiError> {
        let credentials: Vec<_> = [AUTHORIZATION, COOKIE]
            .iter()
            .flat_map(|name| headers.get_all(name).iter().map(move |value| (name, value)))
            .collect();
        if credentials.is_empty() {
            return Ok(None);
        }
        let address = peer.map(|peer| peer.address.to_string());
        let mut key = Sha256::new_with_prefix(address.as_deref().unwrap_or_default());
        for (name, value) in &credentials {
            // A line feed is a safe separator, because header values cannot contain one.
            key.update(b"\n");
            key.update(name);
            key.update(value);
        }
        let host = headers.get(HOST);
        key.update(b"\n");
        key.update(host.map(HeaderValue::as_bytes).unwrap_or_default());
        let key: CacheKey = key.finalize().into();
        let ask = async {
            if has_takt_token(headers) {
                return Ok(None);
            }
            let of_address = self
                .address_permits
                .get_with(peer.map(|peer| peer.address), async {
                    Arc::new(Semaphore::new(MAX_CONCURRENT_PER_ADDRESS))
                });
            // Excess requests from one address wait here, so that they do not use the permits that all addresses share.
            let of_address = of_address.await;
            let _turn = of_address.acquire().await;
            let mut request = self.client.get(self.settings.url.reveal().clone());
            for (name, value) in credentials {
                request = request.header(name, value);
            }
            let host = host.and_then(|host| host.to_str().ok());
            for (name, value) in [
                ("x-forwarded-method", Some("GET")),
                ("x-forwarded-uri", Some("/")),
                ("x-forwarded-host", host),
                ("x-forwarded-for", address.as_deref()),
            ] {
                request = value
                    .into_iter()
                    .fold(request, |request, value| request.header(name, value));
            }
            self.call_service(request).await
        };
        let known = self.cache.try_get_with(key, ask).await;
        known.map_err(|reject| (*reject).clone())
    }

    async fn call_service(
        &self,
        request: reqwest::RequestBuilder,
    ) -> Result<Option<Arc<ForwardAuthIdentity>>, ApiError> {
        let unavailable = |why: String| {
            tracing::warn!(
                url = %self.settings.url,
                why,
                "request to the forward authentication service failed"
            );
            let text = "cannot verify your credentials because the authentication service is unavailable; retry later";
            ApiError::new(ErrorCode::Unavailable, "FORWARD_AUTH_UNAVAILABLE", text)
                .with_retry_after(RETRY_AFTER)
        };
        let permit = self.permits.try_acquire();
        let _permit = permit.map_err(|_| {
            unavailable(format!(
                "{MAX_CONCURRENT} authentication requests are already in progress, which is the limit"
            ))
        })?;
        let response = request
            .send()
            .await
            .map_err(|error| unavailable(takt_kit::root_cause(&error.without_url())))?;
        match response.status() {
            status if status.is_success() => {
                let header_values = |header: &HeaderName| {
                    let values = response.headers().get_all(header).iter();
                    let values = values.filter_map(|value| value.to_str().ok());
                    let names = values.flat_map(|names| names.split(',')).map(str::trim);
                    let names = names.filter(|name| !name.is_empty()).map(str::to_owned);
                    names.collect::<Vec<String>>()
                };
                let name = self.settings.name.as_ref().map(header_values);
                Ok(Some(Arc::new(ForwardAuthIdentity {
                    name: name
                        .filter(|name| !name.is_empty())
                        .map(|name| name.join(",")),
                    policies: header_values(&self.settings.policies),
                })))
            }
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => Ok(None),
            status => Err(unavailable(format!("the service responded with {status}"))),
        }
    }
}

/// Whether one of the headers that the service would receive contains a Takt token, even a damaged
/// one.
fn has_takt_token(headers: &HeaderMap) -> bool {
    let values = |name: HeaderName| headers.get_all(name).into_iter().map(HeaderValue::as_bytes);
    let has_prefix = |value: &[u8]| String::from_utf8_lossy(value).contains(SECRET_PREFIX);
    let mut forwarded = [AUTHORIZATION, COOKIE, HOST].into_iter().flat_map(values);
    values(AUTHORIZATION).any(has_prefix) || forwarded.any(contains_token)
}
