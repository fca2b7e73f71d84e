//! A regular expression that must match the whole text.

use regex::Regex;
use takt_model::re2::Expression;

/// RE2 syntax, anchored at both ends; `.` also matches a line break.
#[derive(Clone, derive_more::Debug)]
#[debug("Pattern({text:?})")]
pub struct Pattern {
    text: String,
    regex: Regex,
    given: usize,
}

/// Compiled sizes to try: most expressions fit the first, none may need more than the last.
const SIZES: [usize; 3] = [64 << 10, 1 << 20, 10 << 20];
/// What matching counts for: each thread that does keeps states of its own.
const STATES_BYTES: usize = 512 << 10;
/// What a class of thousands of characters counts for: compiling it takes time, and memory for that time.
const WIDE_CLASS_BYTES: usize = 1 << 20;

impl Pattern {
    /// # Errors
    /// When the text is no regular expression, or one too large to compile.
    pub fn new(text: &str) -> Result<Self, String> {
        Self::compile(text).0
    }

    /// One that matches where any of these does, unless it takes more than they do.
    pub(crate) fn any_of(patterns: &[Self]) -> Option<Self> {
        if let [pattern] = patterns {
            return Some(pattern.clone());
        }
        let alternatives: Vec<String> = patterns
            .iter()
            .map(|pattern| format!("(?:{})", pattern.text))
            .collect();
        let given: usize = patterns.iter().map(|pattern| pattern.given).sum();
        let joined = Self::new(&alternatives.join("|")).ok();
        joined.filter(|joined| joined.given <= given)
    }

    /// The pattern, and how many bytes were given to make and use it.
    pub(crate) fn compile(text: &str) -> (Result<Self, String>, usize) {
        let read = match Expression::new(text) {
            Ok(read) => read,
            Err(cause) => return (Err(cause), 0),
        };
        let mut given = STATES_BYTES + read.wide_classes() * WIDE_CLASS_BYTES;
        let mut refused = String::new();
        for bytes in SIZES {
            given += bytes;
            match read.whole(bytes) {
                Ok(regex) => {
                    let text = text.to_owned();
                    return (Ok(Self { text, regex, given }), given);
                }
                Err(cause) => refused = cause,
            }
        }
        (Err(refused), given)
    }

    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.text
    }

    #[must_use]
    pub fn is_match(&self, text: &str) -> bool {
        self.regex.is_match(text)
    }
}

impl PartialEq for Pattern {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}
