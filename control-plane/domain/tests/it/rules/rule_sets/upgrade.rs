//! Tests the upgrade of the rules that release 0.3.0 has stored among the overrides.

use takt_domain::cluster;
use takt_model::{attribute_rules, rules as groups};

use super::*;

const TENANTS: [&str; 6] = ["plain", "own", "weaker", "copy", "empty", "itself"];

fn stored(layer: OverrideLayer, name: &str, definitions: &[&str]) -> Event {
    let (name, value) = (name.to_owned(), format!("[{}]", definitions.join(",")));
    overrides::Event::Set { layer, name, value }.into()
}

/// Returns an installation at level 8 with rules in every layer. Without `has_defaults`, the rules
/// of the configuration are the defaults.
fn before_the_upgrade(has_defaults: bool) -> Installation {
    let masking = |layer, rules: &[&str]| stored(layer, attribute_rules::RULES_FIELD, rules);
    let alert = |layer, name| stored(layer, groups::RULES_FIELD, &[&group("g", name)]);

    let mut takt = Installation::with_tenants(&TENANTS);
    takt.base.rules = format!("[{}]", group("file", "File")).parse().unwrap();
    takt.base.attribute_rules = format!("[{EMAIL},{CARD}]").parse().unwrap();
    if has_defaults {
        takt.base.attribute_rules = format!("[{WEAK_EMAIL},{CARD},{BODIES}]").parse().unwrap();
        takt.apply(vec![
            masking(OverrideLayer::Defaults, &[EMAIL, CARD]),
            alert(OverrideLayer::Defaults, "Default"),
        ]);
    }
    let in_namespace = r#"{"name":"g","namespace":"team","rules":[]}"#;
    takt.apply(vec![
        masking(layer("own"), &[USERS]),
        masking(layer("weaker"), &[WEAK_EMAIL, CARD]),
        masking(layer("copy"), &[EMAIL, CARD]),
        masking(layer("empty"), &[]),
        stored(
            layer("own"),
            groups::RULES_FIELD,
            &[in_namespace, &group("g", "Own")],
        ),
        stored(layer("empty"), groups::RULES_FIELD, &[]),
        alert(layer("itself"), "Hidden"),
        alert(OverrideLayer::UserConfigurable(id("itself")), "Itself"),
    ]);
    takt
}

fn raise_level(takt: &mut Installation) -> Vec<Event> {
    let command = cluster::Command::RaiseLevel {
        level: 9,
        configured_rules: takt.base.attribute_rules.to_vec(),
    };
    takt.run(command).unwrap()
}

#[test]
fn every_rule_still_applies_and_tenants_gain_only_the_defaults_that_they_lack() {
    for has_defaults in [false, true] {
        let before = before_the_upgrade(has_defaults);
        assert_eq!(before.masking("own"), set_of(&[USERS]));
        assert_eq!(before.groups("own").len(), 2);
        assert_eq!(before.groups("itself"), set_of(&[&group("g", "Itself")]));

        let mut after = before.clone();
        raise_level(&mut after);
        for tenant in TENANTS {
            let (gained, names) = match tenant {
                "own" | "empty" => (set_of(&[EMAIL, CARD]), set_of(&["email", "card"])),
                _ => (set_of(&[]), set_of(&[])),
            };
            let exemptions = match tenant {
                "weaker" => set_of(&["email"]),
                _ => set_of(&[]),
            };
            let set = rule_set(&after.state, &layer(tenant));

            assert_eq!(after.groups(tenant), before.groups(tenant), "{tenant}");
            assert_eq!(
                after.masking(tenant),
                &before.masking(tenant) | &gained,
                "{tenant}"
            );
            assert_eq!(set.inheritance.gained_rules, names, "{tenant}");
            assert_eq!(set.inheritance.exemptions, exemptions, "{tenant}");
        }
    }
}

#[test]
fn a_replica_needs_no_configuration_and_the_overrides_stay_for_old_processes() {
    let mut leader = before_the_upgrade(true);
    let mut replica = Installation {
        state: leader.state.clone(),
        base: Limits::default(),
    };
    let overrides = leader.state.overrides.clone();

    replica.apply(raise_level(&mut leader));
    assert_eq!(replica.state, leader.state);
    assert_eq!(leader.state.overrides, overrides);
}

#[test]
fn commands_about_limits_neither_show_nor_change_the_old_rules() {
    let mut takt = before_the_upgrade(true);
    assert!(
        takt.state.overrides[&layer("own")]
            .public_fields()
            .is_empty()
    );

    let old_rules = [(groups::RULES_FIELD.to_owned(), "[]".to_owned())];
    let roll_back = OverridesCommand::RollBack {
        fields: old_rules.into(),
        to: Revision(1),
    };
    for change in commands_that_clear_limits().into_iter().chain([roll_back]) {
        assert_eq!(
            takt.run(change_limits(layer("own"), change)),
            Ok(Vec::new())
        );
    }
}

#[test]
fn a_moved_rule_belongs_to_the_operator_and_stays_deleted() {
    let mut takt = Installation::with_tenants(&["shop"]);
    takt.apply(vec![stored(
        layer("shop"),
        attribute_rules::RULES_FIELD,
        &[EMAIL],
    )]);
    raise_level(&mut takt);

    assert_eq!(takt.change(layer("shop"), replace_masking(&[EMAIL])), []);
    let rejected = takt.change_as_lead(delete(RuleType::Attribute, "email"));
    assert_eq!(rejected, Some("RULE_PROTECTED"));
    takt.change(layer("shop"), delete(RuleType::Attribute, "email"));
    assert_eq!(takt.masking("shop"), set_of(&[]));
}

#[test]
fn an_exemption_or_an_acknowledgement_ends_the_notice_of_a_gained_rule() {
    let mut takt = before_the_upgrade(true);
    raise_level(&mut takt);
    let gained = |takt: &Installation, tenant: &str| {
        let set = rule_set(&takt.state, &layer(tenant));
        set.inheritance.gained_rules.clone()
    };

    takt.change(layer("own"), exempt("card"));
    takt.run(Command::AcknowledgeGainedRules(Some(id("empty"))))
        .unwrap();
    assert_eq!(gained(&takt, "own"), set_of(&["email"]));
    assert_eq!(gained(&takt, "empty"), set_of(&[]));

    takt.run(Command::AcknowledgeGainedRules(None)).unwrap();
    assert_eq!(gained(&takt, "own"), set_of(&[]));
    assert_eq!(takt.masking("own"), set_of(&[USERS, EMAIL]));
}
