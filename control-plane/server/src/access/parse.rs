//! Parses the specs of access policies and issuers from API messages into domain types.

use takt_control_wire::takt::admin::v1 as wire;
use takt_domain::access::{
    AccessError, Algorithm, AttributeMismatchAction, ClaimMappingRule, EnforcedAttribute,
    IpNetwork, IssuerSpec, PolicySpec, Realm, RealmTenants, Redaction, Scope, Selector,
    SpanRedactionMode,
};
use takt_model::UnixNano;
use tonic::Status;

use crate::errors::{command_rejection_status, invalid_argument};
use crate::request::{parse_optional, parse_tenant};

pub(super) fn parse_policy_spec(
    spec: Option<wire::AccessPolicySpec>,
) -> Result<PolicySpec, Status> {
    let spec = spec.ok_or_else(missing_spec_error)?;
    let realms = spec.realms.into_iter().map(parse_realm);
    Ok(PolicySpec {
        display_name: spec.display_name,
        scopes: parse_all(&spec.scopes, parse_scope)?,
        realms: realms.collect::<Result<_, _>>()?,
        networks: parse_all(&spec.networks, parse_network)?,
        expires_at: spec.expires_at.map(UnixNano),
        inactive: spec.inactive,
        labels: spec.labels,
        redaction: parse_redaction(spec.redaction)?,
        stamps: spec
            .stamps
            .into_iter()
            .map(parse_enforced_attribute)
            .collect::<Result<_, _>>()?,
    })
}

pub(super) fn parse_issuer_spec(spec: Option<wire::OidcIssuerSpec>) -> Result<IssuerSpec, Status> {
    let spec = spec.ok_or_else(missing_spec_error)?;
    let mut mappings = Vec::with_capacity(spec.mappings.len());
    for mapping in spec.mappings {
        let policy = parse_optional(&mapping.policy, super::parse_name)?;
        mappings.push(ClaimMappingRule {
            claim: mapping.claim,
            pattern: mapping.pattern,
            policy,
        });
    }
    Ok(IssuerSpec {
        display_name: spec.display_name,
        issuer: spec.issuer,
        audiences: spec.audiences.into_iter().collect(),
        jwks_url: spec.jwks_url,
        algorithms: parse_all(&spec.algorithms, Algorithm::parse)?,
        required: spec.required,
        mappings,
        max_age_seconds: spec.max_age_seconds,
        inactive: spec.inactive,
    })
}

fn parse_realm(realm: wire::Realm) -> Result<Realm, Status> {
    Ok(Realm {
        tenants: match realm.tenant.as_str() {
            "*" => RealmTenants::All,
            text => RealmTenants::One(parse_tenant(text)?),
        },
        allow: parse_all(&realm.allow, parse_selector)?,
        deny: parse_all(&realm.deny, parse_selector)?,
    })
}

fn parse_scope(text: &str) -> Result<Scope, AccessError> {
    let unknown = || AccessError::ScopeUnknown(text.chars().take(64).collect());
    Scope::parse(text).ok_or_else(unknown)
}

fn parse_network(text: &str) -> Result<IpNetwork, AccessError> {
    let invalid = || AccessError::NetworkInvalid(text.chars().take(64).collect());
    IpNetwork::parse(text).ok_or_else(invalid)
}

fn parse_selector(text: &str) -> Result<Selector, AccessError> {
    Selector::parse(text).map_err(AccessError::SelectorInvalid)
}

fn parse_redaction(redaction: Option<wire::Redaction>) -> Result<Redaction, Status> {
    let redaction = redaction.unwrap_or_default();
    let mode = match wire::RedactionMode::try_from(redaction.mode) {
        Ok(wire::RedactionMode::Unspecified | wire::RedactionMode::Attributes) => {
            SpanRedactionMode::Attributes
        }
        Ok(wire::RedactionMode::Spans) => SpanRedactionMode::Spans,
        Ok(wire::RedactionMode::Hide) => SpanRedactionMode::Hide,
        Err(_) => return Err(unknown_value_error("spec.redaction.mode")),
    };
    Ok(Redaction {
        mode,
        reveal: redaction.reveal.into_iter().collect(),
    })
}

fn parse_enforced_attribute(stamp: wire::Stamp) -> Result<EnforcedAttribute, Status> {
    let on_mismatch = match wire::StampAction::try_from(stamp.otherwise) {
        Ok(wire::StampAction::Unspecified | wire::StampAction::Reject) => {
            AttributeMismatchAction::Reject
        }
        Ok(wire::StampAction::Overwrite) => AttributeMismatchAction::Overwrite,
        Err(_) => return Err(unknown_value_error("spec.stamps.otherwise")),
    };
    Ok(EnforcedAttribute {
        key: stamp.key,
        values: stamp.values,
        on_mismatch,
    })
}

fn parse_all<T, C: FromIterator<T>>(
    texts: &[String],
    read: impl Fn(&str) -> Result<T, AccessError>,
) -> Result<C, Status> {
    let values = texts
        .iter()
        .map(|text| read(text).map_err(access_rejection_status));
    values.collect()
}

fn access_rejection_status(rejection: AccessError) -> Status {
    command_rejection_status(&rejection.into())
}

fn missing_spec_error() -> Status {
    invalid_argument("SPEC_MISSING", "the field `spec` is required")
}

/// Returns the error for an unknown enum value, which a client newer than this server may send.
fn unknown_value_error(field: &str) -> Status {
    invalid_argument(
        "VALUE_UNKNOWN",
        format!("`{field}` has a value that this version does not support"),
    )
}
