//! Exports sampling policies as Refinery rules.
//!
//! In Takt any policy can keep a trace, but in Refinery the first matching rule decides. So the export puts drop
//! policies first, and then the others from the highest sample rate to the lowest.

use serde_json::{Value, json};
use takt_stored::adaptive_rule::Algorithm;
use takt_stored::match_action::Action;
use takt_stored::match_condition::Condition;
use takt_stored::policy_rule::Rule;
use takt_stored::{FirstMatchRule, MatchAction, MatchScope, PolicySpec};

use super::{DEFAULT, EVENTS, OTHER_TRACES, condition, sampler};
use crate::fields::{MILLISECOND, in_units, tidy};
use crate::remarks::{Error, Remarks, Result, Translated};
use crate::set::{self, flattened, kind, no_counterpart};

/// Sort key for a policy's rules in the exported list.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Place {
    Veto,
    OneIn(u64),
    /// The policy has no fixed sample rate, so it goes after those that have one.
    Last,
}

struct Rules {
    policy: String,
    place: Place,
    rules: Vec<Value>,
}

/// Translates policies to a Refinery rules file for the environment `__default__`.
///
/// # Errors
/// Fails if Refinery cannot express a policy, or if no order of rules keeps the traces that the policies keep.
pub fn to_refinery(specs: &[PolicySpec]) -> Result<Translated<Value>> {
    let mut remarks = Remarks::default();
    let mut all = set::export(specs, &mut remarks, policy)?;
    all.sort_by_key(|rules| rules.place);
    if let [.., before, last] = &all[..]
        && last.place == Place::Last
    {
        let (one, other) = (&before.policy, &last.policy);
        if before.place > Place::OneIn(1) {
            return Err(Error::new(format!(
                "`{one}` and `{other}` each keep a fraction of traces, but Refinery would evaluate only the first: make them cases of one `first_match` policy"
            )));
        }
        if before.place != Place::Veto {
            remarks.say(format!(
                "`{other}` is not evaluated for traces that other policies keep, so Refinery may keep more traces"
            ));
        }
    }
    let mut rules: Vec<Value> = all.into_iter().flat_map(|all| all.rules).collect();
    if rules.iter().all(|rule| rule["Conditions"].is_array()) {
        rules.push(json!({ "Name": "otherwise", "Drop": true }));
    }
    remarks.say(EVENTS);
    Ok(remarks.on(json!({ "RulesVersion": 2, "Samplers": { DEFAULT: { "RulesBasedSampler": { "Rules": rules } } } })))
}

fn policy(spec: &PolicySpec, rule: &Rule, remarks: &mut Remarks) -> Result<Rules> {
    if spec
        .max_spans_per_second
        .or(spec.max_bytes_per_second)
        .is_some()
    {
        remarks.say(
            "the policy's budget is omitted from the export, so Refinery may keep more traces",
        );
    }
    let policy = spec.name.clone();
    let (mut place, mut action, parts) = match rule {
        Rule::FirstMatch(rule) => {
            return Ok(Rules {
                policy,
                place: Place::Last,
                rules: cases(rule, remarks)?,
            });
        }
        Rule::Drop(rule) => (
            Place::Veto,
            json!({ "Drop": true }),
            flattened(&rule.policies)?,
        ),
        _ => (
            Place::OneIn(1),
            rate(1, remarks),
            flattened(spec.rule.as_slice())?,
        ),
    };
    let mut asked = Vec::new();
    for part in parts {
        match part {
            Rule::Probabilistic(rule) if place == Place::OneIn(1) => {
                let one_in = sampler::one_in(rule.share, remarks);
                (place, action) = (Place::OneIn(one_in), rate(one_in, remarks));
            }
            Rule::Adaptive(rule) if place == Place::OneIn(1) => {
                action = json!({ "Sampler": sampler::write(rule, remarks)? });
                place = match rule.algorithm {
                    Some(Algorithm::Deterministic(to)) => Place::OneIn(to.one_in),
                    _ => Place::Last,
                };
            }
            Rule::AlwaysSample(_) => {}
            _ => asked.push(part),
        }
    }
    let is_range = |rule: &&Rule| match rule {
        Rule::NumericAttribute(rule) => rule.min_value.and(rule.max_value).is_some(),
        Rule::Latency(rule) => rule.up_to_ns.is_some(),
        _ => false,
    };
    match (asked.iter().any(is_range), &asked[..], place) {
        (false, ..) => {}
        (true, [Rule::NumericAttribute(_)], _) => action["Scope"] = json!("span"),
        (true, _, Place::Veto) => {
            return Err(Error::new("cannot export this range: in Refinery, different spans could satisfy its minimum and its maximum, so a trace could match although no span is within the range"));
        }
        (true, ..) => remarks.say("in Refinery, different spans can satisfy the minimum and the maximum, so it may keep more traces"),
    }
    let conditions = asked.iter().map(|rule| conditions(rule, remarks));
    let conditions = conditions.collect::<Result<Vec<_>>>()?.concat();
    let rules = vec![named(&policy, conditions, action)];
    Ok(Rules {
        policy,
        place,
        rules,
    })
}

/// Translates `rule` to Refinery conditions. Fails for `invert_match`, because Refinery cannot express "no span has".
fn conditions(rule: &Rule, remarks: &mut Remarks) -> Result<Vec<Value>> {
    let (field, asked) = match rule {
        Rule::StatusCode(rule) => {
            // OTLP's status codes start at 0, and the stored enum starts at 1.
            let codes = rule.status_codes().map(|code| i32::from(code) - 1);
            ("status_code", vec![("in", codes.collect())])
        }
        Rule::Latency(rule) => {
            remarks.say("Refinery compares span durations, not trace durations: a slow trace without a slow span does not match");
            let most = rule.up_to_ns.map(|most| in_units(most, MILLISECOND));
            (
                "duration_ms",
                vec![
                    (">", in_units(rule.above_ns, MILLISECOND)),
                    ("<=", json!(most)),
                ],
            )
        }
        Rule::SpanCount(rule) => (
            "?.NUM_DESCENDANTS",
            vec![(">=", json!(rule.min_spans)), ("<=", json!(rule.max_spans))],
        ),
        Rule::StringAttribute(rule) if !rule.invert_match => {
            remarks.say(
                "Refinery also compares numbers as strings, and treats a missing field as `<nil>`",
            );
            let asked = if rule.enabled_regex_matching {
                (
                    "matches",
                    json!(format!("(?:{})", rule.values.join(")|(?:"))),
                )
            } else {
                ("in", json!(rule.values))
            };
            (rule.key.as_str(), vec![asked])
        }
        Rule::NumericAttribute(rule) if !rule.invert_match => (
            rule.key.as_str(),
            vec![(">=", json!(rule.min_value)), ("<=", json!(rule.max_value))],
        ),
        Rule::BooleanAttribute(rule) if !rule.invert_match => {
            (rule.key.as_str(), vec![("=", json!(rule.value))])
        }
        Rule::StringAttribute(_) | Rule::NumericAttribute(_) | Rule::BooleanAttribute(_) => {
            return Err(no_counterpart("invert_match"));
        }
        _ => return Err(no_counterpart(kind(rule))),
    };
    let asked = asked.into_iter().filter(|(_, value)| !value.is_null());
    let asked = asked
        .map(|(operator, value)| json!({ "Field": field, "Operator": operator, "Value": value }));
    Ok(asked.collect())
}

fn cases(rule: &FirstMatchRule, remarks: &mut Remarks) -> Result<Vec<Value>> {
    let mut rules = Vec::new();
    for case in &rule.cases {
        let conditions = case.conditions.iter().flat_map(|one| &one.condition);
        let conditions = conditions.map(|condition| match condition {
            Condition::Compare(compare) => Ok(condition::write(compare, remarks)),
            Condition::Ottl(_) => Err(no_counterpart("ottl").within(&case.name)),
            Condition::Traceql(_) => Err(no_counterpart("traceql").within(&case.name)),
        });
        let conditions = conditions.collect::<Result<_>>()?;
        let mut action = action(case.action.as_ref(), remarks)?;
        action["Scope"] = json!((case.scope() == MatchScope::SameSpan).then_some("span"));
        rules.push(named(&case.name, conditions, action));
    }
    if rule.cases.iter().all(|case| !case.conditions.is_empty()) {
        let action = action(rule.otherwise.as_ref(), remarks)?;
        rules.push(named("otherwise", Vec::new(), action));
    }
    Ok(rules)
}

fn action(action: Option<&MatchAction>, remarks: &mut Remarks) -> Result<Value> {
    Ok(match action.and_then(|action| action.action.as_ref()) {
        // `Pass` can drop the trace, because Refinery has already evaluated all other policies.
        None | Some(Action::Pass(_) | Action::Drop(_)) => json!({ "Drop": true }),
        Some(Action::Keep(_)) => rate(1, remarks),
        Some(Action::KeepOneIn(one_in)) => rate(*one_in, remarks),
        Some(Action::KeepAdaptively(rule)) => json!({ "Sampler": sampler::write(rule, remarks)? }),
    })
}

fn rate(one_in: u64, remarks: &mut Remarks) -> Value {
    if one_in > 1 {
        remarks.say(OTHER_TRACES);
    }
    json!({ "SampleRate": one_in })
}

fn named(name: &str, conditions: Vec<Value>, mut action: Value) -> Value {
    action["Name"] = json!(name);
    action["Conditions"] = conditions.into();
    tidy(action)
}
