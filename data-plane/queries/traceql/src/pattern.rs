//! A regular expression that must match the whole text.

use regex::Regex;
use regex_syntax::hir::{Hir, HirKind};
use takt_model::re2::Re2Expression;

/// A compiled regular expression in RE2 syntax, anchored at both ends. `.` also matches a line break.
#[derive(Clone, derive_more::Debug)]
#[debug("Pattern({text:?})")]
pub struct Pattern {
    text: String,
    regex: Regex,
    /// A substring of every matching text, or an empty string. Searching for it is much faster than running `regex`.
    required: String,
    charged_bytes: usize,
}

/// Limits on the compiled size of an expression, in bytes, which are tried in turn. The query's regex memory budget is
/// charged for each limit tried, so a small expression costs little.
const SIZES: [usize; 3] = [64 << 10, 1 << 20, 10 << 20];
/// Bytes charged to a query's regex memory budget for the state that each thread keeps while it matches.
const STATES_BYTES: usize = 512 << 10;
/// Bytes charged to a query's regex memory budget for each character class with thousands of characters, whose
/// compilation takes time and temporary memory.
const WIDE_CLASS_BYTES: usize = 1 << 20;

impl Pattern {
    /// Compiles a pattern.
    ///
    /// # Errors
    /// Fails if the text is not a valid regular expression, or is too large to compile.
    pub fn new(text: &str) -> Result<Self, String> {
        Self::compile(text).0
    }

    /// Combines `patterns` into one alternation. Returns `None` if the alternation does not compile, or needs more
    /// memory than all of the separate patterns together.
    pub(crate) fn any_of(patterns: &[Self]) -> Option<Self> {
        if let [pattern] = patterns {
            return Some(pattern.clone());
        }
        let alternatives: Vec<String> = patterns
            .iter()
            .map(|pattern| format!("(?:{})", pattern.text))
            .collect();
        let given: usize = patterns.iter().map(|pattern| pattern.charged_bytes).sum();
        let joined = Self::new(&alternatives.join("|")).ok();
        joined.filter(|joined| joined.charged_bytes <= given)
    }

    /// Compiles a pattern. Also returns the number of bytes to count against the query's regex memory budget, which can
    /// be above zero even if compilation fails.
    pub(crate) fn compile(text: &str) -> (Result<Self, String>, usize) {
        let read = match Re2Expression::new(text) {
            Ok(read) => read,
            Err(cause) => return (Err(cause), 0),
        };
        let mut charged_bytes = STATES_BYTES + read.wide_class_count() * WIDE_CLASS_BYTES;
        let mut last_error = String::new();
        for bytes in SIZES {
            charged_bytes += bytes;
            match read.compile_anchored(bytes) {
                Ok(regex) => {
                    let text = text.to_owned();
                    // Parsing large character classes again would cost more than it gains.
                    let required =
                        (read.wide_class_count() == 0).then(|| required_substring(&regex));
                    return (
                        Ok(Self {
                            text,
                            required: required.flatten().unwrap_or_default(),
                            regex,
                            charged_bytes,
                        }),
                        charged_bytes,
                    );
                }
                Err(cause) => last_error = cause,
            }
        }
        (Err(last_error), charged_bytes)
    }

    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.text
    }

    /// Returns a substring of every matching text. It may be empty.
    #[must_use]
    pub fn required_substring(&self) -> &str {
        &self.required
    }

    #[must_use]
    pub fn is_match(&self, text: &str) -> bool {
        text.contains(&self.required) && self.regex.is_match(text)
    }
}

/// Returns the longest literal of an expression that is a concatenation, such as `deadlock` in `.*deadlock.*`.
fn required_substring(regex: &Regex) -> Option<String> {
    let HirKind::Concat(parts) = regex_syntax::parse(regex.as_str()).ok()?.into_kind() else {
        return None;
    };
    let literals = parts
        .into_iter()
        .map(Hir::into_kind)
        .filter_map(|part| match part {
            HirKind::Literal(literal) => String::from_utf8(literal.0.into()).ok(),
            _ => None,
        });
    literals.max_by_key(String::len)
}

impl PartialEq for Pattern {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_substring_of_every_match_is_required() {
        for (expression, required, matching) in [
            (".*deadlock.*", "deadlock", "a deadlock\n"),
            ("a.*longer.b", "longer", "alonger-b"),
            ("GET /(cart|shop)s?", "GET /", "GET /shop"),
            ("cart|shop", "", "shop"),
            ("(?i)cart.*", "", "CART"),
            ("(?:cart)?x*", "", ""),
            (r"\Q.*\E.", ".*", ".*é"),
        ] {
            let pattern = Pattern::new(expression).unwrap();
            assert_eq!(pattern.required, required, "{expression}");
            assert!(pattern.is_match(matching), "{expression}");
        }
    }
}
