//! Applies the events about rules to the state.

use std::sync::Arc;

use takt_model::{Revision, UnixNano};

use super::{Event, RuleChange, RuleSet, StoredRule, upgrade};
use crate::State;

/// Applies one event to the state. `version` is the revision after the event.
pub(crate) fn apply_event(state: &mut State, event: &Event, _at: UnixNano, version: Revision) {
    let layer = &event.layer;
    if event.change == RuleChange::Cleared {
        state.rules.remove(layer);
        return;
    }

    let set = Arc::make_mut(state.rules.entry(layer.clone()).or_default());
    if let RuleChange::Migrated { .. } = event.change
        && let Some(values) = state.overrides.get(layer)
    {
        *set = upgrade::read_rule_set(values, version);
    }
    apply_change(set, &event.change, version);
}

fn apply_change(set: &mut RuleSet, change: &RuleChange, version: Revision) {
    match change {
        RuleChange::Created(written) | RuleChange::Changed(written) => {
            let rule = StoredRule {
                definition: written.definition.as_str().into(),
                set_by_lead: written.set_by_lead,
                version,
            };
            let list = set.list_mut(written.rule_type);
            list.by_name.insert(written.name.clone(), rule);
            list.version = version;
        }
        RuleChange::Deleted { rule_type, name } => {
            let list = set.list_mut(*rule_type);
            list.by_name.remove(name);
            list.version = version;
        }
        RuleChange::GroupInheritanceSet { replaces_groups } => {
            set.inheritance.replaces_groups = *replaces_groups;
            set.inheritance.version = version;
            // Replacing the list sets this field too, so its version must cover the field.
            set.groups.version = version;
        }
        RuleChange::Exempted { rule } => {
            set.inheritance.exemptions.insert(rule.clone());
            set.inheritance.gained_rules.remove(rule);
            set.inheritance.version = version;
        }
        RuleChange::ExemptionEnded { rule } => {
            set.inheritance.exemptions.remove(rule);
            set.inheritance.version = version;
        }
        RuleChange::Migrated { gained_rules } => {
            set.inheritance.gained_rules.clone_from(gained_rules);
            set.inheritance.version = version;
        }
        RuleChange::GainedRulesAcknowledged => {
            set.inheritance.gained_rules.clear();
            set.inheritance.version = version;
        }
        RuleChange::Cleared => {}
    }
}
