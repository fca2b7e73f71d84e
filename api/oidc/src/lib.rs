//! Verifies OpenID Connect tokens, and implements sign-in to the console.
//!
//! The gateway and the control plane's server both call [`verify`], so they accept the same tokens; start there.
//! A token must have a `kid`, and use a public-key algorithm that is configured for its issuer. Time claims are checked
//! against [`KeyCache::issuer_time`] with a minute of leeway. [`SignInFlow`] implements the authorization code flow.

mod key_set;
mod keys;
mod sign_in;

use std::time::Duration;

use jsonwebtoken::jwk::KeyAlgorithm;
use jsonwebtoken::{Algorithm as Jose, Validation};
use serde_json::{Map, Value};
use takt_kit::{ApiError, ErrorCode};
use takt_model::UnixNano;
use takt_policy::selector;
use takt_wire::takt::admin::v1::{OidcIssuer, OidcIssuerSpec};

use key_set::PublicKey;
pub use keys::{
    DatedDocument, FetchError, HttpIssuerClient, IssuerClient, KeyCache, NullIssuerClient,
};
pub use sign_in::{
    AuthorizationCode, CodeExchangeError, OAuthClientConfig, ProviderMetadata, SignInFlow,
};

/// Reason code of [`JwtError::KeysUnavailable`].
pub const KEYS_UNAVAILABLE: &str = "JWT_KEYS_UNAVAILABLE";
const LEEWAY_SECONDS: u64 = 60;
/// Default and upper limit for an issuer's maximum token age. The age counts from the `iat` claim, regardless of `exp`.
/// `LEEWAY_SECONDS` is added to the limit.
const MAX_TOKEN_AGE_SECONDS: u64 = 86_400;

type Claims = Map<String, Value>;

/// The identity in a verified token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VerifiedToken {
    /// The name under which the token's issuer is configured in Takt.
    pub issuer: String,
    /// The version of the issuer's configuration with which the token was verified.
    pub version: u64,
    pub subject: String,
    /// Names of the access policies that the token's claims map to. A policy with such a name does not have to exist.
    pub policies: Vec<String>,
    /// The ID of the signing key, for [`KeyCache::has_key`].
    pub kid: String,
    /// When Takt stops accepting the token: at its `exp` claim or its maximum age, whichever is earlier, plus a minute
    /// for clock differences.
    pub until: UnixNano,
}

/// The reason why a JWT was rejected. It is for the operator; a client is not told why its token is invalid.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JwtError {
    Malformed,
    IssuerUnknown,
    AlgorithmWrong,
    KeyUnknown,
    /// The issuer's signing keys are unavailable, so the token may be valid. Respond with [`keys_unavailable_error`].
    KeysUnavailable,
    SignatureWrong,
    AudienceWrong,
    Expired,
    NotYet,
    TooOld,
    ClaimWrong,
}

impl JwtError {
    /// Returns the stable reason code, for metrics and the list of rejected requests.
    #[must_use]
    pub fn reason(self) -> &'static str {
        match self {
            Self::Malformed => "JWT_MALFORMED",
            Self::IssuerUnknown => "JWT_ISSUER_UNKNOWN",
            Self::AlgorithmWrong => "JWT_ALGORITHM_WRONG",
            Self::KeyUnknown => "JWT_KEY_UNKNOWN",
            Self::KeysUnavailable => KEYS_UNAVAILABLE,
            Self::SignatureWrong => "JWT_SIGNATURE_WRONG",
            Self::AudienceWrong => "JWT_AUDIENCE_WRONG",
            Self::Expired => "JWT_EXPIRED",
            Self::NotYet => "JWT_NOT_YET",
            Self::TooOld => "JWT_TOO_OLD",
            Self::ClaimWrong => "JWT_CLAIM_WRONG",
        }
    }
}

/// Returns the API error for a token that Takt cannot verify because the issuer's keys are unavailable. The error is
/// retryable instead of a 401, because exporters drop their spans on status 401.
#[must_use]
pub fn keys_unavailable_error() -> ApiError {
    let text = "cannot verify the token because the current signing keys of its OIDC issuer are unavailable; retry later";
    ApiError::new(ErrorCode::Unavailable, KEYS_UNAVAILABLE, text)
        .with_retry_after(keys::MIN_FETCH_INTERVAL)
}

/// Verifies a JWT and returns its identity. `find` looks up a trusted issuer by the token's `iss` claim.
///
/// # Errors
/// Fails if the token is invalid, or if its issuer's keys are unavailable.
pub async fn verify(
    find: impl FnOnce(&str) -> Option<OidcIssuer>,
    keys: &KeyCache,
    token: &str,
) -> Result<VerifiedToken, JwtError> {
    let header = jsonwebtoken::decode_header(token).map_err(|_| JwtError::Malformed)?;
    // `crit` lists extensions that the verifier must understand (RFC 7515, 4.1.11), and Takt supports none.
    if header.crit.is_some() {
        return Err(JwtError::Malformed);
    }
    let kid = header.kid.as_deref().ok_or(JwtError::KeyUnknown)?;
    // These claims are unverified. They are used only to select the issuer and its keys.
    let claims: Claims =
        jsonwebtoken::dangerous::insecure_decode_claims(token).map_err(|_| JwtError::Malformed)?;
    let claimed_issuer = issuer_url(&claims).ok_or(JwtError::IssuerUnknown)?;
    let issuer = find(claimed_issuer).ok_or(JwtError::IssuerUnknown)?;
    let spec = issuer
        .spec
        .filter(|spec| spec.issuer == claimed_issuer && !spec.inactive);
    let spec = spec.ok_or(JwtError::IssuerUnknown)?;
    let algorithm = check_algorithm(&spec, header.alg)?;
    let issued = claims.get("iat").and_then(parse_timestamp_claim);
    let issued = UnixNano::from_secs(issued.unwrap_or_default());
    let (claims, kid) = match keys.find_keys(&spec.jwks_url, kid, issued).await {
        Ok(candidates) => verify_signature(token, &candidates, algorithm)?,
        Err(missing) => {
            let candidates = keys.keys_without_kid(&spec.jwks_url);
            verify_signature(token, &candidates, algorithm).map_err(|_| missing)?
        }
    };
    let until = check_claims(&spec, &claims, keys.issuer_time(&spec.jwks_url))?;
    let subject = claims.get("sub").and_then(Value::as_str);
    Ok(VerifiedToken {
        issuer: issuer.name,
        version: issuer.version,
        subject: subject.ok_or(JwtError::ClaimWrong)?.to_owned(),
        policies: access_policies_for_claims(&spec, &claims),
        kid,
        until,
    })
}

/// Returns the `iss` and `sub` claims of a token without verifying the token. The claims may be forged, so use them
/// only to record rejected requests.
#[must_use]
pub fn unverified_identity(token: &str) -> Option<(String, String)> {
    let claims: Claims = jsonwebtoken::dangerous::insecure_decode_claims(token).ok()?;
    let text = |claim: &str| Some(claims.get(claim)?.as_str()?.to_owned());
    Some((text("iss")?, text("sub").unwrap_or_default()))
}

/// The supported algorithms. All are asymmetric, because with a shared key (HS256) a verifier could also sign.
const ALGORITHMS: [Jose; 9] = [
    Jose::RS256,
    Jose::RS384,
    Jose::RS512,
    Jose::PS256,
    Jose::PS384,
    Jose::PS512,
    Jose::ES256,
    Jose::ES384,
    Jose::EdDSA,
];

fn check_algorithm(spec: &OidcIssuerSpec, algorithm: Jose) -> Result<Jose, JwtError> {
    let name = format!("{algorithm:?}");
    if ALGORITHMS.contains(&algorithm) && spec.algorithms.contains(&name) {
        return Ok(algorithm);
    }
    Err(JwtError::AlgorithmWrong)
}

/// Returns the token's claims and the ID of the key, if one of `keys` has signed it.
fn verify_signature(
    token: &str,
    keys: &[PublicKey],
    algorithm: Jose,
) -> Result<(Claims, String), JwtError> {
    let used = KeyAlgorithm::from(algorithm);
    let fits = |key: &PublicKey| key.algorithm.is_none_or(|only| only == used);
    if !keys.iter().any(fits) {
        return Err(JwtError::AlgorithmWrong);
    }
    let mut validation = Validation::new(algorithm);
    // `check_claims` validates times and audiences instead, with Takt's clock and the issuer's configuration.
    validation.required_spec_claims.clear();
    validation.validate_exp = false;
    validation.validate_aud = false;
    let decode =
        |key: &PublicKey| jsonwebtoken::decode::<Claims>(token, &key.decoding, &validation);
    let mut fitting = keys.iter().filter(|key| fits(key));
    let verified = fitting.find_map(|key| Some((decode(key).ok()?.claims, key.id.clone())));
    verified.ok_or(JwtError::SignatureWrong)
}

/// Reads a time claim in whole seconds. RFC 7519 allows a fraction.
fn parse_timestamp_claim(claim: &Value) -> Option<u64> {
    let truncated = || Some(Duration::try_from_secs_f64(claim.as_f64()?).ok()?.as_secs());
    claim.as_u64().or_else(truncated)
}

/// Validates the issuer, times, audience and required claims of a token, and returns when it expires.
fn check_claims(
    spec: &OidcIssuerSpec,
    claims: &Claims,
    now: UnixNano,
) -> Result<UnixNano, JwtError> {
    let now = now.as_secs();
    let seconds = |claim: &str| {
        claims
            .get(claim)
            .map(|value| parse_timestamp_claim(value).ok_or(JwtError::Malformed))
            .transpose()
    };
    if issuer_url(claims) != Some(spec.issuer.as_str()) {
        return Err(JwtError::IssuerUnknown);
    }
    let ends = seconds("exp")?.ok_or(JwtError::Malformed)?;
    if ends.saturating_add(LEEWAY_SECONDS) <= now {
        return Err(JwtError::Expired);
    }
    let begins = seconds("nbf")?.unwrap_or_default();
    // RFC 7519 makes `iat` optional, but the age limit below cannot be enforced without it.
    let issued = seconds("iat")?.ok_or(JwtError::Malformed)?;
    if begins.max(issued) > now.saturating_add(LEEWAY_SECONDS) {
        return Err(JwtError::NotYet);
    }
    let longest = match spec.max_age_seconds {
        0 => MAX_TOKEN_AGE_SECONDS,
        seconds => u64::from(seconds).min(MAX_TOKEN_AGE_SECONDS),
    };
    let oldest = longest.saturating_add(LEEWAY_SECONDS);
    if issued.saturating_add(oldest) < now {
        return Err(JwtError::TooOld);
    }
    if !has_accepted_audience(spec, claims) {
        return Err(JwtError::AudienceWrong);
    }
    for (claim, expected) in &spec.required {
        let fits = match find_claim(claims, claim) {
            Some(Value::String(text)) => text == expected,
            Some(Value::Bool(yes)) => yes.to_string() == *expected,
            Some(Value::Number(number)) => number.to_string() == *expected,
            Some(Value::Null | Value::Array(_) | Value::Object(_)) | None => false,
        };
        if !fits {
            return Err(JwtError::ClaimWrong);
        }
    }
    let ends = ends.min(issued.saturating_add(longest));
    Ok(UnixNano::from_secs(
        ends.saturating_add(LEEWAY_SECONDS)
            .min(u64::MAX / 1_000_000_000),
    ))
}

/// Returns the `iss` claim as a URL. Adds the scheme to Google's claim, which sometimes lacks it.
fn issuer_url(claims: &Claims) -> Option<&str> {
    match claims.get("iss")?.as_str()? {
        "accounts.google.com" => Some("https://accounts.google.com"),
        url => Some(url),
    }
}

/// Returns whether the token was issued for one of the audiences in `spec`.
fn has_accepted_audience(spec: &OidcIssuerSpec, claims: &Claims) -> bool {
    let text = |claim: &str| claims.get(claim).and_then(Value::as_str);
    let is_ours = |party: &str| spec.audiences.iter().any(|ours| ours == party);
    // Cognito's access tokens name a client instead of an audience.
    if !claims.contains_key("aud") && text("token_use") == Some("access") {
        return text("client_id").is_some_and(is_ours);
    }
    let audiences = claim_strings(claims.get("aud"));
    // An ID token is for the client that requested it. In an access token, `azp` only names the calling client.
    if audiences.len() > 1 && is_id_token(claims) && !text("azp").is_some_and(is_ours) {
        return false;
    }
    audiences.into_iter().any(is_ours)
}

/// Returns whether the claims belong to an ID token. Keycloak's `typ` claim takes precedence over the presence of a
/// `nonce` claim, because some of Keycloak's access tokens have a `nonce` too.
fn is_id_token(claims: &Claims) -> bool {
    match claims.get("typ").and_then(Value::as_str) {
        Some("ID") => true,
        Some("Bearer") => false,
        _ => ["at_hash", "c_hash", "nonce"]
            .into_iter()
            .any(|claim| claims.contains_key(claim)),
    }
}

fn access_policies_for_claims(spec: &OidcIssuerSpec, claims: &Claims) -> Vec<String> {
    let mut policies = Vec::new();
    for mapping in &spec.mappings {
        // A token can list hundreds of groups, so compile the pattern only once.
        let Ok(pattern) = selector::compile_regex(&mapping.pattern) else {
            continue;
        };
        for value in claim_strings(find_claim(claims, &mapping.claim)) {
            // Patterns assume a single line, so reject line breaks and other control characters.
            let is_one_line = !value.contains(char::is_control);
            let Some(groups) = pattern.captures(value).filter(|_| is_one_line) else {
                continue;
            };
            // The policy is the one that the mapping names, or else the pattern's first group.
            let policy = match mapping.policy.as_str() {
                "" => groups.get(1).map(|group| group.as_str()),
                policy => Some(policy),
            };
            if let Some(policy) = policy.map(str::to_owned)
                && !policies.contains(&policy)
            {
                policies.push(policy);
            }
        }
    }
    policies
}

/// Looks up a claim by its exact name, or else as a dotted path into nested objects.
fn find_claim<'a>(claims: &'a Claims, path: &str) -> Option<&'a Value> {
    if let Some(value) = claims.get(path) {
        return Some(value);
    }
    // A name in the path can contain dots too, as in `kubernetes.io.namespace`.
    path.match_indices('.').find_map(|(dot, _)| {
        let object = claims.get(&path[..dot])?.as_object()?;
        find_claim(object, &path[dot + 1..])
    })
}

/// Returns the strings of a claim that is a string or a list.
fn claim_strings(value: Option<&Value>) -> Vec<&str> {
    match value {
        Some(Value::String(text)) => vec![text],
        Some(Value::Array(values)) => values.iter().filter_map(Value::as_str).collect(),
        Some(Value::Null | Value::Bool(_) | Value::Number(_) | Value::Object(_)) | None => {
            Vec::new()
        }
    }
}

#[cfg(test)]
mod tests;
