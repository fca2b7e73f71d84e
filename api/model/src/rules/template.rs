//! Templates for the labels and annotations of alerts: Go's templates as Prometheus uses them,
//! without conditions, loops, variables and parentheses.
//!
//! The parser checks the types of all arguments, so expanding a template cannot fail.

mod lexer;

use std::collections::BTreeMap;

use derive_more::Display;

use self::lexer::{Action, Token};
use super::humanize::Humanize;
use super::printf::{FormatPart, PrintfError, Verb, parse_format};
use crate::format_float;

/// A text with placeholders for the value and labels of a series.
#[derive(Debug, Clone, PartialEq, Eq, Display)]
#[display("{text}")]
pub struct Template {
    text: String,
    expr: Expr,
}

/// A part of a template. `Value` is a number, and all others are text.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Expr {
    Text(String),
    Value,
    HumanizedValue(Humanize),
    FormattedValue(Verb),
    /// The value of a label, identified by its Prometheus name (see [`attribute_to_label_name`]).
    Label(String),
    AllLabels,
    FormattedText(Verb, Box<Expr>),
    Upper(Box<Expr>),
    Lower(Box<Expr>),
    Title(Box<Expr>),
    Concat(Vec<Expr>),
}

/// A syntax error in a template.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TemplateError {
    #[error("`{{{{` at byte {0} has no closing `}}}}`")]
    Open(usize),
    #[error(
        "template `{{{{{0}}}}}` is not supported: use `$value` with `printf` or a `humanize` function, or `$labels.name` with `printf`, `title`, `toUpper` or `toLower`"
    )]
    Unknown(String),
    #[error(
        "template `{{{{{0}}}}}`: parentheses are not supported; use a pipeline, such as `$value | humanize | printf \"%s\"`"
    )]
    Parentheses(String),
    #[error("`printf`: {0}")]
    Printf(PrintfError),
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
        while let Some((before, inside)) = rest.split_once("{{") {
            let at = text.len() - rest.len() + before.len();
            let action = Action::read(inside).ok_or(TemplateError::Open(at))?;
            let before = match action.trims_before {
                true => before.trim_ascii_end(),
                false => before,
            };
            parts.push(Expr::Text(before.to_owned()));
            parts.push(Expr::from_action(&action)?);
            rest = action.after;
        }
        parts.push(Expr::Text(rest.to_owned()));

        let expr = Expr::Concat(parts);
        Ok(Self { text, expr })
    }

    /// Fills in the placeholders. A missing label expands to the empty string.
    #[must_use]
    pub fn expand(&self, value: f64, labels: &BTreeMap<String, String>) -> String {
        self.expr.expand(value, labels)
    }
}

impl Expr {
    /// Parses a pipeline. The result of each command is the last argument of the next one.
    fn from_action(action: &Action<'_>) -> Result<Self, TemplateError> {
        if action.tokens == [Token::Comment] {
            return Ok(Self::Text(String::new()));
        }
        let unknown = || TemplateError::Unknown(action.text.to_owned());
        if action.is_too_long() {
            return Err(unknown());
        }
        let mut tokens = action.tokens.iter();
        if tokens.any(|token| matches!(token, Token::Word(word) if word.contains('('))) {
            return Err(TemplateError::Parentheses(action.text.to_owned()));
        }

        let mut piped: Option<Self> = None;
        for command in action.tokens.split(|token| *token == Token::Pipe) {
            let result = match command {
                [Token::Word("printf"), format, arguments @ ..] => {
                    let format = format.string().ok_or_else(unknown)?;
                    let arguments = Self::from_arguments(arguments, piped).ok_or_else(unknown)?;
                    Self::printf(&format, arguments).map_err(TemplateError::Printf)?
                }
                [operand] if piped.is_none() => Self::from_operand(operand).ok_or_else(unknown)?,
                [Token::Word(function), arguments @ ..] => {
                    let arguments = Self::from_arguments(arguments, piped).ok_or_else(unknown)?;
                    Self::call(function, &arguments).ok_or_else(unknown)?
                }
                _ => return Err(unknown()),
            };
            piped = Some(result);
        }
        piped.ok_or_else(unknown)
    }

    fn from_arguments(tokens: &[Token<'_>], piped: Option<Self>) -> Option<Vec<Self>> {
        let written = tokens.iter().map(Self::from_operand);
        written.chain(piped.map(Some)).collect()
    }

    fn from_operand(token: &Token<'_>) -> Option<Self> {
        match token {
            Token::Word("$value" | ".Value") => Some(Self::Value),
            Token::Word("$labels" | ".Labels") => Some(Self::AllLabels),
            Token::Word(word) => {
                let name = word.strip_prefix("$labels.");
                let name = name.or_else(|| word.strip_prefix(".Labels."))?;
                let is_legal = |c: char| c.is_ascii_alphanumeric() || "_.-:".contains(c);
                let is_name = !name.is_empty() && name.chars().all(is_legal);
                is_name.then(|| Self::Label(attribute_to_label_name(name)))
            }
            _ => token.string().map(Self::Text),
        }
    }

    /// Returns `None` if the function is unknown or does not accept these arguments.
    fn call(function: &str, arguments: &[Self]) -> Option<Self> {
        match (function, arguments) {
            (_, [Self::Value]) => Humanize::from_name(function).map(Self::HumanizedValue),
            ("index", [Self::AllLabels, Self::Text(name)]) => {
                Some(Self::Label(attribute_to_label_name(name)))
            }
            ("toUpper", [text]) => Some(Self::Upper(Box::new(text.clone()))),
            ("toLower", [text]) => Some(Self::Lower(Box::new(text.clone()))),
            ("title", [text]) => Some(Self::Title(Box::new(text.clone()))),
            _ => None,
        }
    }

    fn printf(format: &str, arguments: Vec<Self>) -> Result<Self, PrintfError> {
        let mut arguments = arguments.into_iter();
        let mut parts = Vec::new();
        for part in parse_format(format)? {
            parts.push(match part {
                FormatPart::Text(text) => Self::Text(text),
                FormatPart::Verb(verb) => match arguments.next() {
                    None => return Err(PrintfError::ArgumentCount),
                    Some(Self::Value) => {
                        verb.check_number()?;
                        Self::FormattedValue(verb)
                    }
                    Some(text) => {
                        verb.check_text()?;
                        Self::FormattedText(verb, Box::new(text))
                    }
                },
            });
        }
        match arguments.next() {
            Some(_) => Err(PrintfError::ArgumentCount),
            None => Ok(Self::Concat(parts)),
        }
    }

    fn expand(&self, value: f64, labels: &BTreeMap<String, String>) -> String {
        let expand = |expr: &Self| expr.expand(value, labels);
        match self {
            Self::Text(text) => text.clone(),
            Self::Value => format_float(value),
            Self::HumanizedValue(function) => function.format(value),
            Self::FormattedValue(verb) => verb.format_number(value),
            Self::Label(name) => labels.get(name).cloned().unwrap_or_default(),
            Self::AllLabels => format_map(labels),
            Self::FormattedText(verb, text) => verb.format_text(&expand(text)),
            Self::Upper(text) => expand(text).to_uppercase(),
            Self::Lower(text) => expand(text).to_lowercase(),
            Self::Title(text) => capitalize_words(&expand(text)),
            Self::Concat(parts) => parts.iter().map(expand).collect(),
        }
    }
}

/// Formats labels as Go prints a map.
fn format_map(labels: &BTreeMap<String, String>) -> String {
    let entries = labels.iter().map(|(name, value)| format!("{name}:{value}"));
    format!("map[{}]", Vec::from_iter(entries).join(" "))
}

fn capitalize_words(text: &str) -> String {
    let mut capitalized = String::new();
    for word in text.split_inclusive(|c: char| !c.is_alphanumeric() && c != '_') {
        let mut characters = word.chars();
        capitalized.extend(characters.next().into_iter().flat_map(char::to_uppercase));
        capitalized.push_str(characters.as_str());
    }
    capitalized
}
