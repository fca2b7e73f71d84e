//! A regular expression that must match the whole text.

mod registry;

use std::sync::Arc;

use regex_automata::meta::Regex;
use regex_syntax::hir::{Hir, HirKind};
use takt_model::re2::Re2Expression;

use registry::Registered;

/// A compiled regular expression in RE2 syntax, anchored at both ends. `.` also matches a line break.
#[derive(Clone, derive_more::Debug)]
#[debug("Pattern({:?})", self.as_str())]
pub struct Pattern {
    /// Lets later patterns with the same text use `automaton`.
    registered: Arc<Registered>,
    automaton: Arc<Automaton>,
}

struct Automaton {
    regex: Regex,
    /// A substring of every matching text, or an empty string. Searching for it is much faster than running `regex`.
    required: String,
}

/// The result of compiling an expression.
struct Compilation {
    automaton: Result<Arc<Automaton>, String>,
    /// The bytes to count against a query's regex memory budget. A failure counts too.
    charged_bytes: usize,
}

/// Maximum compiled size of an expression.
const MAX_COMPILED_BYTES: usize = 10 << 20;
/// A smaller expression counts as this size.
const MIN_COMPILED_BYTES: usize = 64 << 10;
/// Bytes charged to a query's regex memory budget for the state that each thread keeps while it matches.
const STATES_BYTES: usize = 512 << 10;
/// Bytes charged to a query's regex memory budget for each character class with thousands of characters, whose
/// compilation takes time and temporary memory.
const WIDE_CLASS_BYTES: usize = 1 << 20;

impl Pattern {
    /// Compiles a pattern, unless one with the same text exists.
    ///
    /// # Errors
    /// Fails if the text is not a valid regular expression, or is too large to compile.
    pub fn new(text: &str) -> Result<Self, String> {
        Self::compile(text).0
    }

    /// Combines `patterns` into one alternation. Returns `None` if one of them is too large to be
    /// worth compiling again, or if the alternation does not compile.
    pub(crate) fn any_of(patterns: &[Self]) -> Option<Self> {
        if let [pattern] = patterns {
            return Some(pattern.clone());
        }
        if !patterns.iter().all(Self::is_small) {
            return None;
        }
        let alternatives: Vec<String> = patterns
            .iter()
            .map(|pattern| format!("(?:{})", pattern.as_str()))
            .collect();
        Self::new(&alternatives.join("|")).ok()
    }

    fn is_small(&self) -> bool {
        self.registered.compilation().charged_bytes <= STATES_BYTES + MIN_COMPILED_BYTES
    }

    /// Compiles a pattern. Also returns the number of bytes to count against the query's regex memory budget, which can
    /// be above zero even if compilation fails.
    pub(crate) fn compile(text: &str) -> (Result<Self, String>, usize) {
        let registered = Registered::for_text(text);
        let compilation = registered.compilation();
        let pattern = compilation.automaton.clone().map(|automaton| Self {
            registered: Arc::clone(&registered),
            automaton,
        });
        (pattern, compilation.charged_bytes)
    }

    #[must_use]
    pub fn as_str(&self) -> &str {
        self.registered.text()
    }

    /// Returns a substring of every matching text. It may be empty.
    #[must_use]
    pub fn required_substring(&self) -> &str {
        &self.automaton.required
    }

    #[must_use]
    pub fn is_match(&self, text: &str) -> bool {
        text.contains(self.required_substring()) && self.automaton.regex.is_match(text)
    }
}

impl Compilation {
    fn new(text: &str) -> Self {
        let expression = match Re2Expression::new(text) {
            Ok(expression) => expression,
            Err(cause) => {
                return Self {
                    automaton: Err(cause),
                    charged_bytes: 0,
                };
            }
        };

        let automaton = Automaton::new(&expression).map(Arc::new);
        let compiled_bytes = match &automaton {
            Ok(automaton) => automaton.regex.memory_usage(),
            Err(_) => MAX_COMPILED_BYTES,
        };
        let charged_bytes = STATES_BYTES
            + expression.wide_class_count() * WIDE_CLASS_BYTES
            + compiled_bytes.clamp(MIN_COMPILED_BYTES, MAX_COMPILED_BYTES);
        Self {
            automaton,
            charged_bytes,
        }
    }
}

impl Automaton {
    fn new(expression: &Re2Expression) -> Result<Self, String> {
        // An error's full text quotes the translation, which the user did not write.
        let tree = regex_syntax::parse(&expression.anchored()).map_err(|error| match error {
            regex_syntax::Error::Parse(error) => error.kind().to_string(),
            regex_syntax::Error::Translate(error) => error.kind().to_string(),
            other => other.to_string(),
        })?;

        // Unlike `regex`, this interface reports the compiled size. A match needs neither groups nor a
        // complete DFA, so their engines are not built.
        let config = Regex::config()
            .nfa_size_limit(Some(MAX_COMPILED_BYTES))
            .onepass(false)
            .dfa(false);
        let regex = Regex::builder().configure(config).build_from_hir(&tree);
        let regex = regex.map_err(|error| match error.size_limit() {
            Some(_) => "the expression is too large".to_owned(),
            None => error.to_string(),
        })?;
        Ok(Self {
            regex,
            required: required_substring(tree).unwrap_or_default(),
        })
    }
}

/// Returns the longest literal of an expression that is a concatenation, such as `deadlock` in `.*deadlock.*`.
fn required_substring(tree: Hir) -> Option<String> {
    let HirKind::Concat(parts) = tree.into_kind() else {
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
        self.as_str() == other.as_str()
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
            assert_eq!(pattern.required_substring(), required, "{expression}");
            assert!(pattern.is_match(matching), "{expression}");
        }
    }
}
