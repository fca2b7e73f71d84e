//! Finds the matches of an expression in linear time, and counts the work (ADR 139).
//!
//! The `regex` crate can do neither: its search cannot be interrupted, its cost depends on what
//! earlier searches have cached, and finding all matches can take quadratic time. This module
//! runs that crate's automata itself. Most expressions have a small DFA, which takes one step for
//! each byte. The others, and capture groups, need the slower simulation in [`super::nfa`].

use std::collections::BTreeSet;
use std::fmt;
use std::ops::Range;

use regex_automata::dfa::{Automaton as _, StartKind, dense};
use regex_automata::nfa::thompson::{self, NFA, WhichCaptures};
use regex_automata::util::prefilter::Prefilter;
use regex_automata::util::primitives::StateID;
use regex_automata::{Anchored, Input, MatchKind, PatternID, Span};
use regex_syntax::hir::Hir;

use super::{Re2Expression, TOO_LARGE, nfa, syntax_error_reason};

type Dfa = dense::DFA<Vec<u32>>;

/// Maximum size of a DFA, and of the memory for building it. This also limits the time for that.
const MAX_DFA_BYTES: usize = 256 << 10;

/// The steps that it costs to start a search, or to call the prefilter.
const STEPS_PER_SEARCH: usize = 8;

/// A limit on the work of matching. A step takes a few nanoseconds. The same expression and text
/// always need the same number of steps.
#[derive(Debug)]
pub struct WorkBudget {
    steps: usize,
}

/// A search needs more steps than its [`WorkBudget`] has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the regular expression needs too much work")]
pub struct OverBudget;

impl WorkBudget {
    #[must_use]
    pub fn new(steps: usize) -> Self {
        Self { steps }
    }

    #[must_use]
    pub fn remaining_steps(&self) -> usize {
        self.steps
    }

    pub(super) fn spend(&mut self, steps: usize) -> Result<(), OverBudget> {
        let remaining = self.steps.checked_sub(steps);
        self.steps = remaining.unwrap_or(0);
        remaining.map(drop).ok_or(OverBudget)
    }
}

/// An expression that is known to compile. Most of the cost of a [`Matcher`] is still to come.
#[derive(Debug)]
pub struct CheckedExpression {
    syntax: Hir,
    nfa: NFA,
}

impl CheckedExpression {
    /// Checks an expression that may match anywhere in a string.
    ///
    /// # Errors
    /// Fails if the expression is invalid, or if its compiled size exceeds `max_bytes`.
    pub fn new(expression: &Re2Expression, max_bytes: usize) -> Result<Self, String> {
        let syntax = regex_automata::util::syntax::parse(&expression.translation);
        let syntax = syntax.map_err(|error| syntax_error_reason(&error))?;
        let nfa = NFA::compiler()
            .configure(NFA::config().nfa_size_limit(Some(max_bytes)))
            .build_from_hir(&syntax)
            .map_err(|_too_large| TOO_LARGE.to_owned())?;
        Ok(Self { syntax, nfa })
    }

    /// Returns the number of capture groups, including group 0 for the whole match.
    #[must_use]
    pub fn group_count(&self) -> usize {
        self.nfa.group_info().group_len(PatternID::ZERO)
    }

    #[must_use]
    pub fn matches_empty_text(&self) -> bool {
        let search = nfa::Search {
            nfa: &self.nfa,
            prefilter: None,
            text: &[],
            range: 0..0,
            is_anchored: true,
            group: 0,
        };
        let found = search.run(&mut DeadEnds::default(), &mut WorkBudget::new(usize::MAX));
        matches!(found, Ok(Some(_)))
    }

    /// Builds the matcher. This can take tens of milliseconds.
    #[must_use]
    pub fn into_matcher(self) -> Matcher {
        let forward = build_dfa(&self.nfa, MatchKind::LeftmostFirst, StartKind::Unanchored);
        Matcher {
            prefilter: Prefilter::from_hir_prefix(MatchKind::LeftmostFirst, &self.syntax),
            reverse: forward.as_ref().and_then(|_| self.build_reverse_dfa()),
            forward,
            nfa: self.nfa,
        }
    }

    fn build_reverse_dfa(&self) -> Option<Dfa> {
        let config = thompson::Config::new()
            .reverse(true)
            .which_captures(WhichCaptures::None)
            .nfa_size_limit(Some(MAX_DFA_BYTES));
        let mut compiler = NFA::compiler();
        let nfa = compiler.configure(config).build_from_hir(&self.syntax);
        build_dfa(&nfa.ok()?, MatchKind::All, StartKind::Anchored)
    }
}

/// Returns `None` if the DFA would be too large.
fn build_dfa(nfa: &NFA, matches: MatchKind, starts: StartKind) -> Option<Dfa> {
    let config = dense::Config::new()
        .match_kind(matches)
        .start_kind(starts)
        .accelerate(false)
        .dfa_size_limit(Some(MAX_DFA_BYTES))
        .determinize_size_limit(Some(MAX_DFA_BYTES));
    let mut builder = dense::Builder::new();
    builder.configure(config).build_from_nfa(nfa).ok()
}

/// A compiled expression. It finds the same matches as the `regex` crate.
pub struct Matcher {
    nfa: NFA,
    /// Finds the literals with which every match starts.
    prefilter: Option<Prefilter>,
    /// Finds the end of a match.
    forward: Option<Dfa>,
    /// Finds the start of a match from its end.
    reverse: Option<Dfa>,
}

impl fmt::Debug for Matcher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Matcher").finish_non_exhaustive()
    }
}

/// A match, with the range of the requested capture group if that took part in it.
pub(super) struct Found {
    pub(super) whole: Range<usize>,
    pub(super) group: Option<Range<usize>>,
}

impl Matcher {
    /// Returns whether the expression matches anywhere in `text`.
    ///
    /// # Errors
    /// Fails if `budget` runs out.
    pub fn is_match(&self, text: &str, budget: &mut WorkBudget) -> Result<bool, OverBudget> {
        let first = self.find_iter(text, 0, budget).next();
        Ok(first.transpose()?.is_some())
    }

    /// Returns the range of the capture group `group` in each match. Matches do not overlap. If
    /// `budget` runs out, the last item is an error.
    pub fn find_iter<'a>(
        &'a self,
        text: &'a str,
        group: usize,
        budget: &'a mut WorkBudget,
    ) -> impl Iterator<Item = Result<Range<usize>, OverBudget>> + 'a {
        let mut dead_ends = DeadEnds::default();
        let mut from = 0;
        std::iter::from_fn(move || {
            while from <= text.len() {
                dead_ends.forget_before(from);
                let found = self.find(text.as_bytes(), from, group, &mut dead_ends, budget);
                let Ok(Some(Found { whole, group })) = found else {
                    from = usize::MAX;
                    return found.err().map(Err);
                };
                from = whole.end + usize::from(whole.is_empty());
                // Only an empty match can be inside a character.
                if let Some(group) = group.filter(|_| text.is_char_boundary(whole.end)) {
                    return Some(Ok(group));
                }
            }
            None
        })
    }

    /// Returns the first match that starts at or after `from`.
    fn find(
        &self,
        text: &[u8],
        from: usize,
        group: usize,
        dead_ends: &mut DeadEnds,
        budget: &mut WorkBudget,
    ) -> Result<Option<Found>, OverBudget> {
        let mut search = nfa::Search {
            nfa: &self.nfa,
            prefilter: self.prefilter.as_ref(),
            text,
            range: from..text.len(),
            is_anchored: false,
            group,
        };
        let Some(forward) = &self.forward else {
            return search.run(dead_ends, budget);
        };

        let Some(from) = next_candidate(search.prefilter, text, from..text.len(), budget)? else {
            return Ok(None);
        };
        let Some(end) = find_end(forward, text, from, dead_ends, budget)? else {
            return Ok(None);
        };
        search.range = from..end;

        if let Some(reverse) = &self.reverse {
            budget.spend(STEPS_PER_SEARCH + end - from)?;
            let input = Input::new(text).range(from..end).anchored(Anchored::Yes);
            let start = reverse.try_search_rev(&input).expect(CANNOT_FAIL);
            let whole = start.map_or(end, |start| start.offset())..end;
            if group == 0 {
                let group = Some(whole.clone());
                return Ok(Some(Found { whole, group }));
            }
            search.range = whole;
            search.is_anchored = true;
        }
        search.run(&mut DeadEnds::default(), budget)
    }
}

const CANNOT_FAIL: &str = "the DFA has no quit bytes, and was built for this kind of search";

/// Returns the first offset in `range` at which a match can start.
pub(super) fn next_candidate(
    prefilter: Option<&Prefilter>,
    text: &[u8],
    range: Range<usize>,
    budget: &mut WorkBudget,
) -> Result<Option<usize>, OverBudget> {
    let Some(prefilter) = prefilter else {
        return Ok(Some(range.start));
    };
    let found = prefilter.find(text, Span::from(range.clone()));
    let start = found.map(|literal| literal.start);
    budget.spend(STEPS_PER_SEARCH + start.unwrap_or(range.end) - range.start)?;
    Ok(start)
}

/// Returns the end of the first match that starts at or after `from`.
fn find_end(
    dfa: &Dfa,
    text: &[u8],
    from: usize,
    dead_ends: &mut DeadEnds,
    budget: &mut WorkBudget,
) -> Result<Option<usize>, OverBudget> {
    let input = Input::new(text).range(from..);
    let mut state = dfa.start_state_forward(&input).expect(CANNOT_FAIL);
    let mut end = None;
    for (at, byte) in (from..).zip(&text[from..]) {
        state = dfa.next_state(state, *byte);
        // The DFA reports a match one byte after its end.
        if dfa.is_match_state(state) {
            end = Some(at);
        } else if dfa.is_dead_state(state) || (end.is_some() && !dead_ends.visit(at, state)) {
            budget.spend(STEPS_PER_SEARCH + at - from)?;
            return Ok(end);
        }
    }

    budget.spend(STEPS_PER_SEARCH + text.len() - from)?;
    let matches_at_end = dfa.is_match_state(dfa.next_eoi_state(state));
    Ok(matches_at_end.then_some(text.len()).or(end))
}

/// The states in which earlier searches have passed an offset without finding a longer match.
///
/// After a match, a search continues while a longer or preferred match is possible. With
/// `\w+@|\d`, it reads to the end of a word after each digit, which takes quadratic time. The next
/// search starts at the end of the match. If it reaches a later offset in the same state as an
/// earlier search, it would fail in the same way, so it can stop.
#[derive(Default)]
pub(super) struct DeadEnds(BTreeSet<(usize, StateID)>);

impl DeadEnds {
    /// Only the offsets that are multiples of this are recorded.
    const STRIDE: usize = 32;
    /// Limits the memory to about 2 MiB.
    const MAX_ENTRIES: usize = 1 << 16;

    /// Records that a search which has a match is in `state` at the offset `at`. Returns whether
    /// it should continue.
    #[inline]
    pub(super) fn visit(&mut self, at: usize, state: StateID) -> bool {
        if !at.is_multiple_of(Self::STRIDE) {
            return true;
        }
        match self.0.len() < Self::MAX_ENTRIES {
            true => self.0.insert((at, state)),
            false => !self.0.contains(&(at, state)),
        }
    }

    fn forget_before(&mut self, offset: usize) {
        while self.0.first().is_some_and(|(at, _)| *at < offset) {
            self.0.pop_first();
        }
    }
}
