//! Imports Refinery's rules as one sampling policy for each environment.

use serde_json::{Map, Value};
use takt_stored::match_action::Action;
use takt_stored::match_condition::Condition;
use takt_stored::policy_rule::Rule;
use takt_stored::{
    FirstMatchRule, MatchAction, MatchCase, MatchCondition, MatchDrop, MatchKeep, MatchScope,
    PolicySpec,
};

use super::{DEFAULT_ENVIRONMENT, DIFFERENT_TRACES_REMARK, EVENTS_REMARK, condition, sampler};
use crate::fields::JsonFieldReader;
use crate::policy_set::{ALWAYS, UniqueNameAllocator, new_policy_spec};
use crate::remarks::{Error, Result, Translation, TranslationWarnings};

pub(crate) fn import(rules: &Value) -> Result<Translation<Vec<PolicySpec>>> {
    let samplers: Map<String, Value> = JsonFieldReader::read(rules, |fields| {
        match fields.read_optional::<u64>("RulesVersion")? {
            None | Some(2) => fields.read_required("Samplers"),
            Some(_) => Err(Error::new(
                "`RulesVersion` is not 2: convert the rules first, because Takt imports only version 2 of Refinery's rules format",
            )),
        }
    })?;
    if samplers.len() != 1 && !samplers.contains_key(DEFAULT_ENVIRONMENT) {
        return Err(Error::new(
            "`Samplers` has no `__default__`: rename this tenant's environment to `__default__`",
        ));
    }
    let (mut remarks, mut names, mut specs) = (
        TranslationWarnings::default(),
        UniqueNameAllocator::default(),
        Vec::new(),
    );
    for (environment, sampler) in &samplers {
        let name = names.allocate(if environment == DEFAULT_ENVIRONMENT {
            "refinery"
        } else {
            environment
        });
        // Refinery applies only the sampler of a trace's environment, but Takt would evaluate all policies.
        let shadow = samplers.len() > 1 && environment != DEFAULT_ENVIRONMENT;
        let rule = remarks.with_policy_context(&name, |remarks| {
            if shadow {
                remarks.add("imported as a shadow policy, because each Refinery environment is a separate tenant in Takt. To use this policy, apply it alone to the tenant for this environment, and remove `shadow`");
            }
            import_sampler(sampler, remarks)
        })?;
        specs.push(PolicySpec {
            shadow,
            ..new_policy_spec(name, rule)
        });
    }
    remarks.add("Takt ignores the attribute `SampleRate`. If your senders or Refinery set it, counts are too low until you remove that sampling, or record its rate in the trace state (`ot=th:…`)");
    Ok(remarks.into_translation(specs))
}

fn import_sampler(sampler: &Value, remarks: &mut TranslationWarnings) -> Result<Rule> {
    if sampler.get("RulesBasedSampler").is_none() {
        return sampler::read_sampler(sampler, remarks).map(Rule::Adaptive);
    }
    let settings = JsonFieldReader::read(sampler, |fields| Ok(fields.take("RulesBasedSampler")))?;
    let mut names = UniqueNameAllocator::default();
    let cases = JsonFieldReader::read(&settings, |fields| {
        if fields.read_or_default("CheckNestedFields")? {
            return Err(Error::new(
                "Takt does not match fields nested inside attribute values, so the rules would keep other traces; remove `CheckNestedFields` if no rule needs it",
            ));
        }
        fields.read_list("Rules", |rule| {
            let name = names.allocate(rule["Name"].as_str().unwrap_or_default());
            remarks.with_policy_context(&name, |remarks| {
                JsonFieldReader::read(rule, |fields| read_match_case(&name, fields, remarks))
            })
        })
    })?;
    if cases.is_empty() {
        return Ok(ALWAYS);
    }
    remarks.add(EVENTS_REMARK);
    let action = Some(Action::Keep(MatchKeep {}));
    let otherwise = Some(MatchAction { action });
    Ok(Rule::FirstMatch(FirstMatchRule { cases, otherwise }))
}

fn read_match_case(
    name: &str,
    fields: &mut JsonFieldReader,
    remarks: &mut TranslationWarnings,
) -> Result<MatchCase> {
    fields.take("Name");
    let scope = match fields.read_or_default::<String>("Scope")?.as_str() {
        "" | "trace" => MatchScope::AnySpan,
        "span" => MatchScope::SameSpan,
        _ => return Err(Error::new("`Scope` must be `trace` or `span`")),
    };
    let conditions = fields.read_list("Conditions", |condition| {
        let compare = JsonFieldReader::read(condition, |fields| {
            condition::read_condition(fields, remarks)
        })?;
        let condition = Some(Condition::Compare(compare));
        Ok(MatchCondition { condition })
    })?;
    let action = Some(read_action(fields, remarks)?);
    Ok(MatchCase {
        name: name.to_owned(),
        scope: scope.into(),
        conditions,
        action: Some(MatchAction { action }),
    })
}

fn read_action(fields: &mut JsonFieldReader, remarks: &mut TranslationWarnings) -> Result<Action> {
    let (drops, one_in) = (
        fields.read_or_default("Drop")?,
        fields.read_or_default("SampleRate")?,
    );
    Ok(match (fields.read_optional("Sampler")?, drops, one_in) {
        (Some(sampler), ..) => Action::KeepAdaptively(sampler::read_sampler(&sampler, remarks)?),
        (None, true, _) => Action::Drop(MatchDrop {}),
        (None, false, 0) => {
            remarks
                .add("the rule has no `SampleRate`, so it drops matching traces, as in Refinery");
            Action::Drop(MatchDrop {})
        }
        (None, false, 1) => Action::Keep(MatchKeep {}),
        (None, false, one_in) => {
            remarks.add(DIFFERENT_TRACES_REMARK);
            Action::KeepOneIn(one_in)
        }
    })
}
