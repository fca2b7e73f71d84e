//! Imports Refinery's rules as one sampling policy for each environment.

use serde_json::{Map, Value};
use takt_stored::match_action::Action;
use takt_stored::match_condition::Condition;
use takt_stored::policy_rule::Rule;
use takt_stored::{
    FirstMatchRule, MatchAction, MatchCase, MatchCondition, MatchDrop, MatchKeep, MatchScope,
    PolicySpec,
};

use super::{DEFAULT, EVENTS, OTHER_TRACES, condition, sampler};
use crate::fields::Fields;
use crate::remarks::{Error, Remarks, Result, Translated};
use crate::set::{ALWAYS, Names, spec};

pub(crate) fn import(rules: &Value) -> Result<Translated<Vec<PolicySpec>>> {
    let samplers: Map<String, Value> = Fields::read(rules, |of| {
        match of.optional::<u64>("RulesVersion")? {
            None | Some(2) => of.required("Samplers"),
            Some(_) => Err(Error::new(
                "`RulesVersion` is not 2: convert the rules first, because Takt imports only version 2 of Refinery's rules format",
            )),
        }
    })?;
    if samplers.len() != 1 && !samplers.contains_key(DEFAULT) {
        return Err(Error::new(
            "`Samplers` has no `__default__`: rename this tenant's environment to `__default__`",
        ));
    }
    let (mut remarks, mut names, mut specs) = (Remarks::default(), Names::default(), Vec::new());
    for (environment, sampler) in &samplers {
        let name = names.give(if environment == DEFAULT {
            "refinery"
        } else {
            environment
        });
        // Refinery applies only the sampler of a trace's environment, but Takt would evaluate all policies.
        let shadow = samplers.len() > 1 && environment != DEFAULT;
        let rule = remarks.about(&name, |remarks| {
            if shadow {
                remarks.say("imported as a shadow policy, because each Refinery environment is a separate tenant in Takt. To use this policy, apply it alone to the tenant for this environment, and remove `shadow`");
            }
            rule(sampler, remarks)
        })?;
        specs.push(PolicySpec {
            shadow,
            ..spec(name, rule)
        });
    }
    Ok(remarks.on(specs))
}

fn rule(sampler: &Value, remarks: &mut Remarks) -> Result<Rule> {
    if sampler.get("RulesBasedSampler").is_none() {
        return sampler::read(sampler, remarks).map(Rule::Adaptive);
    }
    let settings = Fields::read(sampler, |of| Ok(of.take("RulesBasedSampler")))?;
    let mut names = Names::default();
    let cases = Fields::read(&settings, |of| {
        if of.or_default("CheckNestedFields")? {
            remarks.say("`CheckNestedFields` is ignored: Takt does not match fields nested inside attribute values");
        }
        of.each("Rules", |rule| {
            let name = names.give(rule["Name"].as_str().unwrap_or_default());
            remarks.about(&name, |remarks| {
                Fields::read(rule, |of| case(&name, of, remarks))
            })
        })
    })?;
    if cases.is_empty() {
        return Ok(ALWAYS);
    }
    remarks.say(EVENTS);
    let action = Some(Action::Keep(MatchKeep {}));
    let otherwise = Some(MatchAction { action });
    Ok(Rule::FirstMatch(FirstMatchRule { cases, otherwise }))
}

fn case(name: &str, of: &mut Fields, remarks: &mut Remarks) -> Result<MatchCase> {
    of.take("Name");
    let scope = match of.or_default::<String>("Scope")?.as_str() {
        "" | "trace" => MatchScope::AnySpan,
        "span" => MatchScope::SameSpan,
        _ => return Err(Error::new("`Scope` must be `trace` or `span`")),
    };
    let conditions = of.each("Conditions", |condition| {
        let compare = Fields::read(condition, |of| condition::read(of, remarks))?;
        let condition = Some(Condition::Compare(compare));
        Ok(MatchCondition { condition })
    })?;
    let action = Some(action(of, remarks)?);
    Ok(MatchCase {
        name: name.to_owned(),
        scope: scope.into(),
        conditions,
        action: Some(MatchAction { action }),
    })
}

fn action(of: &mut Fields, remarks: &mut Remarks) -> Result<Action> {
    let (drops, one_in) = (of.or_default("Drop")?, of.or_default("SampleRate")?);
    Ok(match (of.optional("Sampler")?, drops, one_in) {
        (Some(sampler), ..) => Action::KeepAdaptively(sampler::read(&sampler, remarks)?),
        (None, true, _) => Action::Drop(MatchDrop {}),
        (None, false, 0) => {
            remarks
                .say("the rule has no `SampleRate`, so it drops matching traces, as in Refinery");
            Action::Drop(MatchDrop {})
        }
        (None, false, 1) => Action::Keep(MatchKeep {}),
        (None, false, one_in) => {
            remarks.say(OTHER_TRACES);
            Action::KeepOneIn(one_in)
        }
    })
}
