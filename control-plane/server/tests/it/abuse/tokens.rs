//! Tests of tokens that are no longer valid, and of JWTs that were never valid.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use jsonwebtoken::jwk::{Jwk, JwkSet};
use jsonwebtoken::{Algorithm, EncodingKey, Header};
use serde_json::{Map, Value, json};
use takt_control_wire::methods::AdminMethod;
use takt_control_wire::takt::admin::v1 as wire;
use takt_server::auth::{FetchError, IssuerClient};
use tonic::Code;

use super::node::{Answer, NOW, Node, frame};

const METHOD: AdminMethod = AdminMethod::TenantListTenants;

#[tokio::test(start_paused = true)]
async fn a_token_that_was_replaced_opens_nothing_under_its_old_secret() {
    let node = Node::start().await;
    let make = async || {
        let request = wire::CreateTokenRequest {
            name: "rotated".into(),
            policy: "viewer".into(),
            ..wire::CreateTokenRequest::default()
        };
        node.create_token(request).await.secret
    };
    let delete = wire::DeleteTokenRequest {
        name: "rotated".into(),
        ..wire::DeleteTokenRequest::default()
    };
    let old = make().await;
    assert_eq!(
        node.call(METHOD, &format!("Bearer {old}"), &[]).await.code,
        Code::Ok
    );
    node.used("rotated").await;
    let deleted = node.ask(AdminMethod::TokenDeleteToken, &delete).await;
    assert_eq!(deleted.code, Code::Ok);
    let new = make().await;
    refused(&node, &old, "TOKEN_UNKNOWN").await;
    assert_eq!(
        node.call(METHOD, &format!("Bearer {new}"), &[]).await.code,
        Code::Ok
    );
    node.used("rotated").await;
    node.revoke("rotated").await;
    refused(&node, &new, "TOKEN_REVOKED").await;
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_token_of_an_issuer_is_taken_only_as_it_was_issued() {
    let node = Node::start().await;
    let corp = &node.corp;
    let good = corp.token("one", &claims());
    assert_eq!(
        node.call(METHOD, &format!("Bearer {good}"), &[]).await.code,
        Code::Ok
    );
    let now = NOW.as_secs();
    let with = |claim: &str, value: Value| {
        let mut claims = claims();
        claims.insert(claim.to_owned(), value);
        corp.token("one", &claims)
    };
    let (head, rest) = good.split_once('.').unwrap();
    let (body, signature) = rest.split_once('.').unwrap();
    let eve = with("sub", json!("eve"));
    let stolen = eve.split('.').nth(1).unwrap();
    // {"alg":"none","kid":"one"}
    let none = format!("eyJhbGciOiJub25lIiwia2lkIjoib25lIn0.{body}.");
    let shared = Header {
        kid: Some("one".into()),
        ..Header::default()
    };
    let public = EncodingKey::from_secret(&corp.body).unwrap();
    let shared = jsonwebtoken::encode(&shared, &claims(), &public).unwrap();
    for (token, reason) in [
        (with("exp", json!(now - 60)), "JWT_EXPIRED"),
        (with("nbf", json!(now + 61)), "JWT_NOT_YET"),
        (with("aud", json!("others")), "JWT_AUDIENCE_WRONG"),
        (
            with("iss", json!("https://evil.example")),
            "JWT_ISSUER_UNKNOWN",
        ),
        (none, "JWT_MALFORMED"),
        (shared, "JWT_ALGORITHM_WRONG"),
        (corp.token("two", &claims()), "JWT_KEY_UNKNOWN"),
        (
            format!("{head}.{stolen}.{signature}"),
            "JWT_SIGNATURE_WRONG",
        ),
        (Corp::new().token("one", &claims()), "JWT_SIGNATURE_WRONG"),
    ] {
        refused(&node, &token, reason).await;
    }
    node.clock.advance(Duration::from_secs(400));
    refused(&node, &good, "JWT_EXPIRED").await;
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_call_is_retryable_while_the_keys_of_its_issuer_are_unavailable() {
    let node = Node::start().await;
    let bearer = format!("Bearer {}", node.corp.token("one", &claims()));
    let (code, reason) = (Code::Unavailable, "JWT_KEYS_UNAVAILABLE");
    node.corp.is_down.store(true, Ordering::Relaxed);
    let answer = node.call(METHOD, &bearer, &[]).await;
    assert_eq!((answer.code, answer.reason.as_str()), (code, reason));
    node.recorded(METHOD, code, reason).await;

    node.corp.is_down.store(false, Ordering::Relaxed);
    node.clock.advance(Duration::from_secs(5));
    assert_eq!(node.call(METHOD, &bearer, &[]).await.code, Code::Ok);

    let watch = AdminMethod::StatusWatchStatus;
    let stream = node.open(watch, &bearer, frame(&[]).into(), None).await;
    node.corp.is_down.store(true, Ordering::Relaxed);
    node.clock.advance(Duration::from_secs(25 * 3600));
    let end = tokio::time::timeout(Duration::from_secs(10), Answer::all_of(stream));
    let end = end.await.unwrap();
    assert_eq!((end.code, end.reason.as_str()), (code, reason));
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn a_token_stays_expired_if_the_clock_is_behind_the_control_log() {
    let node = Node::start().await;
    let minute = Duration::from_secs(60);
    let secret = node.token_until("short-lived", Some(minute)).await;
    node.clock.advance(minute);
    // Every change records the time.
    node.token_until("created-later", None).await;
    node.clock.set(NOW);
    let answer = node.call(METHOD, &format!("Bearer {secret}"), &[]).await;
    assert_eq!(answer.code, Code::Unauthenticated);
    node.stop().await;
}

async fn refused(node: &Node, token: &str, reason: &str) {
    for method in [METHOD, AdminMethod::TenantCreateTenant] {
        let authorization = format!("Bearer {token}");
        let answer = node.unchanged(node.call(method, &authorization, &[])).await;
        assert_eq!(answer.code, Code::Unauthenticated, "{reason}: {token}");
        assert_eq!(answer.reason, "UNAUTHENTICATED", "nothing is told");
        node.recorded(method, Code::Unauthenticated, reason).await;
    }
}

/// A fake OIDC issuer with one signing key.
#[derive(Clone)]
pub(crate) struct Corp {
    key: EncodingKey,
    body: Vec<u8>,
    pub(crate) is_down: Arc<AtomicBool>,
}

impl std::fmt::Debug for Corp {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Corp(..)")
    }
}

impl Corp {
    pub(crate) fn new() -> Self {
        let pair = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).unwrap();
        let key = EncodingKey::from_ec_pem(pair.serialize_pem().as_bytes()).unwrap();
        let mut public = Jwk::from_encoding_key(&key, Algorithm::ES256).unwrap();
        public.common.key_id = Some("one".into());
        let set = JwkSet { keys: vec![public] };
        Self {
            key,
            body: serde_json::to_vec(&set).unwrap(),
            is_down: Arc::default(),
        }
    }

    pub(super) fn token(&self, kid: &str, claims: &Map<String, Value>) -> String {
        let mut header = Header::new(Algorithm::ES256);
        header.kid = Some(kid.to_owned());
        jsonwebtoken::encode(&header, claims, &self.key).unwrap()
    }
}

#[tonic::async_trait]
impl IssuerClient for Corp {
    async fn fetch(&self, url: &str) -> Result<(Vec<u8>, Option<Duration>), FetchError> {
        if self.is_down.load(Ordering::Relaxed) {
            return Err(FetchError::Status(503));
        }
        if url != "https://accounts.example/.well-known/openid-configuration" {
            return Ok((self.body.clone(), None));
        }
        let said = json!({
            "issuer": "https://accounts.example",
            "authorization_endpoint": "https://accounts.example/authorize",
            "token_endpoint": "https://accounts.example/token",
        });
        Ok((said.to_string().into_bytes(), None))
    }

    async fn post_form(
        &self,
        url: &str,
        form: &[(&str, &str)],
        basic: Option<(&str, &str)>,
    ) -> Result<Vec<u8>, FetchError> {
        if self.is_down.load(Ordering::Relaxed) {
            return Err(FetchError::Status(503));
        }
        if basic != Some(("takt", "hunter2")) {
            return Err(FetchError::Status(401));
        }
        let wanted = [
            ("grant_type", "authorization_code"),
            ("code", "right"),
            ("code_verifier", "proof"),
            ("redirect_uri", "https://takt.example/console/signed-in"),
        ];
        if url != "https://accounts.example/token" || form != wanted {
            return Err(FetchError::Status(400));
        }
        let traded = json!({ "id_token": self.token("one", &claims()) });
        Ok(traded.to_string().into_bytes())
    }
}

/// Returns valid JWT claims for the user `ada`, who is a viewer.
pub(super) fn claims() -> Map<String, Value> {
    let now = NOW.as_secs();
    let claims = json!({
        "iss": "https://accounts.example",
        "sub": "ada",
        "aud": "takt",
        "iat": now,
        "exp": now + 300,
        "groups": ["takt-viewer"],
    });
    claims.as_object().unwrap().clone()
}
