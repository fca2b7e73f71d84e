//! Combines the rules of a scope, such as a tenant, with those that it inherits (ADR 157).
//!
//! The control plane and the view keep rules in different forms, so the functions are generic.

use crate::{attribute_rules, rules};

/// Whether `name` is one of the two overrides in which release 0.3.0 stores rules.
#[must_use]
pub fn is_rule_field(name: &str) -> bool {
    name == rules::RULES_FIELD || name == attribute_rules::RULES_FIELD
}

/// Returns the rule groups that apply in a scope. One of its `own` groups hides the inherited group
/// of the same name.
#[must_use]
pub fn combine_groups<T>(
    mut inherited: Vec<T>,
    own: Vec<T>,
    replaces_groups: bool,
    name: impl Fn(&T) -> String,
) -> Vec<T> {
    if replaces_groups {
        return own;
    }
    let hidden: Vec<String> = own.iter().map(&name).collect();
    inherited.retain(|group| !hidden.contains(&name(group)));
    inherited.extend(own);
    inherited
}

/// Returns the attribute rules that apply in a scope. Only an exemption removes an inherited rule.
#[must_use]
pub fn combine_attribute_rules<T>(
    mut inherited: Vec<T>,
    own: Vec<T>,
    is_exempt: impl Fn(&T) -> bool,
) -> Vec<T> {
    inherited.retain(|rule| !is_exempt(rule));
    inherited.extend(own);
    inherited
}
