//! The parser for selectors.

use super::{BELONGING, Comparison, Double, INTRINSICS, Matcher, Place, Value};

/// Maximum length of a selector's text.
const MAX_BYTES: usize = 64 << 10;

const PLACES: [Place; 6] = [
    Place::Resource,
    Place::Span,
    Place::Instrumentation,
    Place::Event,
    Place::Link,
    Place::Intrinsic,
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

pub(super) fn matchers(text: &str) -> Result<Vec<Matcher>, String> {
    if text.len() > MAX_BYTES {
        return Err("the selector is too long".into());
    }
    let mut rest = Rest { text, at: 0 };
    rest.expect("{")?;
    let mut matchers = Vec::new();
    while !rest.take("}") {
        if !matchers.is_empty() {
            rest.expect(",")?;
            // Allow a trailing comma.
            if rest.take("}") {
                break;
            }
        }
        matchers.push(matcher(&mut rest)?);
    }
    rest.space();
    if rest.left().is_empty() {
        return Ok(matchers);
    }
    Err(rest.refuse("nothing after the closing brace"))
}

/// Whether a name needs no quotes.
pub(super) fn plain(key: &str) -> bool {
    key.chars()
        .all(|c| c.is_alphanumeric() || "_-./".contains(c))
}

fn matcher(rest: &mut Rest<'_>) -> Result<Matcher, String> {
    rest.space();
    // A key without a scope is a resource attribute, like a label in the selectors for metrics and logs.
    let belonging = BELONGING.into_iter().find(|name| rest.take(name));
    let place = match belonging {
        Some(_) => Some(Place::Intrinsic),
        None => PLACES.into_iter().find(|place| rest.take(place.prefix())),
    };
    let key = if let Some(name) = belonging {
        name.to_owned()
    } else if rest.left().starts_with('"') {
        rest.quoted()?
    } else {
        let left = rest.left();
        let end = left.find(|c: char| !plain(c.encode_utf8(&mut [0; 4])));
        let key = &left[..end.unwrap_or(left.len())];
        if place.is_none() {
            unambiguous(key)?;
        }
        rest.at += key.len();
        key.to_owned()
    };
    if key.is_empty() {
        return Err(rest.refuse("the name of an attribute"));
    }
    let or_missing = rest.take("?");
    let comparison = COMPARISONS
        .into_iter()
        .find(|comparison| rest.take(comparison.sign()));
    let comparison = comparison.ok_or_else(|| rest.refuse("one of = != =~ !~ > >= < <="))?;
    rest.space();
    let value = value(rest)?;
    Ok(Matcher {
        place: place.unwrap_or(Place::Resource),
        key,
        or_missing,
        comparison,
        value,
    })
}

/// Rejects a key without a scope if TraceQL would read it as something other than a resource attribute.
fn unambiguous(key: &str) -> Result<(), String> {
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

fn value(rest: &mut Rest<'_>) -> Result<Value, String> {
    let left = rest.left();
    if left.starts_with('"') {
        return rest.quoted().map(Value::Text);
    }
    let end = left.find(|c: char| c == ',' || c == '}' || c.is_whitespace());
    let word = &left[..end.unwrap_or(left.len())];
    let value = match word {
        "true" => Some(Value::Bool(true)),
        "false" => Some(Value::Bool(false)),
        word => number(word).or_else(|| duration(word)),
    };
    let value =
        value.ok_or_else(|| rest.refuse("a quoted string, a number, a duration, true or false"))?;
    rest.at += word.len();
    Ok(value)
}

fn number(word: &str) -> Option<Value> {
    if let Ok(number) = word.parse() {
        return Some(Value::Int(number));
    }
    // Require a digit or `-`, because Rust also parses `inf` and `nan` as floats.
    let digits = word.starts_with(|c: char| c.is_ascii_digit() || c == '-');
    digits
        .then(|| word.parse().ok())
        .flatten()
        .and_then(Double::new)
        .map(Value::Double)
}

/// Parses a duration such as `250ms` to an integer number of nanoseconds.
fn duration(word: &str) -> Option<Value> {
    let (digits, unit) = word.split_at(word.find(|c: char| !c.is_ascii_digit())?);
    let nanos = match unit {
        "ns" => 1,
        "us" => 1_000,
        "ms" => 1_000_000,
        "s" => 1_000_000_000,
        "m" => 60_000_000_000,
        "h" => 3_600_000_000_000,
        _ => return None,
    };
    let count: i64 = digits.parse().ok()?;
    count.checked_mul(nanos).map(Value::Int)
}

/// A cursor over the selector's text.
struct Rest<'a> {
    text: &'a str,
    at: usize,
}

impl<'a> Rest<'a> {
    fn left(&self) -> &'a str {
        &self.text[self.at..]
    }

    fn space(&mut self) {
        let left = self.left();
        self.at += left.len() - left.trim_start().len();
    }

    /// Consumes `word`, and any whitespace before it, if it comes next. Returns whether it did.
    fn take(&mut self, word: &str) -> bool {
        let left = self.left().trim_start();
        if !left.starts_with(word) {
            return false;
        }
        self.at = self.text.len() - left.len() + word.len();
        true
    }

    fn expect(&mut self, word: &str) -> Result<(), String> {
        if self.take(word) {
            return Ok(());
        }
        Err(self.refuse(&format!("`{word}`")))
    }

    fn quoted(&mut self) -> Result<String, String> {
        let mut text = String::new();
        let mut escaped = false;
        for (place, c) in self.left().char_indices().skip(1) {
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
        Err(self.refuse("a closing quote"))
    }

    fn refuse(&self, wanted: &str) -> String {
        let next: String = self.left().trim_start().chars().take(20).collect();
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
        format!("expected {wanted} at byte {}, found {found}{hint}", self.at)
    }
}
