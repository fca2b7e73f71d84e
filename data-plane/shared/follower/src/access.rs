//! Tokens, access policies and OIDC issuers, indexed for the access checks that the data plane makes on every request.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use bytes::Bytes;
use foldhash::fast::RandomState;
use imbl::GenericHashMap;
use imbl::shared_ptr::DefaultSharedPtr;
use prost::Message as _;
use takt_kit::token_use::UsedToken;
use takt_model::{TenantId, UnixNano};
use takt_policy::access_filter::{Redaction, RedactionLevel, VisibilityRule};
use takt_policy::enforced_attribute::EnforcedAttribute;
use takt_policy::network::IpNetwork;
use takt_policy::scope::Scope;
use takt_policy::secret::TokenHash;
use takt_policy::selector::Selector;
use takt_policy::token::{TokenError, TokenValidity};
use takt_wire::takt::admin::v1 as admin;
use takt_wire::takt::admin::v1::row::Row;
use takt_wire::takt::admin::v1::{OidcIssuer, RedactionMode, Resource, StampAction};
use takt_wire::takt::control::v1::{NodeRow, node_row};

use crate::Map;
use crate::rows::{ResourceRows, RowKey};

/// The tokens (by hash), access policies and OIDC issuers that this process has received from the control plane. It is
/// cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct AccessIndex {
    tokens: LookupMap<TokenHash, Arc<Token>>,
    policies: LookupMap<String, Arc<AccessPolicy>>,
    issuers: Map<String, Arc<OidcIssuer>>,
}

/// An unordered hash map whose clones share their structure. It is used for the lookups that each request makes.
type LookupMap<K, V> = GenericHashMap<K, V, RandomState, DefaultSharedPtr>;

#[derive(Debug, Clone)]
struct Token {
    name: String,
    policy: String,
    is_revoked: bool,
    created_at: UnixNano,
    expires_at: Option<UnixNano>,
    last_used_at: Option<UnixNano>,
}

/// The permissions of a caller: its scopes, the tenants that it may access, and the networks that it may connect from.
#[derive(Debug, Clone, Default)]
pub struct AccessPolicy {
    pub name: String,
    pub scopes: BTreeSet<Scope>,
    /// The resource attributes to set or require on spans that are sent under this policy. `None` if this version of
    /// Takt cannot interpret one of the attributes.
    pub stamps: Option<Vec<EnforcedAttribute>>,
    pub redaction: Redaction,
    realms: Vec<Realm>,
    networks: Vec<IpNetwork>,
    is_inactive: bool,
    expires_at: Option<UnixNano>,
}

#[derive(Debug, Clone)]
struct Realm {
    /// The tenant to which this part of the policy applies. `None` is a wildcard for the tenants that the policy does
    /// not name.
    tenant: Option<TenantId>,
    /// The filter that selects the visible spans. `None` if this version of Takt cannot parse the filter. The caller
    /// then sees none of the tenant's spans, and the policy does not fall back to another realm.
    rule: Option<VisibilityRule>,
}

impl AccessIndex {
    /// Returns the access policy of the token with this hash.
    ///
    /// # Errors
    /// Fails if the token is unknown, revoked or expired, or if its policy is missing, inactive or expired.
    pub fn policy_for_token(
        &self,
        hash: &TokenHash,
        now: UnixNano,
    ) -> Result<&AccessPolicy, TokenError> {
        let token = self.tokens.get(hash).ok_or(TokenError::Unknown)?;
        self.active_policy(&token.policy, token.is_revoked, token.expires_at, now)
    }

    /// Returns the name of the token with this hash, even if the token is no longer valid.
    #[must_use]
    pub fn token_name(&self, hash: &TokenHash) -> Option<&str> {
        self.tokens.get(hash).map(|token| token.name.as_str())
    }

    /// Returns the details that are needed to record a use of the token with this hash.
    #[must_use]
    pub fn used_token(&self, hash: &TokenHash) -> Option<UsedToken> {
        self.tokens.get(hash).map(|token| UsedToken {
            hash: hash.0,
            created_at: token.created_at,
            last_used_at: token.last_used_at,
        })
    }

    /// Returns the tenant of the token with this hash, if the token's policy names a single tenant. This also works for
    /// a token that is no longer valid.
    #[must_use]
    pub fn tenant_of_token(&self, hash: &TokenHash) -> Option<&TenantId> {
        let token = self.tokens.get(hash)?;
        self.policies.get(&token.policy)?.sole_tenant()
    }

    /// Returns the policy with this name, such as one that an OIDC identity maps to, if it is active and not expired.
    #[must_use]
    pub fn policy(&self, name: &str, now: UnixNano) -> Option<&AccessPolicy> {
        self.active_policy(name, false, None, now).ok()
    }

    fn active_policy(
        &self,
        policy: &str,
        revoked: bool,
        expires_at: Option<UnixNano>,
        now: UnixNano,
    ) -> Result<&AccessPolicy, TokenError> {
        let policy = self.policies.get(policy).ok_or(TokenError::Unknown)?;
        let validity = TokenValidity {
            revoked,
            expires_at,
            policy_inactive: policy.is_inactive,
            policy_expires_at: policy.expires_at,
        };
        validity.check(now)?;
        Ok(policy)
    }

    /// Returns the OIDC issuer that an administrator registered in Takt under `name`.
    #[must_use]
    pub fn issuer(&self, name: &str) -> Option<&OidcIssuer> {
        self.issuers.get(name).map(|issuer| &**issuer)
    }

    /// Returns the JWKS URLs of the active issuers.
    #[must_use]
    pub fn jwks_urls(&self) -> Vec<String> {
        let specs = self
            .issuers
            .values()
            .filter_map(|issuer| issuer.spec.as_ref());
        let active = specs.filter(|spec| !spec.inactive);
        active.map(|spec| spec.jwks_url.clone()).collect()
    }

    /// Returns the name and the identifier (the `iss` claim) of each active issuer, sorted by name.
    #[must_use]
    pub fn issuer_urls_by_name(&self) -> Vec<(String, String)> {
        let active = self.issuers.iter().filter_map(|(name, issuer)| {
            let spec = issuer.spec.as_ref().filter(|spec| !spec.inactive)?;
            Some((name.clone(), spec.issuer.clone()))
        });
        active.collect()
    }

    /// Returns the active issuer whose identifier (the `iss` claim) is `iss`.
    #[must_use]
    pub fn issuer_by_iss(&self, iss: &str) -> Option<&OidcIssuer> {
        let is_it = |issuer: &&Arc<OidcIssuer>| {
            let spec = issuer.spec.as_ref();
            spec.is_some_and(|spec| spec.issuer == iss && !spec.inactive)
        };
        self.issuers.values().find(is_it).map(|issuer| &**issuer)
    }

    /// Updates the index after the resource `key` has changed. `row` is the new encoded resource, or `None` if the
    /// resource was deleted. `rows` must still contain the previous version.
    ///
    /// # Errors
    /// Fails if the new row cannot be decoded. The previous version is removed even so, because it
    /// may grant more.
    pub fn apply_row(
        &mut self,
        rows: &ResourceRows,
        key: &RowKey,
        row: Option<&Bytes>,
    ) -> Result<(), prost::DecodeError> {
        match Resource::try_from(key.resource) {
            Ok(Resource::Token) => {
                // A previous row that cannot be decoded was never indexed.
                let before = rows.0.get(key).and_then(|it| decode_token(it).ok()?);
                if let Some((hash, _)) = before {
                    self.tokens.remove(&hash);
                }
                if let Some((hash, token)) = row.map(decode_token).transpose()?.flatten() {
                    self.tokens.insert(hash, Arc::new(token));
                }
            }
            Ok(Resource::AccessPolicy) => {
                self.policies.remove(&key.name);
                if let Some(Row::AccessPolicy(proto)) = row.map(decode_row).transpose()?.flatten() {
                    let policy = AccessPolicy {
                        name: key.name.clone(),
                        ..AccessPolicy::from(proto.spec.unwrap_or_default())
                    };
                    self.policies.insert(key.name.clone(), Arc::new(policy));
                }
            }
            Ok(Resource::OidcIssuer) => {
                self.issuers.remove(&key.name);
                if let Some(Row::OidcIssuer(issuer)) = row.map(decode_row).transpose()?.flatten() {
                    self.issuers.insert(key.name.clone(), Arc::new(issuer));
                }
            }
            _ => {}
        }
        Ok(())
    }
}

fn decode_token(row: &Bytes) -> Result<Option<(TokenHash, Token)>, prost::DecodeError> {
    let Some(node_row::Row::Token(proto)) = NodeRow::decode(row.clone())?.row else {
        return Ok(None);
    };
    let token = proto.token.unwrap_or_default();
    let hash = <[u8; 32]>::try_from(proto.hash.as_ref())
        .ok()
        .map(TokenHash);
    let token = Token {
        name: token.name,
        policy: token.policy,
        is_revoked: token.revoked_at.is_some(),
        created_at: UnixNano(token.created_at),
        expires_at: token.expires_at.map(UnixNano),
        last_used_at: token.last_used_at.map(UnixNano),
    };
    Ok(hash.map(|hash| (hash, token)))
}

/// Decodes a resource from the control plane into its admin API message. Returns `None` for a token, because the
/// control plane sends tokens to nodes as a different message.
pub(crate) fn decode_row(row: &Bytes) -> Result<Option<Row>, prost::DecodeError> {
    Ok(match NodeRow::decode(row.clone())?.row {
        Some(node_row::Row::Shown(shown)) => shown.row,
        Some(node_row::Row::Token(_)) | None => None,
    })
}

/// Converts a policy from the admin API. Fails closed: a scope, network or tenant name that this version cannot parse
/// grants nothing, and an unknown redaction mode hides the whole trace.
impl From<admin::AccessPolicySpec> for AccessPolicy {
    fn from(spec: admin::AccessPolicySpec) -> Self {
        let networks = spec.networks.iter().map(|text| IpNetwork::parse(text));
        let networks: Option<Vec<IpNetwork>> = networks.collect();
        let realm = |realm: &admin::Realm| {
            let tenant = match realm.tenant.as_str() {
                "*" => None,
                text => Some(TenantId::new(text).ok()?),
            };
            let all = |texts: &[String]| texts.iter().map(|text| Selector::parse(text)).collect();
            let (allow, deny): (Result<_, _>, Result<_, _>) = (all(&realm.allow), all(&realm.deny));
            let rule = allow.ok().zip(deny.ok());
            let rule = rule.map(|(allow, deny)| VisibilityRule { allow, deny });
            Some(Realm { tenant, rule })
        };
        let mut realms: Vec<Realm> = spec.realms.iter().filter_map(realm).collect();
        if realms.len() < spec.realms.len() {
            // The unreadable realm may restrict tenants that the wildcard covers, so close the
            // wildcard.
            realms.retain(|realm| realm.tenant.is_some());
            realms.push(Realm {
                tenant: None,
                rule: None,
            });
        }
        Self {
            name: String::new(),
            scopes: spec
                .scopes
                .iter()
                .filter_map(|text| Scope::parse(text))
                .collect(),
            stamps: spec
                .stamps
                .into_iter()
                .map(convert_required_attribute)
                .collect(),
            redaction: convert_redaction(spec.redaction.as_ref()),
            realms,
            is_inactive: spec.inactive || networks.is_none(),
            networks: networks.unwrap_or_default(),
            expires_at: spec.expires_at.map(UnixNano),
        }
    }
}

fn convert_required_attribute(proto: admin::Stamp) -> Option<EnforcedAttribute> {
    let overwrites = match StampAction::try_from(proto.otherwise).ok()? {
        StampAction::Unspecified | StampAction::Reject => false,
        StampAction::Overwrite => true,
    };
    let is_whole = !proto.key.is_empty() && !proto.values.is_empty();
    is_whole.then_some(EnforcedAttribute {
        key: proto.key,
        values: proto.values,
        overwrites,
    })
}

fn convert_redaction(proto: Option<&admin::Redaction>) -> Redaction {
    let Some(proto) = proto else {
        return Redaction::default();
    };
    let Ok(mode) = RedactionMode::try_from(proto.mode) else {
        // A mode from a newer version may be stricter than any that this version has.
        return Redaction {
            mode: RedactionLevel::Hide,
            reveal: BTreeSet::new(),
        };
    };
    Redaction {
        mode: match mode {
            RedactionMode::Unspecified | RedactionMode::Attributes => RedactionLevel::Attributes,
            RedactionMode::Spans => RedactionLevel::Spans,
            RedactionMode::Hide => RedactionLevel::Hide,
        },
        reveal: proto.reveal.iter().cloned().collect(),
    }
}

impl AccessPolicy {
    /// Returns whether a caller at `address` may use this policy. If the policy lists networks, an unknown address is
    /// rejected.
    #[must_use]
    pub fn allows_address(&self, address: Option<IpAddr>) -> bool {
        let mut networks = self.networks.iter();
        self.networks.is_empty()
            || address.is_some_and(|address| networks.any(|network| network.contains(address)))
    }

    /// Returns the filter for the tenant's visible spans, or `None` if the policy gives no access to the tenant.
    #[must_use]
    pub fn visibility_rule(&self, tenant: &TenantId) -> Option<&VisibilityRule> {
        let realms = || self.matching_realms(tenant);
        let own = realms().find(|realm| realm.tenant.is_some());
        own.or_else(|| realms().next())?.rule.as_ref()
    }

    /// Returns whether the policy lets a caller see all spans of the tenants that it covers.
    #[must_use]
    pub fn is_unrestricted(&self) -> bool {
        let is_open = |realm: &Realm| {
            realm
                .rule
                .as_ref()
                .is_some_and(VisibilityRule::is_unrestricted)
        };
        self.realms.iter().all(is_open)
    }

    /// Returns the policy's tenant, if the policy has a single realm (an entry for a tenant) and that realm is not a
    /// wildcard.
    #[must_use]
    pub fn sole_tenant(&self) -> Option<&TenantId> {
        match &self.realms[..] {
            [only] => only.tenant.as_ref(),
            _ => None,
        }
    }

    fn matching_realms(&self, tenant: &TenantId) -> impl Iterator<Item = &Realm> {
        let is_of = move |realm: &&Realm| realm.tenant.as_ref().is_none_or(|one| one == tenant);
        self.realms.iter().filter(is_of)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_redaction_mode_is_the_strictest() {
        let policy = AccessPolicy::from(admin::AccessPolicySpec {
            redaction: Some(admin::Redaction {
                mode: 99,
                reveal: vec!["resource.service.name".to_owned()],
            }),
            ..admin::AccessPolicySpec::default()
        });
        assert_eq!(policy.redaction.mode, RedactionLevel::Hide);
        assert!(policy.redaction.reveal.is_empty());
    }

    #[test]
    fn a_realm_with_an_unreadable_tenant_closes_the_wildcard() {
        let realms = ["*", "shop", "teams/../*"].map(|tenant| admin::Realm {
            tenant: tenant.to_owned(),
            allow: Vec::new(),
            deny: Vec::new(),
        });
        let policy = AccessPolicy::from(admin::AccessPolicySpec {
            realms: realms.to_vec(),
            ..admin::AccessPolicySpec::default()
        });
        let covers = |tenant: &str| {
            let tenant = TenantId::new(tenant).unwrap();
            policy.visibility_rule(&tenant).is_some()
        };
        assert!(covers("shop"));
        assert!(!covers("other"));
        assert!(!policy.is_unrestricted());
    }
}
