//! Which spans: conditions on their attributes, written `{ resource.team = "a", span.level >= 3 }`.
//!
//! A selector holds where all its conditions hold. A condition on an attribute that a span does not
//! have is false, also `!=` and `!~`, unless it is written to admit that: `resource.team? != "a"`.

mod parse;

use std::fmt;

use takt_model::re2::Expression;
use takt_model::{KINDS, STATUSES};

pub const MAX_MATCHERS: usize = 16;
const MAX_KEY_BYTES: usize = 256;
const MAX_TEXT_BYTES: usize = 1024;
/// What a selector may ask of a span itself.
const INTRINSICS: [&str; 5] = ["name", "kind", "status", "statusMessage", "duration"];
/// And of what belongs to it, as `TraceQL` names that.
const BELONGING: [&str; 5] = [
    "event:name",
    "instrumentation:name",
    "instrumentation:version",
    "link:traceID",
    "link:spanID",
];
/// What a compiled expression may take.
const MAX_REGEX_BYTES: usize = 256 << 10;

/// One or more conditions, all of which must hold.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Selector {
    matchers: Vec<Matcher>,
}

/// One condition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Matcher {
    pub place: Place,
    pub key: String,
    /// Whether a span without the attribute fits.
    pub or_missing: bool,
    pub comparison: Comparison,
    pub value: Value,
}

/// Where the attribute is looked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Place {
    Resource,
    Span,
    Instrumentation,
    Event,
    Link,
    /// A property of the span itself: `name`, `kind`, `status`, `statusMessage`, `duration`; or of what belongs to it, as
    /// `event:name`.
    /// Those of the whole trace are not here: they would speak of spans that must not be seen.
    Intrinsic,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Comparison {
    Equal,
    NotEqual,
    /// The whole value matches a regular expression.
    Matches,
    MatchesNot,
    Greater,
    GreaterOrEqual,
    Less,
    LessOrEqual,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Value {
    Text(String),
    Int(i64),
    Double(Double),
    Bool(bool),
}

/// A finite number, kept as its bits: states are compared, and numbers that are not numbers are not equal
/// to themselves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Double(u64);

impl Double {
    #[must_use]
    pub fn new(number: f64) -> Option<Self> {
        // There is one zero.
        number.is_finite().then(|| Self((number + 0.0).to_bits()))
    }

    #[must_use]
    pub fn get(self) -> f64 {
        f64::from_bits(self.0)
    }
}

impl Selector {
    /// # Errors
    /// When there is no condition or too many, or one that makes no sense.
    pub fn new(matchers: Vec<Matcher>) -> Result<Self, String> {
        if matchers.is_empty() {
            return Err("a selector without a condition matches everything; add a condition or remove the selector".into());
        }
        if matchers.len() > MAX_MATCHERS {
            return Err(format!(
                "more than {MAX_MATCHERS} conditions in one selector"
            ));
        }
        matchers.iter().try_for_each(Matcher::check)?;
        Ok(Self { matchers })
    }

    /// Reads the written form.
    ///
    /// # Errors
    /// When it is not a selector; the text says where and why.
    pub fn parse(text: &str) -> Result<Self, String> {
        Self::new(parse::matchers(text)?)
    }

    /// What was checked when it was decided; rules may have become stricter since.
    #[must_use]
    pub fn restore(matchers: Vec<Matcher>) -> Self {
        Self { matchers }
    }

    #[must_use]
    pub fn matchers(&self) -> &[Matcher] {
        &self.matchers
    }
}

impl Matcher {
    fn check(&self) -> Result<(), String> {
        let key = &self.key;
        if key.is_empty() || key.len() > MAX_KEY_BYTES {
            return Err(format!(
                "an attribute name must be 1 to {MAX_KEY_BYTES} bytes long"
            ));
        }
        match (self.comparison, &self.value) {
            (Comparison::Matches | Comparison::MatchesNot, Value::Text(expression)) => {
                regex(expression)?;
            }
            (Comparison::Equal | Comparison::NotEqual, Value::Text(text)) => {
                if text.len() > MAX_TEXT_BYTES {
                    return Err(format!(
                        "a value of `{key}` is longer than {MAX_TEXT_BYTES} bytes"
                    ));
                }
            }
            (
                Comparison::Equal | Comparison::NotEqual,
                Value::Int(_) | Value::Double(_) | Value::Bool(_),
            )
            | (
                Comparison::Greater
                | Comparison::GreaterOrEqual
                | Comparison::Less
                | Comparison::LessOrEqual,
                Value::Int(_) | Value::Double(_),
            ) => {}
            (Comparison::Matches | Comparison::MatchesNot, _) => {
                return Err(format!(
                    "the regular expression for `{key}` must be a quoted string"
                ));
            }
            (_, Value::Text(_) | Value::Bool(_)) => {
                return Err(format!(
                    "`{key}`: `<`, `<=`, `>` and `>=` can compare only numbers"
                ));
            }
        }
        if self.place == Place::Intrinsic {
            self.check_intrinsic()?;
        }
        match self.or_missing && self.is_of_several() {
            true => Err(format!(
                "`{key}?`: `?` cannot be used with events or links, because a span can have several of them"
            )),
            false => Ok(()),
        }
    }

    /// The words that there are for what it asks of a span, where there are so many and no others.
    #[must_use]
    pub fn words(&self) -> Option<&'static [&'static str]> {
        match (self.place, self.key.as_str()) {
            (Place::Intrinsic, "kind") => Some(&KINDS),
            (Place::Intrinsic, "status") => Some(&STATUSES),
            _ => None,
        }
    }

    /// What is wrong with a kind or a status that no span has: the condition would hold for none, and a `deny` hide nothing.
    ///
    /// # Errors
    /// The words that there are.
    pub fn check_word(&self) -> Result<(), String> {
        let Some(words) = self.words() else {
            return Ok(());
        };
        let is_exact = matches!(self.comparison, Comparison::Equal | Comparison::NotEqual);
        match &self.value {
            Value::Text(word) if is_exact && !words.contains(&word.as_str()) => Err(format!(
                "no span has the {} `{word}`; valid values are {}",
                self.key,
                words.join(", ")
            )),
            _ => Ok(()),
        }
    }

    /// Whether it speaks of events or links, and holds where it does for one of them.
    #[must_use]
    pub fn is_of_several(&self) -> bool {
        match self.place {
            Place::Event | Place::Link => true,
            Place::Intrinsic => self.key.starts_with("event:") || self.key.starts_with("link:"),
            Place::Resource | Place::Span | Place::Instrumentation => false,
        }
    }

    fn check_intrinsic(&self) -> Result<(), String> {
        let key = &self.key;
        let fits = match key.as_str() {
            "name" | "kind" | "status" | "statusMessage" => matches!(self.value, Value::Text(_)),
            "duration" => matches!(self.value, Value::Int(_)),
            key if BELONGING.contains(&key) => matches!(self.value, Value::Text(_)),
            _ => {
                let all = INTRINSICS.join(", ");
                return Err(format!(
                    "`{key}` is not a property of a span; valid properties are {all}"
                ));
            }
        };
        if fits {
            return Ok(());
        }
        Err(format!(
            "`{key}` cannot be compared with a value of this type"
        ))
    }
}

/// Compiles as the data plane will: the whole value, without look-around, within bounds.
///
/// # Errors
/// When it is too long, wrong, or too large once compiled; the text says which.
pub fn regex(expression: &str) -> Result<regex::Regex, String> {
    if expression.len() > MAX_TEXT_BYTES {
        return Err(format!(
            "the expression is longer than {MAX_TEXT_BYTES} bytes"
        ));
    }
    Expression::new(expression)
        .and_then(|read| read.whole(MAX_REGEX_BYTES))
        .map_err(|why| format!("`{expression}` is not a valid regular expression: {why}"))
}

impl fmt::Display for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("{ ")?;
        for (number, matcher) in self.matchers.iter().enumerate() {
            let comma = if number == 0 { "" } else { ", " };
            write!(f, "{comma}{matcher}")?;
        }
        f.write_str(" }")
    }
}

impl fmt::Display for Matcher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let belongs = BELONGING.contains(&self.key.as_str()) && self.place == Place::Intrinsic;
        if !belongs {
            f.write_str(self.place.prefix())?;
        }
        if belongs || parse::plain(&self.key) {
            f.write_str(&self.key)?;
        } else {
            quoted(f, &self.key)?;
        }
        let missing = if self.or_missing { "?" } else { "" };
        write!(f, "{missing} {} ", self.comparison.sign())?;
        match &self.value {
            Value::Text(text) => quoted(f, text),
            Value::Int(number) => write!(f, "{number}"),
            Value::Double(number) => write!(f, "{:?}", number.get()),
            Value::Bool(yes) => write!(f, "{yes}"),
        }
    }
}

fn quoted(f: &mut fmt::Formatter<'_>, text: &str) -> fmt::Result {
    f.write_str("\"")?;
    for c in text.chars() {
        match c {
            '"' => f.write_str("\\\"")?,
            '\\' => f.write_str("\\\\")?,
            '\n' => f.write_str("\\n")?,
            c => write!(f, "{c}")?,
        }
    }
    f.write_str("\"")
}

impl Place {
    fn prefix(self) -> &'static str {
        match self {
            Self::Resource => "resource.",
            Self::Span => "span.",
            Self::Instrumentation => "instrumentation.",
            Self::Event => "event.",
            Self::Link => "link.",
            Self::Intrinsic => "span:",
        }
    }
}

impl Comparison {
    fn sign(self) -> &'static str {
        match self {
            Self::Equal => "=",
            Self::NotEqual => "!=",
            Self::Matches => "=~",
            Self::MatchesNot => "!~",
            Self::Greater => ">",
            Self::GreaterOrEqual => ">=",
            Self::Less => "<",
            Self::LessOrEqual => "<=",
        }
    }
}

#[cfg(test)]
mod tests;
