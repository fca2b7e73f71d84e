//! The regular expressions of `match` and `reReplaceAll`.
//!
//! A pattern is compiled for each call, which `regex-lite` does quickly. A stored template therefore
//! holds no automaton. As in Go, `\d`, `\s`, `\w` and `\b` know only ASCII.

use regex_lite::{Regex, RegexBuilder};

use super::budget::Budget;
use super::error::{ExpandError, RegexpError};

/// The size in bytes of a compiled pattern that costs one unit of work for each byte of text.
const BYTES_PER_WEIGHT: usize = 512;
const MAX_WEIGHT: usize = 64;
/// A search copies the positions of all groups, so its work also grows with their number.
const GROUPS_PER_WEIGHT: usize = 8;
/// Compiling a pattern takes about as long as searching this many bytes with it.
const COMPILE_BYTES: usize = 64;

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
                Ok(regex) => {
                    let weight = weight * regex.captures_len().div_ceil(GROUPS_PER_WEIGHT);
                    return Ok(Self { regex, weight });
                }
                Err(error) if weight == MAX_WEIGHT => return Err(RegexpError(error)),
                Err(_) => weight *= 2,
            }
        }
    }

    pub(super) fn is_match(&self, text: &str, budget: &mut Budget) -> Result<bool, ExpandError> {
        budget.spend((COMPILE_BYTES + text.len()) * self.weight)?;
        Ok(self.regex.is_match(text))
    }

    /// Replaces each match. In `replacement`, `$1` or `${name}` stands for a group of the match.
    pub(super) fn replace_all(
        &self,
        text: &str,
        replacement: &str,
        budget: &mut Budget,
    ) -> Result<String, ExpandError> {
        budget.spend((COMPILE_BYTES + text.len()) * self.weight)?;
        let references = replacement.matches('$').count();
        let max_lookahead = self.max_lookahead();

        let mut replaced = String::new();
        let mut rest_start = 0;
        for captures in self.regex.captures_iter(text) {
            let found = captures.get(0).expect("group 0 is the whole match");
            let max_bytes = replacement.len() + references * found.len();
            let reread_bytes = max_lookahead.min(text.len() - found.end());
            budget.spend(max_bytes + (reread_bytes + 1) * self.weight)?;

            replaced.push_str(&text[rest_start..found.start()]);
            captures.expand(replacement, &mut replaced);
            rest_start = found.end();
        }
        Ok(replaced + &text[rest_start..])
    }

    /// Estimates how far a search reads beyond its match. The next search reads those bytes again.
    /// A repetition that is not at the end, as in `a*b|a`, can read the whole text in vain.
    fn max_lookahead(&self) -> usize {
        let pattern = self.regex.as_str();
        let before_last_repetition = pattern.trim_end_matches(['*', '+', '?']);
        match before_last_repetition.contains(['*', '+', '{']) {
            true => usize::MAX,
            false => pattern.len(),
        }
    }
}
