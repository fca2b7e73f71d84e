//! OIDC issuers: trusted identity providers, and the mapping of their claims to access policies.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use takt_model::{Revision, named};
use takt_policy::selector;

use super::{AccessError, AccessState, Event, Name, Versioned, check_field_size, policies};
use crate::DecideResult;
use crate::precondition::check_version;

pub const MAX_ISSUERS: usize = 64;
const MAX_AUDIENCES: usize = 16;
const MAX_MAPPINGS: usize = 32;
const MAX_REQUIRED: usize = 16;
const MAX_URL_BYTES: usize = 2048;
const MAX_CLAIM_BYTES: usize = 256;
/// Maximum age of an OIDC token. An older token is rejected, regardless of its own expiry time.
pub const MAX_TOKEN_AGE_SECONDS: u32 = 86_400;

/// An issuer's spec, with its creation time and version.
pub type Issuer = Versioned<IssuerSpec>;

/// The settings of an OIDC issuer.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct IssuerSpec {
    pub display_name: String,
    /// Exact value of the `iss` claim in the issuer's tokens.
    pub issuer: String,
    /// Accepted audiences. A token's `aud` claim must contain one of them.
    pub audiences: BTreeSet<String>,
    /// URL of the issuer's public keys.
    pub jwks_url: String,
    /// Accepted signature algorithms.
    pub algorithms: BTreeSet<Algorithm>,
    /// Claims that must have exactly this value.
    pub required: BTreeMap<String, String>,
    /// Mappings from claims to policies. Every mapping that matches applies.
    pub mappings: Vec<ClaimMappingRule>,
    /// How long a token is accepted after it was issued. 0 means [`MAX_TOKEN_AGE_SECONDS`].
    pub max_age_seconds: u32,
    /// Whether the issuer is disabled, so that its tokens are rejected.
    pub inactive: bool,
}

named! {
    /// A public-key signature algorithm, named as in JOSE.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
    pub enum Algorithm {
        Rs256 => "RS256",
        Rs384 => "RS384",
        Rs512 => "RS512",
        Ps256 => "PS256",
        Ps384 => "PS384",
        Ps512 => "PS512",
        Es256 => "ES256",
        Es384 => "ES384",
        EdDsa => "EdDSA",
    }
}

impl Algorithm {
    /// Parses the name of a signature algorithm, such as `RS256`.
    ///
    /// # Errors
    /// Fails if the algorithm is not supported. `none` and the HMAC algorithms are never supported.
    pub fn parse(text: &str) -> Result<Self, AccessError> {
        let found = Self::ALL
            .into_iter()
            .find(|algorithm| algorithm.name() == text);
        found.ok_or_else(|| AccessError::AlgorithmRefused(text.chars().take(64).collect()))
    }
}

/// A rule that grants an access policy based on a claim.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClaimMappingRule {
    /// Name of a claim that holds a string or a list of strings. Dots select fields of nested objects.
    pub claim: String,
    /// Regular expression that must match the whole value.
    pub pattern: String,
    /// The policy to grant. If `None`, the pattern's first capture group is the policy name.
    pub policy: Option<Name>,
}

impl ClaimMappingRule {
    fn check(&self) -> Result<(), AccessError> {
        let claim = self.claim.len();
        check_field_size("spec.mappings.claim", claim, MAX_CLAIM_BYTES)?;
        if claim == 0 {
            return Err(AccessError::MappingInvalid(
                "the claim name is empty".into(),
            ));
        }
        let regex = selector::compile_regex(&self.pattern).map_err(AccessError::MappingInvalid)?;
        if self.policy.is_none() && regex.captures_len() < 2 {
            let reason = format!(
                "pattern `{}` has no capture group for the policy name; add a group or set `policy`",
                self.pattern
            );
            return Err(AccessError::MappingInvalid(reason));
        }
        Ok(())
    }
}

impl IssuerSpec {
    fn check(&self) -> Result<(), AccessError> {
        check_field_size(
            "spec.display_name",
            self.display_name.len(),
            policies::MAX_DISPLAY_NAME_BYTES,
        )?;
        check_field_size("spec.audiences", self.audiences.len(), MAX_AUDIENCES)?;
        check_field_size("spec.mappings", self.mappings.len(), MAX_MAPPINGS)?;
        check_field_size("spec.required", self.required.len(), MAX_REQUIRED)?;
        let texts = self.required.iter().flat_map(|(key, value)| [key, value]);
        for text in texts.chain(&self.audiences) {
            check_field_size("spec.required", text.len(), MAX_CLAIM_BYTES)?;
        }
        if self.audiences.is_empty() || self.audiences.contains("") {
            return Err(AccessError::AudienceMissing);
        }
        if self.algorithms.is_empty() {
            return Err(AccessError::AlgorithmsMissing);
        }
        if self.max_age_seconds > MAX_TOKEN_AGE_SECONDS {
            return Err(AccessError::MaxAgeTooLong(self.max_age_seconds));
        }
        check_url("spec.issuer", &self.issuer)?;
        check_url("spec.jwks_url", &self.jwks_url)?;
        self.mappings.iter().try_for_each(ClaimMappingRule::check)
    }
}

/// Checks that a URL uses HTTPS, or HTTP to localhost. Keys fetched over a network in plain text could be forged.
fn check_url(field: &'static str, text: &str) -> Result<(), AccessError> {
    check_field_size(field, text.len(), MAX_URL_BYTES)?;
    let invalid = || AccessError::UrlInvalid(field);
    let (scheme, rest) = text.split_once("://").ok_or_else(invalid)?;
    let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
    let host = match authority.strip_prefix('[') {
        Some(six) => six.split(']').next().unwrap_or_default(),
        None => authority.split(':').next().unwrap_or_default(),
    };
    let local = ["localhost", "127.0.0.1", "::1"].contains(&host);
    let safe = scheme == "https" || (scheme == "http" && local);
    let legal = text.chars().all(|c| c.is_ascii_graphic()) && !authority.contains('@');
    if safe && legal && !host.is_empty() {
        Ok(())
    } else {
        Err(invalid())
    }
}

pub(super) fn create_issuer(
    access: &AccessState,
    name: &Name,
    spec: &IssuerSpec,
) -> DecideResult<Event> {
    if access.issuers.contains_key(name) {
        return Err(AccessError::IssuerExists(name.clone()).into());
    }
    if access.issuers.len() >= MAX_ISSUERS {
        return Err(AccessError::IssuersFull.into());
    }
    check_unique_issuer_url(access, name, spec)?;
    spec.check()?;
    Ok(vec![Event::IssuerCreated {
        name: name.clone(),
        spec: Arc::new(spec.clone()),
    }])
}

pub(super) fn update_issuer(
    access: &AccessState,
    name: &Name,
    spec: &IssuerSpec,
    if_match: Option<Revision>,
) -> DecideResult<Event> {
    let found = find_issuer(access, name, if_match)?;
    if *found.spec == *spec {
        return Ok(Vec::new());
    }
    check_unique_issuer_url(access, name, spec)?;
    spec.check()?;
    Ok(vec![Event::IssuerUpdated {
        name: name.clone(),
        spec: Arc::new(spec.clone()),
    }])
}

pub(super) fn delete_issuer(
    access: &AccessState,
    name: &Name,
    if_match: Option<Revision>,
) -> DecideResult<Event> {
    find_issuer(access, name, if_match)?;
    Ok(vec![Event::IssuerDeleted { name: name.clone() }])
}

/// Checks that no other issuer has the same value for the `iss` claim. With two such issuers, the order of the issuers
/// would decide which one verifies a token.
fn check_unique_issuer_url(
    access: &AccessState,
    name: &Name,
    spec: &IssuerSpec,
) -> Result<(), AccessError> {
    let other =
        |(other, issuer): &(&Name, &Issuer)| *other != name && issuer.spec.issuer == spec.issuer;
    match access.issuers.iter().find(other) {
        Some((other, _)) => Err(AccessError::IssuerTwice(other.clone())),
        None => Ok(()),
    }
}

fn find_issuer<'a>(
    access: &'a AccessState,
    name: &Name,
    if_match: Option<Revision>,
) -> Result<&'a Issuer, crate::CommandError> {
    let found = access.issuers.get(name);
    let found = found.ok_or_else(|| AccessError::IssuerUnknown(name.clone()))?;
    check_version(if_match, found.version)?;
    Ok(found)
}
