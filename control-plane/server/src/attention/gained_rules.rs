//! Lists the tenants that have gained default attribute rules in the upgrade (ADR 157).

use takt_control_wire::takt::admin::v1 as wire;
use takt_domain::{ResourceKey, ResourceKind, State};

use super::critical_problem;

/// Maximum number of tenants that the notice names. It names the next ones once these are acknowledged.
const MAX_NAMED: usize = 100;

pub(super) fn gained_rules_notice(state: &State) -> Option<wire::Need> {
    let sets = state.rules.iter();
    let mut gains = sets.filter_map(|(layer, set)| {
        let rules = &set.inheritance.gained_rules;
        (!rules.is_empty()).then_some((layer.tenant()?, rules))
    });
    let named: Vec<_> = gains.by_ref().take(MAX_NAMED).collect();
    let more = gains.count();

    let mut subject = ResourceKey::named(ResourceKind::AttributeRule, "");
    let what = match named.as_slice() {
        [] => return None,
        [(tenant, _)] => {
            subject.tenant = Some((*tenant).clone());
            format!("Tenant {tenant} has gained default attribute rules")
        }
        _ => format!(
            "{} tenants have gained default attribute rules",
            named.len() + more
        ),
    };

    let mut list = Vec::new();
    for (tenant, rules) in named {
        let rules = Vec::from_iter(rules.iter().map(String::as_str));
        list.push(format!("{tenant} ({})", rules.join(", ")));
    }
    if more > 0 {
        list.push(format!("and {more} more"));
    }
    let why = format!(
        "Since the upgrade, default rules also apply to tenants with rules of their own: {}. \
         To turn one off, run `takt ctl attribute-rules exempt TENANT --name RULE`. \
         To keep them, run `takt ctl attribute-rules acknowledge`.",
        list.join(", ")
    );
    Some(wire::Need {
        grave: false,
        ..critical_problem(&subject, what, why)
    })
}
