//! Finds the tenants that are throttled, or that are near or over a monthly budget.

use std::cmp::Reverse;

use takt_control_wire::takt::admin::v1 as wire;
use takt_domain::ledger::budget::{BudgetKind, MonthlyBudget, monthly_budgets};
use takt_domain::{OverrideLayer, ResourceKey, ResourceKind, State, TenantStatus, overrides};
use takt_model::{ByteSize, TenantId, UnixNano, format_count};
use tonic::Status;

use super::throttling::current_throttling;
use super::{collapse_long_list, critical_problem};
use crate::RecentTraffic;
use crate::auth::{AuthGuard, PermissionResource, PermissionVerb};
use crate::call::AdminCallContext;
use crate::cost_budget::{ADVICE, missing_prices_warning};

/// Maximum number of tenants that are listed for one kind of problem. One more entry counts the rest.
const MAX_LISTED_TENANTS: usize = 20;
/// Percentage of a tenant's spans from which rejections are critical. Exporters retry, so a brief
/// burst above a limit loses nothing.
const CRITICAL_REJECTED_PERCENT: u64 = 1;
/// Percentage of a budget from which a tenant is listed.
const NEAR_BUDGET_PERCENT: u64 = 80;

/// A problem of one tenant, and the percentage by which it is ranked.
struct RankedProblem {
    percent: u64,
    need: wire::Need,
}

/// Returns the problems with limits and budgets of the tenants whose usage the caller may read.
pub(super) fn tenant_limit_problems(
    call: &AdminCallContext,
    guard: &AuthGuard,
    state: &State,
    traffic: &RecentTraffic,
) -> Result<Vec<wire::Need>, Status> {
    let Some(caller) = &call.caller else {
        return Ok(Vec::new());
    };
    let is_listed = |tenant: &TenantId| {
        let status = state.tenants.get(tenant).map(|found| &found.status);
        if matches!(
            status,
            Some(TenantStatus::Deleting(_) | TenantStatus::Deleted)
        ) {
            return Ok(false);
        }
        let resource = PermissionResource::Ledger;
        guard.has_permission(caller, PermissionVerb::Read, resource, Some(tenant))
    };

    let mut throttled = Vec::new();
    for (tenant, traffic) in &traffic.tenants {
        if let Some(problem) = throttling_problem(tenant, traffic, call.now())
            && is_listed(tenant)?
        {
            throttled.push(problem);
        }
    }

    let mut near_budget = Vec::new();
    for tenant in state.ledger.books.keys() {
        let limits = overrides::effective_limits(state, &call.shared.base_limits, tenant);
        let budgets = monthly_budgets(&state.ledger, tenant, &limits, call.now());
        if let Some(problem) = budget_problem(tenant, &budgets)
            && is_listed(tenant)?
        {
            near_budget.push(problem);
        }
    }

    let mut unpriced = Vec::new();
    for layer in state.overrides.keys() {
        if let OverrideLayer::Tenant(tenant) = layer
            && missing_prices_warning(state, layer, call.now()).is_some()
            && is_listed(tenant)?
        {
            let subject = ResourceKey::for_tenant(ResourceKind::Account, tenant);
            let what = format!("The cost budget of {tenant} has no effect");
            unpriced.push(critical_problem(&subject, what, ADVICE));
        }
    }
    let suffix = "cost budgets have no effect without prices";
    let unpriced = collapse_long_list(unpriced, ResourceKind::Account, suffix);

    let mut needs = list_worst_first(throttled, ResourceKind::Tenant, "throttled");
    let condition = "near or over their budget";
    needs.extend(list_worst_first(
        near_budget,
        ResourceKind::Account,
        condition,
    ));
    needs.extend(unpriced.into_iter().map(|need| wire::Need {
        grave: false,
        ..need
    }));
    Ok(needs)
}

fn throttling_problem(
    tenant: &TenantId,
    traffic: &wire::TenantTraffic,
    now: UnixNano,
) -> Option<RankedProblem> {
    let mut rejected = wire::Rejection::default();
    let mut limits = Vec::new();
    for rejection in &traffic.rejections {
        if let Some(throttling) = current_throttling(rejection, now) {
            add_rejection(&mut rejected, rejection);
            limits.push(throttling.overrides);
        }
    }
    if limits.is_empty() {
        return None;
    }

    // Compare spans, because the bytes of a request that is rejected unread may be compressed.
    let sent_spans = rejected.spans.saturating_add(traffic.received_spans);
    let percent = match rejected.uncounted_requests {
        0 => percent_of(rejected.spans, sent_spans),
        // A process has accepted no similar request, so a sender may be losing all of its spans.
        _ => 100,
    };
    let subject = ResourceKey::for_tenant(ResourceKind::Tenant, tenant);
    let what = format!("Spans of {tenant} are rejected by a limit");
    let why = format!(
        "In the last hour, Takt accepted {} and rejected {}. Send less, or raise {}.",
        format_count(traffic.received_spans, "span"),
        format_rejection(&rejected),
        limits.join(" and "),
    );
    let need = wire::Need {
        grave: percent >= CRITICAL_REJECTED_PERCENT,
        ..critical_problem(&subject, what, why)
    };
    Some(RankedProblem { percent, need })
}

fn add_rejection(total: &mut wire::Rejection, more: &wire::Rejection) {
    total.spans = total.spans.saturating_add(more.spans);
    total.estimated |= more.estimated;
    total.uncounted_requests = total
        .uncounted_requests
        .saturating_add(more.uncounted_requests);
}

fn format_rejection(rejection: &wire::Rejection) -> String {
    let about = if rejection.estimated { "about " } else { "" };
    let spans = format!("{about}{}", format_count(rejection.spans, "span"));
    let requests = format_count(rejection.uncounted_requests, "unread request");
    match (rejection.spans, rejection.uncounted_requests) {
        (_, 0) => spans,
        (0, _) => requests,
        _ => format!("{spans} and {requests}"),
    }
}

/// Returns a problem for the budget of which the tenant has used the most, if that is nearly all.
fn budget_problem(tenant: &TenantId, budgets: &[MonthlyBudget]) -> Option<RankedProblem> {
    let used_percent = |budget: &MonthlyBudget| percent_of(budget.used, budget.budget);
    let budget = budgets.iter().max_by_key(|budget| used_percent(budget))?;
    let percent = used_percent(budget);
    if percent < NEAR_BUDGET_PERCENT {
        return None;
    }

    let format = |quantity: u64| match budget.kind {
        BudgetKind::ReceivedBytes => ByteSize(quantity).format_approximately(),
        BudgetKind::Amount(currency) => {
            let hundredths = quantity.saturating_add(5_000) / 10_000;
            format!("{currency} {}.{:02}", hundredths / 100, hundredths % 100)
        }
    };
    let forecast = budget.forecast.map_or_else(String::new, |forecast| {
        format!(" The forecast for the month is {}.", format(forecast))
    });
    let subject = ResourceKey::for_tenant(ResourceKind::Account, tenant);
    let what = format!("{tenant} has used {percent}% of its monthly budget");
    let why = format!(
        "It has used {} of {}.{forecast}",
        format(budget.used),
        format(budget.budget)
    );
    let need = wire::Need {
        grave: false,
        ..critical_problem(&subject, what, why)
    };
    Some(RankedProblem { percent, need })
}

/// Sorts the problems, and replaces those beyond `MAX_LISTED_TENANTS` with their count.
fn list_worst_first(
    mut problems: Vec<RankedProblem>,
    resource: ResourceKind,
    condition: &str,
) -> Vec<wire::Need> {
    problems.sort_by_key(|problem| Reverse(problem.percent));
    let mut needs: Vec<_> = problems.into_iter().map(|problem| problem.need).collect();
    // A summary of one tenant would be no shorter than its entry.
    if needs.len() <= MAX_LISTED_TENANTS + 1 {
        return needs;
    }

    let rest = needs.split_off(MAX_LISTED_TENANTS);
    let what = format!("{} more tenants are {condition}", rest.len());
    let why = "`takt ctl traffic list` lists all tenants.";
    needs.push(wire::Need {
        grave: rest.iter().any(|need| need.grave),
        ..critical_problem(&ResourceKey::named(resource, ""), what, why)
    });
    needs
}

fn percent_of(part: u64, whole: u64) -> u64 {
    let percent = u128::from(part) * 100 / u128::from(whole.max(1));
    u64::try_from(percent).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use takt_domain::ledger::Currency;

    use super::*;

    fn shop() -> TenantId {
        TenantId::new("shop").unwrap()
    }

    /// Returns a rejection whose compressed bytes are a negligible part of the accepted bytes.
    fn rejection(reason: &str, spans: u64) -> wire::Rejection {
        wire::Rejection {
            reason: reason.to_owned(),
            spans,
            bytes: 900,
            requests: 2,
            estimated: spans > 0,
            ..wire::Rejection::default()
        }
    }

    fn problem(rejection: wire::Rejection, minutes_ago: u64) -> Option<wire::Need> {
        let traffic = wire::TenantTraffic {
            received_spans: 1000,
            received_bytes: 1_000_000,
            rejections: vec![rejection],
            ..wire::TenantTraffic::default()
        };
        let now = UnixNano::from_secs(minutes_ago * 60);
        throttling_problem(&shop(), &traffic, now).map(|problem| problem.need)
    }

    #[test]
    fn only_recent_throttling_is_listed_and_only_heavy_throttling_is_critical() {
        let heavy = problem(rejection("rate_limited", 50), 9).unwrap();
        assert!(heavy.grave);
        let figures = "accepted 1000 spans and rejected about 50 spans.";
        assert!(heavy.why.contains(figures), "{}", heavy.why);

        let light = problem(rejection("live_traces_exceeded", 5), 0).unwrap();
        assert!(!light.grave);
        assert_eq!(problem(rejection("rate_limited", 50), 10), None);
        assert_eq!(problem(rejection("tenant_suspended", 50), 0), None);
    }

    #[test]
    fn a_loss_of_unknown_size_is_critical() {
        let uncounted = wire::Rejection {
            uncounted_requests: 2,
            ..rejection("rate_limited", 0)
        };
        let need = problem(uncounted, 0).unwrap();
        assert!(need.grave);
        let figures = "rejected 2 unread requests.";
        assert!(need.why.contains(figures), "{}", need.why);
    }

    #[test]
    fn the_fullest_budget_is_listed_from_80_percent() {
        let bytes = |used| MonthlyBudget {
            kind: BudgetKind::ReceivedBytes,
            budget: 1000,
            used,
            forecast: None,
        };
        assert!(budget_problem(&shop(), &[bytes(799)]).is_none());
        assert!(budget_problem(&shop(), &[bytes(800)]).is_some());

        let amount = MonthlyBudget {
            kind: BudgetKind::Amount(Currency::new("EUR").unwrap()),
            budget: 200_000_000,
            used: 384_000_000,
            forecast: Some(900_049_999),
        };
        let need = budget_problem(&shop(), &[bytes(900), amount]).unwrap().need;
        assert_eq!(need.what, "shop has used 192% of its monthly budget");
        let why = "It has used EUR 384.00 of EUR 200.00. The forecast for the month is EUR 900.05.";
        assert_eq!(need.why, why);
    }

    #[test]
    fn a_long_list_keeps_the_worst_tenants_and_counts_the_others() {
        let problems = (0..30).map(|percent| RankedProblem {
            percent,
            need: wire::Need {
                what: percent.to_string(),
                ..wire::Need::default()
            },
        });
        let needs = list_worst_first(problems.collect(), ResourceKind::Tenant, "throttled");

        let titles: Vec<&str> = needs.iter().map(|need| need.what.as_str()).collect();
        assert_eq!(titles[0], "29");
        assert_eq!(titles[19..], ["10", "10 more tenants are throttled"]);
    }
}
