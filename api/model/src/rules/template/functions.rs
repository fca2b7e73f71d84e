//! The functions of templates: their names, their types and their results.

use std::cmp::Ordering::{Equal, Less};

use super::budget::Budget;
use super::error::ExpandError;
use super::regexp::Regexp;
use super::value::{Type, Value};
use super::{attribute_to_label_name, text};
use crate::parse_duration;
use crate::rules::humanize::{Humanize, go_duration};

#[derive(Debug, Clone, Copy)]
pub(super) enum Function {
    Not,
    Eq,
    Ne,
    Lt,
    Le,
    Gt,
    Ge,
    Len,
    Index,
    Slice,
    Print,
    Println,
    Match,
    ReplaceAll,
    ParseDuration,
    ToDuration,
    Humanize(Humanize),
    /// A function from text to text.
    Convert(fn(&str) -> String),
    /// A function that converts the result of `print`.
    Escape(fn(&str) -> String),
}

impl Function {
    pub(super) fn from_name(name: &str) -> Option<Self> {
        Some(match name {
            "not" => Self::Not,
            "eq" => Self::Eq,
            "ne" => Self::Ne,
            "lt" => Self::Lt,
            "le" => Self::Le,
            "gt" => Self::Gt,
            "ge" => Self::Ge,
            "len" => Self::Len,
            "index" => Self::Index,
            "slice" => Self::Slice,
            "print" => Self::Print,
            "println" => Self::Println,
            "match" => Self::Match,
            "reReplaceAll" => Self::ReplaceAll,
            "parseDuration" => Self::ParseDuration,
            "toDuration" => Self::ToDuration,
            "toTime" => Self::Humanize(Humanize::Timestamp),
            "toUpper" => Self::Convert(str::to_uppercase),
            "toLower" => Self::Convert(str::to_lowercase),
            "title" => Self::Convert(text::capitalize_words),
            "stripPort" => Self::Convert(text::strip_port),
            "stripDomain" => Self::Convert(text::strip_domain),
            "safeHtml" => Self::Convert(str::to_owned),
            "urlQueryEscape" => Self::Convert(text::escape_url_query),
            "urlquery" => Self::Escape(text::escape_url_query),
            "html" => Self::Escape(text::escape_html),
            _ => Self::Humanize(Humanize::from_name(name)?),
        })
    }

    /// Returns the type of the result, or describes the arguments that the function needs.
    pub(super) fn result_type(self, arguments: &[Type]) -> Result<Type, &'static str> {
        use Type::{Bool, Float, Integer, Labels, Text};
        let is_ordered = |left, right| {
            matches!(
                (left, right),
                (Integer | Float, Integer | Float) | (Text, Text)
            )
        };
        let is_comparable = |left, right| is_ordered(left, right) || (left, right) == (Bool, Bool);

        let (accepts, expected, result) = match self {
            Self::Not => (arguments.len() == 1, "one value", Bool),
            Self::Eq => (
                matches!(arguments, [first, others @ ..] if !others.is_empty()
                    && others.iter().all(|other| is_comparable(*first, *other))),
                "two or more values of the same type",
                Bool,
            ),
            Self::Ne => (
                matches!(*arguments, [left, right] if is_comparable(left, right)),
                "two values of the same type",
                Bool,
            ),
            Self::Lt | Self::Le | Self::Gt | Self::Ge => (
                matches!(*arguments, [left, right] if is_ordered(left, right)),
                "two numbers or two texts",
                Bool,
            ),
            Self::Len => (
                matches!(arguments, [Text | Labels]),
                "text or labels",
                Integer,
            ),
            Self::Index => (arguments == [Labels, Text], "labels and a name", Text),
            Self::Slice => (
                matches!(
                    arguments,
                    [Text] | [Text, Integer] | [Text, Integer, Integer]
                ),
                "text and up to two integers",
                Text,
            ),
            Self::Print | Self::Println | Self::Escape(_) => return Ok(Text),
            Self::Match => (arguments == [Text; 2], "a pattern and text", Bool),
            Self::ReplaceAll => (
                arguments == [Text; 3],
                "a pattern, a replacement and text",
                Text,
            ),
            Self::ParseDuration => (arguments == [Text], "text", Float),
            Self::Humanize(_) | Self::ToDuration => (
                matches!(arguments, [Integer | Float | Text]),
                "a number",
                Text,
            ),
            Self::Convert(_) => (matches!(arguments, [Text | Labels]), "text", Text),
        };
        accepts.then_some(result).ok_or(expected)
    }

    /// Calls the function with arguments that [`result_type`](Self::result_type) has accepted.
    pub(super) fn call<'a>(
        self,
        arguments: &[Value<'a>],
        budget: &mut Budget,
    ) -> Result<Value<'a>, ExpandError> {
        let text = |index: usize| arguments[index].to_text();
        let order = || arguments[0].compare(&arguments[1]);
        Ok(match self {
            Self::Not => Value::Bool(!arguments[0].is_true()),
            Self::Eq => {
                let mut others = arguments[1..].iter();
                Value::Bool(others.any(|other| arguments[0].compare(other) == Some(Equal)))
            }
            Self::Ne => Value::Bool(order() != Some(Equal)),
            Self::Lt => Value::Bool(order() == Some(Less)),
            Self::Le => Value::Bool(matches!(order(), Some(Less | Equal))),
            // Go negates the opposite comparison, so NaN is greater than every number.
            Self::Gt => Value::Bool(!matches!(order(), Some(Less | Equal))),
            Self::Ge => Value::Bool(order() != Some(Less)),
            Self::Len => {
                let length = match &arguments[0] {
                    Value::Labels(labels) => labels.len(),
                    other => other.text_bytes(),
                };
                Value::Integer(i64::try_from(length).unwrap_or(i64::MAX))
            }
            Self::Index => arguments[0].label(&attribute_to_label_name(&text(1))),
            Self::Slice => slice(&text(0), &arguments[1..])?.into(),
            Self::Print => print(arguments).into(),
            Self::Println => {
                let texts = Vec::from_iter(arguments.iter().map(Value::to_text));
                (texts.join(" ") + "\n").into()
            }
            Self::Match => Value::Bool(Regexp::new(&text(0))?.is_match(&text(1), budget)?),
            Self::ReplaceAll => {
                let regexp = Regexp::new(&text(0))?;
                regexp.replace_all(&text(2), &text(1), budget)?.into()
            }
            Self::ParseDuration => Value::Float(duration_seconds(&text(0))?),
            Self::ToDuration => {
                let duration = go_duration(arguments[0].to_float()?);
                duration.ok_or(ExpandError::DurationOutOfRange)?.into()
            }
            Self::Humanize(function) => function.format(arguments[0].to_float()?).into(),
            Self::Convert(convert) => convert(&text(0)).into(),
            Self::Escape(escape) => escape(&print(arguments)).into(),
        })
    }
}

/// Concatenates values, with a space between two of which neither is text.
fn print(values: &[Value<'_>]) -> String {
    let mut printed = String::new();
    let mut follows_text = true;
    for value in values {
        let is_text = matches!(value, Value::Text(_));
        if !is_text && !follows_text {
            printed.push(' ');
        }
        printed.push_str(&value.to_text());
        follows_text = is_text;
    }
    printed
}

/// Returns the bytes between two optional indexes. A split character becomes U+FFFD.
fn slice(text: &str, indexes: &[Value<'_>]) -> Result<String, ExpandError> {
    let index = |position: usize, default: usize| match indexes.get(position) {
        Some(Value::Integer(index)) => usize::try_from(*index).ok(),
        _ => Some(default),
    };
    let range = index(0, 0).zip(index(1, text.len()));
    let bytes = range.and_then(|(start, end)| text.as_bytes().get(start..end));
    Ok(String::from_utf8_lossy(bytes.ok_or(ExpandError::IndexOutOfRange)?).into_owned())
}

fn duration_seconds(text: &str) -> Result<f64, ExpandError> {
    let (sign, magnitude) = text
        .strip_prefix('-')
        .map_or((1.0, text), |rest| (-1.0, rest));
    let duration = parse_duration(magnitude).map_err(|_| ExpandError::NotDuration)?;
    Ok(sign * duration.as_secs_f64())
}
