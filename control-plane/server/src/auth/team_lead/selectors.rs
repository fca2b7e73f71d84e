//! Finds out whether an attribute rule could change which spans an access policy shows.

use takt_domain::access::{AccessState, RealmTenants};
use takt_model::TenantId;
use takt_model::attribute_rules::{AttributeAction, AttributeRule, matches_key};
use takt_policy::selector::{Comparison, FieldScope, Matcher, Selector, Value};

/// Text with fewer digits than this is no card number.
const MIN_CARD_DIGITS: usize = 12;

/// Returns a key that a selector for `tenant` tests, and through which `rule` could reveal a span.
pub(super) fn find_affected_key<'a>(
    access: &'a AccessState,
    tenant: &TenantId,
    rule: &AttributeRule,
) -> Option<&'a str> {
    let policies = access.policies().values();
    let mut realms = policies
        .flat_map(|policy| &policy.spec.realms)
        .filter(|realm| match &realm.tenants {
            RealmTenants::All => true,
            RealmTenants::One(id) => id == tenant,
        });
    realms.find_map(|realm| {
        find_in_selectors(&realm.allow, Comparison::Equal, rule)
            .or_else(|| find_in_selectors(&realm.deny, Comparison::NotEqual, rule))
    })
}

/// `hiding` is the comparison with which these selectors hide a span whose value has been masked.
fn find_in_selectors<'a>(
    selectors: &'a [Selector],
    hiding: Comparison,
    rule: &AttributeRule,
) -> Option<&'a str> {
    // A lead cannot choose what a ready-made rule matches, or what it writes.
    let is_ready_made = rule.detect.is_some() && rule.action == AttributeAction::Mask;
    let is_safe = |matcher: &Matcher| {
        is_ready_made && (matcher.comparison == hiding || ignores_personal_data(matcher))
    };

    selectors
        .iter()
        .flat_map(Selector::matchers)
        .filter(|matcher| !is_safe(matcher))
        .filter_map(|matcher| Some((matcher.scope, key_in_rules(matcher)?)))
        .find_map(|(scope, key)| applies_to(rule, scope, key).then_some(key))
}

/// Whether masking an e-mail address, a token or a card number cannot make `matcher` reveal a span.
fn ignores_personal_data(matcher: &Matcher) -> bool {
    // A masked number becomes a string, and a value of another type hides its span.
    let Value::Text(text) = &matcher.value else {
        return true;
    };
    let is_plain = |it: char| it.is_ascii_lowercase() || it.is_ascii_digit() || "-_./".contains(it);
    matches!(matcher.comparison, Comparison::Equal | Comparison::NotEqual)
        && text.chars().all(is_plain)
        && text.chars().filter(char::is_ascii_digit).count() < MIN_CARD_DIGITS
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
    // A rule without keys also applies to keys, so it could shorten another key to this one.
    let shortens_keys = rule.keys.is_empty() && rule.action == AttributeAction::Truncate;
    if shortens_keys && scope != FieldScope::Intrinsic {
        return true;
    }

    // Wildcards select only attributes.
    let matches = |pattern: &String| match scope {
        FieldScope::Intrinsic => pattern == key,
        _ => matches_key(pattern.as_bytes(), key.as_bytes()),
    };
    let is_selected = rule.keys.is_empty() || rule.keys.iter().any(matches);
    is_selected && !rule.except_keys.iter().any(matches)
}
