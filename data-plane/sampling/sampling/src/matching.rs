//! Compares attribute values with the operands of a policy.

use std::borrow::Cow;
use std::cmp::Ordering;

use regex::Regex;
use takt_model::re2::Re2Expression;
use takt_policy::sampling::MAX_PATTERN_BYTES;
use takt_stored::{MatchCompare, MatchDatatype, MatchOperator as Operator};
use takt_trace::ValueRef;

/// Compiles a policy's regular expression, within the size limit that was checked when the policy was accepted.
pub(crate) fn compile_pattern(text: &str) -> Result<Regex, String> {
    Re2Expression::new(text)?.compile_unanchored(MAX_PATTERN_BYTES)
}

/// A comparison of an attribute in one case of a `first_match` rule.
#[derive(Debug)]
pub(crate) struct AttributeComparison {
    /// Attribute names. The first one that exists is compared.
    pub(crate) fields: Vec<String>,
    operator: Operator,
    values: Vec<Operand>,
    pattern: Option<Regex>,
}

#[derive(Debug)]
enum Operand {
    Text(String),
    Integer(i64),
    Decimal(f64),
    Flag(bool),
}

impl AttributeComparison {
    pub(crate) fn new(compare: &MatchCompare, fields: Vec<String>) -> Result<Self, String> {
        let operator = compare.operator();
        let read = |text: &String| Operand::parse(text, compare.datatype());
        let (values, pattern) = match (operator, &compare.values[..]) {
            (Operator::Matches, [text]) => (Vec::new(), Some(compile_pattern(text)?)),
            (_, values) => {
                let values = values.iter().map(read);
                (values.collect::<Result<_, _>>()?, None)
            }
        };
        Ok(Self {
            fields,
            operator,
            values,
            pattern,
        })
    }

    /// Returns whether the comparison looks for a match anywhere in a string.
    pub(crate) fn searches_text(&self) -> bool {
        matches!(
            self.operator,
            Operator::Contains | Operator::DoesNotContain | Operator::Matches
        )
    }

    /// Returns whether the attribute value `found` satisfies the comparison. As in Honeycomb's Refinery, a missing
    /// value satisfies `NotIn` and `DoesNotContain`, but neither `Equal` nor `NotEqual`.
    pub(crate) fn matches(&self, found: Option<ValueRef<'_>>) -> bool {
        let order = |operand: &Operand| operand.compare(found?);
        let is = |wanted: fn(Ordering) -> bool| {
            self.values
                .iter()
                .any(|value| order(value).is_some_and(wanted))
        };
        let text = found.and_then(value_as_text);
        let with = |wanted: fn(&str, &str) -> bool| {
            let mut values = self.values.iter().filter_map(|value| match value {
                Operand::Text(value) => Some(value.as_str()),
                _ => None,
            });
            text.as_deref()
                .is_some_and(|text| values.any(|value| wanted(text, value)))
        };
        match self.operator {
            Operator::Equal | Operator::In => is(Ordering::is_eq),
            Operator::NotEqual => is(Ordering::is_ne),
            Operator::NotIn => !is(Ordering::is_eq),
            Operator::Greater => is(Ordering::is_gt),
            Operator::Less => is(Ordering::is_lt),
            Operator::GreaterOrEqual => is(Ordering::is_ge),
            Operator::LessOrEqual => is(Ordering::is_le),
            Operator::StartsWith => with(|text, value| text.starts_with(value)),
            Operator::Contains => with(|text, value| text.contains(value)),
            Operator::DoesNotContain => !with(|text, value| text.contains(value)),
            Operator::Exists => found.is_some(),
            Operator::NotExists => found.is_none(),
            Operator::Matches => {
                let pattern = self.pattern.as_ref();
                text.as_deref()
                    .zip(pattern)
                    .is_some_and(|(text, pattern)| pattern.is_match(text))
            }
            // `HasRootSpan` tests the trace, not a value.
            Operator::HasRootSpan | Operator::Unspecified => false,
        }
    }
}

impl Operand {
    fn parse(text: &String, as_a: MatchDatatype) -> Result<Self, String> {
        let invalid =
            || format!("`{text}` is not a valid value for the data type of the comparison");
        Ok(match as_a {
            MatchDatatype::Unspecified | MatchDatatype::String => Self::Text(text.clone()),
            MatchDatatype::Integer => Self::Integer(text.parse().map_err(|_| invalid())?),
            MatchDatatype::Decimal => Self::Decimal(text.parse().map_err(|_| invalid())?),
            MatchDatatype::Boolean => Self::Flag(text.parse().map_err(|_| invalid())?),
        })
    }

    /// Converts `found` to the operand's type and compares it with the operand. Returns `None` if they are not
    /// comparable.
    fn compare(&self, found: ValueRef<'_>) -> Option<Ordering> {
        match self {
            Self::Text(value) => Some(value_as_text(found)?.as_ref().cmp(value.as_str())),
            Self::Integer(value) => match found {
                ValueRef::Int(found) => Some(found.cmp(value)),
                ValueRef::String(found) => Some(found.parse::<i64>().ok()?.cmp(value)),
                found => value_as_number(found)?.partial_cmp(&as_float(*value)),
            },
            Self::Decimal(value) => match found {
                ValueRef::String(found) => found.parse::<f64>().ok()?.partial_cmp(value),
                found => value_as_number(found)?.partial_cmp(value),
            },
            Self::Flag(value) => match found {
                ValueRef::Bool(found) => Some(found.cmp(value)),
                ValueRef::String(found) => Some(found.parse::<bool>().ok()?.cmp(value)),
                _ => None,
            },
        }
    }
}

/// Formats a value as a string. Returns `None` for arrays, maps and bytes.
fn value_as_text(value: ValueRef<'_>) -> Option<Cow<'_, str>> {
    Some(match value {
        ValueRef::String(text) => Cow::Borrowed(text),
        ValueRef::Int(number) => Cow::Owned(number.to_string()),
        ValueRef::Float(number) => Cow::Owned(number.to_string()),
        ValueRef::Bool(flag) => Cow::Borrowed(if flag { "true" } else { "false" }),
        ValueRef::Other(_) => return None,
    })
}

/// Returns a numeric value as a float. Strings are not parsed.
pub(crate) fn value_as_number(value: ValueRef<'_>) -> Option<f64> {
    match value {
        ValueRef::Int(number) => Some(as_float(number)),
        ValueRef::Float(number) => Some(number),
        ValueRef::String(_) | ValueRef::Bool(_) | ValueRef::Other(_) => None,
    }
}

#[expect(
    clippy::cast_precision_loss,
    reason = "compared with a float, which is no more exact"
)]
pub(crate) fn as_float(number: i64) -> f64 {
    number as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    fn compare(
        operator: Operator,
        values: &[&str],
        datatype: MatchDatatype,
    ) -> AttributeComparison {
        let compare = MatchCompare {
            fields: vec!["k".into()],
            operator: operator.into(),
            values: values.iter().map(ToString::to_string).collect(),
            datatype: datatype.into(),
        };
        AttributeComparison::new(&compare, Vec::new()).unwrap()
    }

    #[test]
    fn a_value_is_read_as_what_it_is_compared_with() {
        use MatchDatatype::{Boolean, Decimal, Integer, String};
        use ValueRef::{Bool, Float, Int, String as Text};
        for (operator, values, datatype, holds, does_not) in [
            (Operator::Equal, &["200"][..], String, Int(200), Text("201")),
            (Operator::Greater, &["9"], Integer, Int(10), Text("9")),
            (Operator::Greater, &["9"], Integer, Float(9.5), Float(8.5)),
            (
                Operator::LessOrEqual,
                &["1.5"],
                Decimal,
                Text("1.5"),
                Int(2),
            ),
            (Operator::Equal, &["true"], Boolean, Bool(true), Text("no")),
            (Operator::In, &["a", "b"], String, Text("b"), Text("c")),
            (Operator::NotIn, &["a", "b"], String, Text("c"), Text("a")),
            (
                Operator::StartsWith,
                &["/api"],
                String,
                Text("/api/x"),
                Text("/x/api"),
            ),
            (Operator::Contains, &["50"], String, Int(1503), Text("5x0")),
            (Operator::Matches, &["^5.."], String, Int(503), Int(404)),
        ] {
            let compare = compare(operator, values, datatype);
            assert!(compare.matches(Some(holds)), "{operator:?} {holds:?}");
            assert!(
                !compare.matches(Some(does_not)),
                "{operator:?} {does_not:?}"
            );
        }
    }

    #[test]
    fn what_is_not_there_compares_with_nothing_and_is_in_nothing() {
        for (operator, holds) in [
            (Operator::Equal, false),
            (Operator::NotEqual, false),
            (Operator::Less, false),
            (Operator::DoesNotContain, true),
            (Operator::NotIn, true),
            (Operator::Matches, false),
        ] {
            let compare = compare(operator, &["a"], MatchDatatype::String);
            assert_eq!(compare.matches(None), holds, "{operator:?}");
        }
        assert!(compare(Operator::NotExists, &[], MatchDatatype::String).matches(None));
    }
}
