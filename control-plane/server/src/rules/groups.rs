//! API handlers for rule groups.

use takt_control_wire::takt::admin::v1 as wire;
use takt_domain::rules::{
    RuleType, RulesCommand, effective_rules, find_rule, rule_set, stored_rules,
};
use takt_model::rules::RuleGroup;
use tonic::Status;

use super::{change_rules, get_rule, group_to_wire, read_scope, scope_inheritance};
use crate::call::{AdminCallContext, HandlerRegistry};
use crate::errors::resource_gone_error;
use crate::request::parse_override_layer;

const TYPE: RuleType = RuleType::Group;

pub(super) fn register_handlers(methods: &mut HandlerRegistry) {
    methods.add_unary(list);
    methods.add_unary(replace);
    methods.add_unary(|call, request: wire::GetRuleGroupRequest| async move {
        let layer = parse_override_layer(request.scope)?;
        let found = get_rule(&call, &layer, TYPE, request.name).await?;
        let group = Some(group_to_wire(found));
        Ok(wire::GetRuleGroupResponse { group })
    });
    methods.add_unary(|call, request: wire::CreateRuleGroupRequest| async move {
        let change = RulesCommand::Create {
            rule_type: TYPE,
            definition: request.definition.clone(),
        };
        let (outcome, group) = write(&call, request.scope, change, &request.definition).await?;
        Ok(wire::CreateRuleGroupResponse { outcome, group })
    });
    methods.add_unary(|call, request: wire::UpdateRuleGroupRequest| async move {
        let change = RulesCommand::Update {
            rule_type: TYPE,
            definition: request.definition.clone(),
        };
        let (outcome, group) = write(&call, request.scope, change, &request.definition).await?;
        Ok(wire::UpdateRuleGroupResponse { outcome, group })
    });
    methods.add_unary(|call, request: wire::DeleteRuleGroupRequest| async move {
        let layer = parse_override_layer(request.scope)?;
        let change = RulesCommand::Delete {
            rule_type: TYPE,
            name: request.name,
        };
        let outcome = change_rules(&call, &layer, change).await?.outcome;
        Ok(wire::DeleteRuleGroupResponse { outcome })
    });
}

async fn list(
    call: AdminCallContext,
    request: wire::ListRuleGroupsRequest,
) -> Result<wire::ListRuleGroupsResponse, Status> {
    let layer = parse_override_layer(request.scope)?;
    let state = read_scope(&call, &layer).await?;
    let own = stored_rules(&state, &layer, TYPE);
    let effective = effective_rules(&state, &call.shared.base_limits, layer.tenant(), TYPE);

    Ok(wire::ListRuleGroupsResponse {
        groups: own.into_iter().map(group_to_wire).collect(),
        effective: effective.into_iter().map(group_to_wire).collect(),
        inheritance: Some(scope_inheritance(&state, &layer)),
        version: rule_set(&state, &layer).list(TYPE).version.0,
    })
}

async fn replace(
    call: AdminCallContext,
    request: wire::ReplaceRuleGroupsRequest,
) -> Result<wire::ReplaceRuleGroupsResponse, Status> {
    let layer = parse_override_layer(request.scope)?;
    let change = RulesCommand::ReplaceGroups {
        definitions: request.definitions,
        inherit: request.inherit,
    };
    let result = change_rules(&call, &layer, change).await?;

    let own = stored_rules(&result.state, &layer, TYPE);
    Ok(wire::ReplaceRuleGroupsResponse {
        outcome: result.outcome,
        groups: own.into_iter().map(group_to_wire).collect(),
        version: rule_set(&result.state, &layer).list(TYPE).version.0,
    })
}

/// Makes the `change` that sets `definition`, and returns the resulting group.
async fn write(
    call: &AdminCallContext,
    scope: Option<wire::Scope>,
    change: RulesCommand,
    definition: &str,
) -> Result<(Option<wire::Outcome>, Option<wire::RuleGroup>), Status> {
    let layer = parse_override_layer(scope)?;
    let result = change_rules(call, &layer, change).await?;

    let name = RuleGroup::from_json(definition)
        .ok()
        .map(|it| it.qualified_name());
    let found = name.and_then(|name| find_rule(&result.state, &layer, TYPE, &name));
    if result.repeated && found.is_none() {
        return Err(resource_gone_error());
    }
    Ok((result.outcome, found.map(group_to_wire)))
}
