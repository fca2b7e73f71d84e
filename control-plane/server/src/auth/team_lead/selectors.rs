//! Finds out whether an attribute rule could change which spans an access policy shows.

use takt_domain::access::{AccessState, RealmTenants};
use takt_model::TenantId;
use takt_model::attribute_rules::{AttributeAction, AttributeRule, matches_key};
use takt_policy::selector::{FieldScope, Matcher, Selector};

/// Returns a key that `rule` could change, and that a selector for `tenant` tests.
///
/// The ready-made rules never count. They apply to every key, but a lead cannot choose what they
/// match or what they write.
pub(super) fn find_affected_key<'a>(
    access: &'a AccessState,
    tenant: &TenantId,
    rule: &AttributeRule,
) -> Option<&'a str> {
    if rule.detect.is_some() && rule.action == AttributeAction::Mask {
        return None;
    }

    let policies = access.policies().values();
    policies
        .flat_map(|policy| &policy.spec.realms)
        .filter(|realm| match &realm.tenants {
            RealmTenants::All => true,
            RealmTenants::One(id) => id == tenant,
        })
        .flat_map(|realm| realm.allow.iter().chain(&realm.deny))
        .flat_map(Selector::matchers)
        .filter_map(|matcher| Some((matcher.scope, key_in_rules(matcher)?)))
        .find_map(|(scope, key)| applies_to(rule, scope, key).then_some(key))
}

/// Returns the key by which rules select the matcher's value, or `None` if no rule can change it.
fn key_in_rules(matcher: &Matcher) -> Option<&str> {
    match (matcher.scope, matcher.key.as_str()) {
        (FieldScope::Intrinsic, "name") => Some("span:name"),
        (FieldScope::Intrinsic, "statusMessage") => Some("span:statusMessage"),
        (
            FieldScope::Intrinsic,
            "kind" | "status" | "duration" | "link:traceID" | "link:spanID",
        ) => None,
        (_, key) => Some(key),
    }
}

fn applies_to(rule: &AttributeRule, scope: FieldScope, key: &str) -> bool {
    // Wildcards select only attributes.
    let matches = |pattern: &String| match scope {
        FieldScope::Intrinsic => pattern == key,
        _ => matches_key(pattern.as_bytes(), key.as_bytes()),
    };
    let is_selected = rule.keys.is_empty() || rule.keys.iter().any(matches);
    is_selected && !rule.except_keys.iter().any(matches)
}
