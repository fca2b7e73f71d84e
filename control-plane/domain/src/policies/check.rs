//! Validates a single sampling policy, regardless of the others in its set.
//!
//! This module compiles regular expressions. It checks OTTL and TraceQL only for size, balanced brackets and closed
//! quotes, because the compilers of those languages are in the data plane, which this crate cannot import. The binary
//! passes those compilers to the admin API, which runs them before this validation.

mod adaptive;
mod cases;
pub(super) mod fields;
mod rules;

use std::time::Duration;

use fields::{MAX_PER_SECOND, check_list_length, check_name, check_range, check_text_length};
use rules::{RuleNesting, check_head_sampling_rule, check_rule};
use takt_control_stored::PolicyStage;
use takt_policy::size;

use super::Spec;
use super::rule::unwrap_rules;
use crate::describe::format_duration;

pub const MAX_NAME_BYTES: usize = 128;
pub const MAX_TEXT_BYTES: usize = 1024;
pub const MAX_EXPRESSION_BYTES: usize = 4096;
/// Maximum length of any list in a policy, such as attribute keys, attribute values, conditions or labels.
pub const MAX_ITEMS: usize = 64;
/// Maximum number of rules in one policy, including the top-level rule.
pub const MAX_RULES: usize = 64;
pub const MAX_DEPTH: usize = 6;
const MINUTES_OF_A_WEEK: u64 = 7 * 24 * 60;

/// A validation error, with the path of the invalid field.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{path}`: {}", error.describe_in_unit_of(path))]
pub struct PolicyValidationError {
    /// Dotted path of the field, such as `rule.and[1].latency.up_to_ns`.
    pub path: String,
    pub error: FieldError,
}

/// The reason why a field is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FieldError {
    #[error("must not be empty")]
    Empty,
    #[error("is {is} bytes long, but the limit is {max}")]
    TooLong { is: usize, max: usize },
    #[error("has {is} entries, but the limit is {max}")]
    TooMany { is: usize, max: usize },
    #[error("is nested more than {MAX_DEPTH} levels deep; split it into several policies")]
    TooDeep,
    #[error("is {is}, but must be between {min} and {max}")]
    OutOfRange { is: u64, min: u64, max: u64 },
    #[error("the minimum `{min}` is greater than the maximum `{max}`")]
    RangeEmpty { min: String, max: String },
    #[error("needs a minimum, a maximum or both")]
    RangeMissing,
    #[error("must not contain control characters, or start or end with a space")]
    Characters,
    #[error("must not be a number, because numbers are reserved for policy ids")]
    NameIsNumber,
    #[error("`{0}` is listed twice")]
    Twice(String),
    #[error("is not a valid regular expression: {0}")]
    Pattern(String),
    #[error("has unbalanced quotes or brackets: {0}")]
    Unbalanced(String),
    #[error("must be {0}")]
    NotA(&'static str),
    #[error("`{kind}` cannot be nested inside `{inside}`: {why}")]
    Misplaced {
        kind: &'static str,
        inside: &'static str,
        why: &'static str,
    },
    #[error("the percentages of the budget add up to more than 100%")]
    SharesTooLarge,
    #[error("operator `{operator}` expects {takes}")]
    Operands {
        operator: &'static str,
        takes: &'static str,
    },
}

impl FieldError {
    /// Returns the stable reason code, which is part of the API.
    #[must_use]
    pub fn reason(&self) -> &'static str {
        match self {
            Self::Empty => "POLICY_FIELD_EMPTY",
            Self::TooLong { .. } => "POLICY_FIELD_TOO_LONG",
            Self::TooMany { .. } => "POLICY_FIELD_TOO_MANY",
            Self::TooDeep => "POLICY_RULE_TOO_DEEP",
            Self::OutOfRange { .. } => "POLICY_FIELD_OUT_OF_RANGE",
            Self::RangeEmpty { .. } => "POLICY_RANGE_EMPTY",
            Self::RangeMissing => "POLICY_RANGE_MISSING",
            Self::Characters => "POLICY_FIELD_CHARACTERS",
            Self::NameIsNumber => "POLICY_NAME_IS_NUMBER",
            Self::Twice(_) => "POLICY_FIELD_TWICE",
            Self::Pattern(_) => "POLICY_PATTERN_INVALID",
            Self::Unbalanced(_) => "POLICY_EXPRESSION_UNBALANCED",
            Self::NotA(_) => "POLICY_VALUE_UNREADABLE",
            Self::Misplaced { .. } => "POLICY_RULE_MISPLACED",
            Self::SharesTooLarge => "POLICY_SHARES_TOO_LARGE",
            Self::Operands { .. } => "POLICY_OPERANDS",
        }
    }

    /// Returns the message. If the field at `path` counts nanoseconds, its limits are written as durations.
    fn describe_in_unit_of(&self, path: &str) -> String {
        match *self {
            Self::OutOfRange { is, min, max } if path.ends_with("_ns") => {
                let [is, min, max] =
                    [is, min, max].map(|it| format_duration(Duration::from_nanos(it)));
                format!("is {is}, but must be between {min} and {max}")
            }
            _ => self.to_string(),
        }
    }

    fn at_path(self, path: &str) -> PolicyValidationError {
        PolicyValidationError {
            path: path.to_owned(),
            error: self,
        }
    }
}

trait PrefixErrorPath {
    /// Prefixes the error's field path with `outer`.
    fn prefix_path(self, outer: &str) -> Self;
}

impl<T> PrefixErrorPath for Result<T, PolicyValidationError> {
    fn prefix_path(self, outer: &str) -> Self {
        self.map_err(|invalid| PolicyValidationError {
            path: format!("{outer}.{}", invalid.path),
            error: invalid.error,
        })
    }
}

/// Validates a policy on its own.
///
/// # Errors
/// Fails with the first invalid field.
pub fn check(spec: &Spec) -> Result<(), PolicyValidationError> {
    check_name("name", &spec.name)?;
    if spec.name.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(FieldError::NameIsNumber.at_path("name"));
    }
    check_text_length("description", &spec.description)?;
    check_text_length("owner", &spec.owner)?;
    check_text_length("recommendation", &spec.recommendation)?;
    check_list_length("labels", spec.labels.len())?;
    for (key, value) in &spec.labels {
        check_name("labels", key)?;
        check_text_length("labels", value)?;
    }
    check_policy_schedule(spec)?;
    for (field, limit) in [
        ("max_spans_per_second", spec.max_spans_per_second),
        ("max_bytes_per_second", spec.max_bytes_per_second),
    ] {
        if let Some(limit) = limit {
            check_range(field, limit, 1, MAX_PER_SECOND)?;
        }
    }
    if let Some(amount) = spec.max_amount_per_month {
        check_range(
            "max_amount_per_month",
            amount,
            1,
            crate::ledger::MAX_AMOUNT.unsigned_abs(),
        )?;
    }
    let (is, max) = (size::count_rules(spec), MAX_RULES);
    if is > max {
        return Err(FieldError::TooMany { is, max }.at_path("rule"));
    }
    check_rule(spec.rule.as_ref(), RuleNesting::TOP).prefix_path("rule")?;
    match spec.stage() {
        PolicyStage::Unspecified | PolicyStage::Tail => Ok(()),
        PolicyStage::Head => unwrap_rules(&spec.rule)
            .try_for_each(check_head_sampling_rule)
            .prefix_path("rule"),
    }
}

fn check_policy_schedule(spec: &Spec) -> Result<(), PolicyValidationError> {
    if let (Some(starts), Some(expires)) = (spec.starts_at, spec.expires_at)
        && starts >= expires
    {
        let (min, max) = (starts.to_string(), expires.to_string());
        return Err(FieldError::RangeEmpty { min, max }.at_path("expires_at"));
    }
    check_list_length("windows", spec.windows.len())?;
    for window in &spec.windows {
        let (from, to) = (window.from_minute, window.to_minute);
        check_range("windows.to_minute", u64::from(to), 1, MINUTES_OF_A_WEEK)?;
        if from >= to {
            let (min, max) = (from.to_string(), to.to_string());
            return Err(FieldError::RangeEmpty { min, max }.at_path("windows"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::fields::{DAY, SECOND, check_range};

    #[test]
    fn the_limits_of_a_duration_are_reported_as_durations() {
        let error = check_range("window_ns", SECOND / 2, SECOND, DAY).unwrap_err();
        let expected = "`window_ns`: is 500 ms, but must be between 1 s and 1 day";
        assert_eq!(error.to_string(), expected);
    }
}
