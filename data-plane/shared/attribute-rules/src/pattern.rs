//! Finds the matches of a rule's pattern, which may describe a value with or without its escapes.
//!
//! Patterns such as `password=([^&"]+)` use a quote to mean the end of the string. An escaped quote
//! is that end in nested JSON, but otherwise it is a part of the value.

use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::ops::Range;

use takt_model::attribute_rules::CompiledAttributeRule;

use crate::json::StringDepths;
use crate::unescape::Unescaped;

/// Stands for a quote that is a part of a value. Only wildcards and negated classes match it.
const SUBSTITUTE: u8 = 0x1a;

/// Calls `found` with the range in the original text of each match. The ranges may overlap.
pub(crate) fn find(
    rule: &CompiledAttributeRule,
    source: &Unescaped<'_>,
    found: &mut impl FnMut(Range<usize>),
) {
    if !source.has_escapes() {
        return search(rule, source.original, found);
    }

    let text = &*source.text;
    let strings = LazyCell::new(|| StringDepths::new(source));
    let mut starts_match = vec![false; text.len()];
    let mut depths = BTreeSet::new();
    search(rule, text, |range| {
        starts_match[range.start] = true;
        depths.insert(strings.depth_at(range.start));
        found(source.original_range(range));
    });

    // In the original text, the pattern does not recognise an escaped quote as the end of a string.
    // A match that extends one from above must therefore be kept inside that one's string.
    search(rule, source.original, |original| {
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
        search(rule, &without_quotes, |range| {
            if starts_match[range.start] && strings.depth_at(range.start) == depth {
                found(source.original_range(range));
            }
        });
    }
}

/// Searches the valid UTF-8 parts of `text` for the rule's pattern.
fn search(rule: &CompiledAttributeRule, text: &[u8], mut found: impl FnMut(Range<usize>)) {
    let Some(regex) = rule.regex() else {
        return;
    };
    let mut offset = 0;
    for chunk in text.utf8_chunks() {
        let found = |range: Range<usize>| {
            if !range.is_empty() {
                found(offset + range.start..offset + range.end);
            }
        };
        match rule.group {
            None => regex
                .find_iter(chunk.valid())
                .map(|whole| whole.range())
                .for_each(found),
            Some(group) => regex
                .captures_iter(chunk.valid())
                .filter_map(|captures| Some(captures.get(group)?.range()))
                .for_each(found),
        }
        offset += chunk.valid().len() + chunk.invalid().len();
    }
}
