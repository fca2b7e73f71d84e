//! Finds the matches of a rule's pattern, which may describe a value with or without its escapes.
//!
//! Patterns such as `password=([^&"]+)` use a quote to mean the end of the string. An escaped quote
//! is that end in nested JSON, but otherwise it is a part of the value.

use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::ops::Range;

use takt_model::attribute_rules::CompiledAttributeRule;

use crate::budget::Budget;
use crate::json::StringDepths;
use crate::unescape::Unescaped;

/// Stands for a quote that is a part of a value. Only wildcards and negated classes match it.
const SUBSTITUTE: u8 = 0x1a;

/// Returns the memory that [`find`] uses: up to three tables with an entry for each byte.
pub(crate) fn working_bytes(source: &Unescaped<'_>) -> usize {
    match source.has_escapes() {
        true => 3 * source.text.len(),
        false => 0,
    }
}

/// Calls `found` with the range in the original text of each match. The ranges may overlap.
pub(crate) fn find(
    rule: &CompiledAttributeRule,
    source: &Unescaped<'_>,
    budget: &Budget<'_>,
    found: &mut impl FnMut(Range<usize>),
) {
    if !source.has_escapes() {
        return search(rule, source.original, budget, found);
    }

    let text = &*source.text;
    let strings = LazyCell::new(|| StringDepths::new(source));
    let mut starts_match = vec![false; text.len()];
    let mut depths = BTreeSet::new();
    search(rule, text, budget, |range| {
        starts_match[range.start] = true;
        depths.insert(strings.depth_at(range.start));
        found(source.original_range(range));
    });

    // In the original text, the pattern does not recognise an escaped quote as the end of a string.
    // A match that extends one from above must therefore be kept inside that one's string.
    search(rule, source.original, budget, |original| {
        let mut range = source.covering_range(original.clone());
        let ends_inside_escape = source.original_range(range.clone()).end > original.end;
        if ends_inside_escape && text[range.end - 1] == b'"' {
            range.end -= 1;
        }
        let anchor = match rule.group {
            Some(_) => Some(range.start).filter(|at| starts_match[*at] || text[*at] == b'"'),
            None => range.clone().find(|at| starts_match[*at]),
        };
        if let Some(anchor) = anchor {
            range = strings.clip_to_string(range, anchor);
        }
        starts_match[range.start] = true;
        depths.insert(strings.depth_at(range.start));
        found(source.original_range(range));
    });

    // Let each match continue past the escaped quotes inside its string.
    for depth in depths {
        let mut inner_quotes = strings.escaped_quotes_inside(depth).peekable();
        if inner_quotes.peek().is_none() {
            continue;
        }
        let mut without_quotes = text.to_vec();
        for at in inner_quotes {
            without_quotes[at] = SUBSTITUTE;
        }
        search(rule, &without_quotes, budget, |range| {
            if starts_match[range.start] && strings.depth_at(range.start) == depth {
                found(source.original_range(range));
            }
        });
    }
}

/// Searches the valid UTF-8 parts of `text` for the rule's pattern.
fn search(
    rule: &CompiledAttributeRule,
    text: &[u8],
    budget: &Budget<'_>,
    mut found: impl FnMut(Range<usize>),
) {
    let matcher = rule
        .matcher()
        .expect("a rewriter has compiled its patterns");
    budget.search(|work| {
        let mut offset = 0;
        for chunk in text.utf8_chunks() {
            for range in matcher.find_iter(chunk.valid(), rule.group.unwrap_or(0), work) {
                let range = range?;
                if !range.is_empty() {
                    found(offset + range.start..offset + range.end);
                }
                if budget.check().is_err() {
                    return Ok(());
                }
            }
            offset += chunk.valid().len() + chunk.invalid().len();
        }
        Ok(())
    });
}
