//! The parser for selectors.

use super::{Comparison, FieldScope, FiniteFloat, INTRINSICS, Matcher, PART_INTRINSICS, Value};

/// Maximum length of a selector's text.
const MAX_BYTES: usize = 64 << 10;

const SCOPES: [FieldScope; 6] = [
    FieldScope::Resource,
    FieldScope::Span,
    FieldScope::Instrumentation,
    FieldScope::Event,
    FieldScope::Link,
    FieldScope::Intrinsic,
];

/// The operators in the order in which the parser tries them. Longer ones come first, so that `>=` is not read as `>`.
const COMPARISONS: [Comparison; 8] = [
    Comparison::NotEqual,
    Comparison::Matches,
    Comparison::MatchesNot,
    Comparison::GreaterOrEqual,
    Comparison::LessOrEqual,
    Comparison::Greater,
    Comparison::Less,
    Comparison::Equal,
];

pub(super) fn parse_matchers(text: &str) -> Result<Vec<Matcher>, String> {
    if text.len() > MAX_BYTES {
        return Err("the selector is too long".into());
    }
    let mut cursor = SelectorCursor { text, at: 0 };
    cursor.expect("{")?;
    let mut matchers = Vec::new();
    while !cursor.consume("}") {
        if !matchers.is_empty() {
            cursor.expect(",")?;
            // Allow a trailing comma.
            if cursor.consume("}") {
                break;
            }
        }
        matchers.push(parse_matcher(&mut cursor)?);
    }
    cursor.skip_whitespace();
    if cursor.remaining().is_empty() {
        return Ok(matchers);
    }
    Err(cursor.expected_error("nothing after the closing brace"))
}

/// Whether a name needs no quotes.
pub(super) fn is_valid_unquoted_key(key: &str) -> bool {
    key.chars()
        .all(|c| c.is_alphanumeric() || "_-./".contains(c))
}

fn parse_matcher(cursor: &mut SelectorCursor<'_>) -> Result<Matcher, String> {
    cursor.skip_whitespace();
    // A key without a scope is a resource attribute, like a label in the selectors for metrics and logs.
    let belonging = PART_INTRINSICS
        .into_iter()
        .find(|name| cursor.consume(name));
    let field_scope = match belonging {
        Some(_) => Some(FieldScope::Intrinsic),
        None => SCOPES
            .into_iter()
            .find(|field_scope| cursor.consume(field_scope.prefix())),
    };
    let key = if let Some(name) = belonging {
        name.to_owned()
    } else if cursor.remaining().starts_with('"') {
        cursor.parse_quoted()?
    } else {
        let left = cursor.remaining();
        let end = left.find(|c: char| !is_valid_unquoted_key(c.encode_utf8(&mut [0; 4])));
        let key = &left[..end.unwrap_or(left.len())];
        if field_scope.is_none() {
            check_unscoped_key(key)?;
        }
        cursor.at += key.len();
        key.to_owned()
    };
    if key.is_empty() {
        return Err(cursor.expected_error("the name of an attribute"));
    }
    let or_missing = cursor.consume("?");
    let comparison = COMPARISONS
        .into_iter()
        .find(|comparison| cursor.consume(comparison.symbol()));
    let comparison =
        comparison.ok_or_else(|| cursor.expected_error("one of = != =~ !~ > >= < <="))?;
    cursor.skip_whitespace();
    let value = parse_value(cursor)?;
    Ok(Matcher {
        scope: field_scope.unwrap_or(FieldScope::Resource),
        key,
        or_missing,
        comparison,
        value,
    })
}

/// Rejects a key without a scope if TraceQL would read it as something other than a resource attribute.
fn check_unscoped_key(key: &str) -> Result<(), String> {
    if let Some(name) = key.strip_prefix('.') {
        return Err(format!(
            "`{key}` is ambiguous: it can be a span or a resource attribute; write `resource.{name}` or `span.{name}`"
        ));
    }
    if INTRINSICS.contains(&key) {
        return Err(format!(
            "`{key}` is ambiguous: it can be a span intrinsic or a resource attribute; write `span:{key}` or `resource.{key}`"
        ));
    }
    Ok(())
}

fn parse_value(cursor: &mut SelectorCursor<'_>) -> Result<Value, String> {
    let left = cursor.remaining();
    if left.starts_with('"') {
        return cursor.parse_quoted().map(Value::Text);
    }
    let end = left.find(|c: char| c == ',' || c == '}' || c.is_whitespace());
    let word = &left[..end.unwrap_or(left.len())];
    let value = match word {
        "true" => Some(Value::Bool(true)),
        "false" => Some(Value::Bool(false)),
        word => parse_number(word).or_else(|| parse_duration(word)),
    };
    let value = value.ok_or_else(|| {
        cursor.expected_error("a quoted string, a number, a duration, true or false")
    })?;
    cursor.at += word.len();
    Ok(value)
}

fn parse_number(word: &str) -> Option<Value> {
    if let Ok(number) = word.parse() {
        return Some(Value::Int(number));
    }
    // Require a digit or `-`, because Rust also parses `inf` and `nan` as floats.
    let digits = word.starts_with(|c: char| c.is_ascii_digit() || c == '-');
    digits
        .then(|| word.parse().ok())
        .flatten()
        .and_then(FiniteFloat::new)
        .map(Value::Double)
}

/// Parses a duration such as `250ms` to an integer number of nanoseconds.
fn parse_duration(word: &str) -> Option<Value> {
    let unit = word.trim_start_matches(|c: char| c.is_ascii_digit());
    if !matches!(unit, "ns" | "us" | "ms" | "s" | "m" | "h") {
        return None;
    }
    let duration = takt_model::parse_duration(word).ok()?;
    i64::try_from(duration.as_nanos()).ok().map(Value::Int)
}

/// A cursor over the selector's text.
struct SelectorCursor<'a> {
    text: &'a str,
    at: usize,
}

impl<'a> SelectorCursor<'a> {
    fn remaining(&self) -> &'a str {
        &self.text[self.at..]
    }

    fn skip_whitespace(&mut self) {
        let left = self.remaining();
        self.at += left.len() - left.trim_start().len();
    }

    /// Consumes `word`, and any whitespace before it, if it comes next. Returns whether it did.
    fn consume(&mut self, word: &str) -> bool {
        let left = self.remaining().trim_start();
        if !left.starts_with(word) {
            return false;
        }
        self.at = self.text.len() - left.len() + word.len();
        true
    }

    fn expect(&mut self, word: &str) -> Result<(), String> {
        if self.consume(word) {
            return Ok(());
        }
        Err(self.expected_error(&format!("`{word}`")))
    }

    fn parse_quoted(&mut self) -> Result<String, String> {
        let mut text = String::new();
        let mut escaped = false;
        for (place, c) in self.remaining().char_indices().skip(1) {
            match (escaped, c) {
                (false, '\\') => {
                    escaped = true;
                    continue;
                }
                (false, '"') => {
                    self.at += place + 1;
                    return Ok(text);
                }
                (true, 'n') => text.push('\n'),
                (true, 't') => text.push('\t'),
                // Keep other escapes as written, because regular expressions use them.
                (true, c) if c != '"' && c != '\\' => text.extend(['\\', c]),
                (_, c) => text.push(c),
            }
            escaped = false;
        }
        Err(self.expected_error("a closing quote"))
    }

    fn expected_error(&self, expected: &str) -> String {
        let next: String = self.remaining().trim_start().chars().take(20).collect();
        let found = if next.is_empty() {
            "the end".to_owned()
        } else {
            format!("`{next}`")
        };
        let hint = match next.get(..2) {
            Some("&&" | "||") => {
                "; separate conditions that must all match with `,`, and write alternatives as separate selectors"
            }
            _ => "",
        };
        format!(
            "expected {expected} at byte {}, found {found}{hint}",
            self.at
        )
    }
}
