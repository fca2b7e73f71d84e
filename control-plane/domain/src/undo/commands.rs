//! Turns a reversal into ordinary commands, and decides them as one change.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use takt_model::TenantId;

use super::setting::find_sampling_policy;
use super::{Command, Obstacle, Setting, Status, UndoError, Value};
use crate::access::Name;
use crate::ledger::{CardName, EffectiveDate, LedgerError};
use crate::overrides::OverridesCommand;
use crate::policies::{PolicyError, PolicyId, PolicyRef};
use crate::ring::RingCommand;
use crate::rules::{RuleChange, RuleCommandError, RulesCommand, WrittenRule};
use crate::tenants::TenantFieldChanges;
use crate::{
    CommandContext, CommandError, DecideResult, Event, OverrideLayer, State, access, ledger,
    licences, nodes, overrides, policies, ring, rules, tenants,
};

/// The reason that is recorded where a reverse command needs one.
const REASON: &str = "undo";

pub(crate) fn decide(
    state: &State,
    undo: &Command,
    context: &CommandContext,
) -> DecideResult<Event> {
    match undo.reversal.status(state) {
        Status::Possible => {}
        Status::Undone => return Ok(Vec::new()),
        Status::Impossible(obstacle) => return Err(UndoError::Impossible(obstacle).into()),
        Status::Conflicts(_) => {
            let later = String::new();
            return Err(UndoError::Conflicts { later }.into());
        }
    }

    let mut events = Vec::new();
    let mut next = state.clone();
    for step in undo.reversal.pending_steps(state) {
        let lost = UndoError::Impossible(Obstacle::PREVIOUS_VALUE_LOST);
        let previous = step.previous.as_ref().ok_or(lost)?;
        if undo.by_lead {
            check_rule_unprotected(&next, &step.setting)?;
        }

        for command in commands(&next, undo, &step.setting, previous) {
            let mut decided = decide_reverse(&next, &command, context)?;
            if !undo.by_lead {
                return_rule_to_lead(&mut decided, &step.setting, previous);
            }
            for event in &decided {
                next.apply_event(event, context.at);
            }
            events.extend(decided);
        }
    }

    if events.is_empty() {
        return Err(UndoError::Impossible(Obstacle::NO_EFFECT).into());
    }
    Ok(events)
}

/// Fails if `setting` is an operator's rule. The ordinary command would accept a team lead's
/// unchanged definition, but not give the rule back to the lead.
fn check_rule_unprotected(state: &State, setting: &Setting) -> Result<(), CommandError> {
    if let Setting::Rule(_, _, name) = setting
        && let Value::Rule { set_by_lead, .. } = setting.read(state)
        && !set_by_lead
    {
        return Err(RuleCommandError::Protected(name.clone()).into());
    }
    Ok(())
}

/// Decides an ordinary command. An exemption outlives its rule, so it can also be restored without it.
fn decide_reverse(
    state: &State,
    command: &crate::Command,
    context: &CommandContext,
) -> DecideResult<Event> {
    match (crate::decide(state, command, context), command) {
        (
            Err(CommandError::Rule(RuleCommandError::NotInherited(rule))),
            crate::Command::Rules(command),
        ) => Ok(vec![Event::Rule(rules::Event {
            layer: command.layer.clone(),
            change: RuleChange::Exempted { rule },
        })]),
        (decided, _) => decided.map_err(explain_rejection),
    }
}

/// Replaces the error of an ordinary command with an obstacle, if its advice does not apply to an undo.
fn explain_rejection(error: CommandError) -> CommandError {
    let (reason, remedy) = match &error {
        CommandError::Policy(PolicyError::NameTaken { .. }) => (
            "Another sampling policy now has the name that the undo would restore.",
            "Rename the policies directly, or roll them all back to the revision before this change.",
        ),
        CommandError::Ledger(LedgerError::PricesInEffect(_)) => (
            "These prices have begun within a month, so usage may already be counted at them.",
            "Set them to the earlier amounts.",
        ),
        CommandError::Ledger(LedgerError::PricesBegun { .. }) => (
            "The deleted prices would have begun within a month, and usage since then is counted at other prices.",
            "Start them tomorrow or later, or reprice the whole month.",
        ),
        CommandError::Ledger(LedgerError::Billed { .. }) => (
            "The undo would change the prices or terms of a final invoice.",
            "Void that invoice first, or set the earlier values for a later period.",
        ),
        _ => return error,
    };
    UndoError::Impossible(Obstacle { reason, remedy }).into()
}

/// Lets a rule that an operator restores belong to the team lead again. The operator's ordinary
/// command would take it over.
fn return_rule_to_lead(events: &mut Vec<Event>, setting: &Setting, previous: &Value) {
    let Setting::Rule(layer, rule_type, name) = setting else {
        return;
    };
    let Value::Rule {
        definition,
        set_by_lead: true,
    } = previous
    else {
        return;
    };

    for event in events.iter_mut() {
        if let Event::Rule(event) = event
            && let RuleChange::Created(rule) | RuleChange::Changed(rule) = &mut event.change
        {
            rule.set_by_lead = true;
            return;
        }
    }

    // The operator took the rule over without changing its definition.
    let change = RuleChange::Changed(WrittenRule {
        rule_type: *rule_type,
        name: name.clone(),
        definition: definition.clone(),
        set_by_lead: true,
    });
    let layer = layer.clone();
    events.push(Event::Rule(rules::Event { layer, change }));
}

/// Returns the commands that give `setting` the `value`.
#[expect(clippy::too_many_lines, reason = "one arm per setting")]
fn commands(
    state: &State,
    undo: &Command,
    setting: &Setting,
    value: &Value,
) -> Vec<crate::Command> {
    let exists = setting.read(state) != Value::Unset;
    let is_set = *value != Value::Unset;
    let text = match value {
        Value::Text(text) => Some(text.clone()),
        _ => None,
    };
    let unchanged = TenantFieldChanges::default();

    let command = match setting {
        Setting::DisplayName(tenant) => {
            let change = TenantFieldChanges {
                display_name: text,
                ..unchanged
            };
            update_tenant(tenant, change, BTreeSet::new())
        }
        Setting::Label(tenant, key) => {
            let (labels, clear) = set_or_clear(key, text);
            let change = TenantFieldChanges {
                labels,
                ..unchanged
            };
            update_tenant(tenant, change, clear)
        }
        Setting::TenantField(tenant, _) => {
            let Value::TenantField(value) = value else {
                return Vec::new();
            };
            update_tenant(tenant, value.to_changes(), BTreeSet::new())
        }
        Setting::Suspension(tenant) => set_suspension(tenant.clone(), text).into(),
        Setting::Deletion(tenant) => crate::Command::Tenant(tenants::Command::Undelete {
            tenant: tenant.clone(),
            if_match: None,
        }),
        Setting::Override(layer, name) => {
            let (set, clear) = set_or_clear(name, text);
            crate::Command::Overrides(overrides::Command {
                layer: layer.clone(),
                change: OverridesCommand::Change { set, clear },
                if_match: None,
            })
        }
        Setting::Rule(layer, rule_type, name) => {
            let rule_type = *rule_type;
            let change = match value.clone() {
                Value::Rule { definition, .. } if exists => RulesCommand::Update {
                    rule_type,
                    definition,
                },
                Value::Rule { definition, .. } => RulesCommand::Create {
                    rule_type,
                    definition,
                },
                _ => RulesCommand::Delete {
                    rule_type,
                    name: name.clone(),
                },
            };
            change_rules(undo, layer, change)
        }
        Setting::GroupReplacement(layer) => {
            let replaces_groups = is_set;
            let change = RulesCommand::SetGroupInheritance { replaces_groups };
            change_rules(undo, layer, change)
        }
        Setting::Exemption(layer, name) => {
            let name = name.clone();
            match is_set {
                true => change_rules(undo, layer, RulesCommand::Exempt { name }),
                false => change_rules(undo, layer, RulesCommand::EndExemption { name }),
            }
        }
        Setting::SamplingPolicy(tenant, id, name) => {
            let current = find_sampling_policy(state, tenant, *id, name);
            let id = current.map_or(*id, |(id, _)| id);
            set_sampling_policy(tenant.clone(), id, exists, value).into()
        }
        Setting::AccessPolicy(name) => set_access_policy(name.clone(), exists, value).into(),
        Setting::Token(name) => crate::Command::Access(access::Command::DeleteToken {
            name: name.clone(),
            if_match: None,
        }),
        Setting::Issuer(name) => set_issuer(name.clone(), exists, value).into(),
        Setting::Licence(id) => return set_licence(undo, id, exists, text),
        Setting::RateCard(card) => {
            let Value::RateCard(lists) = value else {
                return Vec::new();
            };
            let lists = lists.iter();
            return lists
                .map(|(from, list)| set_prices(card.clone(), *from, list).into())
                .collect();
        }
        Setting::Prices(card, from) => set_prices(card.clone(), *from, value).into(),
        Setting::Terms(tenant, from) => {
            let (tenant, from) = (tenant.clone(), *from);
            crate::Command::Ledger(match value {
                Value::Terms(terms) => ledger::Command::SetTerms {
                    tenant,
                    from,
                    terms: ledger::BillingTerms::clone(terms),
                    if_match: None,
                },
                _ => ledger::Command::DeleteTerms { tenant, from },
            })
        }
        Setting::Credit(tenant, credit) => crate::Command::Ledger(ledger::Command::VoidCredit {
            tenant: tenant.clone(),
            credit: *credit,
            reason: REASON.to_owned(),
            if_match: None,
        }),
        Setting::Commitment(tenant, commitment) => {
            crate::Command::Ledger(ledger::Command::VoidCommitment {
                tenant: tenant.clone(),
                commitment: *commitment,
                reason: REASON.to_owned(),
                if_match: None,
            })
        }
        Setting::Adjustment(tenant, number) => crate::Command::Ledger(ledger::Command::Correct {
            tenant: tenant.clone(),
            number: *number,
            lines: Vec::new(),
            memo: REASON.to_owned(),
        }),
        Setting::Ring(ring) => {
            let Value::Ring(spec) = *value else {
                return Vec::new();
            };
            let if_match = None;
            let action = RingCommand::Configure { spec, if_match };
            crate::Command::Ring(ring::Command {
                ring: *ring,
                action,
            })
        }
        Setting::Draining(node) => {
            let (node, if_match) = (node.clone(), None);
            crate::Command::Node(match is_set {
                true => nodes::Command::Drain { node, if_match },
                false => nodes::Command::Resume { node, if_match },
            })
        }
    };
    vec![command]
}

/// Returns the values to set and the names to clear, for a command that changes a map.
fn set_or_clear(name: &str, value: Option<String>) -> (BTreeMap<String, String>, BTreeSet<String>) {
    match value {
        Some(value) => ([(name.to_owned(), value)].into(), BTreeSet::new()),
        None => (BTreeMap::new(), [name.to_owned()].into()),
    }
}

fn update_tenant(
    tenant: &TenantId,
    change: TenantFieldChanges,
    clear_labels: BTreeSet<String>,
) -> crate::Command {
    crate::Command::Tenant(tenants::Command::Update {
        tenant: tenant.clone(),
        change,
        clear_labels,
        if_match: None,
    })
}

fn set_suspension(tenant: TenantId, reason: Option<String>) -> tenants::Command {
    let if_match = None;
    match reason {
        Some(reason) => tenants::Command::Suspend {
            tenant,
            reason,
            if_match,
        },
        None => tenants::Command::Resume { tenant, if_match },
    }
}

fn change_rules(undo: &Command, layer: &OverrideLayer, change: RulesCommand) -> crate::Command {
    crate::Command::Rules(rules::Command {
        layer: layer.clone(),
        change,
        if_match: None,
        by_lead: undo.by_lead,
        configured: undo.configured_rules.clone(),
        hash_secret: undo.hash_secret.clone(),
    })
}

fn set_sampling_policy(
    tenant: TenantId,
    id: PolicyId,
    exists: bool,
    value: &Value,
) -> policies::Command {
    let (policy, if_match) = (PolicyRef::Id(id), None);
    match value.clone() {
        Value::SamplingPolicy(spec) if exists => policies::Command::Update {
            tenant,
            policy,
            spec,
            if_match,
        },
        Value::SamplingPolicy(spec) => policies::Command::Create {
            tenant,
            spec,
            if_match,
        },
        _ => policies::Command::Delete {
            tenant,
            policy,
            if_match,
        },
    }
}

fn set_access_policy(name: Name, exists: bool, value: &Value) -> access::Command {
    let if_match = None;
    let Value::AccessPolicy(spec) = value else {
        return access::Command::DeletePolicy { name, if_match };
    };
    let spec = access::PolicySpec::clone(spec);
    match exists {
        true => access::Command::UpdatePolicy {
            name,
            spec,
            if_match,
        },
        false => access::Command::CreatePolicy { name, spec },
    }
}

fn set_issuer(name: Name, exists: bool, value: &Value) -> access::Command {
    let if_match = None;
    let Value::Issuer(spec) = value else {
        return access::Command::DeleteIssuer { name, if_match };
    };
    let spec = access::IssuerSpec::clone(spec);
    match exists {
        true => access::Command::UpdateIssuer {
            name,
            spec,
            if_match,
        },
        false => access::Command::CreateIssuer { name, spec },
    }
}

/// Removes the installed licence first, because an older file cannot replace its renewal.
fn set_licence(
    undo: &Command,
    id: &str,
    exists: bool,
    envelope: Option<String>,
) -> Vec<crate::Command> {
    let remove = exists.then(|| licences::Command::Remove {
        id: id.to_owned(),
        reason: REASON.to_owned(),
        if_match: None,
    });
    let add = envelope.map(|envelope| licences::Command::Add {
        envelope,
        replaces: None,
        trust: Arc::clone(&undo.trust),
        here: undo.cluster,
        if_match: None,
    });
    remove.into_iter().chain(add).map(Into::into).collect()
}

fn set_prices(card: CardName, from: EffectiveDate, value: &Value) -> ledger::Command {
    match value {
        Value::Prices(currency, list) => ledger::Command::PutPrices {
            card,
            currency: *currency,
            from,
            list: list.clone(),
            if_match: None,
        },
        _ => ledger::Command::DeletePrices { card, from },
    }
}
