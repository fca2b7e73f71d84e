//! The regular expressions of `match` and `reReplaceAll`.
//!
//! A pattern is compiled for each call, which `regex-lite` does quickly. A stored template therefore
//! holds no automaton. As in Go, `\d`, `\s`, `\w` and `\b` know only ASCII.

use regex_lite::{Regex, RegexBuilder};

use super::budget::{Budget, STEP};
use super::error::{ExpandError, RegexpError};

/// The size in bytes of a compiled pattern that costs one unit of work for each byte of text.
const BYTES_PER_WEIGHT: usize = 512;
const MAX_WEIGHT: usize = 64;

#[derive(Debug)]
pub(super) struct Regexp {
    regex: Regex,
    /// The work of a search for each byte of text, which grows with the compiled pattern.
    weight: usize,
}

impl Regexp {
    pub(super) fn new(pattern: &str) -> Result<Self, RegexpError> {
        // The library does not report the compiled size, so this finds the limit that suffices.
        let mut weight = 1;
        loop {
            let limit = weight * BYTES_PER_WEIGHT;
            match RegexBuilder::new(pattern).size_limit(limit).build() {
                Ok(regex) => return Ok(Self { regex, weight }),
                Err(error) if weight == MAX_WEIGHT => return Err(RegexpError(error)),
                Err(_) => weight *= 2,
            }
        }
    }

    pub(super) fn is_match(&self, text: &str, budget: &mut Budget) -> Result<bool, ExpandError> {
        budget.spend(self.compile_work() + self.search_work(text))?;
        Ok(self.regex.is_match(text))
    }

    /// Replaces each match. In `replacement`, `$1` or `${name}` stands for a group of the match.
    pub(super) fn replace_all(
        &self,
        text: &str,
        replacement: &str,
        budget: &mut Budget,
    ) -> Result<String, ExpandError> {
        budget.spend(self.compile_work() + self.search_work(text))?;
        let references = replacement.matches('$').count();

        let mut replaced = String::new();
        let mut rest_start = 0;
        for captures in self.regex.captures_iter(text) {
            let found = captures.get(0).expect("group 0 is the whole match");
            let max_bytes = replacement.len() + references * found.len();
            // The next search can read all the remaining text, even if its match is short.
            budget.spend(max_bytes + self.search_work(&text[found.end()..]))?;

            replaced.push_str(&text[rest_start..found.start()]);
            captures.expand(replacement, &mut replaced);
            rest_start = found.end();
        }
        Ok(replaced + &text[rest_start..])
    }

    fn compile_work(&self) -> usize {
        STEP * self.weight
    }

    fn search_work(&self, text: &str) -> usize {
        (text.len() + 1) * self.weight
    }
}
