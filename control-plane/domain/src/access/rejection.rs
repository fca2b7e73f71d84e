//! Errors of commands for access policies, tokens and issuers.

use super::{MAX_TOKEN_AGE_SECONDS, Name, Scope};
use crate::RejectionKind::{Conflict, Invalid, NotFound};
use crate::details::rejections;

rejections! {
    pub enum AccessError;

    #[error("invalid name `{0}`: use 3 to 64 characters from a-z, 0-9, - and _, starting with a letter or digit")]
    NameInvalid(String) => Invalid.into_field_details("name", "NAME_INVALID"),
    #[error("access policy `{0}` is unknown")]
    PolicyUnknown(Name) => NotFound.into_field_details("name", "ACCESS_POLICY_UNKNOWN"),
    #[error("access policy `{0}` already exists")]
    PolicyExists(Name) => Conflict.into_field_details("name", "ACCESS_POLICY_EXISTS"),
    #[error("the maximum number of access policies is reached; delete unused policies")]
    PoliciesFull => Conflict.into_details("ACCESS_POLICIES_FULL"),
    #[error("token `{0}` is unknown")]
    TokenUnknown(Name) => NotFound.into_field_details("name", "TOKEN_UNKNOWN"),
    #[error("token `{0}` already exists; delete it first or choose another name")]
    TokenExists(Name) => Conflict.into_field_details("name", "TOKEN_EXISTS"),
    #[error("another token has the same secret; generate a new secret")]
    TokenHashTaken => Conflict.into_details("TOKEN_SECRET_TAKEN"),
    #[error(
        "the maximum number of tokens is reached, for this access policy or in total; delete unused tokens"
    )]
    TokensFull => Conflict.into_details("TOKENS_FULL"),
    #[error("issuer `{0}` is unknown")]
    IssuerUnknown(Name) => NotFound.into_field_details("name", "ISSUER_UNKNOWN"),
    #[error("issuer `{0}` already exists")]
    IssuerExists(Name) => Conflict.into_field_details("name", "ISSUER_EXISTS"),
    #[error("issuer `{0}` already has the same `iss` value; update that issuer instead")]
    IssuerTwice(Name) => Conflict.into_field_details("spec.issuer", "ISSUER_TWICE"),
    #[error("the maximum number of issuers is reached; delete unused issuers")]
    IssuersFull => Conflict.into_details("ISSUERS_FULL"),
    #[error("scope `{0}` is unknown; run `takt ctl access-policy list-scopes` to see the valid scopes")]
    ScopeUnknown(String) => Invalid.into_field_details("spec.scopes", "ACCESS_SCOPE_UNKNOWN"),
    #[error("an access policy needs at least one scope, such as `traces:read`")]
    ScopesMissing => Invalid.into_field_details("spec.scopes", "ACCESS_SCOPES_MISSING"),
    #[error("scope `{0}` applies to the whole installation, so the policy needs a realm for all tenants (`*`)")]
    ScopeNeedsEveryTenant(Scope) => Invalid.into_field_details("spec.scopes", "ACCESS_SCOPE_NEEDS_EVERY_TENANT"),
    #[error("an access policy needs at least one realm: a tenant, or `*` for all tenants")]
    RealmsMissing => Invalid.into_field_details("spec.realms", "REALMS_MISSING"),
    #[error("tenant `{0}` appears in two realms; merge their selectors into one realm")]
    RealmTwice(String) => Invalid.into_field_details("spec.realms", "REALM_TWICE"),
    #[error("invalid network `{0}`: use CIDR notation with no host bits set, such as `10.0.0.0/8`")]
    NetworkInvalid(String) => Invalid.into_field_details("spec.networks", "NETWORK_INVALID"),
    #[error("{0}")]
    SelectorInvalid(String) => Invalid.into_field_details("spec.realms.allow", "SELECTOR_INVALID"),
    #[error("invalid stamp `{0}`: a stamp is a required resource attribute, and each stamp needs a unique key and a value")]
    StampInvalid(String) => Invalid.into_field_details("spec.stamps", "STAMP_INVALID"),
    #[error("stamps (the attributes that an access policy requires on written spans) are always resource attributes, so omit the prefix: write `{0}`, not `resource.{0}`")]
    StampPlaced(String) => Invalid.into_field_details("spec.stamps", "STAMP_PLACED"),
    #[error("`{0}` must be in the future")]
    ExpiryPast(&'static str) as Self::ExpiryPast(field) => Invalid.into_field_details(field, "EXPIRY_PAST"),
    #[error("`{0}` must be an https URL without a user name or password (http is allowed only for localhost)")]
    UrlInvalid(&'static str) as Self::UrlInvalid(field) => Invalid.into_field_details(field, "URL_INVALID"),
    #[error("an issuer needs at least one audience (the `aud` value that its tokens must have)")]
    AudienceMissing => Invalid.into_field_details("spec.audiences", "AUDIENCE_MISSING"),
    #[error("an issuer needs at least one allowed signature algorithm, such as RS256")]
    AlgorithmsMissing => Invalid.into_field_details("spec.algorithms", "ALGORITHMS_MISSING"),
    #[error(
        "algorithm `{0}` is not supported; use a public-key algorithm: RS256, PS256, ES256, EdDSA or a longer variant"
    )]
    AlgorithmRefused(String) => Invalid.into_field_details("spec.algorithms", "ALGORITHM_REFUSED"),
    #[error("a maximum token age of {0} seconds is too long; the limit is {max} seconds", max = MAX_TOKEN_AGE_SECONDS)]
    MaxAgeTooLong(u32) => Invalid.into_field_details("spec.max_age_seconds", "MAX_AGE_TOO_LONG"),
    #[error("{0}")]
    MappingInvalid(String) => Invalid.into_field_details("spec.mappings", "MAPPING_INVALID"),
    #[error("`{field}` is too large: {found} exceeds the limit of {max}")]
    TooMuch {
        field: &'static str,
        found: usize,
        max: usize,
    } as Self::TooMuch { field, .. } => Invalid.into_field_details(field, "ACCESS_TOO_MUCH"),
}
