//! API handlers for attribute rules and the exemptions from them.

use takt_control_wire::takt::admin::v1 as wire;
use takt_domain::Command;
use takt_domain::rules::{
    RuleType, RulesCommand, effective_rules, find_rule, rule_set, stored_rules,
};
use takt_model::attribute_rules::AttributeRule;
use tonic::Status;

use super::{attribute_rule_to_wire, change_rules, get_rule, read_scope, scope_inheritance};
use crate::call::{AdminCallContext, HandlerRegistry};
use crate::errors::resource_gone_error;
use crate::request::{parse_optional_tenant, parse_override_layer};

const TYPE: RuleType = RuleType::Attribute;

pub(super) fn register_handlers(methods: &mut HandlerRegistry) {
    methods.add_unary(list);
    methods.add_unary(replace);
    methods.add_unary(|call, request: wire::GetAttributeRuleRequest| async move {
        let layer = parse_override_layer(request.scope)?;
        let found = get_rule(&call, &layer, TYPE, request.name).await?;
        let rule = Some(attribute_rule_to_wire(found));
        Ok(wire::GetAttributeRuleResponse { rule })
    });
    methods.add_unary(
        |call, request: wire::CreateAttributeRuleRequest| async move {
            let change = RulesCommand::Create {
                rule_type: TYPE,
                definition: request.definition.clone(),
            };
            let (outcome, rule) = write(&call, request.scope, change, &request.definition).await?;
            Ok(wire::CreateAttributeRuleResponse { outcome, rule })
        },
    );
    methods.add_unary(
        |call, request: wire::UpdateAttributeRuleRequest| async move {
            let change = RulesCommand::Update {
                rule_type: TYPE,
                definition: request.definition.clone(),
            };
            let (outcome, rule) = write(&call, request.scope, change, &request.definition).await?;
            Ok(wire::UpdateAttributeRuleResponse { outcome, rule })
        },
    );
    methods.add_unary(
        |call, request: wire::DeleteAttributeRuleRequest| async move {
            let layer = parse_override_layer(request.scope)?;
            let change = RulesCommand::Delete {
                rule_type: TYPE,
                name: request.name,
            };
            let outcome = change_rules(&call, &layer, change).await?.outcome;
            Ok(wire::DeleteAttributeRuleResponse { outcome })
        },
    );
    register_exemption_handlers(methods);
}

fn register_exemption_handlers(methods: &mut HandlerRegistry) {
    methods.add_unary(|call, request: wire::CreateExemptionRequest| async move {
        let layer = parse_override_layer(request.scope)?;
        let change = RulesCommand::Exempt { name: request.name };
        let result = change_rules(&call, &layer, change).await?;
        Ok(wire::CreateExemptionResponse {
            outcome: result.outcome,
            inheritance: Some(scope_inheritance(&result.state, &layer)),
        })
    });
    methods.add_unary(|call, request: wire::DeleteExemptionRequest| async move {
        let layer = parse_override_layer(request.scope)?;
        let change = RulesCommand::EndExemption { name: request.name };
        let result = change_rules(&call, &layer, change).await?;
        Ok(wire::DeleteExemptionResponse {
            outcome: result.outcome,
            inheritance: Some(scope_inheritance(&result.state, &layer)),
        })
    });
    methods.add_unary(
        |call, request: wire::AcknowledgeGainedRulesRequest| async move {
            let command = Command::AcknowledgeGainedRules(parse_optional_tenant(&request.tenant)?);
            let outcome = call.forbid_if_match()?.execute(command).await?.outcome;
            Ok(wire::AcknowledgeGainedRulesResponse { outcome })
        },
    );
}

async fn list(
    call: AdminCallContext,
    request: wire::ListAttributeRulesRequest,
) -> Result<wire::ListAttributeRulesResponse, Status> {
    let layer = parse_override_layer(request.scope)?;
    let state = read_scope(&call, &layer).await?;
    let own = stored_rules(&state, &layer, TYPE);
    let effective = effective_rules(&state, &call.shared.base_limits, layer.tenant(), TYPE);

    Ok(wire::ListAttributeRulesResponse {
        rules: own.into_iter().map(attribute_rule_to_wire).collect(),
        effective: effective.into_iter().map(attribute_rule_to_wire).collect(),
        inheritance: Some(scope_inheritance(&state, &layer)),
        version: rule_set(&state, &layer).list(TYPE).version.0,
    })
}

async fn replace(
    call: AdminCallContext,
    request: wire::ReplaceAttributeRulesRequest,
) -> Result<wire::ReplaceAttributeRulesResponse, Status> {
    let layer = parse_override_layer(request.scope)?;
    let change = RulesCommand::ReplaceAttributeRules {
        definitions: request.definitions,
    };
    let result = change_rules(&call, &layer, change).await?;

    let own = stored_rules(&result.state, &layer, TYPE);
    Ok(wire::ReplaceAttributeRulesResponse {
        outcome: result.outcome,
        rules: own.into_iter().map(attribute_rule_to_wire).collect(),
        version: rule_set(&result.state, &layer).list(TYPE).version.0,
    })
}

/// Makes the `change` that sets `definition`, and returns the resulting rule.
async fn write(
    call: &AdminCallContext,
    scope: Option<wire::Scope>,
    change: RulesCommand,
    definition: &str,
) -> Result<(Option<wire::Outcome>, Option<wire::AttributeRule>), Status> {
    let layer = parse_override_layer(scope)?;
    let result = change_rules(call, &layer, change).await?;

    let name = AttributeRule::from_json(definition).ok().map(|it| it.name);
    let found = name.and_then(|name| find_rule(&result.state, &layer, TYPE, &name));
    if result.repeated && found.is_none() {
        return Err(resource_gone_error());
    }
    Ok((result.outcome, found.map(attribute_rule_to_wire)))
}
