//! Stored form of an access policy's specification.

use takt_control_wire::takt::control::log::v1 as stored;
use takt_control_wire::takt::control::log::v1::access_matcher::Value as StoredValue;
use takt_domain::access::{
    AttributeMismatchAction, Comparison, EnforcedAttribute, FieldScope, FiniteFloat, IpNetwork,
    Matcher, PolicySpec, Realm, RealmTenants, Redaction, Scope, Selector, SpanRedactionMode, Value,
};

use crate::codec::DecodeError;
use crate::codec::mapping::{Stored, field, illegal, message, names, required};

impl Stored<stored::AccessPolicySpec> for PolicySpec {
    fn to_stored(&self) -> stored::AccessPolicySpec {
        stored::AccessPolicySpec {
            display_name: self.display_name.to_stored(),
            scopes: self.scopes.to_stored(),
            newer_scopes: Vec::new(),
            realms: self.realms.to_stored(),
            networks: self.networks.to_stored(),
            expires_at: self.expires_at.to_stored(),
            inactive: self.inactive,
            labels: self.labels.to_stored(),
            stamps: self.stamps.to_stored(),
            redaction_mode: self.redaction.mode.to_stored(),
            redaction_reveal: self.redaction.reveal.to_stored(),
        }
    }

    fn from_stored(spec: stored::AccessPolicySpec) -> Result<Self, DecodeError> {
        Ok(Self {
            display_name: spec.display_name,
            scopes: field("scopes", [spec.scopes, spec.newer_scopes].concat())?,
            realms: field("realms", spec.realms)?,
            networks: field("networks", spec.networks)?,
            expires_at: field("expires_at", spec.expires_at)?,
            inactive: spec.inactive,
            labels: field("labels", spec.labels)?,
            stamps: field("stamps", spec.stamps)?,
            redaction: Redaction {
                mode: field("redaction_mode", spec.redaction_mode)?,
                reveal: field("redaction_reveal", spec.redaction_reveal)?,
            },
        })
    }
}
required!(PolicySpec = AccessPolicySpec);

message! { EnforcedAttribute = AccessStamp { key, values; on_mismatch = otherwise } }
message! { Realm = AccessRealm { allow, deny; tenants = tenant } }
message! { Matcher = AccessMatcher { key, or_missing, comparison, value; scope = place } }

names! { SpanRedactionMode = AccessRedactionMode { Attributes, Spans, Hide } }
names! { AttributeMismatchAction = AccessOtherwise { Overwrite, Reject } }
names! { FieldScope = AccessPlace { Resource, Span, Instrumentation, Event, Link, Intrinsic } }
names! {
    Comparison = AccessComparison {
        Equal, NotEqual, Matches, MatchesNot, Greater, GreaterOrEqual, Less, LessOrEqual
    }
}

/// Stored by name. An unknown name is assumed to come from a newer version.
impl Stored<String> for Scope {
    fn to_stored(&self) -> String {
        self.name().to_owned()
    }

    fn from_stored(name: String) -> Result<Self, DecodeError> {
        Self::parse(&name).ok_or(DecodeError::UnknownKind)
    }
}

impl Stored<String> for IpNetwork {
    fn to_stored(&self) -> String {
        self.to_string()
    }

    fn from_stored(text: String) -> Result<Self, DecodeError> {
        Self::parse(&text)
            .ok_or_else(|| illegal(format!("`{text}` is not a network in CIDR notation")))
    }
}

impl Stored<Option<String>> for RealmTenants {
    fn to_stored(&self) -> Option<String> {
        match self {
            Self::All => None,
            Self::One(tenant) => Some(tenant.to_string()),
        }
    }

    fn from_stored(tenant: Option<String>) -> Result<Self, DecodeError> {
        match tenant.as_deref() {
            None | Some("*") => Ok(Self::All),
            Some(tenant) => Stored::from_stored(tenant.to_owned()).map(Self::One),
        }
    }
}

impl Stored<stored::AccessSelector> for Selector {
    fn to_stored(&self) -> stored::AccessSelector {
        let matchers = self.matchers().iter().map(Stored::to_stored);
        stored::AccessSelector {
            matchers: matchers.collect(),
        }
    }

    fn from_stored(selector: stored::AccessSelector) -> Result<Self, DecodeError> {
        field("matchers", selector.matchers).map(Self::new_unchecked)
    }
}

impl Stored<Option<StoredValue>> for Value {
    fn to_stored(&self) -> Option<StoredValue> {
        Some(match self {
            Self::Text(text) => StoredValue::Text(text.clone()),
            Self::Int(number) => StoredValue::Int(*number),
            Self::Double(number) => StoredValue::DoubleBits(number.get().to_bits()),
            Self::Bool(yes) => StoredValue::Bool(*yes),
        })
    }

    fn from_stored(value: Option<StoredValue>) -> Result<Self, DecodeError> {
        Ok(match value.ok_or(DecodeError::Missing(""))? {
            StoredValue::Text(text) => Self::Text(text),
            StoredValue::Int(number) => Self::Int(number),
            StoredValue::DoubleBits(bits) => {
                let number = FiniteFloat::new(f64::from_bits(bits));
                Self::Double(number.ok_or_else(|| illegal("not a finite number"))?)
            }
            StoredValue::Bool(yes) => Self::Bool(yes),
        })
    }
}
