//! Fetches, caches and refreshes the public keys of OIDC issuers.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde::Deserialize;
use takt_kit::Clock;
use takt_model::UnixNano;
use takt_policy::credentials::plain;

use super::key_set::{self, KeySet, PublicKey};
use super::{LEEWAY_SECONDS, Refused};

/// Minimum time for which keys count as fresh. The issuer's `max-age` is clamped between this and `FRESH_MAX`.
const FRESH_MIN: Duration = Duration::from_secs(60);
const FRESH_MAX: Duration = Duration::from_secs(3600);
/// Maximum age of cached keys that are still used while their issuer is unavailable.
const STALE_MAX: Duration = Duration::from_secs(24 * 3600);
/// How long before their expiry [`Keys::prepare`] refreshes keys.
const AHEAD: Duration = Duration::from_secs(30);
/// Minimum interval between fetches from one issuer, for example for tokens with an unknown key ID.
pub(crate) const ASK_AGAIN: Duration = Duration::from_secs(5);
const MAX_BODY_BYTES: usize = 256 << 10;
const TIMEOUT: Duration = Duration::from_secs(5);

/// The HTTP requests that Takt sends to issuers. Tests implement it with a fake issuer.
#[async_trait::async_trait]
pub trait Fetch: fmt::Debug + Send + Sync + 'static {
    /// Fetches a document, such as a key set. Returns its body, and its cache lifetime if the response gives one.
    async fn fetch(&self, url: &str) -> Result<(Vec<u8>, Option<Duration>), FetchError>;

    /// Posts a form to a token endpoint and returns the response body. `basic` is the user name and password for HTTP
    /// Basic authentication. The default implementation serves no token endpoint.
    async fn submit(
        &self,
        _url: &str,
        _form: &[(&str, &str)],
        _basic: Option<(&str, &str)>,
    ) -> Result<Vec<u8>, FetchError> {
        Err(FetchError::Status(http::StatusCode::NOT_FOUND.as_u16()))
    }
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
    pub(crate) fn is_outage(&self) -> bool {
        matches!(self, Self::Http(_) | Self::Status(408 | 429 | 500..))
    }
}

/// The error response of a token endpoint (RFC 6749, section 5.2).
#[derive(Deserialize)]
struct TokenError {
    error: String,
}

/// The [`Fetch`] implementation that uses the network. It does not follow redirects.
#[derive(Debug, Clone)]
pub struct HttpKeys(reqwest::Client);

impl HttpKeys {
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
impl Fetch for HttpKeys {
    async fn fetch(&self, url: &str) -> Result<(Vec<u8>, Option<Duration>), FetchError> {
        let response = self.0.get(url).send().await?;
        let control = response.headers().get(http::header::CACHE_CONTROL);
        let keep = control.and_then(|value| max_age(value.to_str().ok()?));
        Ok((body(response).await?, keep))
    }

    async fn submit(
        &self,
        url: &str,
        form: &[(&str, &str)],
        basic: Option<(&str, &str)>,
    ) -> Result<Vec<u8>, FetchError> {
        let mut request = self.0.post(url).form(form);
        if let Some((user, password)) = basic {
            request = request.basic_auth(user, Some(password));
        }
        let response = request.send().await?;
        let status = response.status().as_u16();
        if !matches!(status, 400 | 401) {
            return body(response).await;
        }
        let text = read_limited(response).await?;
        Err(match serde_json::from_slice::<TokenError>(&text) {
            Ok(rejection) => FetchError::Rejected(plain(&rejection.error)),
            Err(_) => FetchError::Status(status),
        })
    }
}

async fn body(response: reqwest::Response) -> Result<Vec<u8>, FetchError> {
    if response.status() != http::StatusCode::OK {
        return Err(FetchError::Status(response.status().as_u16()));
    }
    read_limited(response).await
}

async fn read_limited(mut response: reqwest::Response) -> Result<Vec<u8>, FetchError> {
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await? {
        if body.len() + chunk.len() > MAX_BODY_BYTES {
            return Err(FetchError::TooLarge);
        }
        body.extend_from_slice(&chunk);
    }
    Ok(body)
}

/// A [`Fetch`] implementation that fails every request with status 404.
#[derive(Debug)]
pub struct NoKeys;

#[async_trait::async_trait]
impl Fetch for NoKeys {
    async fn fetch(&self, _: &str) -> Result<(Vec<u8>, Option<Duration>), FetchError> {
        Err(FetchError::Status(http::StatusCode::NOT_FOUND.as_u16()))
    }
}

pub(crate) fn max_age(control: &str) -> Option<Duration> {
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
struct Issuer {
    kept: Mutex<Kept>,
    /// Time of the last fetch attempt. Locked during a fetch, so that callers that need its result wait for it.
    asked: tokio::sync::Mutex<Option<UnixNano>>,
}

#[derive(Debug, Clone, Default)]
struct Kept {
    keys: Option<KeySet>,
    fetched: UnixNano,
    fresh_until: UnixNano,
}

/// A cache of the issuers' public keys, by key set URL. Clones share it.
#[derive(Debug, Clone)]
pub struct Keys {
    fetch: Arc<dyn Fetch>,
    clock: Arc<dyn Clock>,
    issuers: Arc<Mutex<BTreeMap<String, Arc<Issuer>>>>,
}

impl Keys {
    #[must_use]
    pub fn new(fetch: Arc<dyn Fetch>, clock: Arc<dyn Clock>) -> Self {
        Self {
            fetch,
            clock,
            issuers: Arc::default(),
        }
    }

    pub(crate) fn now(&self) -> UnixNano {
        self.clock.now()
    }

    /// Returns whether the issuer still publishes the key `kid`.
    pub async fn has_key(&self, url: &str, kid: &str) -> bool {
        self.key(url, kid, UnixNano::MIN).await.is_ok()
    }

    /// Returns the keys with the ID `kid`, for a token that was issued at `issued`. If they are cached, only the caller
    /// that refreshes an expired cache waits for the issuer.
    pub(crate) async fn key(
        &self,
        url: &str,
        kid: &str,
        issued: UnixNano,
    ) -> Result<Arc<[PublicKey]>, Refused> {
        let issuer = Arc::clone(self.issuers.lock().entry(url.to_owned()).or_default());
        let now = self.clock.now();
        let published_by = now.min(issued.plus(Duration::from_secs(LEEWAY_SECONDS)));
        let known = {
            let kept = issuer.kept.lock();
            let known = kept.find(kid, now, published_by);
            if known.is_ok() && now < kept.fresh_until {
                return known;
            }
            known
        };
        let mut asked = match (issuer.asked.try_lock(), known) {
            (Ok(asked), _) => asked,
            (Err(_), Ok(known)) => return Ok(known),
            (Err(_), Err(_)) => issuer.asked.lock().await,
        };
        self.ask(url, &issuer, &mut asked).await;
        let kept = issuer.kept.lock();
        kept.find(kid, now, published_by)
    }

    /// Returns the cached keys that the issuer publishes without a `kid`. Any token may be signed with one of them.
    pub(crate) fn without_kid(&self, url: &str) -> Vec<PublicKey> {
        let Some(issuer) = self.issuers.lock().get(url).cloned() else {
            return Vec::new();
        };
        let kept = issuer.kept.lock();
        let sets = kept.usable(self.clock.now()).into_iter();
        let keys = sets.flat_map(KeySet::values).flat_map(|keys| keys.iter());
        keys.filter(|key| !key.has_kid).cloned().collect()
    }

    /// Prefetches the key sets at `urls` that are missing or expire soon, so that requests do not wait for them.
    pub async fn prepare(&self, urls: &[String]) {
        let each = urls.iter().map(async |url| {
            let issuer = Arc::clone(self.issuers.lock().entry(url.clone()).or_default());
            let soon = self.clock.now().plus(AHEAD);
            if issuer.kept.lock().fresh_until <= soon
                && let Ok(mut asked) = issuer.asked.try_lock()
            {
                self.ask(url, &issuer, &mut asked).await;
            }
        });
        futures::future::join_all(each).await;
    }

    /// Fetches an issuer's keys, unless the last attempt was less than `ASK_AGAIN` ago.
    async fn ask(&self, url: &str, issuer: &Issuer, asked: &mut Option<UnixNano>) {
        let now = self.clock.now();
        if asked.is_some_and(|asked| now.since(asked) < ASK_AGAIN) {
            return;
        }
        *asked = Some(now);
        let fetched = self.set(url).await;
        // After a timeout, the callers that waited for this fetch must not each start another one.
        *asked = Some(self.clock.now());
        match fetched {
            Ok((keys, keep)) => {
                if keys.is_empty() {
                    tracing::warn!(
                        url,
                        "the key set of an OIDC issuer has no usable signing key"
                    );
                }
                let keep = keep.unwrap_or(FRESH_MAX).clamp(FRESH_MIN, FRESH_MAX);
                *issuer.kept.lock() = Kept {
                    keys: Some(keys),
                    fetched: now,
                    fresh_until: now.plus(keep),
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

    async fn set(&self, url: &str) -> Result<(KeySet, Option<Duration>), FetchError> {
        let (body, keep) = self.fetch.fetch(url).await?;
        Ok((key_set::parse(&body)?, keep))
    }
}

impl Kept {
    /// Returns the keys, unless they are too old or there are none. An empty set is the issuer's fault, not the
    /// token's.
    fn usable(&self, now: UnixNano) -> Option<&KeySet> {
        let keys = self.keys.as_ref();
        keys.filter(|keys| !keys.is_empty() && now.since(self.fetched) <= STALE_MAX)
    }

    /// Looks up a key. A missing key is unknown only if the set was fetched after the issuer must have published that
    /// key.
    fn find(
        &self,
        kid: &str,
        now: UnixNano,
        published_by: UnixNano,
    ) -> Result<Arc<[PublicKey]>, Refused> {
        let keys = self.usable(now).ok_or(Refused::KeysUnavailable)?;
        match keys.get(kid) {
            Some(key) => Ok(Arc::clone(key)),
            None if self.fetched < published_by => Err(Refused::KeysUnavailable),
            None => Err(Refused::KeyUnknown),
        }
    }
}
