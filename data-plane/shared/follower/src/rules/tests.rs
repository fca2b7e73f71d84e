use takt_model::{TenantId, attribute_rules, rules};
use takt_wire::takt::admin::v1 as admin;
use takt_wire::takt::control::v1::RowChange;

use super::*;
use crate::state::ViewState;
use crate::state::tests::{held, overrides, row, tenant, update};
use crate::{RowKey, UnknownTenantPolicy};

fn named(kind: Resource, tenant: &str, name: &str, content: Option<Row>) -> RowChange {
    RowChange {
        subject: Some(RowKey::new(kind, tenant, name).into()),
        row: content.map(row),
        all: false,
    }
}

fn mask_json(name: &str) -> String {
    format!(r#"{{"name":"{name}","action":"mask","keys":["{name}"]}}"#)
}

fn group_json(name: &str) -> String {
    format!(r#"{{"name":"{name}","rules":[]}}"#)
}

fn attribute_rule(tenant: &str, name: &str, definition: String) -> RowChange {
    let rule = admin::AttributeRule {
        definition,
        ..admin::AttributeRule::default()
    };
    named(
        Resource::AttributeRule,
        tenant,
        name,
        Some(Row::AttributeRule(rule)),
    )
}

fn mask(tenant: &str, name: &str) -> RowChange {
    attribute_rule(tenant, name, mask_json(name))
}

fn group(kind: Resource, tenant: &str, name: &str) -> RowChange {
    let group = admin::RuleGroup {
        definition: group_json(name),
        ..admin::RuleGroup::default()
    };
    named(kind, tenant, name, Some(Row::RuleGroup(group)))
}

fn inheritance(tenant: &str, scope: &str, replaces_groups: bool, exempt: &[&str]) -> RowChange {
    let content = Row::RuleInheritance(RuleInheritance {
        replaces_groups,
        exemptions: exempt.iter().map(|name| (*name).to_owned()).collect(),
        ..RuleInheritance::default()
    });
    named(Resource::RuleInheritance, tenant, scope, Some(content))
}

fn apply(state: &mut ViewState, changes: Vec<RowChange>) {
    let revision = state.view.revision.0 + 1;
    state.apply(update(revision, changes)).unwrap();
}

fn limits<'a>(state: &'a ViewState, tenant: &str) -> &'a Limits {
    state.view.limits(&TenantId::new(tenant).unwrap())
}

fn masking(state: &ViewState, tenant: &str) -> Vec<String> {
    let rules = limits(state, tenant).attribute_rules.to_vec();
    rules.into_iter().map(|rule| rule.name).collect()
}

fn groups(state: &ViewState, tenant: &str) -> Vec<String> {
    let groups = limits(state, tenant).rules.iter();
    groups.map(|group| group.name.clone()).collect()
}

fn with_configured_rules() -> ViewState {
    let base = Limits {
        attribute_rules: format!("[{}]", mask_json("file")).parse().unwrap(),
        rules: format!("[{}]", group_json("file")).parse().unwrap(),
        ..Limits::default()
    };
    let mut state = ViewState::new(base, UnknownTenantPolicy::Accept);
    apply(&mut state, vec![tenant("shop", admin::TenantState::Active)]);
    state
}

#[test]
fn default_masking_applies_beside_a_tenants_own_unless_it_is_exempt() {
    let mut state = with_configured_rules();
    apply(&mut state, vec![mask("shop", "own")]);
    apply(&mut state, vec![mask("", "default")]);
    assert_eq!(masking(&state, "shop"), ["file", "default", "own"]);
    assert_eq!(masking(&state, "unknown"), ["file", "default"]);

    apply(&mut state, vec![inheritance("shop", "", false, &["file"])]);
    apply(
        &mut state,
        vec![named(Resource::AttributeRule, "shop", "own", None)],
    );
    assert_eq!(masking(&state, "shop"), ["default"]);
}

#[test]
fn groups_add_to_the_inherited_ones_unless_they_replace_them() {
    let mut state = with_configured_rules();
    let changes = vec![
        group(Resource::RuleGroup, "", "default"),
        group(Resource::RuleGroup, "shop", "file"),
        group(Resource::UserRuleGroup, "shop", "itself"),
    ];
    apply(&mut state, changes);
    assert_eq!(groups(&state, "shop"), ["default", "file", "itself"]);

    apply(&mut state, vec![inheritance("shop", "", true, &[])]);
    assert_eq!(groups(&state, "shop"), ["file", "itself"]);
    apply(
        &mut state,
        vec![inheritance("shop", USER_CONFIGURABLE, true, &[])],
    );
    assert_eq!(groups(&state, "shop"), ["itself"]);
}

#[test]
fn the_rules_among_the_overrides_apply_until_they_are_moved() {
    let mut state = with_configured_rules();
    let lists = [mask_json("old"), group_json("old")].map(|json| format!("[{json}]"));
    let values = [
        (attribute_rules::RULES_FIELD, lists[0].as_str()),
        (rules::RULES_FIELD, lists[1].as_str()),
    ];
    apply(&mut state, vec![overrides("shop", &values)]);
    assert_eq!(masking(&state, "shop"), ["old"]);
    assert_eq!(groups(&state, "shop"), ["old"]);

    let moved = vec![
        group(Resource::RuleGroup, "shop", "old"),
        mask("shop", "old"),
        inheritance("shop", "", true, &[]),
    ];
    apply(&mut state, moved);
    assert_eq!(masking(&state, "shop"), ["file", "old"]);
    assert_eq!(groups(&state, "shop"), ["old"]);

    apply(
        &mut state,
        vec![named(Resource::AttributeRule, "shop", "old", None)],
    );
    assert_eq!(masking(&state, "shop"), ["file"]);
}

#[test]
fn a_rule_that_cannot_be_applied_rejects_the_spans_of_its_scope() {
    let newer = r#"{"name":"a","action":"encrypt","keys":["a"]}"#;
    let bad_pattern = r#"{"name":"a","action":"mask","pattern":"("}"#;
    for definition in [newer, bad_pattern] {
        for (scope, affects_others) in [("shop", false), ("", true)] {
            let mut state = held();
            let changes = vec![
                tenant("shop", admin::TenantState::Active),
                mask("shop", "own"),
                attribute_rule(scope, "a", definition.to_owned()),
            ];
            apply(&mut state, changes);

            let rejects = |tenant: &str| limits(&state, tenant).attribute_rules.is_unsupported();
            assert_eq!((rejects("shop"), rejects("other")), (true, affects_others));
        }
    }
}
