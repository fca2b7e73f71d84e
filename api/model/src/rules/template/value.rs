//! The types and values of expressions.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::collections::BTreeMap;

use super::budget::label_bytes;
use super::error::ExpandError;
use crate::format_float;
use crate::rules::printf::{Verb, format_general};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Type {
    Bool,
    Integer,
    Float,
    Text,
    Labels,
    /// The result of `and` or `or` with arguments of different types.
    Mixed,
}

#[derive(Debug, Clone)]
pub(super) enum Value<'a> {
    Bool(bool),
    Integer(i64),
    Float(f64),
    Text(Cow<'a, str>),
    Labels(&'a BTreeMap<String, String>),
}

impl Type {
    /// Returns the name of the type for error messages.
    pub(super) fn description(self) -> &'static str {
        match self {
            Self::Bool => "a boolean",
            Self::Integer => "an integer",
            Self::Float => "a float",
            Self::Text => "text",
            Self::Labels => "a set of labels",
            Self::Mixed => "a value of varying type",
        }
    }
}

impl Value<'_> {
    /// Whether `if` takes the value as true, which it does unless the value is zero or empty.
    pub(super) fn is_true(&self) -> bool {
        match self {
            Self::Bool(value) => *value,
            Self::Integer(number) => *number != 0,
            Self::Float(number) => *number != 0.0,
            Self::Text(text) => !text.is_empty(),
            Self::Labels(labels) => !labels.is_empty(),
        }
    }

    /// Returns the number of bytes of text in the value.
    pub(super) fn text_bytes(&self) -> usize {
        match self {
            Self::Text(text) => text.len(),
            Self::Labels(labels) => label_bytes(labels),
            Self::Bool(_) | Self::Integer(_) | Self::Float(_) => 0,
        }
    }

    /// Formats the value like `%v` in Go.
    pub(super) fn to_text(&self) -> Cow<'_, str> {
        match self {
            Self::Bool(value) => value.to_string().into(),
            Self::Integer(number) => number.to_string().into(),
            Self::Float(number) => format_general(*number, None).into(),
            Self::Text(text) => Cow::Borrowed(text),
            Self::Labels(labels) => {
                let entries = labels.iter().map(|(name, value)| format!("{name}:{value}"));
                format!("map[{}]", Vec::from_iter(entries).join(" ")).into()
            }
        }
    }

    /// Formats the result of an action. Unlike in Go, a float never has an exponent.
    pub(super) fn to_output(&self) -> Cow<'_, str> {
        match self {
            Self::Float(number) => format_float(*number).into(),
            _ => self.to_text(),
        }
    }

    pub(super) fn format(&self, verb: &Verb) -> String {
        match self {
            Self::Bool(value) => verb.format_bool(*value),
            Self::Integer(number) => verb.format_integer(*number),
            Self::Float(number) => verb.format_number(*number),
            _ => verb.format_text(&self.to_text()),
        }
    }

    /// Returns a number, or parses one from text.
    pub(super) fn to_float(&self) -> Result<f64, ExpandError> {
        match self {
            Self::Integer(number) => Ok(*number as f64),
            Self::Float(number) => Ok(*number),
            _ => self.to_text().parse().map_err(|_| ExpandError::NotNumber),
        }
    }

    /// Returns a label, or the empty string if the value has no such label.
    pub(super) fn label(&self, name: &str) -> Self {
        let label = match self {
            Self::Labels(labels) => labels.get(name),
            _ => None,
        };
        Self::from(label.map_or("", String::as_str))
    }

    /// Compares two values. Unlike in Go, an integer can be compared with a float.
    pub(super) fn compare(&self, other: &Self) -> Option<Ordering> {
        match (self, other) {
            (Self::Bool(left), Self::Bool(right)) => Some(left.cmp(right)),
            (Self::Integer(left), Self::Integer(right)) => Some(left.cmp(right)),
            (Self::Text(left), Self::Text(right)) => Some(left.cmp(right)),
            _ => self.to_float().ok()?.partial_cmp(&other.to_float().ok()?),
        }
    }
}

impl<'a> From<&'a str> for Value<'a> {
    fn from(text: &'a str) -> Self {
        Self::Text(Cow::Borrowed(text))
    }
}

impl From<String> for Value<'_> {
    fn from(text: String) -> Self {
        Self::Text(Cow::Owned(text))
    }
}
