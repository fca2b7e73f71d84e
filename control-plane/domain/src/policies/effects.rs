//! Describes which traces a change to a tenant's sampling policies loses.

use takt_control_stored::match_action::Action;
use takt_model::TenantId;
use takt_policy::support::{affects_tail_sampling, can_keep_traces, unsupported_feature};

use super::covers::{NormalisedRule, matches_everything, matches_superset_of, normalise_rules};
use super::lint::schedule_includes;
use super::rule::unwrap_rules;
use super::{PolicyId, Rule, Spec};
use crate::State;

/// Returns a warning for each way in which `after` may drop traces of `tenant` that `before` keeps.
#[must_use]
pub fn lost_traces(before: &State, after: &State, tenant: &TenantId) -> Vec<String> {
    let select = |is_wanted: fn(&Spec) -> bool| {
        [before, after].map(|state| applied_policies(state, tenant, is_wanted))
    };
    let mut warnings = Vec::new();

    // Every trace is kept while no policy that keeps traces is active.
    let [old, new] = select(can_keep_traces);
    let starts_sampling = |policy: &AppliedPolicy<'_>| {
        let is_active_with = |other: &AppliedPolicy<'_>| schedule_includes(other.spec, policy.spec);
        let mut keep_all = new.iter().filter(|it| it.matches_every_trace());
        !old.iter().any(is_active_with) && !keep_all.any(is_active_with)
    };
    if new.iter().any(starts_sampling) {
        warnings.push(format!(
            "Sampling starts for {tenant}: traces that no policy keeps are dropped."
        ));
    }

    for policy in &old {
        if new.is_empty() || policy.is_covered_by(&new) {
            continue;
        }
        let which = match new.iter().any(|it| it.id == policy.id) {
            true => "the old version of the policy",
            false => "the policy",
        };
        let name = &policy.spec.name;
        warnings.push(format!(
            "Traces that only {which} “{name}” keeps are dropped from now on."
        ));
    }

    let [old, new] = select(can_drop_traces);
    for policy in new.iter().filter(|it| !it.is_covered_by(&old)) {
        let name = &policy.spec.name;
        warnings.push(format!(
            "The policy “{name}” starts to drop traces, even those that another policy keeps."
        ));
    }
    warnings
}

/// A policy that takes part in tail sampling.
struct AppliedPolicy<'a> {
    id: PolicyId,
    spec: &'a Spec,
    rule: NormalisedRule,
}

impl AppliedPolicy<'_> {
    /// Returns the maximum rates in spans and in bytes.
    fn max_rates(&self) -> [u64; 2] {
        let spec = self.spec;
        [spec.max_spans_per_second, spec.max_bytes_per_second].map(|max| max.unwrap_or(u64::MAX))
    }

    fn is_unlimited(&self) -> bool {
        self.max_rates() == [u64::MAX; 2]
    }

    fn matches_every_trace(&self) -> bool {
        self.is_unlimited() && matches_everything(&self.rule)
    }

    /// Returns whether one of `others` certainly acts on every trace that this policy acts on.
    fn is_covered_by(&self, others: &[AppliedPolicy<'_>]) -> bool {
        others.iter().any(|other| {
            let mut rates = std::iter::zip(self.max_rates(), other.max_rates());
            let covers = match other.spec.rule == self.spec.rule {
                true => rates.all(|(own, its)| own <= its),
                false => other.is_unlimited() && matches_superset_of(&other.rule, &self.rule),
            };
            covers && schedule_includes(other.spec, self.spec)
        })
    }
}

/// Returns the tenant's policies that pass `is_wanted`. None apply if one of them needs a feature
/// that is not implemented.
fn applied_policies<'a>(
    state: &'a State,
    tenant: &TenantId,
    is_wanted: fn(&Spec) -> bool,
) -> Vec<AppliedPolicy<'a>> {
    let is_unsupported =
        |spec: &Spec| affects_tail_sampling(spec) && unsupported_feature(spec).is_some();
    let set = state.policies.for_tenant(tenant);
    let Some(set) = set.filter(|set| !set.specs().any(is_unsupported)) else {
        return Vec::new();
    };

    let wanted = set.policies.iter().filter(|(_, it)| is_wanted(&it.spec));
    let applied = wanted.map(|(id, policy)| AppliedPolicy {
        id: *id,
        spec: &policy.spec,
        rule: normalise_rules(unwrap_rules(&policy.spec.rule)),
    });
    applied.collect()
}

/// Returns whether a policy can drop a trace that other policies keep.
fn can_drop_traces(spec: &Spec) -> bool {
    let drops = |rule: &Rule| match rule {
        Rule::Drop(_) => true,
        Rule::FirstMatch(rule) => {
            let actions = rule.cases.iter().filter_map(|case| case.action.as_ref());
            let mut actions = actions.chain(&rule.otherwise);
            actions.any(|it| matches!(it.action, Some(Action::Drop(_))))
        }
        _ => false,
    };
    affects_tail_sampling(spec) && unwrap_rules(&spec.rule).any(drops)
}
