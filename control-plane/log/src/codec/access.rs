//! Stored form of access policies, tokens and issuers.

mod policy;

use takt_control_wire::takt::control::log::v1 as stored;
use takt_domain::access::{
    AccessState, Algorithm, ClaimMappingRule, Event, Issuer, IssuerSpec, Name, Policy, Revocation,
    Token, TokenSpec,
};

use super::DecodeError;
use super::mapping::{Row, Stored, field, message, required, row, variants};

variants! { Event = AccessEvent { event: access_event::Event } {
    PolicyCreated = AccessPolicyCreated { name, spec }
    PolicyUpdated = AccessPolicyUpdated { name, spec }
    PolicyDeleted = AccessPolicyDeleted { name }
    TokenCreated = TokenCreated { name, spec }
    TokenRevoked = TokenRevoked { name, reason }
    TokenDeleted = TokenDeleted { name }
    TokensUsed = TokensUsed { day, names }
    IssuerCreated = OidcIssuerCreated { name, spec }
    IssuerUpdated = OidcIssuerUpdated { name, spec }
    IssuerDeleted = OidcIssuerDeleted { name }
} }

row! { Policy, name: Name = AccessPolicyState { spec, created_at, version } }
row! { Token, name: Name = TokenState { spec, created_at, revoked, version; last_used = last_used_day } }
row! { Issuer, name: Name = OidcIssuerState { spec, created_at, version } }

message! { Revocation = TokenRevocation { at, reason } }
message! { TokenSpec = TokenSpec { id, display_name, policy, hash, prefix, expires_at } }
message! {
    IssuerSpec = OidcIssuerSpec {
        display_name, issuer, audiences, jwks_url, algorithms, required, mappings, max_age_seconds, inactive
    }
}
message! { ClaimMappingRule = OidcMapping { claim, pattern, policy } }

impl Stored<stored::Access> for AccessState {
    fn to_stored(&self) -> stored::Access {
        stored::Access {
            policies: self.policies().to_stored(),
            tokens: self.tokens().to_stored(),
            issuers: self.issuers().to_stored(),
            version: self.version().to_stored(),
        }
    }

    fn from_stored(access: stored::Access) -> Result<Self, DecodeError> {
        Ok(Self::restore(
            field("policies", access.policies)?,
            field("tokens", access.tokens)?,
            field("issuers", access.issuers)?,
            field("version", access.version)?,
        ))
    }
}

/// Stored by name. An unknown name is assumed to come from a newer version.
impl Stored<String> for Algorithm {
    fn to_stored(&self) -> String {
        self.name().to_owned()
    }

    fn from_stored(name: String) -> Result<Self, DecodeError> {
        Self::parse(&name).map_err(|_| DecodeError::UnknownKind)
    }
}
