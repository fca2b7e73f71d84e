//! Validates the commands about rules.

use std::collections::{BTreeMap, BTreeSet};

use takt_model::attribute_rules::{
    AttributeAction, AttributeRule, AttributeRules, MAX_COMBINED_RULES, MAX_RULES,
};
use takt_model::rules::RuleGroup;
use takt_model::{RuleGroups, TenantId};

use super::effective::{EffectiveRule, combine, configured_attribute_rules};
use super::{
    Command, Event, RuleChange, RuleCommandError, RuleList, RuleSet, RuleType, RulesCommand,
    WrittenRule, rule_set,
};
use crate::precondition::{check_version, find_non_deleted_tenant, find_tenant};
use crate::{CommandError, DecideResult, OverrideLayer, State, overrides};

/// Canonical definitions by the names of their rules.
type Definitions = BTreeMap<String, String>;

pub(crate) fn decide(state: &State, command: &Command) -> DecideResult<crate::Event> {
    let layer = &command.layer;
    if let Some(tenant) = layer.tenant() {
        find_non_deleted_tenant(state, tenant, None)?;
    }
    if matches!(layer, OverrideLayer::UserConfigurable(_)) && is_about_attributes(&command.change) {
        return Err(unfit(
            "the scope `user_configurable` has no attribute rules; name the tenant",
        ));
    }

    let changes = decide_changes(state, command, &rule_set(state, layer))?;
    let hashes = changes.iter().any(sets_hashing_rule);
    let mut events = scope_events(layer, changes);
    if *layer == OverrideLayer::Defaults {
        check_default_count(state, command, &events)?;
    }
    if hashes {
        let secret = overrides::hash_secret_event(state, layer, &command.hash_secret);
        events.extend(secret.map(crate::Event::from));
    }
    Ok(events)
}

fn decide_changes(state: &State, command: &Command, set: &RuleSet) -> DecideResult<RuleChange> {
    let inheritance = &set.inheritance;
    match &command.change {
        RulesCommand::Create {
            rule_type,
            definition,
        } => create(command, *rule_type, set.list(*rule_type), definition),
        RulesCommand::Update {
            rule_type,
            definition,
        } => update(command, *rule_type, set.list(*rule_type), definition),
        RulesCommand::Delete { rule_type, name } => {
            let list = set.list(*rule_type);
            check_existing_rule(command, *rule_type, list, name)?;
            Ok(vec![deletion(command, *rule_type, list, name)?])
        }
        RulesCommand::ReplaceGroups {
            definitions,
            inherit,
        } => {
            let mut changes = replace(command, RuleType::Group, &set.groups, definitions)?;
            changes.extend(set_group_inheritance(set, !*inherit));
            Ok(changes)
        }
        RulesCommand::ReplaceAttributeRules { definitions } => {
            let list = &set.attribute_rules;
            replace(command, RuleType::Attribute, list, definitions)
        }
        RulesCommand::SetGroupInheritance { replaces_groups } => {
            check_version(command.if_match, inheritance.version)?;
            Ok(Vec::from_iter(set_group_inheritance(set, *replaces_groups)))
        }
        RulesCommand::Exempt { name } => {
            check_version(command.if_match, inheritance.version)?;
            exempt(state, command, &inheritance.exemptions, name)
        }
        RulesCommand::EndExemption { name } => {
            check_version(command.if_match, inheritance.version)?;
            let rule = inheritance.exemptions.get(name).cloned();
            let ended = rule.map(|rule| RuleChange::ExemptionEnded { rule });
            Ok(Vec::from_iter(ended))
        }
    }
}

fn is_about_attributes(change: &RulesCommand) -> bool {
    match change {
        RulesCommand::Create { rule_type, .. }
        | RulesCommand::Update { rule_type, .. }
        | RulesCommand::Delete { rule_type, .. } => *rule_type == RuleType::Attribute,
        RulesCommand::ReplaceGroups { .. } | RulesCommand::SetGroupInheritance { .. } => false,
        RulesCommand::ReplaceAttributeRules { .. }
        | RulesCommand::Exempt { .. }
        | RulesCommand::EndExemption { .. } => true,
    }
}

fn create(
    command: &Command,
    rule_type: RuleType,
    list: &RuleList,
    definition: &str,
) -> DecideResult<RuleChange> {
    let rule = written_rule(command, rule_type, list, definition)?;
    if list.by_name.contains_key(&rule.name) {
        let name = rule.name;
        return Err(RuleCommandError::Exists { rule_type, name }.into());
    }
    Ok(vec![RuleChange::Created(rule)])
}

fn update(
    command: &Command,
    rule_type: RuleType,
    list: &RuleList,
    definition: &str,
) -> DecideResult<RuleChange> {
    let rule = written_rule(command, rule_type, list, definition)?;
    check_existing_rule(command, rule_type, list, &rule.name)?;

    // An operator who sets a lead's rule takes it over, even without a change.
    let current = &list.by_name[&rule.name];
    let is_taken_over = current.set_by_lead && !command.by_lead;
    if *current.definition == *rule.definition && !is_taken_over {
        return Ok(Vec::new());
    }
    check_unprotected(command, list, &rule.name)?;
    Ok(vec![RuleChange::Changed(rule)])
}

fn replace(
    command: &Command,
    rule_type: RuleType,
    list: &RuleList,
    definitions: &[String],
) -> DecideResult<RuleChange> {
    check_version(command.if_match, list.version)?;
    let desired = parse_definitions(rule_type, definitions)?;

    let mut changes = Vec::new();
    for name in list.by_name.keys() {
        if !desired.contains_key(name) {
            changes.push(deletion(command, rule_type, list, name)?);
        }
    }
    for (name, definition) in desired {
        let current = list.by_name.get(&name);
        if current.is_some_and(|rule| *rule.definition == *definition) {
            continue;
        }
        check_unprotected(command, list, &name)?;

        let rule = WrittenRule {
            rule_type,
            name,
            definition,
            set_by_lead: command.by_lead,
        };
        changes.push(match current {
            Some(_) => RuleChange::Changed(rule),
            None => RuleChange::Created(rule),
        });
    }
    Ok(changes)
}

fn deletion(
    command: &Command,
    rule_type: RuleType,
    list: &RuleList,
    name: &str,
) -> Result<RuleChange, CommandError> {
    check_unprotected(command, list, name)?;
    let name = name.to_owned();
    Ok(RuleChange::Deleted { rule_type, name })
}

fn set_group_inheritance(set: &RuleSet, replaces_groups: bool) -> Option<RuleChange> {
    let is_change = set.inheritance.replaces_groups != replaces_groups;
    is_change.then_some(RuleChange::GroupInheritanceSet { replaces_groups })
}

fn exempt(
    state: &State,
    command: &Command,
    exemptions: &BTreeSet<String>,
    name: &str,
) -> DecideResult<RuleChange> {
    if command.by_lead {
        return Err(RuleCommandError::Protected(name.to_owned()).into());
    }
    if exemptions.contains(name) {
        return Ok(Vec::new());
    }

    let inherited = match command.layer.tenant() {
        Some(_) => default_attribute_rules(state, command),
        None => configured_attribute_rules(&command.configured),
    };
    if !inherited.iter().any(|rule| rule.name == name) {
        return Err(RuleCommandError::NotInherited(name.to_owned()).into());
    }
    // An exemption outlives its rule.
    if exemptions.len() >= MAX_COMBINED_RULES {
        return Err(unfit(format!(
            "a scope can have at most {MAX_COMBINED_RULES} exemptions; end those from rules that no longer exist"
        )));
    }
    let rule = name.to_owned();
    Ok(vec![RuleChange::Exempted { rule }])
}

/// Checks that the rule `name` exists, and has the version that the command expects.
fn check_existing_rule(
    command: &Command,
    rule_type: RuleType,
    list: &RuleList,
    name: &str,
) -> Result<(), CommandError> {
    let Some(rule) = list.by_name.get(name) else {
        let name = name.to_owned();
        return Err(RuleCommandError::Unknown { rule_type, name }.into());
    };
    check_version(command.if_match, rule.version)
}

/// Fails if a team lead would change the operator's rule `name`.
fn check_unprotected(command: &Command, list: &RuleList, name: &str) -> Result<(), CommandError> {
    match list.by_name.get(name) {
        Some(rule) if command.by_lead && !rule.set_by_lead => {
            Err(RuleCommandError::Protected(name.to_owned()).into())
        }
        Some(_) | None => Ok(()),
    }
}

/// Validates one definition, and checks that `list` stays within its limits with it.
fn written_rule(
    command: &Command,
    rule_type: RuleType,
    list: &RuleList,
    definition: &str,
) -> Result<WrittenRule, CommandError> {
    let parsed = parse_definitions(rule_type, &[definition.to_owned()])?.pop_first();
    let (name, definition) = parsed.ok_or_else(|| unfit("the definition is missing"))?;

    let others = list.by_name.iter().filter(|(other, _)| **other != name);
    let mut all: Vec<&str> = others.map(|(_, rule)| &*rule.definition).collect();
    all.push(&definition);
    let all = format!("[{}]", all.join(","));
    match rule_type {
        RuleType::Group => all.parse::<RuleGroups>().map(drop).map_err(unfit)?,
        RuleType::Attribute => {
            let rules = AttributeRules::parse_with_unchecked_patterns(&all);
            rules.map(drop).map_err(unfit)?;
        }
    }

    Ok(WrittenRule {
        rule_type,
        name,
        definition,
        set_by_lead: command.by_lead,
    })
}

/// Validates `definitions` as the complete list of a scope.
fn parse_definitions(
    rule_type: RuleType,
    definitions: &[String],
) -> Result<Definitions, CommandError> {
    let texts = definitions.iter().map(String::as_str);
    match rule_type {
        RuleType::Group => {
            let groups: Result<Vec<_>, _> = texts.map(RuleGroup::from_json).collect();
            let groups = RuleGroups::new(&groups.map_err(unfit)?).map_err(unfit)?;
            let named = groups.iter().map(|it| (it.qualified_name(), it.to_json()));
            Ok(named.collect())
        }
        RuleType::Attribute => {
            let rules: Result<Vec<_>, _> = texts.map(AttributeRule::from_json).collect();
            let rules = rules.map_err(unfit)?;
            let checked = AttributeRules::new(&rules).and_then(|it| it.check_field_keys());
            checked.map_err(unfit)?;
            let named = rules.iter().map(|it| (it.name.clone(), it.to_json()));
            Ok(named.collect())
        }
    }
}

/// Checks that `events` leave room for each tenant's own attribute rules beside the default ones.
fn check_default_count(
    state: &State,
    command: &Command,
    events: &[crate::Event],
) -> Result<(), CommandError> {
    let count = |state: &State| {
        let rules = default_attribute_rules(state, command).into_iter();
        let distinct: BTreeSet<_> = rules.map(|it| it.rule.definition).collect();
        distinct.len()
    };
    match count(&state.with_events(events, state.at)) {
        new if new > MAX_RULES && new > count(state) => Err(unfit(format!(
            "{new} default rules, including those of the configuration, are too many; at most {MAX_RULES} are allowed"
        ))),
        _ => Ok(()),
    }
}

fn default_attribute_rules(state: &State, command: &Command) -> Vec<EffectiveRule> {
    let configured = configured_attribute_rules(&command.configured);
    let layers = [OverrideLayer::Defaults];
    combine(state, configured, &layers, RuleType::Attribute)
}

fn sets_hashing_rule(change: &RuleChange) -> bool {
    let (RuleChange::Created(written) | RuleChange::Changed(written)) = change else {
        return false;
    };
    written.rule_type == RuleType::Attribute
        && AttributeRule::from_json(&written.definition)
            .is_ok_and(|rule| rule.action == AttributeAction::Hash)
}

/// Returns the events that remove the notice of gained rules, for one tenant or for all.
pub(crate) fn acknowledge_gained_rules(
    state: &State,
    tenant: Option<&TenantId>,
) -> DecideResult<crate::Event> {
    if let Some(tenant) = tenant {
        find_tenant(state, tenant)?;
    }
    let mut events = Vec::new();
    for (layer, set) in &state.rules {
        let is_selected = tenant.is_none() || tenant == layer.tenant();
        if is_selected && !set.inheritance.gained_rules.is_empty() {
            events.extend(scope_events(
                layer,
                vec![RuleChange::GainedRulesAcknowledged],
            ));
        }
    }
    Ok(events)
}

/// Returns the events that remove the rules and exemptions of a purged tenant.
pub(crate) fn tenant_cleanup_events(state: &State, tenant: &TenantId) -> Vec<crate::Event> {
    let [_, own @ ..] = OverrideLayer::for_tenant(tenant);
    let stored = own.iter().filter(|layer| state.rules.contains_key(*layer));
    let events = stored.flat_map(|layer| scope_events(layer, vec![RuleChange::Cleared]));
    events.collect()
}

fn scope_events(layer: &OverrideLayer, changes: Vec<RuleChange>) -> Vec<crate::Event> {
    let events = changes.into_iter().map(|change| {
        let layer = layer.clone();
        crate::Event::Rule(Event { layer, change })
    });
    events.collect()
}

fn unfit(reason: impl ToString) -> CommandError {
    RuleCommandError::Unfit(reason.to_string()).into()
}
