//! Applies rules to one text.
//!
//! Every rule searches the original text, so the order of the rules does not matter. Overlapping
//! matches are replaced together, and leave nothing between them. The limit of a truncation applies to
//! the original text and to the result, so a short replacement cannot move later bytes below it.

use std::borrow::Cow;
use std::cell::OnceCell;
use std::cmp::Reverse;
use std::ops::Range;

use takt_model::attribute_rules::{AttributeAction, CompiledAttributeRule, SensitiveValue};

use crate::budget::{Budget, ReserveMemory, Stop};
use crate::detect::{can_have_sensitive_value, find_sensitive_values};
use crate::json::JsonCursor;
use crate::json_tokens::{self, Token};
use crate::prefilter::Hints;
use crate::selection::RuleSet;
use crate::unescape::Unescaped;
use crate::{ResultTooLarge, Rewriter, pattern, placeholder};

/// A text that the rules have changed.
pub(crate) struct RewrittenText<'a> {
    pub(crate) text: Cow<'a, [u8]>,
    /// Whether a rule asks to drop the attribute that contains the text.
    pub(crate) is_dropped: bool,
    /// Whether the text is masked as a whole, because the search exceeded its budget.
    pub(crate) is_over_budget: bool,
}

impl<'a> RewrittenText<'a> {
    fn new(text: impl Into<Cow<'a, [u8]>>) -> Self {
        Self {
            text: text.into(),
            is_dropped: false,
            is_over_budget: false,
        }
    }

    pub(crate) fn unless_dropped(&self) -> Option<&[u8]> {
        (!self.is_dropped).then_some(&self.text)
    }
}

/// A range of the original text that a rule replaces.
struct Match<'a> {
    range: Range<usize>,
    rule: &'a CompiledAttributeRule,
    /// Set if a pattern has matched in a number, `true`, `false` or `null` of JSON text.
    literal: Option<&'a Token>,
}

impl Match<'_> {
    /// Returns the rule's action, but a mask for a team lead's hash that would cover a part of an
    /// operator's match, or more than the `kept_by_operators` first bytes. The `later` matches are
    /// sorted by their start.
    fn action(&self, later: &[Self], kept_by_operators: usize) -> AttributeAction {
        let is_lead_hash = self.rule.action == AttributeAction::Hash && self.rule.is_set_by_lead();
        let mut overlapping = later
            .iter()
            .take_while(|it| it.range.start < self.range.end);
        let is_truncated = self.range.end > kept_by_operators;
        match is_lead_hash && (is_truncated || overlapping.any(|it| !it.rule.is_set_by_lead())) {
            true => AttributeAction::Mask,
            false => self.rule.action,
        }
    }
}

/// The tokens of a text if it is JSON, which are needed only if a pattern matches.
type JsonTokens = OnceCell<Option<Vec<Token>>>;

impl Rewriter {
    /// Applies the `active` rules to the matches in `text`, and then truncates it. `key` is the key
    /// of the attribute that contains `text`. Returns `None` if `text` is unchanged.
    ///
    /// The patterns may take `steps_per_byte` together. Fails only if `reserve` denies memory.
    #[inline]
    pub(crate) fn rewrite_text<'a>(
        &self,
        active: RuleSet,
        key: &[u8],
        text: &'a [u8],
        steps_per_byte: usize,
        reserve: ReserveMemory<'_>,
    ) -> Result<Option<RewrittenText<'a>>, ResultTooLarge> {
        let searching = active & !self.rules.whole_value;
        let can_match = searching & self.rules.with_pattern != 0
            || (searching != 0 && can_have_sensitive_value(key, text));
        let replaced = can_match.then(|| {
            let budget = Budget::new(text, steps_per_byte, reserve);
            self.replace_matches(active, key, text, &budget)
        });
        let replaced = match replaced {
            None => None,
            Some(Ok(replaced)) => replaced,
            Some(Err(Stop::OverBudget)) => Some(RewrittenText {
                is_over_budget: true,
                ..RewrittenText::new(placeholder::mask(None))
            }),
            Some(Err(Stop::NoMemory)) => return Err(ResultTooLarge),
        };

        let Some(max_value_bytes) = self.rules.max_value_bytes(active) else {
            return Ok(replaced);
        };
        Ok(match replaced {
            Some(mut replaced) => {
                let length = truncated_len(&replaced.text, max_value_bytes);
                replaced.text.to_mut().truncate(length);
                Some(replaced)
            }
            None => (text.len() > max_value_bytes)
                .then(|| RewrittenText::new(&text[..truncated_len(text, max_value_bytes)])),
        })
    }

    /// Returns the replacement for a whole value.
    pub(crate) fn whole_value_replacement(&self, action: AttributeAction, value: &[u8]) -> Vec<u8> {
        let mut out = Vec::new();
        self.write_replacement(action, None, value, &mut out);
        out
    }

    fn write_replacement(
        &self,
        action: AttributeAction,
        kind: Option<SensitiveValue>,
        value: &[u8],
        out: &mut Vec<u8>,
    ) {
        match (action, &self.hasher) {
            (AttributeAction::Mask, _) => out.extend_from_slice(placeholder::mask(kind)),
            (AttributeAction::Hash, Some(hasher)) => hasher.write(value, out),
            _ => {}
        }
    }

    /// Returns how many bytes of `text` the `active` rules keep when they truncate the whole value.
    fn kept_len(&self, active: RuleSet, text: &[u8]) -> usize {
        let max_bytes = self.rules.max_value_bytes(active);
        max_bytes.map_or(text.len(), |max_bytes| truncated_len(text, max_bytes))
    }

    /// Searches all of `text`, but returns only the part that truncation keeps.
    #[inline(never)]
    fn replace_matches(
        &self,
        active: RuleSet,
        key: &[u8],
        text: &[u8],
        budget: &Budget<'_>,
    ) -> Result<Option<RewrittenText<'static>>, Stop> {
        let source = Unescaped::new(text, |bytes| budget.allocate(bytes));
        let json_tokens = JsonTokens::new();
        let searching = active & !self.rules.whole_value;
        let matches = self.find_matches(searching, key, &source, &json_tokens, budget)?;
        if matches.is_empty() {
            return Ok(None);
        }

        budget.allocate(text.len());
        budget.check()?;
        let mut out = Vec::with_capacity(text.len());
        let mut json = JsonCursor::new(&source);
        let kept = self.kept_len(active, text);
        let kept_by_operators = self.kept_len(active & !self.rules.set_by_lead, text);
        let mut copied = 0;
        for (position, found) in matches.iter().enumerate() {
            let Match {
                range,
                rule,
                literal,
            } = found;
            if range.start >= kept {
                break;
            }
            if range.start < copied {
                copied = copied.max(range.end);
                continue;
            }

            let is_removal = matches!(
                rule.action,
                AttributeAction::Drop | AttributeAction::Truncate
            );
            let number = literal
                .and_then(Token::bare_literal)
                .or_else(|| json.bare_number_at(range.clone()));
            let (replaced, quote) = match number.filter(|it| it.range.start >= copied) {
                Some(number) if !is_removal => (number.range, number.quote),
                // The start of a number stays if it is still a number.
                Some(number) if literal.is_some() => match text[number.range.start..range.start] {
                    [.., b'0'..=b'9'] => (range.start..number.range.end, &[][..]),
                    _ => (number.range, number.quote),
                },
                _ => (range.clone(), &[][..]),
            };
            let value = &source.text[source.covering_range(range.clone())];
            out.extend_from_slice(&text[copied..replaced.start]);
            let replacement_start = out.len();
            out.extend_from_slice(quote);
            let action = found.action(&matches[position + 1..], kept_by_operators);
            self.write_replacement(action, rule.detect, value, &mut out);
            out.extend_from_slice(quote);
            copied = replaced.end;

            budget.allocate(out.len() - replacement_start);
            budget.check()?;
        }
        out.extend_from_slice(&text[copied.min(kept)..kept]);

        let mut actions = matches.iter().map(|found| found.rule.action);
        Ok(Some(RewrittenText {
            is_dropped: actions.any(|action| action == AttributeAction::Drop),
            ..RewrittenText::new(out)
        }))
    }

    /// Returns the matches of all `searching` rules, by start and then longest first.
    fn find_matches<'a>(
        &'a self,
        searching: RuleSet,
        key: &[u8],
        source: &Unescaped<'_>,
        json_tokens: &'a JsonTokens,
        budget: &Budget<'_>,
    ) -> Result<Vec<Match<'a>>, Stop> {
        if searching & self.rules.with_pattern != 0 {
            budget.allocate(pattern::working_bytes(source));
        }

        let hints = Hints::find(&source.text);
        let mut matches = Vec::new();
        for rule in self.rules.iter(searching) {
            budget.check()?;
            let mut add = |range, literal| {
                let found = Match {
                    range,
                    rule,
                    literal,
                };
                budget.push(&mut matches, found);
            };
            let mut found = |range| {
                let range = affected_range(rule, source, range);
                if range.is_empty() {
                    return;
                }
                if rule.detect.is_some() {
                    add(range, None);
                } else if !placeholder::is_part_of_one(source.original, &range) {
                    let tokenize = || json_tokens::tokens(source.original, budget);
                    let tokens = json_tokens.get_or_init(tokenize).as_deref();
                    split_pattern_match(rule.action, source.original, tokens, range, &mut add);
                }
            };
            match rule.detect {
                Some(kind) => find_sensitive_values(kind, key, source, hints, budget, &mut found),
                None => pattern::find(rule, source, budget, &mut found),
            }
        }
        budget.check()?;

        // Of two equal matches, the mask wins, because it reveals less than a hash.
        matches.sort_by_key(|Match { range, rule, .. }| {
            let is_mask = rule.action == AttributeAction::Mask;
            (range.start, Reverse((range.end, is_mask)))
        });
        Ok(matches)
    }
}

/// Calls `add` with the parts of a pattern's match that can be replaced. They leave out the syntax of
/// JSON text, which has `json_tokens`, and the placeholders that would be hashed again.
fn split_pattern_match<'a>(
    action: AttributeAction,
    text: &[u8],
    json_tokens: Option<&'a [Token]>,
    range: Range<usize>,
    add: &mut impl FnMut(Range<usize>, Option<&'a Token>),
) {
    let mut add_part = |part, literal| match action {
        AttributeAction::Hash => {
            placeholder::for_each_part_outside(text, part, |part| add(part, literal));
        }
        _ => add(part, literal),
    };
    let Some(tokens) = json_tokens else {
        return add_part(range, None);
    };

    let first = tokens.partition_point(|token| token.range.end <= range.start);
    let tokens = tokens[first..]
        .iter()
        .take_while(|token| token.range.start < range.end);

    let mut has_parts = false;
    for token in tokens.filter(|token| !token.range.is_empty()) {
        let part = range.start.max(token.range.start)..range.end.min(token.range.end);
        add_part(part, token.quote.map(|_| token));
        has_parts = true;
    }

    // A match in the syntax alone still drops its attribute.
    if !has_parts && action == AttributeAction::Drop {
        add(range.start..range.start, None);
    }
}

/// Returns the part of a match that the rule replaces. A rule that truncates keeps the start, up to a
/// whole character or escape.
fn affected_range(
    rule: &CompiledAttributeRule,
    source: &Unescaped<'_>,
    range: Range<usize>,
) -> Range<usize> {
    let Some(max_bytes) = rule.max_bytes else {
        return range;
    };
    let unescaped = source.covering_range(range);
    let kept = truncated_len(&source.text[unescaped.clone()], max_bytes);
    source.original_range(unescaped.start + kept..unescaped.end)
}

/// Returns the length of `text` after truncating it to `max_bytes` at a character boundary.
fn truncated_len(text: &[u8], max_bytes: usize) -> usize {
    if text.len() <= max_bytes {
        return text.len();
    }
    let is_boundary = |at: &usize| text[*at] & 0xc0 != 0x80;
    let mut candidates = (max_bytes.saturating_sub(3)..=max_bytes).rev();
    candidates.find(is_boundary).unwrap_or(max_bytes)
}
