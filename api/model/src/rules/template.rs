//! Templates for the labels and annotations of alerts. Only `{{ $value }}`, `{{ $labels.name }}` and Prometheus'
//! `humanize` functions of the value are supported.

use derive_more::Display;

use super::humanize::Humanize;
use crate::format_float;

/// A text with placeholders for the value and labels of a series.
#[derive(Debug, Clone, PartialEq, Eq, Display)]
#[display("{text}")]
pub struct Template {
    text: String,
    parts: Vec<TemplatePart>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum TemplatePart {
    Text(String),
    Value,
    HumanizedValue(Humanize),
    /// The value of a label, identified by its Prometheus name (see [`attribute_to_label_name`]).
    Label(String),
}

/// A syntax error in a template.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TemplateError {
    #[error("`{{{{` at byte {0} has no closing `}}}}`")]
    Open(usize),
    #[error(
        "template `{{{{{0}}}}}` is not supported: use `{{{{ $value }}}}`, `{{{{ $value | humanize }}}}` or `{{{{ $labels.name }}}}`"
    )]
    Unknown(String),
}

/// Converts an attribute name to a Prometheus label name. Everything but ASCII letters and digits becomes `_`, and a
/// leading digit gets the prefix `_`.
#[must_use]
pub fn attribute_to_label_name(attribute: &str) -> String {
    let mut name = crate::sanitise_label_name(attribute);
    if name.is_empty() || name.starts_with(|c: char| c.is_ascii_digit()) {
        name.insert(0, '_');
    }
    name
}

impl Template {
    /// Parses a template.
    ///
    /// # Errors
    /// Fails if a placeholder is unclosed or unsupported.
    pub fn new(text: String) -> Result<Self, TemplateError> {
        let mut parts = Vec::new();
        let mut rest = text.as_str();
        while let Some(open) = rest.find("{{") {
            let at = text.len() - rest.len() + open;
            let inside = &rest[open + 2..];
            let close = inside.find("}}").ok_or(TemplateError::Open(at))?;
            if open > 0 {
                parts.push(TemplatePart::Text(rest[..open].to_owned()));
            }
            parts.push(TemplatePart::parse_placeholder(&inside[..close])?);
            rest = &inside[close + 2..];
        }
        if !rest.is_empty() {
            parts.push(TemplatePart::Text(rest.to_owned()));
        }
        Ok(Self { text, parts })
    }

    /// Fills in the placeholders. A missing label expands to the empty string.
    #[must_use]
    pub fn expand<'a>(&self, value: f64, label: impl Fn(&str) -> Option<&'a str>) -> String {
        let mut out = String::new();
        for part in &self.parts {
            match part {
                TemplatePart::Text(text) => out.push_str(text),
                TemplatePart::Value => out.push_str(&format_float(value)),
                TemplatePart::HumanizedValue(function) => out.push_str(&function.format(value)),
                TemplatePart::Label(name) => out.push_str(label(name).unwrap_or_default()),
            }
        }
        out
    }
}

impl TemplatePart {
    fn parse_placeholder(inside: &str) -> Result<Self, TemplateError> {
        let unknown = || TemplateError::Unknown(inside.to_owned());
        let word = inside.trim();
        if word == "$value" {
            return Ok(Self::Value);
        }
        let call = match word.split_once('|') {
            Some((argument, function)) => Some((function, argument)),
            None => word.split_once(char::is_whitespace),
        };
        if let Some((function, argument)) = call {
            let function = Humanize::from_name(function.trim());
            let function = function.filter(|_| argument.trim() == "$value");
            return function.map(Self::HumanizedValue).ok_or_else(unknown);
        }
        let name = word.strip_prefix("$labels.").ok_or_else(unknown)?;
        let legal = |c: char| c.is_ascii_alphanumeric() || "_.-:".contains(c);
        if name.is_empty() || !name.chars().all(legal) {
            return Err(unknown());
        }
        Ok(Self::Label(attribute_to_label_name(name)))
    }
}
