//! Normalises a policy to the canonical form in which it is stored.

use takt_stored::adaptive_rule::Algorithm;
use takt_stored::match_action::Action;
use takt_stored::match_condition::Condition;
use takt_stored::{
    AdaptiveRule, AndRule, AnomalyDetector, DropRule, Fingerprint, FirstMatchRule, MatchAction,
    MatchDatatype, MatchOperator, MatchPass, MatchScope, MovingAverage, OttlErrorMode, PolicyRule,
    PolicyStage, SpanStatus, Volume,
};

use super::{Rule, Spec, WHOLE};
use crate::payload::{Malformed, as_set, known, known_or};

/// Normalises a policy: fills in defaults and sorts unordered lists. [`super::check()`] does the remaining validation.
///
/// # Errors
/// Fails if a required field is missing, has a type that this version does not know, or is a fraction above 100%.
pub fn read(spec: Option<Spec>) -> Result<Spec, Malformed> {
    let mut spec = spec.ok_or(Malformed::Missing("spec"))?;
    known_or("stage", &mut spec.stage, PolicyStage::Tail)?;
    rule(spec.rule.as_mut())?;
    Ok(spec)
}

fn rule(message: Option<&mut PolicyRule>) -> Result<(), Malformed> {
    let said = message.and_then(|message| message.rule.as_mut());
    match said.ok_or(Malformed::Missing("rule"))? {
        Rule::Probabilistic(rule) => share("probabilistic.share", rule.share),
        Rule::StatusCode(rule) => {
            as_set(&mut rule.status_codes);
            let mut codes = rule.status_codes.iter();
            codes.try_for_each(|code| {
                known::<SpanStatus>("status_code.status_codes", *code).map(drop)
            })
        }
        Rule::StringAttribute(rule) => {
            as_set(&mut rule.values);
            if !rule.enabled_regex_matching {
                rule.cache_max_size = 0;
            }
            Ok(())
        }
        Rule::TraceState(rule) => {
            as_set(&mut rule.values);
            Ok(())
        }
        Rule::OttlCondition(rule) => {
            let field = "ottl_condition.error_mode";
            known_or(field, &mut rule.error_mode, OttlErrorMode::Ignore)
        }
        Rule::And(AndRule { policies }) | Rule::Drop(DropRule { policies }) => {
            policies.iter_mut().try_for_each(|part| rule(Some(part)))
        }
        Rule::Not(inner) => rule(inner.policy.as_deref_mut()),
        Rule::Composite(composite) => composite.parts.iter_mut().try_for_each(|part| {
            share("parts.share", part.share.unwrap_or_default())?;
            rule(part.rule.as_mut())
        }),
        Rule::FirstMatch(rule) => first_match(rule),
        Rule::Diversity(rule) => {
            known::<Fingerprint>("diversity.fingerprint", rule.fingerprint).map(drop)
        }
        Rule::Volumetric(rule) => {
            share("volumetric.share", rule.share)?;
            known_or("volumetric.volume", &mut rule.volume, Volume::Spans)
        }
        Rule::Adaptive(rule) => adaptive(rule),
        Rule::Anomaly(rule) => {
            as_set(&mut rule.detectors);
            share("anomaly.min_change", rule.min_change)?;
            share("anomaly.false_discovery", rule.false_discovery)?;
            share("anomaly.max_share", rule.max_share)?;
            let mut detectors = rule.detectors.iter();
            detectors.try_for_each(|detector| {
                known::<AnomalyDetector>("anomaly.detectors", *detector).map(drop)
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

fn first_match(rule: &mut FirstMatchRule) -> Result<(), Malformed> {
    for case in &mut rule.cases {
        known_or("cases.scope", &mut case.scope, MatchScope::AnySpan)?;
        for condition in &mut case.conditions {
            let condition = condition.condition.as_mut();
            if let Condition::Compare(compare) =
                condition.ok_or(Malformed::Missing("cases.conditions"))?
            {
                known::<MatchOperator>("compare.operator", compare.operator)?;
                let datatype = &mut compare.datatype;
                known_or("compare.datatype", datatype, MatchDatatype::String)?;
            }
        }
        action("cases.action", case.action.as_ref())?;
    }
    let pass = || MatchAction {
        action: Some(Action::Pass(MatchPass {})),
    };
    action("otherwise", Some(rule.otherwise.get_or_insert_with(pass)))
}

fn action(field: &'static str, action: Option<&MatchAction>) -> Result<(), Malformed> {
    let action = action.and_then(|action| action.action.as_ref());
    match action.ok_or(Malformed::Missing(field))? {
        Action::KeepAdaptively(rule) => adaptive(rule),
        Action::Pass(_) | Action::Drop(_) | Action::Keep(_) | Action::KeepOneIn(_) => Ok(()),
    }
}

fn adaptive(rule: &AdaptiveRule) -> Result<(), Malformed> {
    match rule
        .algorithm
        .as_ref()
        .ok_or(Malformed::Missing("algorithm"))?
    {
        Algorithm::EmaDynamic(rate) => average(rate.average),
        Algorithm::EmaThroughput(rate) => average(rate.average),
        Algorithm::Percentage(rate) => share("percentage.share", rate.share),
        Algorithm::Deterministic(_)
        | Algorithm::Dynamic(_)
        | Algorithm::WindowedThroughput(_)
        | Algorithm::TotalThroughput(_)
        | Algorithm::Throughput(_) => Ok(()),
    }
}

fn average(average: Option<MovingAverage>) -> Result<(), Malformed> {
    let average = average.ok_or(Malformed::Missing("average"))?;
    share("average.weight", average.weight)?;
    share("average.age_out", average.age_out)
}

fn share(field: &'static str, is: u32) -> Result<(), Malformed> {
    if is <= WHOLE {
        return Ok(());
    }
    let max = WHOLE;
    Err(Malformed::TooMuch { field, is, max })
}
