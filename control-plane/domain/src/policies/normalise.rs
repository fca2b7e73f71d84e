//! Normalises a policy to the canonical form in which it is stored.

use takt_control_stored::adaptive_rule::Algorithm;
use takt_control_stored::match_action::Action;
use takt_control_stored::match_condition::Condition;
use takt_control_stored::{
    AdaptiveRule, AndRule, AnomalyDetector, DropRule, Fingerprint, FirstMatchRule, MatchAction,
    MatchDatatype, MatchOperator, MatchPass, MatchScope, MovingAverage, OttlErrorMode, PolicyRule,
    PolicyStage, SpanStatus, Volume,
};

use super::{Rule, Spec, WHOLE};
use crate::payload::{MalformedMessage, default_if_unspecified, parse_enum, sort_and_dedup};

/// Normalises a policy: fills in defaults and sorts unordered lists. [`super::check()`] does the remaining validation.
///
/// # Errors
/// Fails if a required field is missing, has a type that this version does not know, or is a fraction above 100%.
pub fn normalise_policy(spec: Option<Spec>) -> Result<Spec, MalformedMessage> {
    let mut spec = spec.ok_or(MalformedMessage::Missing("spec"))?;
    default_if_unspecified("stage", &mut spec.stage, PolicyStage::Tail)?;
    normalise_rule(spec.rule.as_mut())?;
    Ok(spec)
}

fn normalise_rule(message: Option<&mut PolicyRule>) -> Result<(), MalformedMessage> {
    let inner_rule = message.and_then(|message| message.rule.as_mut());
    match inner_rule.ok_or(MalformedMessage::Missing("rule"))? {
        Rule::Probabilistic(rule) => check_fraction("probabilistic.share", rule.share),
        Rule::StatusCode(rule) => {
            sort_and_dedup(&mut rule.status_codes);
            let mut codes = rule.status_codes.iter();
            codes.try_for_each(|code| {
                parse_enum::<SpanStatus>("status_code.status_codes", *code).map(drop)
            })
        }
        Rule::StringAttribute(rule) => {
            sort_and_dedup(&mut rule.values);
            if !rule.enabled_regex_matching {
                rule.cache_max_size = 0;
            }
            Ok(())
        }
        Rule::TraceState(rule) => {
            sort_and_dedup(&mut rule.values);
            Ok(())
        }
        Rule::OttlCondition(rule) => {
            let field = "ottl_condition.error_mode";
            default_if_unspecified(field, &mut rule.error_mode, OttlErrorMode::Ignore)
        }
        Rule::And(AndRule { policies }) | Rule::Drop(DropRule { policies }) => policies
            .iter_mut()
            .try_for_each(|part| normalise_rule(Some(part))),
        Rule::Not(inner) => normalise_rule(inner.policy.as_deref_mut()),
        Rule::Composite(composite) => composite.parts.iter_mut().try_for_each(|part| {
            check_fraction("parts.share", part.share.unwrap_or_default())?;
            normalise_rule(part.rule.as_mut())
        }),
        Rule::FirstMatch(rule) => normalise_first_match(rule),
        Rule::Diversity(rule) => {
            parse_enum::<Fingerprint>("diversity.fingerprint", rule.fingerprint).map(drop)
        }
        Rule::Volumetric(rule) => {
            check_fraction("volumetric.share", rule.share)?;
            default_if_unspecified("volumetric.volume", &mut rule.volume, Volume::Spans)
        }
        Rule::Adaptive(rule) => check_adaptive(rule),
        Rule::Anomaly(rule) => {
            sort_and_dedup(&mut rule.detectors);
            check_fraction("anomaly.min_change", rule.min_change)?;
            check_fraction("anomaly.false_discovery", rule.false_discovery)?;
            check_fraction("anomaly.max_share", rule.max_share)?;
            let mut detectors = rule.detectors.iter();
            detectors.try_for_each(|detector| {
                parse_enum::<AnomalyDetector>("anomaly.detectors", *detector).map(drop)
            })
        }
        Rule::AlwaysSample(_)
        | Rule::Latency(_)
        | Rule::NumericAttribute(_)
        | Rule::BooleanAttribute(_)
        | Rule::TraceFlags(_)
        | Rule::SpanCount(_)
        | Rule::RateLimiting(_)
        | Rule::BytesLimiting(_)
        | Rule::Traceql(_)
        | Rule::Extension(_) => Ok(()),
    }
}

fn normalise_first_match(rule: &mut FirstMatchRule) -> Result<(), MalformedMessage> {
    for case in &mut rule.cases {
        default_if_unspecified("cases.scope", &mut case.scope, MatchScope::AnySpan)?;
        for condition in &mut case.conditions {
            let condition = condition.condition.as_mut();
            if let Condition::Compare(compare) =
                condition.ok_or(MalformedMessage::Missing("cases.conditions"))?
            {
                parse_enum::<MatchOperator>("compare.operator", compare.operator)?;
                let datatype = &mut compare.datatype;
                default_if_unspecified("compare.datatype", datatype, MatchDatatype::String)?;
            }
        }
        check_action("cases.action", case.action.as_ref())?;
    }
    let pass = || MatchAction {
        action: Some(Action::Pass(MatchPass {})),
    };
    check_action("otherwise", Some(rule.otherwise.get_or_insert_with(pass)))
}

fn check_action(field: &'static str, action: Option<&MatchAction>) -> Result<(), MalformedMessage> {
    let action = action.and_then(|action| action.action.as_ref());
    match action.ok_or(MalformedMessage::Missing(field))? {
        Action::KeepAdaptively(rule) => check_adaptive(rule),
        Action::Pass(_) | Action::Drop(_) | Action::Keep(_) | Action::KeepOneIn(_) => Ok(()),
    }
}

fn check_adaptive(rule: &AdaptiveRule) -> Result<(), MalformedMessage> {
    match rule
        .algorithm
        .as_ref()
        .ok_or(MalformedMessage::Missing("algorithm"))?
    {
        Algorithm::EmaDynamic(rate) => check_moving_average(rate.average),
        Algorithm::EmaThroughput(rate) => check_moving_average(rate.average),
        Algorithm::Percentage(rate) => check_fraction("percentage.share", rate.share),
        Algorithm::Deterministic(_)
        | Algorithm::Dynamic(_)
        | Algorithm::WindowedThroughput(_)
        | Algorithm::TotalThroughput(_)
        | Algorithm::Throughput(_) => Ok(()),
    }
}

fn check_moving_average(average: Option<MovingAverage>) -> Result<(), MalformedMessage> {
    let average = average.ok_or(MalformedMessage::Missing("average"))?;
    check_fraction("average.weight", average.weight)?;
    check_fraction("average.age_out", average.age_out)
}

fn check_fraction(field: &'static str, is: u32) -> Result<(), MalformedMessage> {
    if is <= WHOLE {
        return Ok(());
    }
    Err(MalformedMessage::TooMuch { field, is })
}
