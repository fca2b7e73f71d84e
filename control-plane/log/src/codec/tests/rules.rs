//! Examples of the events about rule groups and attribute rules.

use takt_domain::rules::{Event, RuleChange, RuleType, WrittenRule};
use takt_domain::{OverrideLayer, State};
use takt_model::TenantId;

use super::super::{decode_snapshot, encode_snapshot};
use super::fold;
use crate::types::AppliedRaftPosition;

pub(super) fn corpus() -> Vec<(&'static str, takt_domain::Event)> {
    let tenant = TenantId::new("team-1").unwrap();
    let event = |layer, change| takt_domain::Event::Rule(Event { layer, change });
    let of_tenant = |change| event(OverrideLayer::Tenant(tenant.clone()), change);
    let own = OverrideLayer::UserConfigurable(tenant.clone());
    let email = || "email".to_owned();

    let created = RuleChange::Created(WrittenRule {
        rule_type: RuleType::Group,
        name: "shop".into(),
        definition: r#"{"name":"shop","rules":[{"alert":"Errors","expr":"{ } | rate() > 1"}]}"#
            .into(),
        set_by_lead: false,
    });
    let changed = RuleChange::Changed(WrittenRule {
        rule_type: RuleType::Attribute,
        name: "card".into(),
        definition: r#"{"name":"card","action":"mask","detect":"card"}"#.into(),
        set_by_lead: true,
    });
    let deleted = RuleChange::Deleted {
        rule_type: RuleType::Group,
        name: "shop".into(),
    };
    let replacing = RuleChange::GroupInheritanceSet {
        replaces_groups: true,
    };
    let ended = RuleChange::ExemptionEnded { rule: email() };
    let migrated = RuleChange::Migrated {
        gained_rules: [email()].into(),
    };
    let acknowledged = RuleChange::GainedRulesAcknowledged;

    vec![
        (
            "rules-0003-created",
            event(OverrideLayer::Defaults, created.clone()),
        ),
        ("rules-0003-created-own", event(own.clone(), created)),
        ("rules-0004-changed", of_tenant(changed)),
        (
            "rules-0005-deleted",
            event(OverrideLayer::Defaults, deleted),
        ),
        ("rules-0006-inheritance-set", event(own, replacing)),
        (
            "rules-0007-exempted",
            of_tenant(RuleChange::Exempted { rule: email() }),
        ),
        ("rules-0008-exemption-ended", of_tenant(ended)),
        ("rules-0009-migrated", of_tenant(migrated)),
        ("rules-0010-acknowledged", of_tenant(acknowledged)),
        ("rules-0011-cleared", of_tenant(RuleChange::Cleared)),
    ]
}

#[test]
fn rules_survive_a_snapshot_after_each_event() {
    let mut state = State::default();
    for (number, (name, event)) in corpus().into_iter().enumerate() {
        fold(&mut state, number, vec![event]);
        let bytes = encode_snapshot(&state, &AppliedRaftPosition::default());
        assert_eq!(decode_snapshot(&bytes).unwrap().0, state, "{name}");
    }
}
