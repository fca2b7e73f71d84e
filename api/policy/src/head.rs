//! Converts head sampling policies to strategies for SDKs.
//!
//! An SDK knows only its service and the name of a trace's first span, and can apply a sample rate or a rate limit.
//! As in tail sampling, the policy that keeps the most wins, and a drop policy overrides it. Unlike in tail sampling,
//! a trace that matches no policy is kept, because a trace that an SDK drops cannot be restored.

use std::collections::{BTreeMap, BTreeSet};

use takt_model::UnixNano;
use takt_stored::policy_rule::Rule;
use takt_stored::{PolicyRule, PolicySpec, PolicyStage};

use crate::sampling::Share;
use crate::schedule::Schedule;

/// The head sampling policies of one tenant.
#[derive(Debug, Default)]
pub struct Head(Vec<(Schedule, HeadRule)>);

/// The sampling strategy for the SDKs of one service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Strategy {
    /// Quota for the operations that no policy names.
    pub rest: Quota,
    /// Quotas by operation, which is the name of a trace's first span.
    pub operations: BTreeMap<String, Quota>,
}

/// How many traces an SDK samples.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Quota {
    pub share: Share,
    /// Number of traces per second to sample regardless of `share`.
    pub per_second: u64,
}

#[derive(Debug, Default)]
pub(crate) struct HeadRule {
    /// The services that the rule applies to. `None` means all.
    services: Option<Vec<String>>,
    operations: Option<Vec<String>>,
    /// What to do with matching traces. `None` keeps all of them.
    action: Option<Action>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Action {
    Share(Share),
    PerSecond(u64),
    Drop,
}

impl Head {
    /// Collects the non-shadow head policies in `set` that SDKs can apply. Returns `None` if there are none.
    pub fn new<'a>(set: impl IntoIterator<Item = &'a PolicySpec>) -> Option<Self> {
        let at_head = set
            .into_iter()
            .filter(|spec| spec.stage() == PolicyStage::Head && !spec.shadow);
        let rules: Vec<_> = at_head
            .filter_map(|spec| Some((Schedule::of(spec), HeadRule::of(spec)?)))
            .collect();
        (!rules.is_empty()).then_some(Self(rules))
    }

    /// Returns the services that any policy names.
    #[must_use]
    pub fn services(&self) -> BTreeSet<&str> {
        let named = self.0.iter().filter_map(|(_, rule)| rule.services.as_ref());
        named.flatten().map(String::as_str).collect()
    }

    /// Returns the strategy for `service` at the time `at`. `None` stands for any service that no policy names.
    #[must_use]
    pub fn strategy(&self, service: Option<&str>, at: UnixNano) -> Strategy {
        let in_force = self.0.iter().filter(|(schedule, _)| schedule.holds(at));
        let rules: Vec<_> = in_force
            .map(|(_, rule)| rule)
            .filter(|rule| concerns(&rule.services, service))
            .collect();
        let of = |operation| {
            let rules = rules
                .iter()
                .filter(|rule| concerns(&rule.operations, operation));
            union(
                &rules
                    .map(|rule| rule.action.unwrap_or(Action::Share(Share::WHOLE)))
                    .collect::<Vec<_>>(),
            )
        };
        let named = rules
            .iter()
            .filter_map(|rule| rule.operations.as_ref())
            .flatten();
        let operations = named.map(|name| (name.clone(), of(Some(name)))).collect();
        Strategy {
            rest: of(None),
            operations,
        }
    }
}

fn concerns(names: &Option<Vec<String>>, name: Option<&str>) -> bool {
    names
        .as_ref()
        .is_none_or(|names| names.iter().any(|known| Some(known.as_str()) == name))
}

fn union(actions: &[Action]) -> Quota {
    let of_share = |share| Quota {
        share,
        per_second: 0,
    };
    if actions.is_empty() {
        return of_share(Share::WHOLE);
    }
    let mut quota = of_share(Share::NONE);
    for action in actions {
        match *action {
            Action::Share(more) => quota.share = quota.share.max(more),
            Action::PerSecond(more) => quota.per_second = quota.per_second.max(more),
            Action::Drop => return of_share(Share::NONE),
        }
    }
    quota
}

impl HeadRule {
    /// Converts a policy, or returns `None` if the SDKs' sampling protocols cannot express it.
    pub(crate) fn of(spec: &PolicySpec) -> Option<Self> {
        let mut rule = Self::default();
        rule.read(spec.rule.as_ref()?)?;
        let has_budget = spec
            .max_spans_per_second
            .or(spec.max_bytes_per_second)
            .is_some();
        (!has_budget).then_some(rule)
    }

    fn read(&mut self, rule: &PolicyRule) -> Option<()> {
        match rule.rule.as_ref()? {
            Rule::AlwaysSample(_) => Some(()),
            Rule::Probabilistic(rule) => once(
                &mut self.action,
                Action::Share(Share::of_billion(rule.share)?),
            ),
            Rule::RateLimiting(rule) => {
                once(&mut self.action, Action::PerSecond(rule.spans_per_second))
            }
            Rule::And(rule) => rule.policies.iter().try_for_each(|part| self.read(part)),
            Rule::Drop(rule) => {
                once(&mut self.action, Action::Drop)?;
                rule.policies.iter().try_for_each(|part| self.read(part))
            }
            Rule::StringAttribute(rule) if !rule.enabled_regex_matching && !rule.invert_match => {
                match rule.key.as_str() {
                    "service.name" => once(&mut self.services, rule.values.clone()),
                    "name" => once(&mut self.operations, rule.values.clone()),
                    _ => None,
                }
            }
            _ => None,
        }
    }
}

/// Sets `place` to `value`. Returns `None` if it was already set.
fn once<T>(place: &mut Option<T>, value: T) -> Option<()> {
    place.replace(value).is_none().then_some(())
}
