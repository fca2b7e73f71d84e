//! Validates `first_match` sampling rules, in which the first case whose conditions match a trace chooses the action.

use takt_control_stored::match_action::Action;
use takt_control_stored::match_condition::Condition;
use takt_control_stored::{
    FirstMatchRule, MatchAction, MatchCase, MatchCompare, MatchDatatype as Datatype,
    MatchOperator as Operator, MatchScope,
};
use takt_policy::rule::OPERATORS;

use super::adaptive::check_adaptive;
use super::fields::{
    MAX_PER_SECOND, check_distinct, check_expression, check_list_length, check_name,
    check_non_empty, check_range, check_regex, check_text_length,
};
use super::{FieldError, MAX_ITEMS, PolicyValidationError, PrefixErrorPath as _};

pub(super) fn check_first_match(rule: &FirstMatchRule) -> Result<(), PolicyValidationError> {
    check_non_empty("cases", rule.cases.len())?;
    check_distinct("cases.name", rule.cases.iter().map(|case| &case.name))?;
    for (number, case) in rule.cases.iter().enumerate() {
        check_match_case(case).prefix_path(&format!("cases[{number}]"))?;
    }
    check_action("otherwise", rule.otherwise.as_ref())
}

fn check_match_case(case: &MatchCase) -> Result<(), PolicyValidationError> {
    check_name("name", &case.name)?;
    check_list_length("conditions", case.conditions.len())?;
    for (number, condition) in case.conditions.iter().enumerate() {
        let checked = match &condition.condition {
            Some(Condition::Compare(compare)) => check_comparison(compare, case.scope()),
            Some(Condition::Ottl(text)) => check_expression("ottl", text),
            Some(Condition::Traceql(query)) => check_expression("traceql", query),
            None => Err(FieldError::Empty.at_path("condition")),
        };
        checked.prefix_path(&format!("conditions[{number}]"))?;
    }
    check_action("action", case.action.as_ref())
}

fn check_comparison(
    compare: &MatchCompare,
    scope: MatchScope,
) -> Result<(), PolicyValidationError> {
    let operator = compare.operator();
    let takes = match operator {
        Operator::HasRootSpan => (0, 0, "no field and one value, `true` or `false`"),
        _ => (1, MAX_ITEMS, "at least one field"),
    };
    let invalid = |takes| {
        let written = OPERATORS.iter().find(|(_, known)| *known == operator);
        let operator = written.map_or("", |(name, _)| *name);
        Err(FieldError::Operands { operator, takes }.at_path("operator"))
    };
    if !(takes.0..=takes.1).contains(&compare.fields.len()) {
        return invalid(takes.2);
    }
    for field in &compare.fields {
        check_name("fields", field)?;
    }
    let values = compare.values.len();
    match operator {
        Operator::Exists | Operator::NotExists if values > 0 => return invalid("no value"),
        Operator::Exists | Operator::NotExists => {}
        Operator::In | Operator::NotIn => check_non_empty("values", values)?,
        _ if values != 1 => return invalid("exactly one value"),
        _ => {}
    }
    if operator == Operator::HasRootSpan && scope == MatchScope::SameSpan {
        return invalid("the scope `any span`, because it tests the whole trace, not one span");
    }
    for value in &compare.values {
        check_comparison_value(value, compare)?;
    }
    Ok(())
}

fn check_comparison_value(
    value: &str,
    compare: &MatchCompare,
) -> Result<(), PolicyValidationError> {
    check_text_length("values", value)?;
    match compare.operator() {
        Operator::Matches => check_regex("values", value),
        Operator::HasRootSpan => check_datatype(value, Datatype::Boolean),
        _ => check_datatype(value, compare.datatype()),
    }
}

fn check_datatype(value: &str, datatype: Datatype) -> Result<(), PolicyValidationError> {
    let (fits, what) = match datatype {
        Datatype::Unspecified | Datatype::String => (true, "text"),
        Datatype::Integer => (value.parse::<i64>().is_ok(), "a 64-bit integer"),
        Datatype::Decimal => (is_decimal(value), "a decimal number, such as `-12.5`"),
        Datatype::Boolean => (matches!(value, "true" | "false"), "`true` or `false`"),
    };
    if fits {
        return Ok(());
    }
    Err(FieldError::NotA(what).at_path("values"))
}

/// Returns whether `text` is a decimal number, with an optional minus sign and an optional fraction.
fn is_decimal(text: &str) -> bool {
    let text = text.strip_prefix('-').unwrap_or(text);
    let (whole, part) = text.split_once('.').unwrap_or((text, "0"));
    let digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    text.len() <= 64 && digits(whole) && digits(part)
}

fn check_action(path: &str, action: Option<&MatchAction>) -> Result<(), PolicyValidationError> {
    let action = action.and_then(|action| action.action.as_ref());
    match action.ok_or_else(|| FieldError::Empty.at_path(path))? {
        Action::Pass(_) | Action::Drop(_) | Action::Keep(_) => Ok(()),
        Action::KeepOneIn(one_in) => check_range(path, *one_in, 1, MAX_PER_SECOND),
        Action::KeepAdaptively(rule) => check_adaptive(rule).prefix_path(path),
    }
}
