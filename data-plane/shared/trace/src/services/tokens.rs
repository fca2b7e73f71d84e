//! Counts the tokens of each LLM call once, although several spans may report them.
//!
//! An agent's span often reports the sum of its model calls, so a span counts only the tokens that its descendants have
//! not reported. A framework and a client library may also report one call in two branches of the trace. Those spans
//! have the same counts, and one lies within the other in time.

use std::cmp::Reverse;
use std::ops::Range;

use super::attributes::SpanAttributes;
use super::tree::CallTree;

/// Maximum number of earlier spans that are checked for being the same LLM call as a given span. The limit keeps the
/// work linear.
const MAX_CANDIDATES: usize = 64;
/// Tolerance in nanoseconds when checking that one span lies within another, because some libraries round their times
/// to milliseconds.
const TIME_SLACK: u64 = 1_000_000;

/// The token counts of an LLM call: input tokens, then output tokens.
pub type LlmTokenCounts = [u64; 2];

/// The LLM token counts that one span reports, with the data needed to detect other spans that report the same call.
#[derive(Debug, Clone)]
pub struct SpanTokenUsage<'a> {
    /// The nearest ancestor that also reports tokens, as an index into the same list. The ancestor must come before
    /// this span in the list.
    pub parent: Option<usize>,
    /// The span's trace and service. Only spans that agree in both can be the same call.
    pub origin: (u32, &'a str),
    /// The span's instrumentation scope and name. Two spans that agree in both are different calls.
    pub library: (&'a str, &'a str),
    pub time: Range<u64>,
    pub tokens: LlmTokenCounts,
}

/// An LLM call's span and its tokens, without the tokens that other spans already account for.
#[derive(Debug)]
pub(crate) struct LlmCall<'a> {
    pub(crate) row: u32,
    pub(crate) model: &'a str,
    pub(crate) tokens: LlmTokenCounts,
}

/// Returns the tokens to count for each of `reports`, so that an LLM call that several spans report counts once.
#[must_use]
pub fn deduplicate_token_counts(reports: &[SpanTokenUsage<'_>]) -> Vec<LlmTokenCounts> {
    let (mut below, mut counted) = (vec![[0_u64; 2]; reports.len()], vec![[0; 2]; reports.len()]);
    for (index, report) in reports.iter().enumerate().rev() {
        for side in 0..2 {
            counted[index][side] = report.tokens[side].saturating_sub(below[index][side]);
            if let Some(parent) = report.parent {
                let subtree = report.tokens[side].max(below[index][side]);
                below[parent][side] = below[parent][side].saturating_add(subtree);
            }
        }
    }

    let mut calls = Vec::from_iter((0..reports.len()).filter(|index| below[*index] == [0; 2]));
    let group = |index: &usize| (reports[*index].origin, reports[*index].tokens);
    calls.sort_unstable_by_key(|index| {
        let report = &reports[*index];
        (
            group(index),
            report.time.start,
            Reverse(report.time.end),
            report.library,
        )
    });
    for alike in calls.chunk_by(|a, b| group(a) == group(b)) {
        // Each distinct call, with the libraries that have reported it.
        let mut distinct: Vec<(&SpanTokenUsage<'_>, Vec<_>)> = Vec::new();
        for &index in alike {
            let report = &reports[index];
            let mut candidates = distinct.iter_mut().rev().take(MAX_CANDIDATES);
            let same = candidates.find(|(outer, libraries)| {
                report.time.start < outer.time.end
                    && report.time.end <= outer.time.end.saturating_add(TIME_SLACK)
                    && libraries.len() < MAX_CANDIDATES
                    && !libraries.contains(&report.library)
            });
            match same {
                Some((_, libraries)) => {
                    libraries.push(report.library);
                    counted[index] = [0; 2];
                }
                None => distinct.push((report, vec![report.library])),
            }
        }
    }
    counted
}

pub(super) fn find_llm_calls<'a>(
    tree: &CallTree<'a>,
    attributes: &SpanAttributes<'a>,
) -> Vec<LlmCall<'a>> {
    let (spans, sides) = (
        tree.spans,
        [&attributes.input_tokens, &attributes.output_tokens],
    );
    if sides.iter().all(|side| side.has_no_columns()) {
        return Vec::new();
    }
    let (mut rows, mut reports) = (Vec::new(), Vec::new());
    let mut nearest_report = vec![None; spans.len()];
    for &row in &tree.top_down {
        let at = row as usize;
        let parent = tree.parent(row).and_then(|it| nearest_report[it as usize]);
        let tokens = sides.map(|side| side.number(row).unwrap_or(0));
        nearest_report[at] = parent;
        if tokens != [0; 2] {
            nearest_report[at] = Some(reports.len());
            let scope = spans
                .scopes
                .names
                .text(spans.scopes.name[spans.scope[at] as usize]);
            rows.push(row);
            reports.push(SpanTokenUsage {
                parent,
                origin: (spans.trace[at], spans.service(row)),
                library: (scope, tree.name(row)),
                time: tree.start(row)..tree.end(row),
                tokens,
            });
        }
    }
    let counted = rows.into_iter().zip(deduplicate_token_counts(&reports));
    let calls = counted
        .filter(|(_, tokens)| *tokens != [0; 2])
        .map(|(row, tokens)| LlmCall {
            row,
            model: attributes.model.text(row).unwrap_or_default(),
            tokens,
        });
    calls.collect()
}
