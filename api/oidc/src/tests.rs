//! Tests of token verification, with valid and invalid tokens from a fake OIDC issuer.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use jsonwebtoken::jwk::{Jwk, JwkSet};
use jsonwebtoken::{EncodingKey, Header};
use serde_json::json;
use std::sync::Arc;

use parking_lot::Mutex;
use takt_kit::ManualClock;
use takt_wire::takt::admin::v1::ClaimMapping;

use super::*;

mod code_exchange;
mod key_sets;
mod providers;

const NOW: UnixNano = UnixNano::from_secs(1_700_000_000);

#[tokio::test]
async fn who_is_vouched_for_gets_the_policies_of_the_claims() {
    let corp = Corp::new();
    let vouched = corp.verify(&corp.token("one", claims())).await.unwrap();
    assert_eq!(
        (vouched.issuer.as_str(), vouched.subject.as_str()),
        ("corp", "ada")
    );
    let policies: Vec<&str> = vouched.policies.iter().map(String::as_str).collect();
    assert_eq!(policies, ["readers", "writers", "admins"]);
    let mut split = claims();
    split.insert("groups".into(), json!(["takt-readers\n", "takt-a\ntakt-b"]));
    let vouched = corp.verify(&corp.token("one", split)).await.unwrap();
    assert_eq!(vouched.policies, ["admins"], "a value has one line");
}

#[tokio::test]
async fn whatever_is_wrong_with_a_token_it_is_not_taken() {
    let corp = Corp::new();
    let with = |claim: &str, value: Value| {
        let mut claims = claims();
        claims.insert(claim.to_owned(), value);
        corp.token("one", claims)
    };
    let without = |claim: &str| {
        let mut claims = claims();
        claims.remove(claim);
        corp.token("one", claims)
    };
    let now = NOW.as_secs();
    let good = corp.token("one", claims());
    let (head, rest) = good.split_once('.').unwrap();
    let (body, signature) = rest.split_once('.').unwrap();
    let other = with("sub", json!("eve"));
    let stolen = other.split('.').nth(1).unwrap();
    let none = Header {
        kid: Some("one".into()),
        ..Header::default()
    };
    let public = EncodingKey::from_secret(b"public").unwrap();
    let shared = jsonwebtoken::encode(&none, &claims(), &public).unwrap();
    let mut nameless = Header::new(Jose::ES256);
    nameless.kid = None;
    let nameless = jsonwebtoken::encode(&nameless, &claims(), &corp.key).unwrap();
    let mut critical = Header::new(Jose::ES256);
    (critical.kid, critical.crit) = (Some("one".into()), Some(vec!["b64".into()]));
    let critical = jsonwebtoken::encode(&critical, &claims(), &corp.key).unwrap();
    for (token, refused) in [
        (critical, JwtError::Malformed),
        (
            format!("{head}.{stolen}.{signature}"),
            JwtError::SignatureWrong,
        ),
        (format!("{head}.{body}."), JwtError::SignatureWrong),
        // {"alg":"none","kid":"one"}
        (
            format!("eyJhbGciOiJub25lIiwia2lkIjoib25lIn0.{body}."),
            JwtError::Malformed,
        ),
        (shared, JwtError::AlgorithmWrong),
        (nameless, JwtError::KeyUnknown),
        (corp.token("two", claims()), JwtError::KeyUnknown),
        (
            with("iss", json!("https://evil.example")),
            JwtError::IssuerUnknown,
        ),
        (without("iss"), JwtError::IssuerUnknown),
        (with("aud", json!("others")), JwtError::AudienceWrong),
        (without("aud"), JwtError::AudienceWrong),
        (with("exp", json!(now - 60)), JwtError::Expired),
        (with("exp", json!(1_699_999_000.5)), JwtError::Expired),
        (with("exp", json!(-0.5)), JwtError::Malformed),
        (without("exp"), JwtError::Malformed),
        (with("exp", json!("soon")), JwtError::Malformed),
        (with("nbf", json!(now + 61)), JwtError::NotYet),
        (with("iat", json!(now + 61)), JwtError::NotYet),
        (with("iat", json!(now - 3661)), JwtError::TooOld),
        (without("iat"), JwtError::Malformed),
        (with("hd", json!("evil.example")), JwtError::ClaimWrong),
        (without("hd"), JwtError::ClaimWrong),
        (without("sub"), JwtError::ClaimWrong),
        ("a.b.c".to_owned(), JwtError::Malformed),
    ] {
        assert_eq!(corp.verify(&token).await.unwrap_err(), refused, "{token}");
    }
    for token in [
        with("exp", json!(now - 59)),
        with("nbf", json!(now + 60)),
        with("iat", json!(now - 3660)),
    ] {
        assert!(corp.verify(&token).await.is_ok(), "a minute of leeway");
    }
    let mut several = claims();
    several.insert("aud".into(), json!(["takt", "others"]));
    several.insert("azp".into(), json!("grafana"));
    assert!(corp.verify(&corp.token("one", several)).await.is_ok());
}

#[tokio::test]
async fn times_may_have_a_fraction() {
    let (corp, mut claims) = (Corp::new(), claims());
    claims.insert("iat".into(), json!(1_699_999_999.25));
    claims.insert("nbf".into(), json!(1_699_999_999.25));
    claims.insert("exp".into(), json!(1_700_000_600.68));
    let vouched = corp.verify(&corp.token("one", claims)).await.unwrap();
    assert_eq!(vouched.until.as_secs(), 1_700_000_600 + LEEWAY_SECONDS);
}

#[tokio::test]
async fn keys_are_fetched_seldom_and_outlive_their_issuer_for_a_day() {
    let corp = Corp::new();
    let fetched = || corp.issuer.asked.load(Ordering::Relaxed);
    let good = corp.token("one", fresh_for(Duration::from_secs(2 * 86_400)));
    for _ in 0..3 {
        corp.verify(&good).await.unwrap();
    }
    assert_eq!(fetched(), 1);
    for _ in 0..3 {
        let error = corp.verify(&corp.token("two", claims())).await.unwrap_err();
        assert_eq!(error, JwtError::KeyUnknown);
    }
    assert_eq!(fetched(), 1, "unknown names do not make us ask at once");
    corp.clock.advance(Duration::from_secs(30));
    corp.verify(&corp.token("two", claims())).await.unwrap_err();
    assert_eq!(fetched(), 2, "but then they do");
    corp.issuer.away.store(true, Ordering::Relaxed);
    corp.clock.advance(Duration::from_secs(3600));
    corp.find("one").await.unwrap();
    assert_eq!(fetched(), 3, "stale keys hold while nobody answers");
    corp.clock.advance(Duration::from_secs(24 * 3600));
    assert_eq!(
        corp.find("one").await.unwrap_err(),
        JwtError::KeysUnavailable
    );
}

#[tokio::test]
async fn a_key_that_may_be_newer_than_the_cached_keys_is_unavailable_and_not_unknown() {
    let corp = Corp::new();
    corp.find("one").await.unwrap();
    corp.publish(&[corp.public_key("two")]);
    let token = corp.token("two", claims());
    corp.clock.advance(Duration::from_secs(1));
    let too_soon_to_fetch = corp.verify(&token).await;
    assert_eq!(too_soon_to_fetch, Err(JwtError::KeysUnavailable));

    corp.issuer.away.store(true, Ordering::Relaxed);
    corp.clock.advance(keys::MIN_FETCH_INTERVAL);
    assert_eq!(corp.verify(&token).await, Err(JwtError::KeysUnavailable));
    let mut old = claims();
    old.insert("iat".into(), json!(NOW.as_secs() - 120));
    let older_than_the_keys = corp.verify(&corp.token("two", old)).await;
    assert_eq!(older_than_the_keys, Err(JwtError::KeyUnknown));

    corp.issuer.away.store(false, Ordering::Relaxed);
    corp.clock.advance(keys::MIN_FETCH_INTERVAL);
    corp.verify(&token).await.unwrap();
    assert_eq!(corp.find("one").await, Err(JwtError::KeyUnknown));
}

#[tokio::test]
async fn a_token_expires_by_the_issuers_time_if_the_local_clock_is_behind() {
    // `NOW` is 22:13:20 on that day, and the token is valid for five minutes.
    for (date, expected) in [
        ("Tue, 14 Nov 2023 20:00:00 GMT", Ok(())),
        ("Tue, 14 Nov 2023 22:30:00 GMT", Err(JwtError::Expired)),
    ] {
        let mut corp = Corp::new();
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        corp.spec.jwks_url = format!("http://{}/keys", listener.local_addr().unwrap());
        let client = Arc::new(HttpIssuerClient::new().unwrap());
        corp.keys = KeyCache::new(client, Arc::new(corp.clock.clone()));
        let body = corp.issuer.body.lock().clone();
        let respond = move || std::future::ready(([("date", date)], body.clone()));
        let routes = axum::Router::new().route("/keys", axum::routing::get(respond));
        let token = corp.token("one", claims());
        tokio::select! {
            verified = corp.verify(&token) => assert_eq!(verified.map(drop), expected, "{date}"),
            ended = axum::serve(listener, routes).into_future() => panic!("{ended:?}"),
        }
    }
}

/// An issuer whose every request times out.
#[derive(Debug)]
struct TimesOut(ManualClock);

#[async_trait::async_trait]
impl IssuerClient for TimesOut {
    async fn fetch(&self, _: &str) -> Result<(Vec<u8>, Option<Duration>), FetchError> {
        tokio::task::yield_now().await;
        self.0.advance(keys::MIN_FETCH_INTERVAL);
        Err(FetchError::Status(504))
    }
}

#[tokio::test]
async fn concurrent_callers_share_one_timeout() {
    let clock = ManualClock::new(NOW);
    let keys = KeyCache::new(Arc::new(TimesOut(clock.clone())), Arc::new(clock));
    let callers = (0..3).map(|_| keys.find_keys("https://accounts.example/keys", "one", NOW));
    for found in futures::future::join_all(callers).await {
        assert_eq!(found.unwrap_err(), JwtError::KeysUnavailable);
    }
    let now = keys.issuer_time("https://accounts.example/keys");
    assert_eq!(now, NOW.plus(keys::MIN_FETCH_INTERVAL));
}

#[tokio::test]
async fn a_known_key_does_not_wait_for_an_issuer_that_is_silent() {
    let corp = Corp::new();
    corp.find("one").await.unwrap();
    corp.issuer.silent.store(true, Ordering::Relaxed);
    for rest in [Duration::from_secs(30), Duration::from_secs(3600)] {
        corp.clock.advance(rest);
        tokio::select! {
            biased;
            _ = corp.find("forged") => panic!("the issuer said nothing"),
            known = corp.find("one") => assert!(known.is_ok()),
        }
    }
}

#[tokio::test]
async fn nobody_waits_for_keys_that_are_fetched_ahead() {
    let corp = Corp::new();
    let fetched = || corp.issuer.asked.load(Ordering::Relaxed);
    let urls = ["https://accounts.example/keys".to_owned()];
    corp.keys.prefetch(&urls).await;
    corp.find("one").await.unwrap();
    corp.clock.advance(Duration::from_secs(3560));
    corp.keys.prefetch(&urls).await;
    assert_eq!(fetched(), 1, "they are fresh for a while");
    corp.clock.advance(Duration::from_secs(15));
    corp.keys.prefetch(&urls).await;
    assert_eq!(fetched(), 2);
    corp.issuer.silent.store(true, Ordering::Relaxed);
    corp.clock.advance(Duration::from_secs(60));
    corp.find("one").await.unwrap();
    assert_eq!(fetched(), 2, "they were renewed in time");
}

#[tokio::test]
async fn an_issuer_that_is_switched_off_vouches_for_nobody() {
    let mut corp = Corp::new();
    corp.spec = spec(true);
    let error = corp.verify(&corp.token("one", claims())).await.unwrap_err();
    assert_eq!(error, JwtError::IssuerUnknown);
}

#[test]
fn a_public_key_is_told_how_long_it_may_be_kept() {
    let keys = [
        ("max-age=60", Some(60)),
        ("public, max-age=5", Some(5)),
        ("no-cache", Some(0)),
        ("max-age=60, no-store", Some(0)),
        ("public", None),
    ];
    for (control, seconds) in keys {
        assert_eq!(
            keys::parse_max_age(control),
            seconds.map(Duration::from_secs)
        );
    }
}

/// A fake OIDC issuer with one signing key, and the key cache and clock for verifying its tokens.
struct Corp {
    key: EncodingKey,
    issuer: Arc<Issues>,
    spec: OidcIssuerSpec,
    keys: KeyCache,
    clock: ManualClock,
}

#[derive(Debug)]
struct Issues {
    body: Mutex<Vec<u8>>,
    asked: AtomicUsize,
    away: AtomicBool,
    silent: AtomicBool,
}

#[async_trait::async_trait]
impl IssuerClient for Issues {
    async fn fetch(&self, url: &str) -> Result<(Vec<u8>, Option<Duration>), FetchError> {
        assert_eq!(url, "https://accounts.example/keys");
        self.asked.fetch_add(1, Ordering::Relaxed);
        if self.silent.load(Ordering::Relaxed) {
            std::future::pending::<()>().await;
        }
        if self.away.load(Ordering::Relaxed) {
            return Err(FetchError::Status(503));
        }
        Ok((self.body.lock().clone(), None))
    }
}

impl Corp {
    fn new() -> Self {
        let pair = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let key = EncodingKey::from_ec_pem(pair.serialize_pem().as_bytes()).unwrap();
        let mut public = Jwk::from_encoding_key(&key, Jose::ES256).unwrap();
        public.common.key_id = Some("one".into());
        let set = JwkSet { keys: vec![public] };
        let issuer = Arc::new(Issues {
            body: Mutex::new(serde_json::to_vec(&set).unwrap()),
            asked: AtomicUsize::new(0),
            away: AtomicBool::new(false),
            silent: AtomicBool::new(false),
        });
        let clock = ManualClock::new(NOW);
        Self {
            key,
            spec: spec(false),
            keys: KeyCache::new(
                Arc::clone(&issuer) as Arc<dyn IssuerClient>,
                Arc::new(clock.clone()),
            ),
            issuer,
            clock,
        }
    }

    fn token(&self, kid: &str, claims: Claims) -> String {
        let mut header = Header::new(Jose::ES256);
        header.kid = Some(kid.to_owned());
        jsonwebtoken::encode(&header, &claims, &self.key).unwrap()
    }

    async fn verify(&self, token: &str) -> Result<VerifiedToken, JwtError> {
        let issuer = |_: &str| {
            Some(OidcIssuer {
                name: "corp".to_owned(),
                spec: Some(self.spec.clone()),
                ..OidcIssuer::default()
            })
        };
        verify(issuer, &self.keys, token).await
    }

    async fn find(&self, kid: &str) -> Result<(), JwtError> {
        let url = "https://accounts.example/keys";
        self.keys.find_keys(url, kid, NOW).await.map(drop)
    }

    /// Replaces the issuer's key set.
    fn publish(&self, keys: &[Value]) {
        *self.issuer.body.lock() = json!({ "keys": keys }).to_string().into_bytes();
    }

    /// Returns the issuer's public key under the ID `kid`.
    fn public_key(&self, kid: &str) -> Value {
        let mut public = Jwk::from_encoding_key(&self.key, Jose::ES256).unwrap();
        public.common.key_id = Some(kid.into());
        serde_json::to_value(public).unwrap()
    }
}

fn spec(inactive: bool) -> OidcIssuerSpec {
    let mapping = |claim: &str, pattern: &str, policy: &str| ClaimMapping {
        claim: claim.into(),
        pattern: pattern.into(),
        policy: policy.into(),
    };
    OidcIssuerSpec {
        issuer: "https://accounts.example".into(),
        audiences: vec!["takt".into()],
        jwks_url: "https://accounts.example/keys".into(),
        algorithms: vec!["ES256".into()],
        required: [("hd".into(), "example".into())].into(),
        mappings: vec![
            mapping("groups", "takt-(.*)", ""),
            mapping("realm.role", "boss", "admins"),
        ],
        max_age_seconds: 3600,
        inactive,
        ..OidcIssuerSpec::default()
    }
}

fn claims() -> Claims {
    fresh_for(Duration::from_secs(300))
}

fn fresh_for(duration: Duration) -> Claims {
    let now = NOW.as_secs();
    let claims = json!({
        "iss": "https://accounts.example",
        "sub": "ada",
        "aud": "takt",
        "iat": now,
        "exp": now + duration.as_secs(),
        "hd": "example",
        "groups": ["takt-readers", "takt-writers", "takt-readers", "others", 7],
        "realm": { "role": "boss" },
    });
    claims.as_object().unwrap().clone()
}
