//! Proposes and applies sampling policies that reduce the traces of one service or span name, and
//! leave all other traces as they are.

use takt_control_wire::takt::admin::v1::{self as wire, SamplingRemedyAction as Action};
use takt_control_wire::takt::control::log::v1::policy_rule::Rule;
use takt_control_wire::takt::control::log::v1::{
    FirstMatchRule, MatchAction, MatchCase, MatchCondition, MatchKeep, PolicyRule, PolicyStage,
    TraceqlRule, match_action, match_condition,
};
use takt_domain::policies::{Command, DesiredPolicy, MAX_NAME_BYTES, Spec};
use takt_policy::recommendation::{KEEP_THE_REST, drop_unless_failed, keep_the_rest};
use takt_policy::support::{affects_tail_sampling, can_keep_traces};
use tonic::Status;

use super::savings::{RemovedBytes, SavingEstimator};
use super::{quote_name, traceql_string};
use crate::call::AdminCallContext;
use crate::errors::invalid_field;
use crate::policies::{require_tenant, validate_expressions};
use crate::request::parse_tenant;

const KEEP_ONE_IN: u64 = 10;

/// The traces that have a span of a service, of a name, or of both.
pub(super) struct TraceSelection<'a> {
    service: &'a str,
    span_name: &'a str,
}

impl<'a> TraceSelection<'a> {
    /// Returns `None` if both names are empty.
    pub(super) fn new(service: &'a str, span_name: &'a str) -> Option<Self> {
        (!service.is_empty() || !span_name.is_empty()).then_some(Self { service, span_name })
    }

    fn query(&self) -> String {
        let fields = [
            ("resource.service.name", self.service),
            ("name", self.span_name),
        ];
        let given = fields.into_iter().filter(|(_, value)| !value.is_empty());
        let conditions: Vec<String> = given
            .map(|(field, value)| format!("{field} = {}", traceql_string(value)))
            .collect();
        format!("{{ {} }}", conditions.join(" && "))
    }

    fn describe(&self, action: Action) -> String {
        let traces = match (self.service, self.span_name) {
            (service, "") => format!("traces through {}", quote_name(service)),
            ("", name) => format!("traces with {}", quote_name(name)),
            (service, name) => {
                format!(
                    "traces with {} in {}",
                    quote_name(name),
                    quote_name(service)
                )
            }
        };
        match action {
            Action::Drop => format!("Drop the {traces}, unless they have an error"),
            _ => format!("Keep one in {KEEP_ONE_IN} of the {traces}, and all with an error"),
        }
    }

    /// Returns a name for a policy or case that `is_taken` does not know.
    fn unused_name(&self, verb: &str, is_taken: impl Fn(&str) -> bool) -> String {
        let text = format!("{verb} {} {}", self.service, self.span_name);
        let text = text.replace(char::is_control, " ");
        let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
        let base = text[..text.floor_char_boundary(MAX_NAME_BYTES - 8)].trim_end();

        let mut name = base.to_owned();
        for number in 2.. {
            if !is_taken(&name) {
                break;
            }
            name = format!("{base} {number}");
        }
        name
    }

    /// Returns `policies` with the remedy added. Returns `None` if other policies would override it.
    fn add_remedy(&self, action: Action, mut policies: Vec<Spec>) -> Option<Vec<Spec>> {
        let needs_keep_the_rest = match action {
            // This policy holds the sample rate.
            Action::Sample => !policies.iter().any(can_keep_traces),
            // Without this policy, a sampler of 0.3.0 would drop all other traces too.
            _ => !policies.iter().any(affects_tail_sampling),
        };
        if needs_keep_the_rest && policies.iter().all(|spec| spec.name != KEEP_THE_REST) {
            policies.push(keep_the_rest());
        }
        match action {
            Action::Drop => self.add_drop_policy(&mut policies),
            Action::Sample => self.add_sampled_case(&mut policies)?,
            Action::Unspecified => return None,
        }
        Some(policies)
    }

    fn add_drop_policy(&self, policies: &mut Vec<Spec>) {
        let query = self.query();
        let rule = Some(PolicyRule {
            rule: Some(drop_unless_failed(Rule::Traceql(TraceqlRule { query }))),
        });
        if !(policies.iter()).any(|spec| affects_tail_sampling(spec) && spec.rule == rule) {
            let is_taken = |name: &str| policies.iter().any(|spec| spec.name == name);
            let name = self.unused_name("drop", is_taken);
            policies.push(Spec {
                name,
                stage: PolicyStage::Tail.into(),
                rule,
                ..Spec::default()
            });
        }
    }

    /// Lowers the sample rate in the policy [`KEEP_THE_REST`]. The highest rate wins, so this has an
    /// effect only if no other policy keeps traces.
    fn add_sampled_case(&self, policies: &mut [Spec]) -> Option<()> {
        let mut keeping = policies.iter_mut().filter(|spec| can_keep_traces(spec));
        let rest = keeping.next().filter(|spec| spec.name == KEEP_THE_REST)?;
        if keeping.next().is_some() {
            return None;
        }

        let rule = rest.rule.as_mut()?.rule.as_mut()?;
        if let Rule::AlwaysSample(_) = rule {
            let keep = match_action::Action::Keep(MatchKeep {});
            let errors = new_case("errors".into(), "{ status = error }".into(), keep.clone());
            *rule = Rule::FirstMatch(FirstMatchRule {
                cases: vec![errors],
                otherwise: Some(MatchAction { action: Some(keep) }),
            });
        }
        let Rule::FirstMatch(FirstMatchRule { cases, .. }) = rule else {
            return None;
        };

        let is_taken = |name: &str| cases.iter().any(|case| case.name == name);
        let name = self.unused_name("sample", is_taken);
        let sample = match_action::Action::KeepOneIn(KEEP_ONE_IN);
        let case = new_case(name, self.query(), sample);
        if cases.iter().all(|it| it.conditions != case.conditions) {
            cases.push(case);
        }
        Some(())
    }
}

fn new_case(name: String, query: String, action: match_action::Action) -> MatchCase {
    MatchCase {
        name,
        conditions: vec![MatchCondition {
            condition: Some(match_condition::Condition::Traceql(query)),
        }],
        action: Some(MatchAction {
            action: Some(action),
        }),
        ..MatchCase::default()
    }
}

pub(super) async fn list(
    estimator: &mut SavingEstimator<'_>,
    selection: &TraceSelection<'_>,
) -> Result<Vec<wire::Remedy>, Status> {
    let current = estimator.policies();
    let (actions, sets): (Vec<_>, Vec<_>) = [Action::Sample, Action::Drop]
        .into_iter()
        .filter_map(|action| Some((action, selection.add_remedy(action, current.clone())?)))
        .unzip();
    let kept = estimator.backtest(sets.clone(), None).await?;

    let remedy = |(index, action): (usize, Action)| {
        let removed_fraction = (kept.by_set[0] - kept.by_set[index + 1]).max(0.0);
        let removed_fraction = removed_fraction * estimator.volume.cycle_correction;
        let removed = RemovedBytes {
            received: 0.0,
            kept: removed_fraction * estimator.volume.bytes_per_second,
        };
        wire::Remedy {
            description: selection.describe(action),
            sampling_action: action.into(),
            applied: sets[index] == current,
            saving: Some(estimator.saving(removed)),
            ..wire::Remedy::default()
        }
    };
    Ok(actions.into_iter().enumerate().map(remedy).collect())
}

pub(super) async fn apply(
    call: AdminCallContext,
    request: wire::ApplySamplingRemedyRequest,
) -> Result<wire::ApplySamplingRemedyResponse, Status> {
    let invalid = |field, message: &str| invalid_field(field, "REMEDY_INVALID", message);
    let tenant = parse_tenant(&request.tenant)?;
    let selection = TraceSelection::new(&request.service, &request.span_name)
        .ok_or_else(|| invalid("service", "set `service`, `span_name` or both"))?;
    if request.action() == Action::Unspecified {
        return Err(invalid("action", "set `action` to `SAMPLE` or `DROP`"));
    }
    let state = call.read_state().await?;
    require_tenant(&state, &tenant)?;

    let set = state.policies.for_tenant(&tenant);
    let current = set.into_iter().flat_map(|set| set.specs().cloned());
    let policies = selection.add_remedy(request.action(), current.collect());
    let policies = policies.ok_or_else(|| {
        let message = "the tenant's other policies would keep these traces anyway; lower their sample rates, or use the action `DROP`";
        invalid("action", message)
    })?;
    validate_expressions(&call, &policies)?;

    let to_desired = |spec| DesiredPolicy { policy: None, spec };
    let version = set.map(|set| set.version).unwrap_or_default();
    let command = Command::Replace {
        tenant,
        desired: policies.into_iter().map(to_desired).collect(),
        // The new set is a copy of the one that was read.
        if_match: call.expected_version().or(Some(version)),
    };
    let outcome = call.execute(command).await?.outcome;
    Ok(wire::ApplySamplingRemedyResponse { outcome })
}
