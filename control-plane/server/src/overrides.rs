//! API handlers for overrides.

use std::collections::BTreeMap;

use takt_control_wire::takt::admin::v1 as wire;
use takt_domain::overrides::{Command, LayerOverrides, OverridesCommand, override_warning};
use takt_domain::{OverrideLayer, State};
use takt_model::{Limits, OverridesPatch, RetentionRules, Revision, TenantId, mask_override};
use tonic::Status;

use crate::call::{AdminCallContext, ChangeResult, HandlerRegistry};
use crate::cost_budget::{COST_BUDGET, missing_prices_warning};
use crate::errors::{invalid_argument, past_state_error_status};
use crate::policies::require_tenant;
use crate::request::parse_override_layer;
use crate::tenants::validate_cell;

pub(crate) fn register_handlers(methods: &mut HandlerRegistry) {
    methods.add_unary(|call, request: wire::GetOverridesRequest| async move {
        let layer = parse_override_layer(request.scope)?;
        let state = call.read_state().await?;
        if let Some(tenant) = layer.tenant() {
            require_tenant(&state, tenant)?;
        }
        let (effective, ignored) = effective_overrides(&state, &layer, &call.shared.base_limits);
        Ok(wire::GetOverridesResponse {
            overrides: Some(visible_overrides(&call, &state, &layer)),
            effective,
            ignored,
        })
    });
    methods.add_unary(
        |call, request: wire::ListOverrideFieldsRequest| async move {
            let built_in = call.shared.base_limits.entries().into_iter();
            let mut built_in: BTreeMap<&str, String> = built_in.collect();
            let known = takt_model::all_overrides();
            let fields = known.filter(|known| known.field.name.starts_with(&request.prefix));
            let fields = fields.map(|known| wire::OverrideField {
                name: known.field.name.to_owned(),
                unit: known.field.unit.to_owned(),
                doc: known.field.doc.trim().to_owned(),
                built_in: built_in
                    .remove(known.field.name)
                    .map(|value| mask_override(known.field.name, &value))
                    .unwrap_or_default(),
                acted_on: known.is_implemented,
                user_configurable: known.user_configurable,
                per: known.field.per.to_owned(),
                zero_is_unbounded: known.field.zero_is_unbounded,
                choices: known
                    .field
                    .choices
                    .iter()
                    .map(ToString::to_string)
                    .collect(),
            });
            let fields = fields.collect();
            Ok(wire::ListOverrideFieldsResponse { fields })
        },
    );
    methods.add_unary(|call, request: wire::ChangeOverridesRequest| async move {
        validate_override_values(&call, &request.set)?;
        let command = OverridesCommand::Change {
            set: request.set,
            clear: request.clear.into_iter().collect(),
        };
        let (outcome, overrides) =
            change_override_layer(&call, parse_override_layer(request.scope)?, command).await?;
        Ok(wire::ChangeOverridesResponse { outcome, overrides })
    });
    methods.add_unary(|call, request: wire::ReplaceOverridesRequest| async move {
        let fields = request.fields;
        validate_override_values(&call, &fields)?;
        let command = OverridesCommand::Replace { fields };
        let (outcome, overrides) =
            change_override_layer(&call, parse_override_layer(request.scope)?, command).await?;
        Ok(wire::ReplaceOverridesResponse { outcome, overrides })
    });
    methods.add_unary(|call, request: wire::RollbackOverridesRequest| async move {
        let to = Revision(request.to_revision);
        let layer = parse_override_layer(request.scope)?;
        let then = call.shared.log.state_at(to).await;
        let then = then.map_err(|error| past_state_error_status(&error))?;
        let fields = stored_overrides(&then, &layer).fields.to_map();
        let (outcome, overrides) =
            change_override_layer(&call, layer, OverridesCommand::RollBack { fields, to }).await?;
        Ok(wire::RollbackOverridesResponse { outcome, overrides })
    });
}

/// Validates the cell names and the TraceQL queries in override values. Without this check, a wrong cell name would be
/// noticed only when spans are written, and a wrong query only when blocks expire.
pub(crate) fn validate_override_values(
    call: &AdminCallContext,
    values: &BTreeMap<String, String>,
) -> Result<(), Status> {
    for field in ["routing.mirror_cell", "routing.read_also"] {
        let cell = values
            .get(field)
            .filter(|cell| !matches!(cell.as_str(), "here" | "none"));
        cell.map(|cell| validate_cell(call, cell.clone()))
            .transpose()?;
    }
    let Some(rules) = values.get("compaction.keep") else {
        return Ok(());
    };
    // Rules that do not parse are rejected later, like any other invalid value.
    for rule in rules.parse::<RetentionRules>().unwrap_or_default().iter() {
        (call.shared.validate_query)(&rule.query).map_err(|error| {
            let text = format!("compaction.keep: `{}`: {error}", rule.query);
            invalid_argument("OVERRIDE_INVALID", text)
        })?;
    }
    Ok(())
}

async fn change_override_layer(
    call: &AdminCallContext,
    layer: OverrideLayer,
    wish: OverridesCommand,
) -> Result<(Option<wire::Outcome>, Option<wire::Overrides>), Status> {
    let sets_cost_budget = wish.values().contains_key(COST_BUDGET);
    let warnings: Vec<String> = wish
        .values()
        .iter()
        .filter_map(|(name, value)| override_warning(name, value))
        .collect();
    let command = Command {
        layer: layer.clone(),
        change: wish,
        if_match: call.expected_version(),
    };
    let ChangeResult {
        mut outcome, state, ..
    } = call.execute(command).await?;
    if !call.dry_run {
        let tenant = layer.tenant().map(TenantId::as_str);
        for warning in warnings {
            tracing::warn!(tenant, "{warning}");
        }
    }
    let overrides = visible_overrides(call, &state, &layer);
    if let Some(outcome) = outcome.as_mut().filter(|_| sets_cost_budget) {
        let warning = missing_prices_warning(&state, &layer, call.now());
        outcome.warnings.extend(warning);
    }
    Ok((outcome, Some(overrides)))
}

fn stored_overrides(state: &State, layer: &OverrideLayer) -> LayerOverrides {
    let values = state.overrides.get(layer);
    values
        .map(|values| LayerOverrides::clone(values))
        .unwrap_or_default()
}

/// Returns whether the default of the override `name` applies to `tenant`, which has no value of its own.
pub(crate) fn is_default_inherited(state: &State, tenant: &TenantId, name: &str) -> bool {
    let [_defaults, own_layers @ ..] = OverrideLayer::for_tenant(tenant);
    let mut own = own_layers.iter().filter_map(|it| state.overrides.get(it));
    !own.any(|values| values.fields.contains_key(name))
}

/// Returns the overrides that are set in `layer` (the defaults, or one of a tenant's sets) and that the caller may see.
fn visible_overrides(
    call: &AdminCallContext,
    state: &State,
    layer: &OverrideLayer,
) -> wire::Overrides {
    let values = stored_overrides(state, layer);
    let mut fields = values.public_fields();
    // A process of release 0.3.0 forwards this header for a caller that may see only the rules.
    if call.headers.contains_key("takt-rules-only") {
        fields.clear();
    }
    wire::Overrides {
        scope: Some(scope_to_wire(layer)),
        fields,
        version: values.version.0,
    }
}

pub(crate) fn scope_to_wire(layer: &OverrideLayer) -> wire::Scope {
    use wire::scope::Scope;
    let scope = match layer {
        OverrideLayer::Defaults => Scope::Defaults(true),
        OverrideLayer::Tenant(tenant) => Scope::Tenant(tenant.to_string()),
        OverrideLayer::UserConfigurable(tenant) => Scope::UserConfigurable(tenant.to_string()),
    };
    wire::Scope { scope: Some(scope) }
}

pub(crate) fn source_to_wire(layer: &OverrideLayer) -> wire::OverrideSource {
    match layer {
        OverrideLayer::Defaults => wire::OverrideSource::Defaults,
        OverrideLayer::Tenant(_) => wire::OverrideSource::Tenant,
        OverrideLayer::UserConfigurable(_) => wire::OverrideSource::UserConfigurable,
    }
}

/// Returns the value of every limit after applying the overrides to `base`, each with where the value came from. Also
/// returns, by field name, the errors of stored overrides that were ignored because they cannot be parsed.
fn effective_overrides(
    state: &State,
    layer: &OverrideLayer,
    base: &Limits,
) -> (Vec<wire::Override>, BTreeMap<String, String>) {
    let mut ignored = BTreeMap::new();
    let mut found: BTreeMap<&'static str, (String, wire::OverrideSource)> = BTreeMap::new();
    for (name, value) in base.entries() {
        found.insert(name, (value, wire::OverrideSource::BuiltIn));
    }
    let layers = layer.tenant().map(OverrideLayer::for_tenant);
    for layer in layers
        .as_ref()
        .map_or(&[OverrideLayer::Defaults][..], |layers| &layers[..])
    {
        let (patch, unreadable): (OverridesPatch, _) = stored_overrides(state, layer).to_patch();
        for (name, value) in patch.entries() {
            found.insert(name, (value, source_to_wire(layer)));
        }
        let unreadable = unreadable.into_iter();
        ignored.extend(unreadable.map(|(name, error)| (name, error.to_string())));
    }
    let known = takt_model::all_overrides().filter_map(|known| {
        let (value, source) = found.remove(known.field.name)?;
        Some(wire::Override {
            name: known.field.name.to_owned(),
            value: mask_override(known.field.name, &value),
            source: source.into(),
            unit: known.field.unit.to_owned(),
        })
    });
    (known.collect(), ignored)
}
