//! API handlers for rule groups and attribute rules (ADR 157).

mod attribute_rules;
mod groups;
pub(crate) mod rows;

use std::sync::Arc;

use takt_control_wire::takt::admin::v1 as wire;
use takt_domain::rules::{
    Command, EffectiveRule, Inheritance, RuleCommandError, RuleType, RulesCommand, find_rule,
    rule_set,
};
use takt_domain::{OverrideLayer, State};
use tonic::Status;

use crate::auth::generate_secret;
use crate::call::{AdminCallContext, ChangeResult, HandlerRegistry};
use crate::errors::command_rejection_status;
use crate::overrides::source_to_wire;
use crate::policies::require_tenant;

pub(crate) fn register_handlers(methods: &mut HandlerRegistry) {
    groups::register_handlers(methods);
    attribute_rules::register_handlers(methods);
}

/// Returns the command that makes `change` in the scope `layer`, with the rights of the caller.
///
/// # Errors
/// Fails if the operating system cannot supply random bytes.
pub(crate) fn command(
    call: &AdminCallContext,
    layer: OverrideLayer,
    change: RulesCommand,
) -> Result<Command, Status> {
    let secret = generate_secret().map_err(|error| error.to_status())?;
    Ok(Command {
        layer,
        change,
        if_match: call.expected_version(),
        by_lead: call.is_lead,
        configured: call.shared.base_limits.attribute_rules.to_vec(),
        hash_secret: secret.reveal().into(),
    })
}

async fn change_rules(
    call: &AdminCallContext,
    layer: &OverrideLayer,
    change: RulesCommand,
) -> Result<ChangeResult, Status> {
    if matches!(change, RulesCommand::Create { .. }) {
        call.forbid_if_match()?;
    }
    let command = command(call, layer.clone(), change)?;
    call.execute(command).await
}

/// Returns the current state, if the tenant of the scope exists.
async fn read_scope(call: &AdminCallContext, layer: &OverrideLayer) -> Result<Arc<State>, Status> {
    let state = call.read_state().await?;
    if let Some(tenant) = layer.tenant() {
        require_tenant(&state, tenant)?;
    }
    Ok(state)
}

async fn get_rule(
    call: &AdminCallContext,
    layer: &OverrideLayer,
    rule_type: RuleType,
    name: String,
) -> Result<EffectiveRule, Status> {
    let state = read_scope(call, layer).await?;
    find_rule(&state, layer, rule_type, &name).ok_or_else(|| {
        command_rejection_status(&RuleCommandError::Unknown { rule_type, name }.into())
    })
}

fn scope_inheritance(state: &State, layer: &OverrideLayer) -> wire::RuleInheritance {
    inheritance_to_wire(&rule_set(state, layer).inheritance)
}

fn inheritance_to_wire(inheritance: &Inheritance) -> wire::RuleInheritance {
    wire::RuleInheritance {
        replaces_groups: inheritance.replaces_groups,
        exemptions: inheritance.exemptions.iter().cloned().collect(),
        gained_rules: inheritance.gained_rules.iter().cloned().collect(),
        version: inheritance.version.0,
    }
}

fn group_to_wire(group: EffectiveRule) -> wire::RuleGroup {
    wire::RuleGroup {
        source: rule_source(&group).into(),
        definition: group.rule.definition.to_string(),
        version: group.rule.version.0,
        name: group.name,
    }
}

fn attribute_rule_to_wire(found: EffectiveRule) -> wire::AttributeRule {
    wire::AttributeRule {
        source: rule_source(&found).into(),
        definition: found.rule.definition.to_string(),
        version: found.rule.version.0,
        set_by_lead: found.rule.set_by_lead,
        name: found.name,
    }
}

fn rule_source(rule: &EffectiveRule) -> wire::OverrideSource {
    let layer = rule.source.as_ref();
    layer.map_or(wire::OverrideSource::BuiltIn, source_to_wire)
}
