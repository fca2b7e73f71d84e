//! Fetches, caches and refreshes the public keys of OIDC issuers.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde::Deserialize;
use takt_kit::Clock;
use takt_model::UnixNano;
use takt_policy::credentials::sanitize_name;
use tokio::time::Instant;

use super::key_set::{self, KeySet, PublicKey};
use super::{JwtError, LEEWAY_SECONDS};

/// Minimum time for which fetched keys are used without a refresh, even if the issuer's `max-age` header is shorter.
const FRESH_MIN: Duration = Duration::from_secs(60);
const FRESH_MAX: Duration = Duration::from_secs(3600);
/// Maximum age of cached keys that are still used while their issuer is unavailable.
const STALE_MAX: Duration = Duration::from_secs(24 * 3600);
/// How long before their expiry [`KeyCache::prefetch`] refreshes keys.
const PREFETCH_MARGIN: Duration = Duration::from_secs(30);
/// Minimum interval between fetches from one issuer, for example for tokens with an unknown key ID.
pub(crate) const MIN_FETCH_INTERVAL: Duration = Duration::from_secs(5);
const MAX_BODY_BYTES: usize = 256 << 10;
const TIMEOUT: Duration = Duration::from_secs(5);

/// The HTTP requests that Takt sends to issuers. Tests implement it with a fake issuer.
#[async_trait::async_trait]
pub trait IssuerClient: fmt::Debug + Send + Sync + 'static {
    /// Fetches a document, such as a key set. Returns its body, and its cache lifetime if the response gives one.
    async fn fetch(&self, url: &str) -> Result<(Vec<u8>, Option<Duration>), FetchError>;

    /// Fetches a document as [`fetch`](Self::fetch) does, and also returns the issuer's time if the response gives it.
    async fn fetch_with_date(&self, url: &str) -> Result<DatedDocument, FetchError> {
        let (body, ttl) = self.fetch(url).await?;
        let date = None;
        Ok(DatedDocument { body, ttl, date })
    }

    /// Posts a form to a token endpoint and returns the response body. `basic` is the user name and password for HTTP
    /// Basic authentication. The default implementation serves no token endpoint.
    async fn post_form(
        &self,
        _url: &str,
        _form: &[(&str, &str)],
        _basic: Option<(&str, &str)>,
    ) -> Result<Vec<u8>, FetchError> {
        Err(FetchError::Status(http::StatusCode::NOT_FOUND.as_u16()))
    }
}

/// A document from an issuer, with its cache lifetime and the time in its `Date` header.
#[derive(Debug)]
pub struct DatedDocument {
    body: Vec<u8>,
    ttl: Option<Duration>,
    date: Option<UnixNano>,
}

#[derive(Debug, thiserror::Error)]
pub enum FetchError {
    #[error("the request to the OIDC issuer failed")]
    Http(#[from] reqwest::Error),
    #[error("the OIDC issuer responded with status {0}")]
    Status(u16),
    #[error("the OIDC issuer's response is larger than {MAX_BODY_BYTES} bytes")]
    TooLarge,
    #[error("cannot parse the OIDC issuer's response")]
    Json(#[from] serde_json::Error),
    #[error("the OIDC issuer responded with the error `{0}`")]
    Rejected(String),
}

impl FetchError {
    /// Returns whether the issuer is unreachable or overloaded, so that a later request may succeed.
    pub(crate) fn is_issuer_unavailable(&self) -> bool {
        matches!(self, Self::Http(_) | Self::Status(408 | 429 | 500..))
    }
}

/// The error response of a token endpoint (RFC 6749, section 5.2).
#[derive(Deserialize)]
struct TokenErrorResponse {
    error: String,
}

/// The [`IssuerClient`] implementation that uses the network. It does not follow redirects.
#[derive(Debug, Clone)]
pub struct HttpIssuerClient(reqwest::Client);

impl HttpIssuerClient {
    /// Creates the HTTP client for requests to issuers.
    ///
    /// # Errors
    /// Fails if the HTTP client cannot be built, for example because the system's CA certificates are unreadable.
    pub fn new() -> Result<Self, FetchError> {
        let client = reqwest::Client::builder()
            .redirect(reqwest::redirect::Policy::none())
            .timeout(TIMEOUT)
            .build()?;
        Ok(Self(client))
    }
}

#[async_trait::async_trait]
impl IssuerClient for HttpIssuerClient {
    async fn fetch(&self, url: &str) -> Result<(Vec<u8>, Option<Duration>), FetchError> {
        let document = self.fetch_with_date(url).await?;
        Ok((document.body, document.ttl))
    }

    async fn fetch_with_date(&self, url: &str) -> Result<DatedDocument, FetchError> {
        let response = self.0.get(url).send().await?;
        let control = response.headers().get(http::header::CACHE_CONTROL);
        let ttl = control.and_then(|value| parse_max_age(value.to_str().ok()?));
        let date = response.headers().get(http::header::DATE);
        let date = date.and_then(|value| parse_date(value.to_str().ok()?));
        let body = read_success_body(response).await?;
        Ok(DatedDocument { body, ttl, date })
    }

    async fn post_form(
        &self,
        url: &str,
        form: &[(&str, &str)],
        basic: Option<(&str, &str)>,
    ) -> Result<Vec<u8>, FetchError> {
        let mut request = self.0.post(url).form(form);
        if let Some((user, password)) = basic {
            request = request.basic_auth(user, Some(password));
        }
        let response = request.send().await.map_err(reqwest::Error::without_url)?;
        let status = response.status().as_u16();
        if !matches!(status, 400 | 401) {
            return read_success_body(response).await;
        }
        let text = read_body_with_limit(response).await?;
        Err(match serde_json::from_slice::<TokenErrorResponse>(&text) {
            Ok(rejection) => FetchError::Rejected(sanitize_name(&rejection.error)),
            Err(_) => FetchError::Status(status),
        })
    }
}

async fn read_success_body(response: reqwest::Response) -> Result<Vec<u8>, FetchError> {
    if response.status() != http::StatusCode::OK {
        return Err(FetchError::Status(response.status().as_u16()));
    }
    read_body_with_limit(response).await
}

async fn read_body_with_limit(mut response: reqwest::Response) -> Result<Vec<u8>, FetchError> {
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await? {
        if body.len() + chunk.len() > MAX_BODY_BYTES {
            return Err(FetchError::TooLarge);
        }
        body.extend_from_slice(&chunk);
    }
    Ok(body)
}

/// An [`IssuerClient`] implementation that fails every request with status 404.
#[derive(Debug)]
pub struct NullIssuerClient;

#[async_trait::async_trait]
impl IssuerClient for NullIssuerClient {
    async fn fetch(&self, _: &str) -> Result<(Vec<u8>, Option<Duration>), FetchError> {
        Err(FetchError::Status(http::StatusCode::NOT_FOUND.as_u16()))
    }
}

fn parse_date(date: &str) -> Option<UnixNano> {
    let date = chrono::DateTime::parse_from_rfc2822(date).ok()?;
    date.timestamp().try_into().ok().map(UnixNano::from_secs)
}

pub(crate) fn parse_max_age(control: &str) -> Option<Duration> {
    let mut words = control.split(',').map(str::trim);
    let forbids_caching = |word: &str| matches!(word, "no-cache" | "no-store");
    if words.clone().any(forbids_caching) {
        return Some(Duration::ZERO);
    }
    let seconds = words.find_map(|word| word.strip_prefix("max-age="))?;
    seconds.parse().ok().map(Duration::from_secs)
}

/// The cached keys and fetch state of one issuer.
#[derive(Debug, Default)]
struct IssuerCacheEntry {
    cached: Mutex<CachedKeys>,
    /// Time of the last fetch attempt. The mutex is held during a fetch, so other callers can wait for the fetched keys
    /// by locking it.
    last_fetch: tokio::sync::Mutex<Option<UnixNano>>,
}

#[derive(Debug, Clone, Default)]
struct CachedKeys {
    keys: Option<KeySet>,
    fetched: UnixNano,
    fresh_until: UnixNano,
    /// The issuer's time at the last fetch, and the reading of the monotonic clock at that moment.
    date: Option<(UnixNano, Instant)>,
}

/// A cache of the issuers' public keys, by key set URL. Clones share it.
#[derive(Debug, Clone)]
pub struct KeyCache {
    fetch: Arc<dyn IssuerClient>,
    clock: Arc<dyn Clock>,
    issuers: Arc<Mutex<BTreeMap<String, Arc<IssuerCacheEntry>>>>,
}

impl KeyCache {
    #[must_use]
    pub fn new(fetch: Arc<dyn IssuerClient>, clock: Arc<dyn Clock>) -> Self {
        Self {
            fetch,
            clock,
            issuers: Arc::default(),
        }
    }

    /// Returns the time at which to check the tokens of the key set at `url`. This is the later of the local time and
    /// the issuer's time, so that a local clock that is behind does not accept expired tokens.
    #[must_use]
    pub fn issuer_time(&self, url: &str) -> UnixNano {
        let issuer = self.issuers.lock().get(url).cloned();
        let date = issuer.and_then(|issuer| issuer.cached.lock().date);
        let of_issuer = date.map(|(date, fetched)| date.plus(fetched.elapsed()));
        self.clock.now().max(of_issuer.unwrap_or_default())
    }

    /// Returns whether the key set at `url` contains the key with the ID `kid`. Uses the cache while it is fresh, and
    /// returns `false` if the keys are unavailable.
    pub async fn has_key(&self, url: &str, kid: &str) -> bool {
        self.find_keys(url, kid, UnixNano::MIN).await.is_ok()
    }

    /// Returns the keys with the ID `kid` from the key set at `url`, which is fetched if necessary. `issued` is the
    /// time at which the token to verify was issued.
    ///
    /// If the keys are cached but expired, one caller waits for the refresh, and concurrent callers get the old keys.
    pub(crate) async fn find_keys(
        &self,
        url: &str,
        kid: &str,
        issued: UnixNano,
    ) -> Result<Arc<[PublicKey]>, JwtError> {
        let issuer = Arc::clone(self.issuers.lock().entry(url.to_owned()).or_default());
        let now = self.clock.now();
        let published_by = now.min(issued.plus(Duration::from_secs(LEEWAY_SECONDS)));
        let known = {
            let cached = issuer.cached.lock();
            let known = cached.find(kid, now, published_by);
            if known.is_ok() && now < cached.fresh_until {
                return known;
            }
            known
        };
        let mut last_fetch = match (issuer.last_fetch.try_lock(), known) {
            (Ok(last_fetch), _) => last_fetch,
            (Err(_), Ok(known)) => return Ok(known),
            (Err(_), Err(_)) => issuer.last_fetch.lock().await,
        };
        self.refresh(url, &issuer, &mut last_fetch).await;
        let cached = issuer.cached.lock();
        cached.find(kid, now, published_by)
    }

    /// Returns the cached keys that the issuer publishes without a key ID (`kid`). A token cannot name such a key, so
    /// each of them is a candidate for verifying any token.
    pub(crate) fn keys_without_kid(&self, url: &str) -> Vec<PublicKey> {
        let Some(issuer) = self.issuers.lock().get(url).cloned() else {
            return Vec::new();
        };
        let cached = issuer.cached.lock();
        let sets = cached.usable_keys(self.clock.now()).into_iter();
        let keys = sets.flat_map(KeySet::values).flat_map(|keys| keys.iter());
        keys.filter(|key| !key.has_kid).cloned().collect()
    }

    /// Prefetches the key sets at `urls` that are missing or expire soon, so that requests do not wait for them.
    pub async fn prefetch(&self, urls: &[String]) {
        let each = urls.iter().map(async |url| {
            let issuer = Arc::clone(self.issuers.lock().entry(url.clone()).or_default());
            let soon = self.clock.now().plus(PREFETCH_MARGIN);
            if issuer.cached.lock().fresh_until <= soon
                && let Ok(mut last_fetch) = issuer.last_fetch.try_lock()
            {
                self.refresh(url, &issuer, &mut last_fetch).await;
            }
        });
        futures::future::join_all(each).await;
    }

    /// Fetches an issuer's keys, unless the last attempt was less than `MIN_FETCH_INTERVAL` ago.
    async fn refresh(
        &self,
        url: &str,
        issuer: &IssuerCacheEntry,
        last_fetch: &mut Option<UnixNano>,
    ) {
        let now = self.clock.now();
        if last_fetch.is_some_and(|last_fetch| now.since(last_fetch) < MIN_FETCH_INTERVAL) {
            return;
        }
        *last_fetch = Some(now);
        let fetched = self.fetch_key_set(url).await;
        // After a timeout, the callers that waited for this fetch must not each start another one.
        *last_fetch = Some(self.clock.now());
        match fetched {
            Ok((keys, DatedDocument { ttl, date, .. })) => {
                if keys.is_empty() {
                    tracing::warn!(
                        url,
                        "the key set of an OIDC issuer has no usable signing key"
                    );
                }
                let ttl = ttl.unwrap_or(FRESH_MAX).clamp(FRESH_MIN, FRESH_MAX);
                *issuer.cached.lock() = CachedKeys {
                    keys: Some(keys),
                    fetched: now,
                    fresh_until: now.plus(ttl),
                    date: date.map(|date| (date, Instant::now())),
                };
            }
            Err(error) => {
                tracing::warn!(
                    url,
                    error = &error as &dyn std::error::Error,
                    "cannot fetch the signing keys of an OIDC issuer"
                );
            }
        }
    }

    async fn fetch_key_set(&self, url: &str) -> Result<(KeySet, DatedDocument), FetchError> {
        let document = self.fetch.fetch_with_date(url).await?;
        Ok((key_set::parse(&document.body)?, document))
    }
}

impl CachedKeys {
    /// Returns the cached keys, unless they are too old or the set is empty. An empty set is the issuer's fault, so a
    /// token then fails with "keys unavailable" instead of "unknown key".
    fn usable_keys(&self, now: UnixNano) -> Option<&KeySet> {
        let keys = self.keys.as_ref();
        keys.filter(|keys| !keys.is_empty() && now.since(self.fetched) <= STALE_MAX)
    }

    /// Returns the cached keys with the ID `kid`.
    ///
    /// `published_by` is the time by which the issuer must have published the key, judging by the token's issue time.
    /// If the key is missing and the cache was filled before that time, the cache may be out of date, so the error is
    /// `KeysUnavailable`. If the cache was filled later, the error is `KeyUnknown`.
    fn find(
        &self,
        kid: &str,
        now: UnixNano,
        published_by: UnixNano,
    ) -> Result<Arc<[PublicKey]>, JwtError> {
        let keys = self.usable_keys(now).ok_or(JwtError::KeysUnavailable)?;
        match keys.get(kid) {
            Some(key) => Ok(Arc::clone(key)),
            None if self.fetched < published_by => Err(JwtError::KeysUnavailable),
            None => Err(JwtError::KeyUnknown),
        }
    }
}
