//! Determines which sampling policies Takt implements, and which can keep traces. The control plane's warnings and the
//! sampler both use this module, so that they agree.

use takt_stored::adaptive_rule::Algorithm;
use takt_stored::match_action::Action;
use takt_stored::match_condition::Condition;
use takt_stored::policy_rule::Rule;
use takt_stored::{
    AdaptiveRule, AnomalyDetector, AnomalyRule, PolicyRule, PolicySpec, PolicyStage,
};

use crate::head_sampling::HeadSamplingRule;

/// Prefix with which a sampling rule refers to a field of the trace's root span, as in `root.http.route`.
pub const ROOT_PREFIX: &str = "root.";

/// Whether a policy takes part in tail sampling decisions. A shadow policy (a dry run) and a head sampling policy
/// (which SDKs apply) do not.
#[must_use]
pub fn affects_tail_sampling(spec: &PolicySpec) -> bool {
    !spec.shadow && matches!(spec.stage(), PolicyStage::Tail | PolicyStage::Unspecified)
}

/// Whether a policy keeps traces that meet its conditions. One that only drops does not, and nor does one whose sample
/// rate is zero. While a tenant has no such policy that is active, it keeps every trace that no policy drops.
#[must_use]
pub fn can_keep_traces(spec: &PolicySpec) -> bool {
    affects_tail_sampling(spec) && spec.rule.as_ref().is_some_and(rule_can_keep)
}

fn rule_can_keep(rule: &PolicyRule) -> bool {
    match &rule.rule {
        None | Some(Rule::Drop(_)) => false,
        Some(Rule::Probabilistic(rule)) => rule.share > 0,
        Some(Rule::Volumetric(rule)) => rule.share > 0,
        Some(Rule::Adaptive(rule)) => adaptive_rule_can_keep(rule),
        Some(Rule::And(rule)) => rule.policies.iter().all(rule_can_keep),
        Some(Rule::Composite(rule)) => {
            let mut rules = rule.parts.iter().filter_map(|part| part.rule.as_ref());
            rules.any(rule_can_keep)
        }
        Some(Rule::FirstMatch(rule)) => {
            let actions = rule.cases.iter().filter_map(|case| case.action.as_ref());
            let mut actions = actions.chain(&rule.otherwise);
            actions.any(|action| match &action.action {
                None | Some(Action::Pass(_) | Action::Drop(_)) => false,
                Some(Action::Keep(_) | Action::KeepOneIn(_)) => true,
                Some(Action::KeepAdaptively(rule)) => adaptive_rule_can_keep(rule),
            })
        }
        Some(_) => true,
    }
}

fn adaptive_rule_can_keep(rule: &AdaptiveRule) -> bool {
    !matches!(&rule.algorithm, Some(Algorithm::Percentage(rate)) if rate.share == 0)
}

/// Describes the first unimplemented feature that a policy uses, if any.
#[must_use]
pub fn unsupported_feature(spec: &PolicySpec) -> Option<&'static str> {
    if spec.stage() == PolicyStage::Head {
        let more = "head sampling with rules other than a sample rate or rate limit for an exact `service.name` and `name`";
        return HeadSamplingRule::from_spec(spec).is_none().then_some(more);
    }
    spec.rule.as_ref().and_then(unsupported_rule_feature)
}

fn unsupported_rule_feature(rule: &PolicyRule) -> Option<&'static str> {
    match rule.rule.as_ref()? {
        Rule::AlwaysSample(_)
        | Rule::Probabilistic(_)
        | Rule::Latency(_)
        | Rule::StatusCode(_)
        | Rule::StringAttribute(_)
        | Rule::NumericAttribute(_)
        | Rule::BooleanAttribute(_)
        | Rule::TraceState(_)
        | Rule::TraceFlags(_)
        | Rule::SpanCount(_)
        | Rule::RateLimiting(_)
        | Rule::BytesLimiting(_)
        | Rule::OttlCondition(_)
        | Rule::Traceql(_)
        | Rule::Diversity(_)
        | Rule::Volumetric(_)
        | Rule::Adaptive(_) => None,
        Rule::And(rule) => rule.policies.iter().find_map(unsupported_rule_feature),
        Rule::Drop(rule) => rule.policies.iter().find_map(unsupported_rule_feature),
        Rule::Not(rule) => rule.policy.as_deref().and_then(unsupported_rule_feature),
        Rule::FirstMatch(rule) => {
            let mut conditions = rule.cases.iter().flat_map(|case| &case.conditions);
            conditions
                .find_map(|condition| unsupported_condition_feature(condition.condition.as_ref()?))
        }
        Rule::Composite(rule) => rule
            .parts
            .iter()
            .find_map(|part| unsupported_rule_feature(part.rule.as_ref()?)),
        Rule::Anomaly(rule) => unsupported_anomaly_feature(rule),
        Rule::Extension(_) => Some("an external evaluator"),
    }
}

fn unsupported_condition_feature(condition: &Condition) -> Option<&'static str> {
    let Condition::Compare(compare) = condition else {
        return None;
    };
    let of_root = compare
        .fields
        .iter()
        .filter(|field| field.starts_with(ROOT_PREFIX));
    let is_mixed = (1..compare.fields.len()).contains(&of_root.count());
    is_mixed.then_some("a comparison that mixes fields of the root span and of other spans")
}

fn unsupported_anomaly_feature(rule: &AnomalyRule) -> Option<&'static str> {
    if !rule.group_by.is_empty() {
        return Some("anomaly detection grouped by anything but service and operation");
    }
    rule.detectors().find_map(|detector| match detector {
        AnomalyDetector::Unspecified
        | AnomalyDetector::LatencyOutlier
        | AnomalyDetector::ErrorRate
        | AnomalyDetector::NewPattern
        | AnomalyDetector::MissingPattern => None,
        AnomalyDetector::FanOut => Some("the detector `FAN_OUT`"),
        AnomalyDetector::AttributeContrast => Some("the detector `ATTRIBUTE_CONTRAST`"),
        AnomalyDetector::RuntimeState => Some("the detector `RUNTIME_STATE`"),
        AnomalyDetector::Alert => Some("the detector `ALERT`"),
    })
}
